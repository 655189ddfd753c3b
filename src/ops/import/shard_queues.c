#include "ops/import/shard_queues.h"

#include <stdio.h>

#include "base/codec/fields.h"
#include "base/os/clock.h"
#include "base/resp/resp_reader.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "exec/txn/too_large.h"

enum {
    /* A batch locks its shard. One of this size with small commands takes about 5 ms. */
    BATCH_SIZE = 256 << 10,
    QUEUED_SIZE_MAX = 4 << 20, /* of all queues; the thread then receives nothing more */
    UPDATE_SIZE = 64 << 10,    /* shard_queues_advance looks for answers after so many new bytes */
    WAIT_MS = 100,
    /* A shard without items stores the newest offset, so that the master need not keep the old one
     * in its backlog. All shards together write at most IDLE_SHARDS such entries in this time. */
    IDLE_US = 100000,
    IDLE_SHARDS = 16,
};

struct mark {
    size_t end; /* counted from the first item that the queue ever had */
    struct place place;
};

struct shard_queue {
    struct upstream_position stored;
    struct place applied; /* No batch stores a lower offset. */
    struct buf items, marks, replies;
    size_t removed_size; /* of the items that are confirmed */
    size_t sent_marks;   /* in the batch that is under way */
    size_t marks_max;    /* of the next batch; lowered to find the command that fails */
    uint64_t sent_us;
    bool is_busy, has_unmarked, is_left_out;
};

/* Its items are the last ones of the joint queue, until its shards are known. */
struct unit {
    bool is_open;
    uint32_t shard; /* of all items, or SHARD_QUEUES_SEVERAL */
    size_t size;
};

struct joint {
    /* `applied` is the place before its first item, and `stored` the position of its last batch. */
    struct shard_queue queue;
    struct unit unit;
    uint64_t first_offset; /* No unit begins before this offset. */
    size_t single_size;    /* of the units of one shard since the last unit of several shards */
};

struct shard_queues {
    struct attempt *attempt;
    struct mailbox *mailbox;
    struct upstream_position wanted; /* Its offset is that of the last shard_queues_advance. */
    bool has_mode;
    bool is_finishing;       /* Idle shards store the newest offset at once. */
    bool has_failed_command; /* The items are dropped. Only the state is stored. */
    bool has_lost_position;  /* The position of a shard is unknown, so nothing is sent. */
    size_t queued_size, unmarked_size, new_size;
    struct buf unmarked; /* uint32_t: the shards with has_unmarked */
    void (*keep_alive)(void *context);
    void *context;
    struct joint joint;
    struct shard_queue at[];
};

struct shard_queues *shard_queues_new(struct attempt *attempt)
{
    struct shard_queues *queues =
        mem_zero(sizeof(*queues) + attempt->mailbox->count * sizeof(*queues->at));
    queues->attempt = attempt;
    queues->mailbox = attempt->mailbox;
    queues->wanted.epoch = attempt->settings.target.epoch;
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++)
        queues->at[shard].marks_max = BATCH_SIZE;
    queues->joint.queue.marks_max = BATCH_SIZE;
    return queues;
}

static void queue_fini(struct shard_queue *queue)
{
    buf_free(&queue->items);
    buf_free(&queue->marks);
    buf_free(&queue->replies);
}

void shard_queues_free(struct shard_queues *queues)
{
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++)
        queue_fini(&queues->at[shard]);
    queue_fini(&queues->joint.queue);
    buf_free(&queues->unmarked);
    mem_free(queues);
}

const struct slot_map *shard_queues_slot_map(const struct shard_queues *queues)
{
    return queues->mailbox->slot_map;
}

uint32_t shard_queues_count(const struct shard_queues *queues)
{
    return queues->mailbox->count;
}

const struct upstream_position *shard_queues_position(const struct shard_queues *queues,
                                                      uint32_t shard)
{
    return &queues->at[shard].stored;
}

void shard_queues_set_keep_alive(struct shard_queues *queues, void (*keep_alive)(void *context),
                                 void *context)
{
    queues->keep_alive = keep_alive;
    queues->context = context;
}

