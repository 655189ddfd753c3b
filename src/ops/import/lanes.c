#include "ops/import/lanes.h"

#include <stdio.h>

#include "base/codec/fields.h"
#include "base/os/clock.h"
#include "base/resp/resp_reader.h"
#include "base/util/mem.h"
#include "exec/txn/too_large.h"

enum {
    /* A batch locks its shard. One of this size with small commands takes about 5 ms. */
    BATCH_SIZE = 256 << 10,
    QUEUED_SIZE_MAX = 4 << 20, /* of all lanes; the thread then receives nothing more */
    UPDATE_SIZE = 64 << 10,    /* lanes_advance looks for answers after so many new bytes */
    WAIT_MS = 100,
    /* A shard without items stores the newest offset, so that the master need not keep the old one
     * in its backlog. All shards together write at most IDLE_SHARDS such entries in this time. */
    IDLE_US = 100000,
    IDLE_SHARDS = 16,
};

struct mark {
    size_t end; /* counted from the first item that the lane ever had */
    struct place place;
};

struct lane {
    struct upstream_position stored;
    struct place applied; /* No batch stores a lower offset. */
    struct buf items, marks, replies;
    size_t removed_size; /* of the items that are confirmed */
    size_t sent_marks;   /* in the batch that is under way */
    size_t marks_max;    /* of the next batch; lowered to find the command that fails */
    uint64_t sent_us;
    bool is_busy, has_unmarked, is_left_out;
};

/* Its items are the last ones of the joint lane, until its shards are known. */
struct unit {
    bool is_open;
    uint32_t shard; /* of all items, or LANES_SEVERAL */
    size_t size;
};

struct joint {
    /* `applied` is the place before its first item, and `stored` the position of its last batch. */
    struct lane lane;
    struct unit unit;
    uint64_t first_offset; /* No unit begins before this offset. */
    size_t single_size;    /* of the units of one shard since the last unit of several shards */
};

struct lanes {
    struct attempt *attempt;
    struct mailbox *mailbox;
    struct upstream_position wanted; /* Its offset is that of the last lanes_advance. */
    bool has_mode;
    bool is_finishing;       /* Idle shards store the newest offset at once. */
    bool has_failed_command; /* The items are dropped. Only the state is stored. */
    bool has_lost_position;  /* The position of a shard is unknown, so nothing is sent. */
    size_t queued_size, unmarked_size, new_size;
    struct buf unmarked; /* uint32_t: the shards with has_unmarked */
    void (*keep_alive)(void *context);
    void *context;
    struct joint joint;
    struct lane at[];
};

struct lanes *lanes_new(struct attempt *attempt)
{
    struct lanes *lanes = mem_zero(sizeof(*lanes) + attempt->mailbox->count * sizeof(*lanes->at));
    lanes->attempt = attempt;
    lanes->mailbox = attempt->mailbox;
    lanes->wanted.epoch = attempt->settings.target.epoch;
    for (uint32_t shard = 0; shard < lanes_count(lanes); shard++)
        lanes->at[shard].marks_max = BATCH_SIZE;
    lanes->joint.lane.marks_max = BATCH_SIZE;
    return lanes;
}

static void lane_fini(struct lane *lane)
{
    buf_free(&lane->items);
    buf_free(&lane->marks);
    buf_free(&lane->replies);
}

void lanes_free(struct lanes *lanes)
{
    for (uint32_t shard = 0; shard < lanes_count(lanes); shard++)
        lane_fini(&lanes->at[shard]);
    lane_fini(&lanes->joint.lane);
    buf_free(&lanes->unmarked);
    mem_free(lanes);
}

const struct slot_map *lanes_slot_map(const struct lanes *lanes)
{
    return lanes->mailbox->slot_map;
}

uint32_t lanes_count(const struct lanes *lanes)
{
    return lanes->mailbox->count;
}

