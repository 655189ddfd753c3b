/* CLUSTER SLOT-STATS: the number of keys in each slot (valkey.io/commands/cluster-slot-stats).
 * Valkey and Redis also report network traffic and processor time if this is configured; Quoin does
 * not. */
#include "exec/commands/slot_stats.h"

#include <stdlib.h>

#include "base/codec/slot.h"
#include "base/util/mem.h"
#include "exec/state/state.h"
#include "exec/task/key_walk.h"
#include "exec/task/shards.h"
#include "exec/task/task.h"
#include "router/slots/slot_map.h"

enum { STATS_SLICE = 4096 };

struct slot_stat {
    uint16_t slot;
    bool is_included; /* false: this node does not lead the shard of the slot */
    int64_t keys;
};

/* SLOTSRANGE selects the slots from `first` to `last`. ORDERBY selects all slots, sorts them by the
 * number of their keys, and replies at most `limit` of them. */
struct slot_stats {
    int64_t first, last, limit;
    bool is_sorted, is_ascending;
    struct slot_stat *slots; /* one for each slot */
};

/* ---- arguments ---- */

static bool parse_range(struct call *c, struct slot_stats *stats)
{
    const char *invalid = "ERR Invalid or out of range slot";
    if (!call_parse_int_range(c, 3, 0, SLOT_COUNT - 1, &stats->first, invalid) ||
        !call_parse_int_range(c, 4, 0, SLOT_COUNT - 1, &stats->last, invalid))
        return false;
    if (stats->first <= stats->last)
        return true;
    call_error(c, "ERR Start slot number %d is greater than end slot number %d", (int)stats->first,
               (int)stats->last);
    return false;
}

static bool parse_order(struct call *c, struct slot_stats *stats)
{
    bool has_limit = false, has_order = false;
    stats->is_sorted = true;
    if (!call_is_word(c, 3, "key-count")) {
        call_error(c, "ERR Unrecognized sort metric for ORDERBY.");
        return false;
    }
    for (int at = 4; at < c->argc; at++) {
        bool is_limit = call_is_word(c, at, "limit") && at + 1 < c->argc;
        bool is_ascending = call_is_word(c, at, "asc");
        if (!is_limit && !is_ascending && !call_is_word(c, at, "desc")) {
            call_error_syntax(c);
            return false;
        }
        if (is_limit ? has_limit : has_order) {
            call_error(c, "ERR Multiple filters of the same type are disallowed.");
            return false;
        }
        if (is_limit &&
            !call_parse_int_range(c, ++at, 1, SLOT_COUNT, &stats->limit,
                                  "ERR Limit has to lie in between 1 and 16384 (maximum number of "
                                  "slots)."))
            return false;
        has_limit |= is_limit;
        has_order |= !is_limit;
        stats->is_ascending |= is_ascending;
    }
    return true;
}

static bool parse_stats(struct call *c, struct slot_stats *stats)
{
    *stats = (struct slot_stats){.last = SLOT_COUNT - 1, .limit = SLOT_COUNT};
    if (call_is_word(c, 2, "slotsrange") && c->argc == 5)
        return parse_range(c, stats);
    if (call_is_word(c, 2, "orderby"))
        return parse_order(c, stats);
    call_error(c,
               "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try CLUSTER HELP.",
               (int)c->argv[1].size, (const char *)c->argv[1].data);
    return false;
}

/* ---- counting ---- */

/* Counts the keys of the slice in the slots from `first` to `last`. */
static void count_keys_of_slice(const struct call *c, const struct key_slice *slice, int64_t first,
                                int64_t last, struct slot_stat *slots)
{
    ASSERT(first >= 0 && last < SLOT_COUNT); /* `slots` has one element for each slot. */
    for (size_t i = 0; i < slice->count; i++) {
        const struct walked_key *key = &slice->keys[i];
        int64_t slot = (int64_t)(key->order >> 48);
        if (slot >= first && slot <= last)
            slots[slot].keys += walked_key_is_alive(key, c->now_ms);
    }
}

