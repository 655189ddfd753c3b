/* What exec has to pass to server/ besides the results of requests, in the order in which it has
 * happened. The server empties the outbox after each call that may fill it, before it writes or
 * executes anything else: after dispatch_request, dispatch_next_finished and events_publish_stored,
 * and after a change of the leadership, applied entries and a snapshot. */
#pragma once

#include "exec/state/request.h"

enum outbox_kind {
    OUTBOX_EVENT,   /* a keyspace event whose change is committed */
    OUTBOX_MESSAGE, /* a message of events_store_message or events_queue_message */
    /* After events_track_changes: the entry at `gate` has changed the key; or this entry or an
     * earlier one may have changed any key. */
    OUTBOX_KEY_CHANGED,
    OUTBOX_ALL_CHANGED,
    /* A forwarded request is blocked, and has stored a state in request.block_state for the first
     * time. The state depends on the entry at `gate`; index 0: on none. */
    OUTBOX_BLOCKED,
    /* A transaction that this node coordinates must start again, because an older one has locked
     * the key. */
    OUTBOX_CONFLICT,
};

struct outbox_item {
    enum outbox_kind kind;
    int number;        /* the database of an event; exec_message.kind of a message */
    struct bytes name; /* the key or the channel */
    struct bytes text; /* of a message; or the name of an event, with a null byte at the end */
    struct exec_gate gate;
    struct session *session; /* of the blocked request */
};

/* All zero is an empty outbox. */
struct outbox {
    struct buf items; /* each struct is followed by its name and its text */
    size_t taken;     /* bytes of `items` */
};

struct outbox *exec_outbox(struct exec *exec);

/* Copies the item and its bytes. */
void outbox_add(struct outbox *outbox, struct outbox_item item);

static inline bool outbox_is_empty(const struct outbox *outbox)
{
    return outbox->items.size == 0;
}

/* Takes the oldest item, whose bytes are valid until the next call for the outbox. Returns false if
 * there is none; only then is the outbox empty. */
MUST_USE bool outbox_take(struct outbox *outbox, struct outbox_item *item);