const struct upstream_position *lanes_position(const struct lanes *lanes, uint32_t shard)
{
    return &lanes->at[shard].stored;
}

void lanes_set_keep_alive(struct lanes *lanes, void (*keep_alive)(void *context), void *context)
{
    lanes->keep_alive = keep_alive;
    lanes->context = context;
}

/* ---- the state ---- */

void lanes_set_mode(struct lanes *lanes, enum upstream_mode mode, const char *history)
{
    ASSERT(lanes->queued_size == 0);
    lanes->has_mode = true;
    lanes->wanted.mode = mode;
    (void)snprintf(lanes->wanted.history, sizeof(lanes->wanted.history), "%s", history);
}

void lanes_set_link(struct lanes *lanes, enum upstream_link link, const char *problem)
{
    lanes->wanted.link = link;
    (void)snprintf(lanes->wanted.problem, sizeof(lanes->wanted.problem), "%s", problem);
}

static void set_wanted_place(struct lanes *lanes, struct place place)
{
    lanes->wanted.offset = lanes->wanted.read_offset = place.offset;
    lanes->wanted.database = place.database;
}

static struct place wanted_place(const struct lanes *lanes)
{
    return (struct place){lanes->wanted.offset, lanes->wanted.database};
}

struct place lanes_resume(struct lanes *lanes)
{
    struct place lowest = lanes->at[0].applied;
    lanes->joint.first_offset = lanes->mailbox->divided_end;
    for (uint32_t shard = 0; shard < lanes_count(lanes); shard++) {
        if (lanes->at[shard].applied.offset > lanes->joint.first_offset)
            lanes->joint.first_offset = lanes->at[shard].applied.offset;
        if (lanes->at[shard].applied.offset < lowest.offset)
            lowest = lanes->at[shard].applied;
    }
    set_wanted_place(lanes, lowest);
    return lowest;
}

void lanes_restart(struct lanes *lanes, struct place place)
{
    for (uint32_t shard = 0; shard < lanes_count(lanes); shard++) {
        ASSERT(!lanes->at[shard].is_busy);
        lanes->at[shard].applied = place;
    }
    lanes->joint.first_offset = lanes->mailbox->divided_end = 0;
    set_wanted_place(lanes, place);
}

void lanes_leave_out(struct lanes *lanes, uint32_t shard)
{
    lanes->at[shard].is_left_out = true;
}

/* ---- sending ---- */

static size_t count_marks(const struct lane *lane)
{
    return lane->marks.size / sizeof(struct mark);
}

static const struct mark *mark_at(const struct lane *lane, size_t index)
{
    return (const struct mark *)(const void *)lane->marks.data + index;
}

static size_t size_up_to_mark(const struct lane *lane, size_t count)
{
    return count == 0 ? 0 : mark_at(lane, count - 1)->end - lane->removed_size;
}

static struct place later_place(struct place a, struct place b)
{
    return a.offset > b.offset ? a : b;
}

/* Returns the place that the shard has reached after the items up to its first `count` marks. */
static struct place place_after(const struct lanes *lanes, const struct lane *lane, size_t count)
{
    struct place place = lane->applied;
    if (count > 0)
        place = later_place(place, mark_at(lane, count - 1)->place);
    if (count < count_marks(lane) || lanes->has_failed_command)
        return place;
    const struct lane *joint = &lanes->joint.lane;
    bool precedes_joint_items = lane != joint && count_marks(joint) > 0;
    return later_place(place, precedes_joint_items ? joint->applied : wanted_place(lanes));
}

static bool has_other_state(const struct upstream_position *a, const struct upstream_position *b)
{
    return a->mode != b->mode || a->epoch != b->epoch || a->link != b->link ||
           strcmp(a->history, b->history) != 0 || strcmp(a->problem, b->problem) != 0;
}

static size_t count_sendable_marks(const struct lanes *lanes, const struct lane *lane)
{
    return lanes->has_failed_command ? 0 : count_marks(lane);
}

