#include "exec/split/splitter.h"

#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "data/keyspace/catalog.h"
#include "data/keyspace/database_rows.h"
#include "exec/catalog/changes.h"
#include "exec/catalog/following.h"
#include "exec/participant/participants.h"
#include "exec/split/upper_keys.h"
#include "exec/state/open_entry.h"
#include "raft/group/remote.h"
#include "raft/group/split.h"

enum {
    RETRY_US = 1000000,      /* after a view or a read has failed */
    FLUSH_MAX_US = 20000000, /* If clients write faster than LevelDB, they are waiting anyway. */
};

enum phase { PHASE_IDLE, PHASE_AWAITS_VIEW, PHASE_COUNTS, PHASE_FLUSHES, PHASE_DRAINS };

struct splitter {
    struct exec *exec;
    enum phase phase;
    struct split_order order;
    uint64_t term;       /* of the leadership of the parent */
    uint64_t view_index; /* The delta has the entries after this one. */
    struct upper_keys *upper;
    uint64_t due_us, flush_end_us;
    struct shard *expecting; /* the replica of the parent on this node, while the order is open */
    struct {
        uint32_t shard;
        uint64_t term, index;
    } ending; /* the last proposal that deletes `M split` */
};

struct splitter *splitter_new(struct exec *exec)
{
    struct splitter *splitter = mem_zero(sizeof(*splitter));
    splitter->exec = exec;
    return splitter;
}

void splitter_free(struct splitter *splitter)
{
    if (splitter != NULL)
        upper_keys_free(splitter->upper);
    mem_free(splitter);
}

/* ---- counting ---- */

static struct exec_shard *parent_of(const struct splitter *splitter)
{
    return &splitter->exec->shards[splitter->order.parent];
}

static void end_attempt(struct splitter *splitter)
{
    struct exec_shard *es = parent_of(splitter);
    upper_keys_free(splitter->upper);
    splitter->upper = NULL;
    splitter->phase = PHASE_IDLE;
    es->locks.refuses_participants = false;
    cache_end_delta(es->cache);
}

/* An import relies on the table of slots, and a map in memory has no clones. */
static bool may_split(const struct exec_shard *es)
{
    return es->exec->refusal.error == NULL && !following_is_on(es) &&
           !es->exec->limits.has_rows_in_memory;
}

static bool find_order(struct exec *exec, struct split_order *order)
{
    struct bytes data;
    if (!catalog_find_applied(exec_catalog(exec), CATALOG_SPLIT, BYTES_LITERAL(""), &data) ||
        !split_order_decode(data, order) || order->child != exec_shard_count(exec))
        return false;
    struct slot_range slots = slot_map_range(exec->slot_map, order->parent);
    return order->slot > slots.first && order->slot <= slots.last &&
           may_split(&exec->shards[order->parent]);
}

/* Followers clone their rows, too. */
static void prepare_replica(struct splitter *splitter, struct shard *parent)
{
    if (parent == splitter->expecting)
        return;
    if (splitter->expecting != NULL)
        shard_expect_split(splitter->expecting, false);
    if (parent != NULL)
        shard_expect_split(parent, true);
    splitter->expecting = parent;
}

static void begin_attempt(struct splitter *splitter, struct split_order order)
{
    struct pending_split earlier;
    if (splitter->exec->now.boot_us < splitter->due_us)
        return;
    splitter->order = order;
    struct exec_shard *es = parent_of(splitter);
    if (exec_is_lent(es) || !leader_may_change_shard(es) || !may_split(es) ||
        shard_pending_split(es->shard, &earlier))
        return;
    exec_activate(es);
    open_entry_close(es);
    cache_begin_delta(es->cache, splitter->order.slot);
    splitter->phase = PHASE_AWAITS_VIEW;
    splitter->term = es->leadership.term;
    splitter->view_index = shard_last_index(es->shard);
    splitter_note_applied(splitter, es);
}

