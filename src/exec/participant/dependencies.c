/* A shard has one R row for each run of another shard. No run continues after a loss, so a later
 * transaction never overwrites the evidence. */
#include "exec/participant/dependencies.h"

#include "base/codec/fields.h"
#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "base/util/stable_array.h"
#include "exec/replica/freshness_rounds.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"
#include "raft/group/remote.h"

enum {
    ROWS_MAX = 1 << 16, /* of all shards; enough for each pair of 128 shards */
    ABORTS_MAX = 64,    /* of one shard; they occur only after a failure */
    ROWS_PER_CHECK = 4096,
    VALUE_SIZE = 16,
};

/* The last_index of a lost row. No lineage has it, however many runs it has forgotten. */
#define LOST_INDEX  UINT64_MAX
#define ABORT_INDEX (LOST_INDEX - 1) /* of a presumed abort */

struct dependency {
    struct txn_dependency on; /* as applied; last_index 0: the row is only proposed */
    uint64_t proposed_index;  /* Transactions overtake each other, but the row must not go back. */
    uint64_t doubted_us;      /* since boot; 0: there is no doubt */
    bool is_lost;
    bool is_deleted; /* This leader has proposed the delete. */
};

struct shard_dependencies {
    struct dependency *rows; /* the oldest first */
    uint32_t count, capacity;
    /* The entry with the newest decision or finish. A power cut may take later entries, which are
     * not synced with every appendfsync, so no other shard may depend on them. */
    uint64_t step_index, proposed_step_index;
};

struct dependencies {
    struct exec *exec;
    uint64_t lost_count;
    uint32_t next_checked;
    struct shard_dependencies *shards;
};

struct dependencies *dependencies_new(struct exec *exec)
{
    struct dependencies *dependencies = mem_zero(sizeof(*dependencies));
    dependencies->shards = stable_array_new(EXEC_SHARDS_MAX, sizeof(*dependencies->shards));
    dependencies->exec = exec;
    return dependencies;
}

void dependencies_free(struct dependencies *dependencies)
{
    for (uint32_t id = 0; id < dependencies->exec->shard_count; id++)
        mem_free(dependencies->shards[id].rows);
    stable_array_free(dependencies->shards);
    mem_free(dependencies);
}

uint64_t dependencies_lost_count(const struct dependencies *dependencies)
{
    return dependencies->lost_count;
}

struct lineage_run dependencies_last_step(const struct dependencies *dependencies, uint32_t shard)
{
    return lineage_run_up_to(shard_lineage(dependencies->exec->shards[shard].shard),
                             dependencies->shards[shard].step_index);
}

/* ---- the rows in memory ---- */