static bool needs_batch(const struct lanes *lanes, const struct lane *lane, uint64_t now_us)
{
    if (!lanes->has_mode || lane->is_left_out)
        return false;
    if (count_sendable_marks(lanes, lane) > 0 || has_other_state(&lane->stored, &lanes->wanted))
        return true;
    uint64_t period_us = (uint64_t)IDLE_US * (1 + (lanes_count(lanes) - 1) / IDLE_SHARDS);
    return place_after(lanes, lane, 0).offset != lane->stored.offset &&
           (lanes->is_finishing || now_us - lane->sent_us >= period_us);
}

/* Returns the position of the batch. */
static struct upstream_position send_batch(struct lanes *lanes, struct lane *lane, uint32_t shard,
                                           uint64_t now_us)
{
    size_t count = 0;
    while (count < count_sendable_marks(lanes, lane) && count < lane->marks_max &&
           size_up_to_mark(lane, count) < BATCH_SIZE)
        count++;
    struct place place = place_after(lanes, lane, count);
    struct upstream_batch batch = {.position = lanes->wanted,
                                   .skips_errors = lanes->mailbox->skips_unsupported,
                                   .items =
                                       bytes_of(lane->items.data, size_up_to_mark(lane, count))};
    batch.position.version = lane->stored.version;
    batch.position.offset = place.offset;
    batch.position.database = place.database;
    upstream_batch_append(&lanes->mailbox->slots[shard].batch, &batch);
    lane->sent_marks = count;
    lane->sent_us = now_us;
    lane->is_busy = true;
    mailbox_request(lanes->mailbox, shard);
    return batch.position;
}

static void send_joint_batch(struct lanes *lanes, uint64_t now_us)
{
    for (uint32_t shard = 0; shard < lanes_count(lanes); shard++)
        put_u64(&lanes->mailbox->slots[0].versions, lanes->at[shard].stored.version);
    lanes->joint.lane.stored = send_batch(lanes, &lanes->joint.lane, 0, now_us);
}

/* ---- answers ---- */

static void remove_sent_items(struct lanes *lanes, struct lane *lane)
{
    size_t size = size_up_to_mark(lane, lane->sent_marks);
    if (size == 0)
        return;
    buf_consume(&lane->items, size);
    buf_consume(&lane->marks, lane->sent_marks * sizeof(struct mark));
    lane->removed_size += size;
    lanes->queued_size -= size;
    if (lane->items.size == 0 && lane->items.capacity > (size_t)2 * BATCH_SIZE)
        buf_free(&lane->items);
    if (lane->marks_max < BATCH_SIZE)
        lane->marks_max *= 2;
}

static void set_stored_position(struct lane *lane, const struct upstream_position *position)
{
    lane->stored = *position;
    lane->applied = (struct place){position->offset, position->database};
}

static bool read_position(struct lane *lane, struct fields fields)
{
    struct upstream_position position;
    if (!upstream_position_parse(read_sized(&fields), &position))
        return false;
    set_stored_position(lane, &position);
    buf_append(&lane->replies, fields.rest);
    return true;
}

static bool read_joint_versions(struct lanes *lanes, struct fields fields)
{
    struct upstream_position position = lanes->joint.lane.stored;
    set_stored_position(&lanes->joint.lane, &position);
    while (fields.rest.size > 0) {
        uint32_t shard = read_u32(&fields);
        position.version = read_u64(&fields);
        if (fields.is_short || shard >= lanes_count(lanes))
            return false;
        set_stored_position(&lanes->at[shard], &position);
    }
    return true;
}

/* Returns false if the reply is not that of a batch. */
static bool handle_success(struct lanes *lanes, struct lane *lane, struct bytes reply)
{
    struct bytes content;
    if (!resp_read_bulk(&reply, &content))
        return false;
    struct fields fields = fields_of(content);
    bool is_valid = lane == &lanes->joint.lane ? read_joint_versions(lanes, fields)
                                               : read_position(lane, fields);
    if (is_valid)
        remove_sent_items(lanes, lane);
    return is_valid;
}