/* ---- the state ---- */

void shard_queues_set_mode(struct shard_queues *queues, enum upstream_mode mode,
                           const char *history)
{
    ASSERT(queues->queued_size == 0);
    queues->has_mode = true;
    queues->wanted.mode = mode;
    (void)snprintf(queues->wanted.history, sizeof(queues->wanted.history), "%s", history);
}

void shard_queues_set_link(struct shard_queues *queues, enum upstream_link link,
                           const char *problem)
{
    queues->wanted.link = link;
    (void)snprintf(queues->wanted.problem, sizeof(queues->wanted.problem), "%s", problem);
}

static void set_wanted_place(struct shard_queues *queues, struct place place)
{
    queues->wanted.offset = queues->wanted.read_offset = place.offset;
    queues->wanted.database = place.database;
}

static struct place wanted_place(const struct shard_queues *queues)
{
    return (struct place){queues->wanted.offset, queues->wanted.database};
}

struct place shard_queues_resume(struct shard_queues *queues)
{
    struct place lowest = queues->at[0].applied;
    uint64_t highest = 0, divided_end = 0;
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++) {
        const struct shard_queue *queue = &queues->at[shard];
        if (queue->applied.offset > highest)
            highest = queue->applied.offset;
        if (queue->applied.offset < lowest.offset)
            lowest = queue->applied;
        if (queue->stored.divided_end > divided_end)
            divided_end = queue->stored.divided_end;
    }
    if (NODE_MUTANT(import_forgets_divided_transactions) && highest != lowest.offset)
        divided_end = 0;
    queues->wanted.divided_end = divided_end;
    queues->joint.first_offset = highest > divided_end ? highest : divided_end;
    set_wanted_place(queues, lowest);
    return lowest;
}

void shard_queues_restart(struct shard_queues *queues, struct place place)
{
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++) {
        ASSERT(!queues->at[shard].is_busy);
        queues->at[shard].applied = place;
    }
    queues->joint.first_offset = queues->wanted.divided_end = 0;
    set_wanted_place(queues, place);
}

void shard_queues_leave_out(struct shard_queues *queues, uint32_t shard)
{
    queues->at[shard].is_left_out = true;
}

/* ---- sending ---- */

static size_t count_marks(const struct shard_queue *queue)
{
    return queue->marks.size / sizeof(struct mark);
}

static const struct mark *mark_at(const struct shard_queue *queue, size_t index)
{
    return (const struct mark *)(const void *)queue->marks.data + index;
}

static size_t size_up_to_mark(const struct shard_queue *queue, size_t count)
{
    return count == 0 ? 0 : mark_at(queue, count - 1)->end - queue->removed_size;
}

static struct place later_place(struct place a, struct place b)
{
    return a.offset > b.offset ? a : b;
}

/* Returns the place that the shard has reached after the items up to its first `count` marks. */
static struct place place_after(const struct shard_queues *queues, const struct shard_queue *queue,
                                size_t count)
{
    struct place place = queue->applied;
    if (count > 0)
        place = later_place(place, mark_at(queue, count - 1)->place);
    if (count < count_marks(queue) || queues->has_failed_command)
        return place;
    const struct shard_queue *joint = &queues->joint.queue;
    bool precedes_joint_items = queue != joint && count_marks(joint) > 0;
    return later_place(place, precedes_joint_items ? joint->applied : wanted_place(queues));
}

static bool has_other_state(const struct upstream_position *a, const struct upstream_position *b)
{
    return a->mode != b->mode || a->epoch != b->epoch || a->link != b->link ||
           a->divided_end != b->divided_end || strcmp(a->history, b->history) != 0 ||
           strcmp(a->problem, b->problem) != 0;
}

static size_t count_sendable_marks(const struct shard_queues *queues,
                                   const struct shard_queue *queue)
{
    return queues->has_failed_command ? 0 : count_marks(queue);
}