static uint64_t higher_of(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static bool is_abort(const struct dependency *row)
{
    return higher_of(row->on.run.last_index, row->proposed_index) == ABORT_INDEX;
}

static struct txn_dependency dependency_of_id(struct txn_id id)
{
    return (struct txn_dependency){id.shard, {.term = id.term, .stamp_us = id.number}};
}

static struct dependency *find_row(const struct shard_dependencies *own, struct txn_dependency on)
{
    for (uint32_t i = own->count; i-- > 0;) {
        if (own->rows[i].on.shard == on.shard && lineage_is_same_run(own->rows[i].on.run, on.run))
            return &own->rows[i];
    }
    return NULL;
}

static struct dependency *find_or_add(struct shard_dependencies *own, struct txn_dependency on)
{
    struct dependency *known = find_row(own, on);
    if (known != NULL)
        return known;
    if (own->count == own->capacity) {
        own->capacity += own->capacity / 2 + 2;
        own->rows = mem_realloc(own->rows, own->capacity * sizeof(*own->rows));
    }
    on.run.last_index = 0;
    own->rows[own->count] = (struct dependency){.on = on};
    return &own->rows[own->count++];
}

static void end_doubt(struct dependencies *dependencies, struct dependency *row)
{
    dependencies->lost_count -= row->is_lost;
    row->is_lost = false;
    row->doubted_us = 0;
}

static void note_loss(struct dependencies *dependencies, uint32_t shard, struct dependency *row)
{
    const struct exec *exec = dependencies->exec;
    row->is_lost = true;
    dependencies->lost_count++;
    log_write_limited(
        exec->log, exec->now.boot_us, LOG_LEVEL_WARNING,
        "Shard %u: has ended a transaction, but shard %u has lost the history from term %llu on "
        "which this relied. A majority has started from older copies of its directories. Clients "
        "are refused, unless accept-partial-transactions is set",
        shard, row->on.shard, (unsigned long long)row->on.run.term);
}

static void remove_row(struct dependencies *dependencies, struct shard_dependencies *own,
                       struct dependency *row)
{
    end_doubt(dependencies, row);
    own->count--;
    memmove(row, row + 1, (size_t)(own->rows + own->count - row) * sizeof(*row));
}

void dependencies_apply(struct dependencies *dependencies, uint32_t shard, const struct row *row)
{
    struct shard_dependencies *own = &dependencies->shards[shard];
    struct txn_id id;
    if (!txn_row_key_decode(row->key, ROW_KIND_DEPENDENCY, &id) || id.shard >= EXEC_SHARDS_MAX)
        return;
    struct dependency *known = find_or_add(own, dependency_of_id(id));
    if (row->op == ROW_DELETE || row->value.size != VALUE_SIZE) {
        remove_row(dependencies, own, known);
        return;
    }
    struct fields fields = fields_of(row->value);
    known->on.run.last_index = read_u64(&fields);
    known->doubted_us = 0; /* The entry may be newer than the doubt. */
    own->step_index = higher_of(own->step_index, read_u64(&fields));
    if (known->on.run.last_index == LOST_INDEX && !known->is_lost)
        note_loss(dependencies, shard, known);
}

void dependencies_forget_leadership(struct dependencies *dependencies, uint32_t shard)
{
    struct shard_dependencies *own = &dependencies->shards[shard];
    own->proposed_step_index = 0;
    for (uint32_t i = own->count; i-- > 0;) {
        own->rows[i].proposed_index = 0;
        own->rows[i].is_deleted = false;
        if (own->rows[i].on.run.last_index == 0)
            remove_row(dependencies, own, &own->rows[i]);
    }
}

void dependencies_clear(struct dependencies *dependencies, uint32_t shard)
{
    struct shard_dependencies *own = &dependencies->shards[shard];
    while (own->count > 0)
        remove_row(dependencies, own, &own->rows[own->count - 1]);
    own->step_index = own->proposed_step_index = 0;
}

/* ---- proposing ---- */

static void propose_row(struct exec_shard *es, enum row_op op, struct dependency *row,
                        struct bytes value)
{
    row->is_deleted = op == ROW_DELETE;
    open_entry_add_txn_row(es, op, ROW_KIND_DEPENDENCY,
                           (struct txn_id){row->on.shard, row->on.run.term, row->on.run.stamp_us},
                           value);
}

static void propose_index(const struct shard_dependencies *own, struct exec_shard *es,
                          struct dependency *row, uint64_t index)
{
    uint8_t value[VALUE_SIZE];
    row->proposed_index = higher_of(index, higher_of(row->on.run.last_index, row->proposed_index));
    put_le64(value, row->proposed_index);
    put_le64(value + sizeof(uint64_t), higher_of(own->step_index, own->proposed_step_index));
    propose_row(es, ROW_PUT, row, bytes_of(value, sizeof(value)));
}

/* Returns whether this node has the entry that an applied row names. */
static bool is_present(const struct exec *exec, const struct dependency *row)
{
    return row->on.run.last_index != 0 && row->on.shard < exec->shard_count &&
           !lineage_lacks_run(shard_lineage(exec->shards[row->on.shard].shard), row->on.run);
}

/* A history that loses the entry of this row also loses the entry of a later one. */
static bool is_superseded(const struct exec *exec, const struct shard_dependencies *own,
                          const struct dependency *row)
{
    for (const struct dependency *other = own->rows; other < own->rows + own->count; other++) {
        if (other->on.shard == row->on.shard && other->on.run.term > row->on.run.term &&
            is_present(exec, other))
            return true;
    }
    return false;
}

/* Deletes at most two rows for each new one, which limits the size of the entry. */
static void delete_old_rows(struct shard_dependencies *own, struct exec_shard *es, uint32_t shard)
{
    uint32_t count = 0, left = 2;
    for (uint32_t i = 0; i < own->count; i++)
        count += !own->rows[i].is_deleted && !is_abort(&own->rows[i]);
    for (struct dependency *row = own->rows; row < own->rows + own->count && left > 0; row++) {
        bool is_unwanted = count > ROWS_MAX / es->exec->shard_count ||
                           (row->on.shard == shard && is_superseded(es->exec, own, row));
        if (!is_unwanted || row->is_deleted || !is_present(es->exec, row))
            continue;
        propose_row(es, ROW_DELETE, row, bytes_of(NULL, 0));
        count--;
        left--;
    }
}

void dependencies_propose(struct dependencies *dependencies, struct exec_shard *es,
                          struct bytes list, bool is_step)
{
    struct shard_dependencies *own = &dependencies->shards[es->id];
    if (is_step)
        own->proposed_step_index = es->cache->open_index;
    for (struct txn_dependency on; txn_dependency_next(&list, &on);) {
        uint32_t count = own->count;
        struct dependency *row = find_or_add(own, on);
        propose_index(own, es, row, on.run.last_index);
        if (own->count > count)
            delete_old_rows(own, es, on.shard);
    }
}

void dependencies_propose_abort(struct dependencies *dependencies, struct exec_shard *es,
                                struct txn_id id)
{
    struct shard_dependencies *own = &dependencies->shards[es->id];
    propose_index(own, es, find_or_add(own, dependency_of_id(id)), ABORT_INDEX);
    for (uint32_t i = own->count, newer = 0; i-- > 0;) {
        if (is_abort(&own->rows[i]) && !own->rows[i].is_deleted && newer++ >= ABORTS_MAX)
            propose_row(es, ROW_DELETE, &own->rows[i], bytes_of(NULL, 0));
    }
}

bool dependencies_refute_abort(struct dependencies *dependencies, struct exec_shard *es,
                               struct txn_id id)
{
    const struct shard_dependencies *own = &dependencies->shards[es->id];
    struct dependency *row = find_row(own, dependency_of_id(id));
    if (row == NULL || row->on.run.last_index != ABORT_INDEX)
        return false;
    if (is_abort(row) && leader_may_change_shard(es)) {
        open_entry_begin(es);
        propose_index(own, es, row, LOST_INDEX);
        open_entry_close_if_full(es);
    }
    return true;
}

/* ---- checking ---- */

/* Returns whether the replica has all that its shard had committed at this time, and nothing of
 * another history. Otherwise asks the leader. */
static bool is_newer_than(struct exec *exec, uint32_t shard, uint64_t time_us)
{
    if (shard >= exec->shard_count) /* This node has not applied the split yet. */
        return false;
    if (freshness_time_us(exec, shard) > time_us)
        return shard_is_verified(exec->shards[shard].shard) ||
               shard_is_remote(exec->shards[shard].shard);
    (void)freshness_request_time(exec, shard, time_us + 1);
    return NODE_MUTANT(txn_lag_counts_as_loss);
}

static void record_or_accept_loss(const struct shard_dependencies *own, struct exec_shard *es,
                                  struct dependency *row)
{
    bool accepts = es->exec->limits.accepts_partial_transactions;
    if (!accepts && higher_of(row->on.run.last_index, row->proposed_index) == LOST_INDEX)
        return;
    open_entry_begin(es);
    if (accepts)
        propose_row(es, ROW_DELETE, row, bytes_of(NULL, 0));
    else
        propose_index(own, es, row, LOST_INDEX);
    open_entry_close_if_full(es);
}

static void check_row(struct dependencies *dependencies, struct exec_shard *es,
                      struct dependency *row)
{
    struct exec *exec = es->exec;
    if (row->on.run.last_index == 0 || row->on.run.last_index == ABORT_INDEX ||
        is_present(exec, row)) {
        end_doubt(dependencies, row);
    } else if (row->doubted_us == 0) {
        row->doubted_us = exec->now.boot_us;
    } else if (!row->is_lost && is_newer_than(exec, row->on.shard, row->doubted_us) &&
               is_newer_than(exec, es->id, row->doubted_us)) {
        note_loss(dependencies, es->id, row);
    }
    if (row->is_lost && !row->is_deleted && leader_may_change_shard(es))
        record_or_accept_loss(&dependencies->shards[es->id], es, row);
}

void dependencies_check(struct dependencies *dependencies)
{
    struct exec *exec = dependencies->exec;
    uint32_t rows = 0;
    if (NODE_MUTANT(copies_leave_partial_transactions_unnoticed))
        return;
    for (uint32_t left = exec->shard_count; left > 0 && rows < ROWS_PER_CHECK; left--) {
        struct exec_shard *es = &exec->shards[dependencies->next_checked];
        struct shard_dependencies *own = &dependencies->shards[es->id];
        for (uint32_t i = 0; i < own->count; i++)
            check_row(dependencies, es, &own->rows[i]);
        rows += own->count;
        dependencies->next_checked = (es->id + 1) % exec->shard_count;
    }
}
