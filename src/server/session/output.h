/* A client's output: a queue of items, some of which may not be sent yet. An item is a reply or a
 * push (a message that answers no request).
 *
 *            front                            buf
 *   |----------------------|  |-----------------------------|..................
 *     older finished items         newer finished items        the open reply
 *
 *   |------------ may be sent ---------|-- waits at gates --|
 *                                      begin of the first barrier with a closed gate
 *
 * A stream position is the number of bytes of the whole output before an item. A barrier {begin,
 * gate} means that no item from stream position `begin` on may be sent before the gate is open
 * (L1). There are four cases:
 *
 *   - Consecutive items that wait at the same single gate share one barrier, unless the requests
 *     of the earlier items are already being executed again.
 *   - An item with several gates has one barrier for each gate, all with the same `begin`. It
 *     shares its barriers with no other item, because its result depends on all its gates.
 *   - An item without a gate has a barrier only if it follows items that wait, to end their range.
 *   - A muted reply (CLIENT REPLY) with a gate is an item without bytes. So its request is executed
 *     again like any other, and later replies wait for it. It shares a barrier only with
 *     other muted replies.
 *
 * The functions of base/resp/resp_reply.h append the open reply to `buf`. They keep offsets into
 * `buf` while the request waits, so the bytes before the open reply must not move. But a finished
 * item can change its size during this time: a push is added, or a reply is replaced by an error.
 * Then all finished items are first moved to `front`. This is rare, and each byte is moved at most
 * once. No memory is allocated per reply. */
#pragma once

#include "base/resp/resp_reply.h"
#include "base/util/buf.h"
#include "server/session/buf_pool.h"
#include "server/session/kept_requests.h"

enum {
    /* The first size of a buffer. An empty buffer of this size returns to the pool. */
    OUTPUT_STEP = BUF_POOL_SIZE,
    /* An empty buffer that is larger than OUTPUT_STEP is kept until the client is idle. If it is
     * even larger than this size, it is freed at once. */
    OUTPUT_KEPT_MAX = 64 * 1024,
    /* When a client has more unsent output than this, the server stops reading from it and
     * executing its requests. It continues when at most half of this size is unsent. */
    OUTPUT_STALL_BYTES = 1024 * 1024,
    /* When a client has this many barriers, which take 256 KiB, the server executes none of its
     * requests until half of the barriers are gone. */
    OUTPUT_BARRIERS_FULL = 8 * 1024,
    OUTPUT_DELAYED_MAX = 1 << 20,
};

struct output_barrier {
    uint64_t begin; /* stream position of the first item */
    struct exec_gate gate;
    uint32_t items; /* number of items up to the next barrier */
    bool is_push;   /* the items are pushes, which are dropped when leadership is lost */
    bool is_muted;  /* the items are muted replies */
    /* The items have no gate of their own, and only wait for the items before them. */
    bool has_no_gate;
    bool is_part;        /* The barrier has one of several gates of the same reply. */
    bool is_unknown;     /* For another gate of the same reply, the leadership was lost. */
    bool is_half_opened; /* Another gate of the same reply has already opened. */
    /* The replies were lost with the leadership, and the requests are executed again. `items` is
     * the number of new replies that are still missing. */
    bool is_repeated;
};

enum output_failure {
    OUTPUT_NO_FAILURE,
    OUTPUT_REPORTED_FAILURE, /* an error has replaced the reply of a write */
    OUTPUT_MUTED_FAILURE,    /* the reply of the write is muted: the caller must close the client */
};