static bool needs_batch(const struct shard_queues *queues, const struct shard_queue *queue,
                        uint64_t now_us)
{
    if (!queues->has_mode || queue->is_left_out)
        return false;
    if (count_sendable_marks(queues, queue) > 0 || has_other_state(&queue->stored, &queues->wanted))
        return true;
    uint64_t period_us = (uint64_t)IDLE_US * (1 + (shard_queues_count(queues) - 1) / IDLE_SHARDS);
    return place_after(queues, queue, 0).offset != queue->stored.offset &&
           (queues->is_finishing || now_us - queue->sent_us >= period_us);
}

/* Returns the position of the batch. */
static struct upstream_position send_batch(struct shard_queues *queues, struct shard_queue *queue,
                                           uint32_t shard, uint64_t now_us)
{
    size_t count = 0;
    while (count < count_sendable_marks(queues, queue) && count < queue->marks_max &&
           size_up_to_mark(queue, count) < BATCH_SIZE)
        count++;
    struct place place = place_after(queues, queue, count);
    struct upstream_batch batch = {.position = queues->wanted,
                                   .skips_errors = queues->mailbox->skips_unsupported,
                                   .items =
                                       bytes_of(queue->items.data, size_up_to_mark(queue, count))};
    batch.position.version = queue->stored.version;
    batch.position.offset = place.offset;
    batch.position.database = place.database;
    upstream_batch_append(&queues->mailbox->slots[shard].batch, &batch);
    queue->sent_marks = count;
    queue->sent_us = now_us;
    queue->is_busy = true;
    mailbox_request(queues->mailbox, shard);
    return batch.position;
}

static void send_joint_batch(struct shard_queues *queues, uint64_t now_us)
{
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++)
        put_u64(&queues->mailbox->slots[0].versions, queues->at[shard].stored.version);
    queues->joint.queue.stored = send_batch(queues, &queues->joint.queue, 0, now_us);
}

/* ---- answers ---- */

static void remove_sent_items(struct shard_queues *queues, struct shard_queue *queue)
{
    size_t size = size_up_to_mark(queue, queue->sent_marks);
    if (size == 0)
        return;
    buf_consume(&queue->items, size);
    buf_consume(&queue->marks, queue->sent_marks * sizeof(struct mark));
    queue->removed_size += size;
    queues->queued_size -= size;
    if (queue->items.size == 0 && queue->items.capacity > (size_t)2 * BATCH_SIZE)
        buf_free(&queue->items);
    if (queue->marks_max < BATCH_SIZE)
        queue->marks_max *= 2;
}

static void set_stored_position(struct shard_queue *queue, const struct upstream_position *position)
{
    queue->stored = *position;
    queue->applied = (struct place){position->offset, position->database};
}

static bool read_position(struct shard_queue *queue, struct fields fields)
{
    struct upstream_position position;
    if (!upstream_position_parse(read_sized(&fields), &position))
        return false;
    set_stored_position(queue, &position);
    buf_append(&queue->replies, fields.rest);
    return true;
}

static bool read_joint_versions(struct shard_queues *queues, struct fields fields)
{
    struct upstream_position position = queues->joint.queue.stored;
    set_stored_position(&queues->joint.queue, &position);
    while (fields.rest.size > 0) {
        uint32_t shard = read_u32(&fields);
        position.version = read_u64(&fields);
        if (fields.is_short || shard >= shard_queues_count(queues))
            return false;
        set_stored_position(&queues->at[shard], &position);
    }
    return true;
}

/* Returns false if the reply is not that of a batch. */
static bool handle_success(struct shard_queues *queues, struct shard_queue *queue,
                           struct bytes reply)
{
    struct bytes content;
    if (!resp_read_bulk(&reply, &content))
        return false;
    struct fields fields = fields_of(content);
    bool is_valid = queue == &queues->joint.queue ? read_joint_versions(queues, fields)
                                                  : read_position(queue, fields);
    if (is_valid)
        remove_sent_items(queues, queue);
    return is_valid;
}

/* A failed batch has had no effect. Smaller batches follow, because its commands may only be too
 * large together. They also bring the shard up to the command that fails. */
