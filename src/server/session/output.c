/* The queue of a client's replies and pushes. output.h has a drawing.
 *
 * When this node loses the leadership of a shard, each reply that waits for this shard is replaced
 * by an error at the same position. Clients match replies to requests by their order, so each
 * request must get exactly one reply. */
#include "server/session/output.h"

#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "exec/state/gate.h"

enum { BARRIERS_MIN = 8 };

enum item_kind { ITEM_REPLY, ITEM_MUTED, ITEM_PUSH };

void output_free(struct output *output)
{
    buf_pool_release(output->pool, &output->front);
    buf_pool_release(output->pool, &output->buf);
    buf_free(&output->held);
    buf_free(&output->ahead);
    buf_free(&output->repeated);
    kept_requests_free(&output->kept);
    mem_free(output->barriers);
    *output = (struct output){0};
}

/* Returns whether at least half of a buffer has been sent. Then the caller moves the unsent bytes
 * to its beginning. Otherwise a buffer that is never empty would grow for ever. At most half of the
 * buffer is moved, so the cost per byte is constant. */
static bool is_mostly_sent(const struct buf *buf, size_t head)
{
    return head >= OUTPUT_STEP && head >= buf->size / 2;
}

static void discard_sent_bytes(struct output *output)
{
    ASSERT(!output->is_reply_open);
    if (!is_mostly_sent(&output->buf, output->head))
        return;
    buf_consume(&output->buf, output->head);
    output->start += output->head;
    output->head = 0;
}

static size_t unsent_size_of_front(const struct output *output)
{
    return output->front.size - output->front_head;
}

struct buf *output_begin_raw_reply(struct output *output)
{
    if (output->is_reply_open)
        return &output->buf;
    discard_sent_bytes(output);
    output->is_reply_open = true;
    if (output->buf.capacity == 0)
        buf_pool_allocate(output->pool, &output->buf);
    return &output->buf;
}

struct reply output_begin_reply(struct output *output, uint8_t protocol, uint64_t unsent_max)
{
    ASSERT(protocol == 2 || protocol == 3);
    struct buf *out = output_begin_raw_reply(output);
    bool is_bound = unsent_max > 0 && unsent_max < SIZE_MAX - output->head;
    uint64_t in_front = unsent_size_of_front(output);
    uint64_t room = unsent_max > in_front ? unsent_max - in_front : 0;
    output->bound.size_max = is_bound ? output->head + (size_t)room : SIZE_MAX;
    output->bound.is_server_limit = false;
    return (struct reply){.out = out, .protocol = protocol, .bound = &output->bound};
}

static struct output_barrier *barrier_at(const struct output *output, uint32_t position)
{
    ASSERT(position < output->barrier_count);
    return &output->barriers[(output->barrier_first + position) & (output->barrier_capacity - 1)];
}

static void grow_barriers(struct output *output)
{
    uint32_t capacity = output->barrier_capacity == 0 ? BARRIERS_MIN : output->barrier_capacity * 2;
    struct output_barrier *barriers = mem_alloc(capacity * sizeof(*barriers));
    for (uint32_t i = 0; i < output->barrier_count; i++)
        barriers[i] = *barrier_at(output, i);
    mem_free(output->barriers);
    output->barriers = barriers;
    output->barrier_capacity = capacity;
    output->barrier_first = 0;
}

static bool is_same_gate(struct exec_gate a, struct exec_gate b)
{
    return a.shard == b.shard && a.term == b.term && a.index == b.index && a.is_read == b.is_read;
}

static struct output_barrier *last_barrier(const struct output *output)
{
    return output->barrier_count == 0 ? NULL : barrier_at(output, output->barrier_count - 1);
}

static void add_barrier(struct output *output, struct output_barrier barrier)
{
    ASSERT(output->barrier_count == 0 || last_barrier(output)->begin <= barrier.begin);
    if (output->barrier_count == output->barrier_capacity)
        grow_barriers(output);
    output->barrier_count++;
    *last_barrier(output) = barrier;
}

bool output_find_gate(const struct output *output, uint32_t shard, struct exec_gate *gate)
{
    enum { EXAMINED_MAX = 64 };
    for (uint32_t i = 1; i <= output->barrier_count && i <= EXAMINED_MAX; i++) {
        const struct output_barrier *barrier = barrier_at(output, output->barrier_count - i);
        *gate = barrier->gate;
        if (!barrier->has_no_gate && !barrier->is_push && barrier->gate.shard == shard)
            return true;
    }
    return false;
}