/* All zero is valid and empty; `pool` may be set afterwards. */
struct output {
    struct buf_pool *pool; /* provides the buffers; NULL: they are allocated on the heap */
    struct buf front;      /* finished items that are sent before those in buf; mostly empty */
    size_t front_head;     /* bytes of front that have been sent */
    struct buf buf;
    size_t head;         /* bytes of buf that have been sent, or moved to front */
    bool is_reply_open;  /* between output_begin_raw_reply and output_finish_reply */
    uint64_t start;      /* stream position of buf.data[0] */
    uint64_t finished;   /* stream position after the last finished item */
    bool holds_pushes;   /* between output_hold_pushes and output_release_pushes */
    bool delays_pushes;  /* from output_delay_pushes until the next reply is complete */
    bool has_overflowed; /* Delayed pushes were too many, and have overtaken the reply. */
    struct buf held;     /* the stored pushes */
    /* Since the output became gated, a further reply or gate has followed the first item. */
    bool has_later_items;
    bool changes_protocol; /* from output_note_protocol_change until the open reply is complete */
    /* The number of barriers up to and including the last reply that has changed the protocol. */
    uint32_t old_protocol_barriers;
    struct buf ahead; /* the pushes of output_push_ahead, until they are inserted */
    /* True in a cluster: the caller adds the request of each reply with a gate to `kept`, so that
     * it can be executed again after a lost leadership. */
    bool keeps_requests;
    struct kept_requests kept;
    /* The next reply shares no barrier with earlier ones. After a lost leadership, the replies of a
     * barrier are sent together, and the request of this reply may then be blocked for a long
     * time. */
    bool begins_barrier;
    /* enum output_failure: output_check_gates has found a lost write that cannot be executed
     * again. */
    uint8_t failed_write;
    uint32_t unsent_repeats;  /* first requests in `kept` that must be executed again */
    struct buf repeated;      /* the new replies of the first barrier, if it has is_repeated */
    struct reply_bound bound; /* limit of the open reply */
    struct output_barrier *barriers; /* a ring; capacity is a power of two */
    uint32_t barrier_first;
    uint32_t barrier_count;
    uint32_t barrier_capacity;
};

void output_free(struct output *output); /* the output is empty and valid afterwards */

/* Opens a reply and returns the buffer to which it must be appended. Offsets into the buffer remain
 * valid until output_finish_reply, even if items before the reply are sent in the meantime. */
struct buf *output_begin_raw_reply(struct output *output);

/* Like output_begin_raw_reply, but with a limit for the unsent output. When more than unsent_max
 * bytes (0: no limit) would be unsent, the reply is truncated. Then output_is_truncated returns
 * true, and the caller must close the client. */
struct reply output_begin_reply(struct output *output, uint8_t protocol, uint64_t unsent_max);

/* To be called before a reply is appended that another node has truncated at the same limit. */
static inline void output_mark_truncated(struct output *output)
{
    output->bound.is_exceeded = true;
}

static inline bool output_is_truncated(const struct output *output)
{
    return output->bound.is_exceeded;
}

/* For a caller that has removed the truncated reply instead, and keeps the client. */
static inline void output_forget_truncation(struct output *output)
{
    output->bound.is_exceeded = false;
}

/* Like output_is_truncated, but also valid while the request is suspended. If a limit of the server
 * has truncated its reply, the request may still replace the reply by an error. */
static inline bool output_stays_truncated(const struct output *output)
{
    return output->bound.is_exceeded && !(output->is_reply_open && output->bound.is_server_limit);
}

/* Completes the open reply, which is sent when all gates are open. If output->keeps_requests is
 * true, and the reply has gates and is not empty, the caller has added its request to output->kept
 * before. */
void output_finish_reply(struct output *output, const struct exec_gate *gates, int gate_count);

/* Like output_finish_reply, but the reply is never sent (CLIENT REPLY OFF). If it has gates, the
 * caller has kept its request in the same way. */
void output_finish_muted_reply(struct output *output, const struct exec_gate *gates,
                               int gate_count);

/* Deletes the content of the open reply. */
void output_clear_unfinished_reply(struct output *output);

/* Returns the content of the open reply. */
struct bytes output_get_unfinished_reply(const struct output *output);

/* Adds a push. `item` is the complete message in the client's protocol version, and is copied.
 * While a reply is open, the push is sent before that reply and after the finished items. gate
 * NULL: the push has no gate of its own. If leadership is lost before the gate opens, the push is
 * dropped, whether the entry was committed or not. */
void output_push(struct output *output, struct bytes item, const struct exec_gate *gate);

/* Returns whether a new push would follow the first waiting item only after a further reply or
 * gate. The client may then receive that item long before the push. */
static inline bool output_separates_pushes(const struct output *output)
{
    return output->has_later_items || (output->barrier_count > 0 && output->delays_pushes);
}

/* Adds a push before all items that wait at gates. It is sent with the first of them. But it
 * never precedes a reply that has changed the protocol, because the client could not parse it yet.
 * It is then sent with the next barrier, or dropped if there is none. REQUIRES: output_is_gated. */
void output_push_ahead(struct output *output, struct bytes item);

/* To be called when the current request changes the protocol version of the client. */
void output_note_protocol_change(struct output *output);

