/* Sends and receives log entries of many megabytes in parts, so that no turn of the event loop
 * copies and checks a whole entry.
 *
 *   APPEND_LARGE   the Raft message, and the size of its only entry
 *   ENTRY_PART ... the payload of the entry, in order; other frames may come in between
 *
 * The message is received when its last part has arrived. A link transfers one such entry at a
 * time. */
#pragma once

#include "raft/peers/message.h"

/* The entry that a link is sending. All zero: none. */
struct entry_parts_out {
    struct entry *entry; /* The link holds a reference. */
    uint32_t group;
    size_t sent; /* bytes of the payload that were queued */
};

/* The entry that a link is receiving. All zero: none. */
struct entry_parts_in {
    struct message_in message;
    raft_term term;
    uint8_t *payload; /* NULL: none */
    size_t size;
    size_t received;
    size_t verified; /* The payload has valid rows up to here. */
};

void entry_parts_free(struct entry_parts_out *out, struct entry_parts_in *in);

/* Begins to receive an entry. Returns false if the message is invalid (L11). */
MUST_USE bool entry_parts_begin(struct entry_parts_in *in, struct fields *fields);

/* Adds a part and checks its rows. Returns false if it is invalid. */
MUST_USE bool entry_parts_add(struct entry_parts_in *in, struct bytes part);

/* Returns the entry if it is complete, or NULL. The caller owns the reference. *in keeps the
 * message until the next entry_parts_begin. */
struct entry *entry_parts_take(struct entry_parts_in *in);