/* Adds the barriers of a new item, which follows the last finished item. The item needs one barrier
 * for each gate, or none if the last barrier already has the same gate. A barrier whose requests
 * are being executed again takes no further item: the new reply for it would never arrive. */
static void add_barriers(struct output *output, const struct exec_gate *gates, int gate_count,
                         enum item_kind kind)
{
    bool is_push = kind == ITEM_PUSH, is_muted = kind == ITEM_MUTED;
    const struct output_barrier *last = last_barrier(output);
    bool is_part = gate_count > 1;
    output->has_later_items |= last != NULL && (!is_push || gate_count > 0);
    bool is_alike = gate_count == 1 && last != NULL && !output->begins_barrier &&
                    !last->has_no_gate && !last->is_part && !last->is_repeated &&
                    last->is_push == is_push && last->is_muted == is_muted &&
                    is_same_gate(last->gate, gates[0]);
    if (gate_count == 0 && last != NULL && !last->has_no_gate)
        add_barrier(output,
                    (struct output_barrier){.begin = output->finished, .has_no_gate = true});
    for (int i = 0; i < gate_count && !is_alike; i++)
        add_barrier(output, (struct output_barrier){.begin = output->finished,
                                                    .gate = gates[i],
                                                    .is_part = is_part,
                                                    .is_push = is_push,
                                                    .is_muted = is_muted});
    if (output->barrier_count > 0)
        last_barrier(output)->items++;
    output->begins_barrier = false;
}

/* If all bytes of `buf` were sent, empties it, and returns its memory to the pool unless it has a
 * size that is kept until the client is idle. */
static void reset_if_all_sent(struct output *output)
{
    if (output->head < output->buf.size || output->is_reply_open)
        return;
    output->start += output->head;
    output->head = 0;
    buf_clear(&output->buf);
    if (output->buf.capacity <= OUTPUT_STEP || output->buf.capacity > OUTPUT_KEPT_MAX)
        buf_pool_release(output->pool, &output->buf);
}

static void add_held_pushes(struct output *output)
{
    struct buf held = output->held;
    if (held.size == 0 || output->holds_pushes || output->delays_pushes)
        return;
    output->held = (struct buf){0};
    output_push(output, buf_bytes(&held), NULL);
    buf_free(&held);
}

static void end_delay(struct output *output)
{
    output->delays_pushes = false;
    add_held_pushes(output);
}

void output_finish_reply(struct output *output, const struct exec_gate *gates, int gate_count)
{
    ASSERT(output->is_reply_open && gate_count >= 0);
    uint64_t end = output->start + output->buf.size;
    ASSERT(end >= output->finished);
    output->is_reply_open = false;
    if (end == output->finished) { /* the reply is empty, for instance that of a proxy */
        reset_if_all_sent(output);
    } else {
        add_barriers(output, gates, gate_count, ITEM_REPLY);
        output->finished = end;
    }
    if (output->changes_protocol)
        output->old_protocol_barriers = output->barrier_count;
    output->changes_protocol = false;
    if (output->delays_pushes)
        end_delay(output);
}

void output_finish_muted_reply(struct output *output, const struct exec_gate *gates, int gate_count)
{
    output_clear_unfinished_reply(output);
    output_finish_reply(output, NULL, 0);
    if (gate_count > 0)
        add_barriers(output, gates, gate_count, ITEM_MUTED);
}

void output_clear_unfinished_reply(struct output *output)
{
    ASSERT(output->is_reply_open);
    /* `start` may be above `finished` (shift_stream_positions), but the difference is right. */
    output->buf.size = (size_t)(output->finished - output->start);
    output->bound.is_exceeded = false;
    ASSERT(output->head <= output->buf.size);
}

static struct bytes buffer_part(const struct buf *buf, size_t begin, size_t end)
{
    ASSERT(begin <= end && end <= buf->size);
    if (begin == end)
        return (struct bytes){0};
    return bytes_of(buf->data + begin, end - begin);
}

struct bytes output_get_unfinished_reply(const struct output *output)
{
    ASSERT(output->is_reply_open);
    return buffer_part(&output->buf, (size_t)(output->finished - output->start), output->buf.size);
}

