/* Encoding and decoding of Raft messages. Grammar: src/base/net/PEER.md.
 *
 * The encoding does not contain `from` and `to`. The receiver takes them from the link, whose
 * handshake has proved them, so that no node can send messages in the name of another one. */
#pragma once

#include "base/codec/fields.h"
#include "base/util/buf.h"
#include "raft/peers/peers.h"

enum {
    MESSAGE_SIZE_MAX = 50,       /* largest message without entries */
    MESSAGE_ENTRIES_MAX = 65536, /* maximum number of entries in one append message */
    MESSAGE_ENTRY_SIZE = 13,     /* the fixed part of an entry */
    /* Maximum payload of an entry; the directive entry-max has a lower maximum. */
    MESSAGE_ENTRY_MAX = 1 << 30,
};

/* Appends a message that carries no entries. */
void message_append(struct buf *out, uint32_t group, const struct raft_message *message);

/* Appends an append message with `count` entries. */
void message_append_entries(struct buf *out, uint32_t group, const struct raft_message *message,
                            struct entry *const *entries, uint32_t count);

/* Appends an append message with one entry, but without the payload of the entry. */
void message_append_large(struct buf *out, uint32_t group, const struct raft_message *message,
                          const struct entry *entry);

/* Memory for the arrays of a decoded append message. All zero is valid. */
struct message_scratch {
    struct buf terms;   /* array of raft_term */
    struct buf entries; /* array of struct entry_view */
};

void message_scratch_free(struct message_scratch *scratch);

struct message_in {
    uint32_t group;
    struct raft_message message; /* from and to are 0; the caller sets them */
    const struct entry_view *entries;
};

/* Decodes one message from a peer's bytes. Returns false if message_append and
 * message_append_entries cannot have written it; *out is then undefined. Payloads in *out point
 * into the bytes. Arrays in *out point into *scratch, which the next call overwrites. */
MUST_USE bool message_decode(struct fields *in, struct message_scratch *scratch,
                             struct message_in *out);

/* Decodes a message that message_append_large has written. *term and *size belong to its entry,
 * whose kind is ENTRY_ROWS. Returns false if the message is invalid. */
MUST_USE bool message_decode_large(struct fields *in, struct message_in *out, raft_term *term,
                                   size_t *size);