static bool send_smaller_batches(struct shard_queues *queues, struct shard_queue *queue)
{
    if (queue->sent_marks > 1)
        queue->marks_max = queue->sent_marks / 2;
    else
        queues->has_failed_command = true;
    return queue->sent_marks > 1;
}

/* If a transaction is applied shard by shard, other shards may have their parts already. The data
 * then belong to no history, so they are marked as incomplete, and the next attempt copies
 * everything. */
static void handle_failed_command(struct shard_queues *queues, struct shard_queue *queue,
                                  struct bytes error)
{
    uint64_t divided_end = queues->wanted.divided_end;
    if (send_smaller_batches(queues, queue))
        return;
    if (queue->sent_marks == 0 || divided_end == 0 ||
        mark_at(queue, 0)->place.offset > divided_end) {
        (void)attempt_stop(queues->attempt, "%.*s", (int)error.size, (const char *)error.data);
        return;
    }
    queues->wanted.mode = UPSTREAM_LOADING;
    queues->wanted.history[0] = 0;
    (void)attempt_fail(queues->attempt,
                       "a new copy follows, because a part of a transaction has failed: %.*s",
                       (int)error.size, (const char *)error.data);
}

/* Returns whether a transaction has failed for a reason that a repetition would not remove, such as
 * entry-max. Unlike a batch of one shard, it does not know the command that is the cause. */
static bool is_lasting_failure(struct bytes reply)
{
    return resp_has_error_code(reply, "ERR") || resp_has_error_code(reply, "OOM");
}

/* Only the limits of a transaction, which are lower than those of one shard, justify giving up its
 * atomicity. After any other failure, some shards would have their parts, and one would stop. */
static void handle_failed_joint_batch(struct shard_queues *queues, struct bytes error)
{
    struct shard_queue *queue = &queues->joint.queue;
    unsigned long long end = mark_at(queue, 0)->place.offset;
    if (send_smaller_batches(queues, queue))
        return;
    if (!txn_is_too_large(error)) {
        (void)attempt_stop(queues->attempt, "the transaction before offset %llu has failed: %.*s",
                           end, (int)error.size, (const char *)error.data);
        return;
    }
    queues->wanted.divided_end = end;
    (void)attempt_fail(queues->attempt,
                       "the transaction before offset %llu will be applied shard by shard: %.*s",
                       end, (int)error.size, (const char *)error.data);
}

static void handle_answer(struct shard_queues *queues, uint32_t shard)
{
    struct mailbox_slot *slot = &queues->mailbox->slots[shard];
    struct shard_queue *queue =
        queues->joint.queue.is_busy ? &queues->joint.queue : &queues->at[shard];
    struct bytes reply = buf_bytes(&slot->reply), code = BYTES_LITERAL(UPSTREAM_FAILURE);
    struct bytes error = resp_error_text(reply);
    queue->is_busy = false;
    if (bytes_start_with(error, code)) {
        handle_failed_command(queues, queue, bytes_skip(error, code.size));
    } else if (queue == &queues->joint.queue && is_lasting_failure(reply)) {
        handle_failed_joint_batch(queues, error);
    } else if (!handle_success(queues, queue, reply)) {
        queues->has_lost_position = true;
        struct bytes line = bytes_of(reply.data, reply.size < 2 ? 0 : reply.size - 2);
        (void)attempt_fail(queues->attempt, "shard %u has replied %.*s", shard,
                           ATTEMPT_SHOWN(line));
    }
    buf_free(&slot->batch);
    buf_free(&slot->versions);
    buf_free(&slot->reply);
    slot->state = SLOT_IDLE;
}

/* ---- waiting ---- */