/* ---- changing finished items while a reply is open ---- */

/* Moves all finished items from buf to front. Afterwards, and as long as front is not empty, front
 * ends at stream position start + head. */
static void move_to_front(struct output *output)
{
    size_t end = (size_t)(output->finished - output->start);
    if (output->front.capacity == 0)
        buf_pool_allocate(output->pool, &output->front);
    buf_append(&output->front, buffer_part(&output->buf, output->head, end));
    output->head = end;
    reset_if_all_sent(output);
}

/* Converts a stream position to an offset in `front`. */
static size_t offset_in_front(const struct output *output, uint64_t position)
{
    uint64_t distance = output->start + output->head - position;
    ASSERT(distance <= unsent_size_of_front(output));
    return output->front.size - (size_t)distance;
}

/* Updates the stream positions after the items in `front` have grown by `more` bytes. If they have
 * shrunk, `more` is a negative number as uint64_t. `start` can then become negative, too, because
 * the bytes before `head` are not part of the stream any more. Sums and differences with `start`
 * are right, but `start` itself must not be compared with a position. */
static void shift_stream_positions(struct output *output, uint64_t more)
{
    output->start += more;
    output->finished += more;
}

static void free_front_if_sent(struct output *output)
{
    ASSERT(output->front_head <= output->front.size);
    if (output->front_head < output->front.size)
        return;
    output->front_head = 0;
    buf_pool_release(output->pool, &output->front);
}

void output_push(struct output *output, struct bytes item, const struct exec_gate *gate)
{
    ASSERT(item.size > 0);
    if ((output->holds_pushes || output->delays_pushes) && gate == NULL) {
        buf_append(&output->held, item);
        if (output->held.size > OUTPUT_DELAYED_MAX && output->delays_pushes) {
            output->has_overflowed = true;
            end_delay(output);
        }
        return;
    }
    if (output->is_reply_open)
        move_to_front(output);
    struct buf *buf = output->is_reply_open ? &output->front : output_begin_raw_reply(output);
    buf_append(buf, item);
    add_barriers(output, gate, gate != NULL, ITEM_PUSH);
    if (buf == &output->front) {
        shift_stream_positions(output, item.size);
    } else {
        output->is_reply_open = false;
        output->finished += item.size;
    }
}

void output_push_ahead(struct output *output, struct bytes item)
{
    ASSERT(output_is_gated(output));
    buf_append(&output->ahead, item);
}

void output_note_protocol_change(struct output *output)
{
    output->changes_protocol = true;
    buf_free(&output->ahead); /* These pushes have the old protocol. */
}

void output_hold_pushes(struct output *output)
{
    ASSERT(!output->holds_pushes);
    output->holds_pushes = true;
}

void output_release_pushes(struct output *output)
{
    ASSERT(output->holds_pushes);
    output->holds_pushes = false;
    add_held_pushes(output);
}

void output_delay_pushes(struct output *output)
{
    output->delays_pushes = true;
}

bool output_take_overflow(struct output *output)
{
    bool has_overflowed = output->has_overflowed;
    output->has_overflowed = false;
    return has_overflowed;
}

static const char *const REPLACED =
    "-TRYAGAIN Leadership was lost before this write was committed; nothing was changed\r\n";
static const char *const UNKNOWN =
    "-INDETERMINATE Leadership was lost; this write may or may not have been committed\r\n";
static const char *const UNCONFIRMED =
    "-TRYAGAIN Leadership was lost before this read was confirmed\r\n";

static const char *const OVERTAKEN = "-CLUSTERDOWN Leadership was lost before this read was "
                                     "confirmed; it cannot be repeated, because "
                                     "a later write may have taken effect\r\n";

/* Replaces the bytes from the first barrier up to the stream position `end`. */
static void replace_gated_bytes(struct output *output, uint64_t end, struct bytes bytes)
{
    move_to_front(output);
    struct buf *front = &output->front;
    size_t from = offset_in_front(output, barrier_at(output, 0)->begin);
    size_t to = offset_in_front(output, end);
    struct buf rest = {0};
    buf_append(&rest, buffer_part(front, to, front->size));
    front->size = from;
    buf_append(front, bytes);
    uint64_t more = front->size - to;
    buf_append(front, buf_bytes(&rest));
    buf_free(&rest);
    for (uint32_t i = 1; i < output->barrier_count; i++)
        barrier_at(output, i)->begin += more;
    shift_stream_positions(output, more);
    free_front_if_sent(output);
}