/* A failed batch has had no effect. Smaller batches follow, because its commands may only be too
 * large together. They also bring the shard up to the command that fails. */
static bool send_smaller_batches(struct lanes *lanes, struct lane *lane)
{
    if (lane->sent_marks > 1)
        lane->marks_max = lane->sent_marks / 2;
    else
        lanes->has_failed_command = true;
    return lane->sent_marks > 1;
}

static void handle_failed_command(struct lanes *lanes, struct lane *lane, struct bytes error)
{
    if (!send_smaller_batches(lanes, lane))
        (void)attempt_stop(lanes->attempt, "%.*s", (int)error.size, (const char *)error.data);
}

/* Returns whether a transaction has failed for a reason that a repetition would not remove, such as
 * entry-max. Unlike a batch of one shard, it does not know the command that is the cause. */
static bool is_lasting_failure(struct bytes reply)
{
    return resp_has_error_code(reply, "ERR") || resp_has_error_code(reply, "OOM");
}

/* Only the limits of a transaction, which are lower than those of one shard, justify giving up its
 * atomicity. After any other failure, some shards would have their parts, and one would stop. */
static void handle_failed_joint_batch(struct lanes *lanes, struct bytes error)
{
    struct lane *lane = &lanes->joint.lane;
    unsigned long long end = mark_at(lane, 0)->place.offset;
    if (send_smaller_batches(lanes, lane))
        return;
    if (!txn_is_too_large(error)) {
        (void)attempt_stop(lanes->attempt, "the transaction before offset %llu has failed: %.*s",
                           end, (int)error.size, (const char *)error.data);
        return;
    }
    lanes->mailbox->divided_end = end;
    (void)attempt_fail(lanes->attempt,
                       "the transaction before offset %llu will be applied shard by shard: %.*s",
                       end, (int)error.size, (const char *)error.data);
}

static void handle_answer(struct lanes *lanes, uint32_t shard)
{
    struct mailbox_slot *slot = &lanes->mailbox->slots[shard];
    struct lane *lane = lanes->joint.lane.is_busy ? &lanes->joint.lane : &lanes->at[shard];
    struct bytes reply = buf_bytes(&slot->reply), code = BYTES_LITERAL(UPSTREAM_FAILURE);
    struct bytes error = resp_error_text(reply);
    lane->is_busy = false;
    if (bytes_start_with(error, code)) {
        handle_failed_command(lanes, lane, bytes_skip(error, code.size));
    } else if (lane == &lanes->joint.lane && is_lasting_failure(reply)) {
        handle_failed_joint_batch(lanes, error);
    } else if (!handle_success(lanes, lane, reply)) {
        lanes->has_lost_position = true;
        struct bytes line = bytes_of(reply.data, reply.size < 2 ? 0 : reply.size - 2);
        (void)attempt_fail(lanes->attempt, "shard %u has replied %.*s", shard, ATTEMPT_SHOWN(line));
    }
    buf_free(&slot->batch);
    buf_free(&slot->versions);
    buf_free(&slot->reply);
    slot->state = SLOT_IDLE;
}

/* ---- waiting ---- */

/* Returns whether a batch is under way afterwards. */
static bool exchange_batches(struct lanes *lanes)
{
    uint64_t now_us = clock_boot_us();
    struct lane *joint = &lanes->joint.lane;
    bool is_busy = false;
    lanes->has_lost_position |= lanes->mailbox->order == MAILBOX_ABORT;
    lanes->new_size = 0;
    for (uint32_t shard = 0; shard < lanes_count(lanes) && !lanes->has_lost_position; shard++) {
        struct lane *lane = &lanes->at[shard];
        if (lanes->mailbox->slots[shard].state == SLOT_ANSWERED)
            handle_answer(lanes, shard);
        if (joint->is_busy)
            break;
        if (!lane->is_busy && !lanes->has_lost_position && needs_batch(lanes, lane, now_us))
            (void)send_batch(lanes, lane, shard, now_us);
        is_busy |= lane->is_busy;
    }
    if (!is_busy && !joint->is_busy && !lanes->has_lost_position &&
        count_sendable_marks(lanes, joint) > 0)
        send_joint_batch(lanes, now_us);
    return (is_busy || joint->is_busy) && !lanes->has_lost_position;
}