/* Counts the keys in the slots from `first` to `last`, which belong to one shard. If rows could not
 * be read, replies an error and returns false. */
static bool count_keys_of_slots(struct call *c, struct exec_shard *es, int64_t first, int64_t last,
                                struct slot_stat *slots)
{
    ASSERT(task_includes_shard(task_of(c), es));
    ASSERT(first >= 0 && first <= last && last < SLOT_COUNT);
    uint64_t from = (uint64_t)first << 48, end = (uint64_t)(last + 1) << 48;
    bool is_complete = false;
    while (!is_complete && from < end) {
        struct key_slice slice;
        if (!key_slice_read(task_of(c), es, c->database, from, STATS_SLICE, &slice)) {
            key_slice_reply_error(c, es);
            return false;
        }
        count_keys_of_slice(c, &slice, first, last, slots);
        is_complete = slice.is_complete;
        from = slice.next;
        key_slice_free(&slice);
    }
    return true;
}

/* Counts the keys of all shards that the task includes. */
static bool count_keys(struct call *c, struct slot_stats *stats)
{
    ASSERT(stats->first >= 0 && stats->last < SLOT_COUNT && stats->slots != NULL);
    struct exec *exec = task_of(c)->exec;
    for (int64_t first = stats->first, last; first <= stats->last; first = last + 1) {
        uint32_t id = slot_map_shard_of_slot(exec->slot_map, (uint16_t)first);
        last = slot_map_range(exec->slot_map, id).last;
        last = last < stats->last ? last : stats->last;
        ASSERT(last >= first); /* Otherwise the loop would not end. */
        if (!task_includes_shard(task_of(c), &exec->shards[id]))
            continue;
        if (!count_keys_of_slots(c, &exec->shards[id], first, last, stats->slots))
            return false;
        for (int64_t slot = first; slot <= last; slot++)
            stats->slots[slot].is_included = true;
    }
    return true;
}

/* ---- the reply ---- */

static int compare_by_slot(const struct slot_stat *a, const struct slot_stat *b)
{
    return a->slot < b->slot ? -1 : a->slot > b->slot;
}

static int compare_ascending(const void *a, const void *b)
{
    const struct slot_stat *first = a, *second = b;
    if (first->keys != second->keys)
        return first->keys < second->keys ? -1 : 1;
    return compare_by_slot(first, second);
}

static int compare_descending(const void *a, const void *b)
{
    const struct slot_stat *first = a, *second = b;
    if (first->keys != second->keys)
        return first->keys > second->keys ? -1 : 1;
    return compare_by_slot(first, second);
}

static void reply_stats(struct call *c, struct slot_stats *stats)
{
    ASSERT(stats->limit > 0 && stats->limit <= SLOT_COUNT);
    if (stats->is_sorted)
        qsort(stats->slots, SLOT_COUNT, sizeof(*stats->slots),
              stats->is_ascending ? compare_ascending : compare_descending);
    size_t mark = reply_defer(&c->reply), count = 0;
    for (int i = 0; i < SLOT_COUNT && count < (size_t)stats->limit; i++) {
        if (!stats->slots[i].is_included)
            continue;
        reply_array(&c->reply, 2);
        reply_int(&c->reply, stats->slots[i].slot);
        reply_map(&c->reply, 1);
        reply_bulk_string(&c->reply, "key-count");
        reply_int(&c->reply, stats->slots[i].keys);
        count++;
    }
    reply_defer_array(&c->reply, mark, count);
}

void slot_stats_reply(struct call *c)
{
    struct slot_stats stats;
    if (!parse_stats(c, &stats))
        return;
    stats.slots = mem_zero(SLOT_COUNT * sizeof(*stats.slots));
    for (int i = 0; i < SLOT_COUNT; i++)
        stats.slots[i].slot = (uint16_t)i;
    if (count_keys(c, &stats))
        reply_stats(c, &stats);
    mem_free(stats.slots);
}