/* The pushes of output_push_ahead are inserted only now, so that the waiting items move once for
 * all of them. */
static void delete_first_barrier(struct output *output)
{
    ASSERT(output->barrier_count > 0);
    if (output->old_protocol_barriers > 0) {
        output->old_protocol_barriers--;
    } else if (output->ahead.size > 0) {
        replace_gated_bytes(output, barrier_at(output, 0)->begin, buf_bytes(&output->ahead));
        buf_free(&output->ahead);
    }
    output->barrier_first = (output->barrier_first + 1) & (output->barrier_capacity - 1);
    output->barrier_count--;
    if (output->barrier_count > 0)
        return;
    output->has_later_items = false;
    buf_free(&output->ahead);
}

/* Replaces the items of the first barrier by `bytes`, which may be empty. */
static void replace_items(struct output *output, struct bytes bytes)
{
    uint64_t end = output->barrier_count > 1 ? barrier_at(output, 1)->begin : output->finished;
    if (!barrier_at(output, 0)->is_muted)
        replace_gated_bytes(output, end, bytes);
}

/* Replaces each item of the first barrier by the error. If `error` is NULL, the items are pushes,
 * and are deleted. */
static void replace_items_by_error(struct output *output, const char *error)
{
    const struct output_barrier *barrier = barrier_at(output, 0);
    ASSERT(barrier->items > 0 && (error == NULL) == barrier->is_push);
    struct buf errors = {0};
    for (uint32_t i = 0; i < barrier->items && error != NULL; i++)
        buf_append_string(&errors, error);
    replace_items(output, buf_bytes(&errors));
    buf_free(&errors);
}

/* Replaces each item of the first barrier by the error of a shard whose writes make no progress.
 * Returns false if the gate is lost for another reason. */
static bool replace_items_by_stall_error(struct output *output, const struct exec *exec)
{
    const struct output_barrier *barrier = barrier_at(output, 0);
    struct buf error = {0};
    if (barrier->is_push || !gate_append_stall_error(exec, barrier->gate, &error))
        return false;
    buf_append_u8(&error, 0);
    replace_items_by_error(output, (const char *)error.data);
    buf_free(&error);
    return true;
}

/* Returns the error that replaces the items of a barrier when leadership was lost; NULL for pushes,
 * which are deleted. The error for a read is always TRYAGAIN: a read can be repeated, whether the
 * write that it saw was committed or not. Clients of the Redis Cluster protocol repeat a request
 * after TRYAGAIN by themselves. */
static const char *error_for_lost_gate(const struct output *output,
                                       const struct output_barrier *barrier,
                                       enum exec_gate_state state)
{
    ASSERT(state == EXEC_GATE_REPLACED || state == EXEC_GATE_UNKNOWN);
    if (barrier->is_push)
        return NULL;
    if (barrier->gate.is_read)
        return output->keeps_requests ? OVERTAKEN : UNCONFIRMED;
    return state == EXEC_GATE_REPLACED ? REPLACED : UNKNOWN;
}

/* To be called when the first gate of a reply with several gates is open or lost. Records this
 * result in the barrier of the next gate. */
static void record_result_in_next_barrier(struct output *output, bool is_lost)
{
    ASSERT(output->barrier_count > 1 && barrier_at(output, 0)->is_part);
    barrier_at(output, 1)->is_unknown |= barrier_at(output, 0)->is_unknown || is_lost;
    barrier_at(output, 1)->is_half_opened |= barrier_at(output, 0)->is_half_opened || !is_lost;
}

/* Returns the state of the gate of a barrier. If the reply has several gates, also takes into
 * account the results of the earlier ones. */
static enum exec_gate_state gate_state_of_barrier(const struct output_barrier *barrier,
                                                  const struct exec *exec)
{
    if (barrier->has_no_gate)
        return EXEC_GATE_OPEN;
    if (barrier->is_unknown)
        return EXEC_GATE_UNKNOWN;
    enum exec_gate_state state = gate_get_state(exec, barrier->gate);
    bool is_half = state == EXEC_GATE_REPLACED && barrier->is_half_opened;
    return is_half ? EXEC_GATE_UNKNOWN : state;
}