static bool is_usable(const struct lanes *lanes)
{
    return !lanes->has_lost_position && !lanes->has_failed_command;
}

static void sleep_until_event(struct lanes *lanes, int fd, short events)
{
    if (lanes->keep_alive != NULL)
        lanes->keep_alive(lanes->context);
    mailbox_wait(lanes->mailbox, fd, events, WAIT_MS);
}

bool lanes_update(struct lanes *lanes)
{
    (void)exchange_batches(lanes);
    return is_usable(lanes);
}

bool lanes_wait(struct lanes *lanes, int fd, short events)
{
    if (lanes_update(lanes))
        sleep_until_event(lanes, fd, events);
    return lanes_update(lanes);
}

bool lanes_drain(struct lanes *lanes)
{
    while (exchange_batches(lanes))
        sleep_until_event(lanes, -1, 0);
    return is_usable(lanes);
}

bool lanes_read_positions(struct lanes *lanes)
{
    for (uint32_t shard = 0; shard < lanes_count(lanes); shard++) {
        lanes->at[shard].is_busy = true;
        mailbox_request(lanes->mailbox, shard);
    }
    return lanes_drain(lanes);
}

void lanes_finish(struct lanes *lanes)
{
    lanes->is_finishing = true;
    bool is_drained = lanes_drain(lanes);
    lanes_set_link(lanes, UPSTREAM_DOWN, lanes->attempt->problem);
    is_drained = lanes_drain(lanes);
    (void)is_drained; /* The attempt has the problem. */
}

/* ---- items ---- */

bool lanes_has_applied(const struct lanes *lanes, uint32_t shard, uint64_t offset)
{
    return offset <= lanes->at[shard].applied.offset;
}

bool lanes_open_unit(struct lanes *lanes)
{
    struct joint *joint = &lanes->joint;
    ASSERT(lanes_unmarked_size(lanes) == 0);
    joint->unit.is_open =
        count_marks(&joint->lane) > 0 ||
        (lanes->mailbox->has_transactions && lanes->wanted.mode == UPSTREAM_FOLLOWING &&
         lanes->wanted.offset >= joint->first_offset);
    return joint->unit.is_open;
}

bool lanes_has_open_unit(const struct lanes *lanes)
{
    return lanes->joint.unit.is_open;
}

static void note_unmarked_items(struct lanes *lanes, uint32_t shard, size_t size)
{
    lanes->unmarked_size += size;
    if (!lanes->at[shard].has_unmarked)
        put_u32(&lanes->unmarked, shard);
    lanes->at[shard].has_unmarked = true;
}

/* The leader of each shard needs a script, and may load it before the earlier joint items. */
void lanes_add(struct lanes *lanes, uint32_t shard, const struct upstream_item *item)
{
    struct unit *unit = &lanes->joint.unit;
    unit->is_open |= count_marks(&lanes->joint.lane) > 0;
    bool is_in_unit = unit->is_open && item->kind != UPSTREAM_SCRIPT;
    ASSERT(is_in_unit || shard != LANES_SEVERAL);
    struct buf *items = is_in_unit ? &lanes->joint.lane.items : &lanes->at[shard].items;
    size_t before = items->size;
    upstream_item_append(items, item);
    if (is_in_unit) {
        unit->shard = unit->size == 0 || unit->shard == shard ? shard : LANES_SEVERAL;
        unit->size += items->size - before;
    } else {
        note_unmarked_items(lanes, shard, items->size - before);
    }
}