/* Returns whether a batch is under way afterwards. */
static bool exchange_batches(struct shard_queues *queues)
{
    uint64_t now_us = clock_boot_us();
    struct shard_queue *joint = &queues->joint.queue;
    bool is_busy = false;
    queues->has_lost_position |= queues->mailbox->order == MAILBOX_ABORT;
    queues->new_size = 0;
    for (uint32_t shard = 0; shard < shard_queues_count(queues) && !queues->has_lost_position;
         shard++) {
        struct shard_queue *queue = &queues->at[shard];
        if (queues->mailbox->slots[shard].state == SLOT_ANSWERED)
            handle_answer(queues, shard);
        if (joint->is_busy)
            break;
        if (!queue->is_busy && !queues->has_lost_position && needs_batch(queues, queue, now_us))
            (void)send_batch(queues, queue, shard, now_us);
        is_busy |= queue->is_busy;
    }
    if (!is_busy && !joint->is_busy && !queues->has_lost_position &&
        count_sendable_marks(queues, joint) > 0)
        send_joint_batch(queues, now_us);
    return (is_busy || joint->is_busy) && !queues->has_lost_position;
}

static bool is_usable(const struct shard_queues *queues)
{
    return !queues->has_lost_position && !queues->has_failed_command;
}

static void sleep_until_event(struct shard_queues *queues, int fd, short events)
{
    if (queues->keep_alive != NULL)
        queues->keep_alive(queues->context);
    mailbox_wait(queues->mailbox, fd, events, WAIT_MS);
}

bool shard_queues_update(struct shard_queues *queues)
{
    (void)exchange_batches(queues);
    return is_usable(queues);
}

bool shard_queues_wait(struct shard_queues *queues, int fd, short events)
{
    if (shard_queues_update(queues))
        sleep_until_event(queues, fd, events);
    return shard_queues_update(queues);
}

bool shard_queues_drain(struct shard_queues *queues)
{
    while (exchange_batches(queues))
        sleep_until_event(queues, -1, 0);
    return is_usable(queues);
}

bool shard_queues_read_positions(struct shard_queues *queues)
{
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++) {
        queues->at[shard].is_busy = true;
        mailbox_request(queues->mailbox, shard);
    }
    return shard_queues_drain(queues);
}

void shard_queues_finish(struct shard_queues *queues)
{
    queues->is_finishing = true;
    bool is_drained = shard_queues_drain(queues);
    shard_queues_set_link(queues, UPSTREAM_DOWN, queues->attempt->problem);
    is_drained = shard_queues_drain(queues);
    (void)is_drained; /* The attempt has the problem. */
}

/* ---- items ---- */

bool shard_queues_has_applied(const struct shard_queues *queues, uint32_t shard, uint64_t offset)
{
    return offset <= queues->at[shard].applied.offset && !NODE_MUTANT(import_repeats_commands);
}

bool shard_queues_open_unit(struct shard_queues *queues)
{
    struct joint *joint = &queues->joint;
    ASSERT(shard_queues_unmarked_size(queues) == 0);
    if (NODE_MUTANT(import_divides_transactions))
        return false;
    joint->unit.is_open =
        count_marks(&joint->queue) > 0 ||
        (queues->mailbox->has_transactions && queues->wanted.offset >= joint->first_offset);
    return joint->unit.is_open;
}

bool shard_queues_has_open_unit(const struct shard_queues *queues)
{
    return queues->joint.unit.is_open;
}

static void note_unmarked_items(struct shard_queues *queues, uint32_t shard, size_t size)
{
    queues->unmarked_size += size;
    if (!queues->at[shard].has_unmarked)
        put_u32(&queues->unmarked, shard);
    queues->at[shard].has_unmarked = true;
}

/* The leader of each shard needs a script, and may load it before the earlier joint items. */
void shard_queues_add(struct shard_queues *queues, uint32_t shard, const struct upstream_item *item)
{
    struct unit *unit = &queues->joint.unit;
    unit->is_open |= count_marks(&queues->joint.queue) > 0;
    bool is_in_unit = unit->is_open && item->kind != UPSTREAM_SCRIPT;
    ASSERT(is_in_unit || shard != SHARD_QUEUES_SEVERAL);
    struct buf *items = is_in_unit ? &queues->joint.queue.items : &queues->at[shard].items;
    size_t before = items->size;
    upstream_item_append(items, item);
    if (is_in_unit) {
        unit->shard = unit->size == 0 || unit->shard == shard ? shard : SHARD_QUEUES_SEVERAL;
        unit->size += items->size - before;
    } else {
        note_unmarked_items(queues, shard, items->size - before);
    }
}