void splitter_note_applied(struct splitter *splitter, const struct exec_shard *es)
{
    if (splitter->phase != PHASE_AWAITS_VIEW || es != parent_of(splitter) ||
        shard_applied_index(es->shard) != splitter->view_index)
        return;
    splitter->upper = upper_keys_new(shard_view_new(es->shard, UINT64_MAX), splitter->order.slot);
    splitter->phase = PHASE_COUNTS;
}

static void continue_counting(struct splitter *splitter)
{
    struct exec *exec = splitter->exec;
    const char *error = upper_keys_error(splitter->upper);
    if (error != NULL) {
        log_write_limited(exec->log, exec->now.boot_us, LOG_LEVEL_WARNING,
                          "Shard %u: counting the keys for a split failed, and is repeated: %s",
                          splitter->order.parent, error);
        splitter->due_us = exec->now.boot_us + RETRY_US;
        end_attempt(splitter);
    } else if (upper_keys_continue(splitter->upper, exec->readers)) {
        splitter->phase = PHASE_FLUSHES;
        splitter->flush_end_us = exec->now.boot_us + FLUSH_MAX_US;
        schedule_turn_now(exec);
    }
}

static void continue_flushing(struct splitter *splitter)
{
    struct exec_shard *es = parent_of(splitter);
    if (!shard_can_split_quickly(es->shard) && es->exec->now.boot_us < splitter->flush_end_us)
        return;
    splitter->phase = PHASE_DRAINS;
    es->locks.refuses_participants = true;
    schedule_turn_now(es->exec);
}

/* ---- the split entry ---- */

/* The total may come from a wrong N row (L11). */
static int64_t limit_part(int64_t part, int64_t total)
{
    return part < 0 ? 0 : part > total ? total : part;
}

static void append_counts(const struct splitter *splitter, const struct keyspace *keyspace,
                          struct buf *parent_rows, struct buf *child_rows)
{
    struct key_totals all = {keyspace->keys, keyspace->expiring, keyspace->size};
    if (keyspace->database == KEYSPACE_TOKENS) { /* Both halves keep all tokens. */
        database_append_counts(child_rows, keyspace->id, all);
        return;
    }
    struct key_totals upper = upper_keys_of_keyspace(splitter->upper, keyspace->id);
    struct key_totals since =
        NODE_MUTANT(splits_count_old_keys) ? (struct key_totals){0} : keyspace->delta;
    upper.keys = limit_part(upper.keys + since.keys, all.keys);
    upper.expiring = limit_part(upper.expiring + since.expiring, upper.keys);
    upper.size = limit_part(upper.size + since.size, all.size);
    if (upper.keys == 0)
        return;
    struct key_totals lower = {.keys = all.keys - upper.keys, .size = all.size - upper.size};
    lower.expiring = limit_part(all.expiring - upper.expiring, lower.keys);
    database_append_counts(parent_rows, keyspace->id, lower);
    database_append_counts(child_rows, keyspace->id, upper);
}

static void append_new_table(const struct splitter *splitter, struct buf *rows)
{
    const struct split_order *order = &splitter->order;
    struct slot_table table = *slot_map_table(splitter->exec->slot_map);
    struct buf value = {0};
    ASSERT(order->child == table.shard_count);
    table.ranges[table.shard_count++] =
        (struct slot_range){order->slot, table.ranges[order->parent].last};
    table.ranges[order->parent].last = order->slot - 1;
    slot_table_append(&value, &table);
    rows_append(rows, ROW_PUT, SPLIT_SLOTS_KEY, buf_bytes(&value));
    buf_free(&value);
}

static void propose_split(struct splitter *splitter)
{
    struct exec_shard *es = parent_of(splitter);
    struct buf parent_rows = {0}, child_rows = {0}, value = {0}, rows = {0};
    open_entry_close(es);
    CACHE_FOR_EACH(database, es->cache)
        append_counts(splitter, database->keyspace, &parent_rows, &child_rows);
    pending_split_append(&value, &(struct pending_split){.index = shard_next_index(es->shard),
                                                         .term = splitter->term,
                                                         .child = splitter->order.child,
                                                         .child_rows = buf_bytes(&child_rows)});
    rows_append(&rows, ROW_PUT, SPLIT_PENDING_KEY, buf_bytes(&value));
    append_new_table(splitter, &rows);
    buf_append(&rows, buf_bytes(&parent_rows));
    open_entry_propose_rows(es, buf_bytes(&rows));
    log_write(es->exec->log, LOG_LEVEL_NOTICE,
              "Shard %u: splitting; the new shard %u gets the slots from %u on", es->id,
              splitter->order.child, splitter->order.slot);
    buf_free(&parent_rows);
    buf_free(&child_rows);
    buf_free(&value);
    buf_free(&rows);
    end_attempt(splitter);
}