size_t lanes_unmarked_size(const struct lanes *lanes)
{
    return lanes->unmarked_size + lanes->joint.unit.size;
}

static void add_mark(struct lane *lane, struct place place)
{
    struct mark mark = {lane->removed_size + lane->items.size, place};
    buf_append(&lane->marks, bytes_of(&mark, sizeof(mark)));
}

void lanes_mark(struct lanes *lanes, struct place place)
{
    ASSERT(!lanes->joint.unit.is_open);
    for (struct fields shards = fields_of(buf_bytes(&lanes->unmarked)); shards.rest.size > 0;) {
        struct lane *lane = &lanes->at[read_u32(&shards)];
        add_mark(lane, place);
        lane->has_unmarked = false;
    }
    buf_clear(&lanes->unmarked);
    lanes->queued_size += lanes->unmarked_size;
    lanes->new_size += lanes->unmarked_size;
    lanes->unmarked_size = 0;
}

static void mark_joint_items(struct lanes *lanes, size_t size, struct place place)
{
    struct lane *lane = &lanes->joint.lane;
    if (count_marks(lane) == 0)
        lane->applied = wanted_place(lanes);
    add_mark(lane, place);
    lanes->queued_size += size;
    lanes->new_size += size;
}

/* Leaves the items unmarked. */
static bool move_unit_to_its_shard(struct lanes *lanes, struct unit unit)
{
    struct lane *joint = &lanes->joint.lane;
    if (count_marks(joint) > 0 && !lanes_drain(lanes))
        return false;
    ASSERT(joint->items.size == unit.size);
    buf_append(&lanes->at[unit.shard].items, buf_bytes(&joint->items));
    note_unmarked_items(lanes, unit.shard, unit.size);
    if (unit.size > BATCH_SIZE)
        buf_free(&joint->items);
    buf_clear(&joint->items);
    return true;
}

/* A change between the joint lane and the other lanes waits for all batches. So units of one shard
 * stay in the joint lane while units of several shards are frequent. */
static bool close_unit(struct lanes *lanes, struct place place)
{
    struct joint *joint = &lanes->joint;
    struct unit unit = joint->unit;
    joint->unit = (struct unit){0};
    lanes_mark(lanes, (struct place){0}); /* Scripts do not advance a shard. */
    if (unit.size == 0)
        return true;
    joint->single_size = unit.shard == LANES_SEVERAL ? 0 : joint->single_size + unit.size;
    if (unit.shard != LANES_SEVERAL &&
        (count_marks(&joint->lane) == 0 || joint->single_size > BATCH_SIZE))
        return move_unit_to_its_shard(lanes, unit);
    mark_joint_items(lanes, unit.size, place);
    return true;
}

bool lanes_advance(struct lanes *lanes, struct place place)
{
    if (lanes->joint.unit.is_open && !close_unit(lanes, place))
        return false;
    lanes_mark(lanes, place);
    set_wanted_place(lanes, place);
    if (lanes->new_size >= UPDATE_SIZE)
        (void)exchange_batches(lanes);
    while (lanes->queued_size > QUEUED_SIZE_MAX && lanes_wait(lanes, -1, 0))
        continue;
    return is_usable(lanes);
}

struct buf *lanes_replies(struct lanes *lanes, uint32_t shard)
{
    return &lanes->at[shard].replies;
}

uint64_t lanes_confirmed_offset(const struct lanes *lanes)
{
    const struct lane *joint = &lanes->joint.lane;
    uint64_t offset = count_marks(joint) > 0 ? joint->applied.offset : lanes->wanted.offset;
    for (uint32_t shard = 0; shard < lanes_count(lanes); shard++) {
        const struct lane *lane = &lanes->at[shard];
        if (count_marks(lane) > 0 && lane->applied.offset < offset)
            offset = lane->applied.offset;
    }
    return offset;
}