size_t shard_queues_unmarked_size(const struct shard_queues *queues)
{
    return queues->unmarked_size + queues->joint.unit.size;
}

static void add_mark(struct shard_queue *queue, struct place place)
{
    struct mark mark = {queue->removed_size + queue->items.size, place};
    buf_append(&queue->marks, bytes_of(&mark, sizeof(mark)));
}

void shard_queues_mark(struct shard_queues *queues, struct place place)
{
    ASSERT(!queues->joint.unit.is_open);
    for (struct fields shards = fields_of(buf_bytes(&queues->unmarked)); shards.rest.size > 0;) {
        struct shard_queue *queue = &queues->at[read_u32(&shards)];
        add_mark(queue, place);
        queue->has_unmarked = false;
    }
    buf_clear(&queues->unmarked);
    queues->queued_size += queues->unmarked_size;
    queues->new_size += queues->unmarked_size;
    queues->unmarked_size = 0;
}

static void mark_joint_items(struct shard_queues *queues, size_t size, struct place place)
{
    struct shard_queue *queue = &queues->joint.queue;
    if (count_marks(queue) == 0)
        queue->applied = wanted_place(queues);
    add_mark(queue, place);
    queues->queued_size += size;
    queues->new_size += size;
}

/* Leaves the items unmarked. */
static bool move_unit_to_its_shard(struct shard_queues *queues, struct unit unit)
{
    struct shard_queue *joint = &queues->joint.queue;
    if (count_marks(joint) > 0 && !shard_queues_drain(queues))
        return false;
    ASSERT(joint->items.size == unit.size);
    buf_append(&queues->at[unit.shard].items, buf_bytes(&joint->items));
    note_unmarked_items(queues, unit.shard, unit.size);
    if (unit.size > BATCH_SIZE)
        buf_free(&joint->items);
    buf_clear(&joint->items);
    return true;
}

/* A change between the joint queue and the other queues waits for all batches. So units of one
 * shard stay in the joint queue while units of several shards are frequent. */
static bool close_unit(struct shard_queues *queues, struct place place)
{
    struct joint *joint = &queues->joint;
    struct unit unit = joint->unit;
    joint->unit = (struct unit){0};
    shard_queues_mark(queues, (struct place){0}); /* Scripts do not advance a shard. */
    if (unit.size == 0)
        return true;
    joint->single_size = unit.shard == SHARD_QUEUES_SEVERAL ? 0 : joint->single_size + unit.size;
    if (unit.shard != SHARD_QUEUES_SEVERAL &&
        (count_marks(&joint->queue) == 0 || joint->single_size > BATCH_SIZE))
        return move_unit_to_its_shard(queues, unit);
    mark_joint_items(queues, unit.size, place);
    return true;
}

bool shard_queues_advance(struct shard_queues *queues, struct place place)
{
    if (queues->joint.unit.is_open && !close_unit(queues, place))
        return false;
    shard_queues_mark(queues, place);
    set_wanted_place(queues, place);
    if (queues->new_size >= UPDATE_SIZE)
        (void)exchange_batches(queues);
    while (queues->queued_size > QUEUED_SIZE_MAX && shard_queues_wait(queues, -1, 0))
        continue;
    return is_usable(queues);
}

struct buf *shard_queues_replies(struct shard_queues *queues, uint32_t shard)
{
    return &queues->at[shard].replies;
}

uint64_t shard_queues_confirmed_offset(const struct shard_queues *queues)
{
    const struct shard_queue *joint = &queues->joint.queue;
    if (NODE_MUTANT(import_acknowledges_early))
        return queues->wanted.offset;
    uint64_t offset = count_marks(joint) > 0 ? joint->applied.offset : queues->wanted.offset;
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++) {
        const struct shard_queue *queue = &queues->at[shard];
        if (count_marks(queue) > 0 && queue->applied.offset < offset)
            offset = queue->applied.offset;
    }
    return offset;
}