/* Returns whether a write waits after the first barrier. */
static bool has_later_write(const struct output *output)
{
    for (uint32_t i = 1; i < output->barrier_count; i++) {
        const struct output_barrier *later = barrier_at(output, i);
        if (!later->has_no_gate && !later->is_push && !later->gate.is_read)
            return true;
    }
    return false;
}

/* Returns whether this node still leads the shard of the lost gate, and no majority stores it. */
static bool is_stalled(const struct exec *exec, struct exec_gate gate)
{
    struct buf error = {0};
    bool has_error = gate_append_stall_error(exec, gate, &error);
    buf_free(&error);
    return has_error;
}

/* Returns whether the requests of the first barrier, whose gate is lost, can be executed again:
 * they have changed nothing, because they only read, or because their changes were replaced (L8).
 * If nobody knows what became of the entry, a later write of the client may have taken effect, and
 * a repeated read would see it. This also applies to a stalled shard: only a lost leadership holds
 * the later requests of the client (forwarding_must_hold). */
static bool can_repeat_requests(const struct output *output, const struct exec *exec,
                                enum exec_gate_state state)
{
    const struct output_barrier *barrier = barrier_at(output, 0);
    return output->keeps_requests && !barrier->is_push && !is_stalled(exec, barrier->gate) &&
           !NODE_MUTANT(lost_writes_are_not_repeated) &&
           (state == EXEC_GATE_REPLACED || (barrier->gate.is_read && !has_later_write(output)));
}

/* Removes the lost replies of the first barrier. The barrier remains, and holds back everything
 * after it until the new replies have arrived. */
static void begin_repeating_requests(struct output *output)
{
    struct output_barrier *barrier = barrier_at(output, 0);
    ASSERT(output->unsent_repeats == 0 && output->repeated.size == 0);
    ASSERT(barrier->items > 0 && barrier->items <= output->kept.count);
    replace_items(output, (struct bytes){0});
    barrier->is_repeated = true;
    output->unsent_repeats = barrier->items;
}

/* Removes the first barrier if its gate is open or lost. Returns false if the gate is still closed,
 * or if requests must be executed again. */
static bool remove_first_barrier_if_decided(struct output *output, const struct exec *exec)
{
    const struct output_barrier *barrier = barrier_at(output, 0);
    if (barrier->is_repeated)
        return false;
    enum exec_gate_state state = gate_state_of_barrier(barrier, exec);
    bool is_lost = state != EXEC_GATE_OPEN;
    if (state == EXEC_GATE_CLOSED)
        return false;
    if (barrier->items > 0 && is_lost && can_repeat_requests(output, exec, state)) {
        begin_repeating_requests(output);
        return false;
    }
    if (barrier->items > 0 && is_lost && !barrier->is_push && !barrier->gate.is_read) {
        output->failed_write = barrier->is_muted ? OUTPUT_MUTED_FAILURE : OUTPUT_REPORTED_FAILURE;
        /* Later replies must not be sent, and later requests must not be executed again. */
        if (barrier->is_muted && !NODE_MUTANT(failed_muted_writes_are_hidden))
            return false;
    }
    if (barrier->items == 0)
        record_result_in_next_barrier(output, is_lost);
    else if (is_lost && !replace_items_by_stall_error(output, exec))
        replace_items_by_error(output, error_for_lost_gate(output, barrier, state));
    if (output->keeps_requests && !barrier->has_no_gate && !barrier->is_push)
        kept_requests_remove(&output->kept, barrier->items);
    delete_first_barrier(output);
    return true;
}

/* Returns the stream position up to which all bytes may be sent. */
static uint64_t sendable_end(const struct output *output)
{
    return output->barrier_count > 0 ? barrier_at(output, 0)->begin : output->finished;
}

bool output_check_gates(struct output *output, const struct exec *exec)
{
    uint32_t before = output->barrier_count;
    while (output->barrier_count > 0 && remove_first_barrier_if_decided(output, exec))
        continue;
    return output->barrier_count < before;
}

bool output_awaits_repeated_replies(const struct output *output)
{
    return output->barrier_count > 0 && barrier_at(output, 0)->is_repeated;
}

bool output_mutes_repeated_replies(const struct output *output)
{
    ASSERT(output_awaits_repeated_replies(output));
    return barrier_at(output, 0)->is_muted;
}