/* Pushes that the client's own request causes must follow the reply, as in Redis 7.2. So between
 * these two calls, pushes without a gate are only stored. output_release_pushes adds them. If the
 * request waits, its reply is still open, and these pushes precede the reply. */
void output_hold_pushes(struct output *output);
void output_release_pushes(struct output *output);

/* Stores the pushes without a gate until the next reply is complete, or until they exceed
 * OUTPUT_DELAYED_MAX. For a request that another node executes. */
void output_delay_pushes(struct output *output);

/* Returns whether a delay has ended before its reply since the last call. */
bool output_take_overflow(struct output *output);

/* Checks the gates of the first items, and returns whether the wait of any item has ended. If
 * the node has lost the leadership that a gate belongs to, the gate never opens, and the replies
 * that wait at it are replaced by errors:
 *
 *   - TRYAGAIN for a read, and for a write that was not committed;
 *   - INDETERMINATE for a write if nobody knows whether it was committed.
 *
 * If output->keeps_requests is true, there is no TRYAGAIN. The lost replies are removed instead,
 * and the caller must execute their requests again: it removes the first output->unsent_repeats
 * requests from output->kept, and passes each new reply to output_add_repeated_reply. Everything
 * after the lost replies waits until then. There is one exception: a read is not repeated, and
 * gets the error CLUSTERDOWN, if a later write of the client may have taken effect.
 *
 * If this node still leads, but no majority stores the entry, nothing is repeated. The replies are
 * replaced by the error of gate_append_stall_error.
 *
 * Replies without a gate are not replaced. They follow no lost write of their shard
 * (repeatable_order_after_writes), and the state of the connection that they report (MULTI,
 * SELECT, HELLO) is still valid. */
bool output_check_gates(struct output *output, const struct exec *exec);

/* Returns whether output_check_gates has found a lost write that cannot be executed again, since
 * the last call. */
static inline enum output_failure output_take_failure(struct output *output)
{
    enum output_failure failure = (enum output_failure)output->failed_write;
    output->failed_write = OUTPUT_NO_FAILURE;
    return failure;
}

/* Removes the first kept request, which the caller has sent to be executed again. */
static inline void output_remove_repeated_request(struct output *output)
{
    kept_requests_remove(&output->kept, 1);
    output->unsent_repeats--;
}

/* Sets whether the next reply gets a barrier of its own (begins_barrier). */
static inline void output_separate_next_reply(struct output *output, bool is_separate)
{
    output->begins_barrier = is_separate;
}

/* Adds the reply of a request that was executed again. The replies must have the order of the
 * requests. Returns whether more bytes can be sent than before. */
bool output_add_repeated_reply(struct output *output, struct bytes reply);

/* Returns whether replies of requests that are executed again are missing. */
bool output_awaits_repeated_replies(const struct output *output);
/* Returns whether these replies are muted. REQUIRES: output_awaits_repeated_replies. */
bool output_mutes_repeated_replies(const struct output *output);

static inline bool output_is_gated(const struct output *output)
{
    return output->barrier_count > 0;
}

/* Finds the log entry of the shard for which the newest replies wait. Examines only the last
 * barriers. */
bool output_find_gate(const struct output *output, uint32_t shard, struct exec_gate *gate);

/* Returns the first bytes that may be sent now. After they are sent, there may be more. The bytes
 * are valid until the output changes. */
struct bytes output_sendable_bytes(const struct output *output);

/* Removes the first `size` bytes of output_sendable_bytes, which were sent. */
void output_remove_sent(struct output *output, size_t size);

/* If all bytes may be sent and are in one buffer, moves this buffer to *out, which must be empty,
 * and returns true. This saves copying large replies. */
MUST_USE bool output_take_buffer(struct output *output, struct buf *out);

/* Returns the bytes that are not sent yet, including the open reply. */
static inline size_t output_unsent_size(const struct output *output)
{
    return output->front.size - output->front_head + output->buf.size - output->head;
}

/* Appends lines for CLIENT EXPLAIN: the sizes of the output, and its first barriers. */
void output_explain(const struct output *output, const struct exec *exec, struct buf *out);

/* Returns the memory of the buffers and barriers in bytes. */
size_t output_memory(const struct output *output);

/* Frees the buffers if the output is empty. */
void output_free_if_empty(struct output *output);