static void continue_attempt(struct splitter *splitter)
{
    struct exec_shard *es = parent_of(splitter);
    exec_activate(es);
    if (exec_is_lent(es) || (splitter->upper != NULL && upper_keys_is_busy(splitter->upper)))
        return;
    if (!exec_leads(es) || es->leadership.term != splitter->term || !may_split(es) ||
        !cache_has_delta(es->cache))
        end_attempt(splitter);
    else if (splitter->phase == PHASE_COUNTS)
        continue_counting(splitter);
    else if (splitter->phase == PHASE_FLUSHES)
        continue_flushing(splitter);
    else if (splitter->phase == PHASE_DRAINS && leader_may_change_shard(es) &&
             (!participants_use_shard(es->exec->participants, es) ||
              NODE_MUTANT(splits_ignore_participants)) &&
             shard_members_are_committed(es->shard))
        propose_split(splitter);
}

/* ---- the end of a split ---- */

/* A replica of the child acknowledges no entry before it has rows. So after a commit, a majority
 * has them, and the parent may delete its own copy. */
static void end_split_if_safe(struct splitter *splitter, struct exec_shard *es)
{
    struct pending_split split;
    if (!shard_pending_split(es->shard, &split) || exec_is_lent(es) ||
        !leader_may_change_shard(es) || es->exec->refusal.error != NULL)
        return;
    const struct shard *child = replicas_find(es->exec->replicas, split.child);
    const struct shard *last = splitter->exec->shards[splitter->ending.shard].shard;
    if (child == NULL ||
        (shard_commit_index(child) <= split.index &&
         shard_announced_position(child).applied_index <= split.index &&
         !NODE_MUTANT(splits_end_before_commit)) ||
        (shard_lead_term(last) == splitter->ending.term &&
         shard_applied_index(last) < splitter->ending.index))
        return;
    struct buf key = {0}, rows = {0};
    row_key_append_sweep_foreign(&key, slot_map_range(es->exec->slot_map, es->id));
    rows_append(&rows, ROW_DELETE, SPLIT_PENDING_KEY, bytes_of(NULL, 0));
    rows_append(&rows, ROW_PUT, buf_bytes(&key), bytes_of(NULL, 0));
    open_entry_begin(es);
    cache_add_rows(es->cache, buf_bytes(&rows));
    splitter->ending.shard = es->id;
    splitter->ending.term = es->leadership.term;
    splitter->ending.index = es->cache->open_index;
    open_entry_close(es);
    buf_free(&key);
    buf_free(&rows);
}

void splitter_continue(struct splitter *splitter)
{
    struct split_order order;
    bool is_ordered = find_order(splitter->exec, &order);
    prepare_replica(splitter, is_ordered ? splitter->exec->shards[order.parent].shard : NULL);
    if (is_ordered && splitter->phase == PHASE_IDLE)
        begin_attempt(splitter, order);
    if (splitter->phase != PHASE_IDLE)
        continue_attempt(splitter);
    if (splitter->exec->shard_count == 1)
        return;
    EXEC_FOR_EACH_ACTIVE(splitter->exec, es)
        end_split_if_safe(splitter, es);
}

bool splitter_needs_store_worker(const struct splitter *splitter)
{
    const struct shard *parent = splitter->expecting;
    if (parent != NULL && !shard_has_lost_rows(parent) && shard_leader(parent) != 0)
        return true;
    if (splitter->exec->shard_count == 1)
        return false;
    ACTIVE_SET_FOR_EACH(splitter->exec->replicas, id) {
        if (shard_holds_split(splitter->exec->shards[id].shard))
            return true;
    }
    return false;
}