/* The new replies are collected in `repeated`, and moved to their place together. */
bool output_add_repeated_reply(struct output *output, struct bytes reply)
{
    ASSERT(output_awaits_repeated_replies(output));
    struct output_barrier *barrier = barrier_at(output, 0);
    ASSERT(barrier->items > output->unsent_repeats);
    if (!barrier->is_muted)
        buf_append(&output->repeated, reply);
    barrier->items--;
    if (barrier->items > 0)
        return false;
    replace_items(output, buf_bytes(&output->repeated));
    buf_free(&output->repeated);
    delete_first_barrier(output);
    return true;
}

struct bytes output_sendable_bytes(const struct output *output)
{
    uint64_t end = sendable_end(output);
    if (output->front.size == 0)
        return buffer_part(&output->buf, output->head, (size_t)(end - output->start));
    bool is_beyond = end >= output->start + output->head;
    size_t front_end = is_beyond ? output->front.size : offset_in_front(output, end);
    return buffer_part(&output->front, output->front_head, front_end);
}

static void remove_sent_from_front(struct output *output, size_t size)
{
    output->front_head += size;
    free_front_if_sent(output);
    if (!is_mostly_sent(&output->front, output->front_head))
        return;
    buf_consume(&output->front, output->front_head);
    output->front_head = 0;
}

void output_remove_sent(struct output *output, size_t size)
{
    ASSERT(size <= output_sendable_bytes(output).size);
    if (output->bound.size_max < SIZE_MAX - size)
        output->bound.size_max += size;
    if (output->front.size > 0) {
        remove_sent_from_front(output, size);
        return;
    }
    output->head += size;
    reset_if_all_sent(output);
}

bool output_take_buffer(struct output *output, struct buf *out)
{
    ASSERT(out->capacity == 0);
    if (output->is_reply_open || output->barrier_count > 0 || output->front.size > 0 ||
        output->head > 0)
        return false;
    output->start += output->buf.size;
    ASSERT(output->start == output->finished);
    *out = output->buf;
    output->buf = (struct buf){0};
    return true;
}

static void explain_barrier(const struct output_barrier *barrier, const struct exec *exec,
                            struct buf *out)
{
    static const char *const states[] = {[EXEC_GATE_CLOSED] = "closed",
                                         [EXEC_GATE_OPEN] = "open",
                                         [EXEC_GATE_REPLACED] = "replaced",
                                         [EXEC_GATE_UNKNOWN] = "unknown"};
    const struct exec_gate *gate = &barrier->gate;
    buf_printf(out, "barrier: items=%u gate=%s", barrier->items,
               barrier->has_no_gate ? "none" : states[gate_state_of_barrier(barrier, exec)]);
    if (!barrier->has_no_gate)
        buf_printf(out, " shard=%u term=%llu index=%llu read=%d push=%d muted=%d repeated=%d",
                   gate->shard, (unsigned long long)gate->term, (unsigned long long)gate->index,
                   gate->is_read, barrier->is_push, barrier->is_muted, barrier->is_repeated);
    buf_append_u8(out, '\n');
}

void output_explain(const struct output *output, const struct exec *exec, struct buf *out)
{
    enum { EXPLAINED_MAX = 4 };
    buf_printf(out,
               "output: unsent=%zu sendable=%zu held-pushes=%zu barriers=%u kept=%u "
               "unsent-repeats=%u\n",
               output_unsent_size(output), output_sendable_bytes(output).size, output->held.size,
               output->barrier_count, output->kept.count, output->unsent_repeats);
    for (uint32_t i = 0; i < output->barrier_count && i < EXPLAINED_MAX; i++)
        explain_barrier(barrier_at(output, i), exec, out);
}

size_t output_memory(const struct output *output)
{
    return output->front.capacity + output->buf.capacity + output->kept.bytes.capacity +
           output->repeated.capacity + output->ahead.capacity + output->held.capacity +
           output->barrier_capacity * sizeof(*output->barriers);
}

void output_free_if_empty(struct output *output)
{
    if (output_unsent_size(output) == 0 && output->barrier_count == 0 && !output->is_reply_open) {
        buf_free(&output->buf);
        kept_requests_free(&output->kept);
        mem_free(output->barriers);
        output->barriers = NULL;
        output->barrier_first = output->barrier_capacity = 0;
    }
}
