#include "exec/remote.h"

#include "base/codec/fields.h"
#include "base/codec/txn_history.h"
#include "data/keyspace/catalog.h"
#include "exec/replica/txn_positions.h"
#include "exec/state/counters.h"
#include "exec/state/loan.h"
#include "exec/state/state.h"
#include "raft/group/active_set.h"
#include "raft/group/remote.h"
#include "raft/group/split.h"
#include "router/forward/origin.h"

void exec_append_summary(const struct exec *exec, uint32_t shard, struct buf *out)
{
    const struct exec_shard *es = &exec->shards[shard];
    struct bytes position = {0};
    (void)catalog_find_applied(es->catalog, CATALOG_UPSTREAM_POSITION, BYTES_LITERAL(""),
                               &position);
    put_u64(out, shard_applied_position(es->shard).applied_term);
    put_u64(out, shard_applied_index(es->shard));
    put_u32(out, shard_slots_version(es->shard));
    put_u64(out, loan_shard_data_size(es));
    put_sized(out, position);
    for (int database = loan_shard_next_database(es, 0); database < DATABASE_MAX;
         database = loan_shard_next_database(es, database + 1)) {
        struct exec_database_counts counts = loan_shard_database_counts(es, database);
        put_u32(out, (uint32_t)database);
        put_u64(out, (uint64_t)counts.keys);
        put_u64(out, (uint64_t)counts.expiring);
        put_u64(out, (uint64_t)counters_shard_average_ttl_ms(es, database));
    }
}

static void advance_to(struct exec_shard *es, uint64_t index, struct bytes rows)
{
    if (index <= events_reported_index(es->exec, es->id))
        return;
    es->remote.reported_index = index;
    if (es->exec->origin != NULL)
        origin_apply_entry(es->exec->origin, es->id, index, rows);
}

bool exec_receive_summary(struct exec *exec, uint32_t shard, struct bytes summary)
{
    struct exec_shard *es = &exec->shards[shard];
    if (shard_is_remote(es->shard) && !exec->tracks_changes)
        advance_to(es, shard_announced_position(es->shard).applied_index, bytes_of(NULL, 0));
    uint64_t size = loan_shard_data_size(es);
    bool is_valid = remote_shard_read_summary(&es->remote, summary);
    if (loan_shard_data_size(es) != size) /* The sizes of idle shards are cached. */
        shard_request_turn(es->shard);
    return is_valid;
}

void exec_report_remote_entry(struct exec *exec, uint32_t shard, uint64_t index, struct bytes rows)
{
    struct exec_shard *es = &exec->shards[shard];
    ASSERT(exec->tracks_changes && shard_is_remote(es->shard));
    if (index <= events_reported_index(exec, shard))
        return;
    advance_to(es, index, rows);
    events_report_entry(es, index, rows, txn_positions_note(es, index, rows));
}

bool exec_report_remote_gap(struct exec *exec, uint32_t shard)
{
    struct exec_shard *es = &exec->shards[shard];
    uint64_t index = shard_announced_position(es->shard).applied_index;
    if (index <= events_reported_index(exec, shard))
        return false;
    advance_to(es, index, bytes_of(NULL, 0));
    events_report_any_change(exec, shard, index);
    return true;
}

bool exec_awaits_remote_parts(const struct exec *exec, uint32_t shard, struct bytes rows)
{
    for (struct txn_change change; txn_change_next(&rows, &change);) {
        if (change.kind != TXN_DECISION_MADE && change.kind != TXN_PARTICIPANT_COMMITTED)
            continue;
        for (struct txn_position at; txn_position_next(&change.positions, &at);) {
            if (at.shard != shard && at.shard < exec->shard_count &&
                shard_is_remote(exec->shards[at.shard].shard) &&
                at.index > events_reported_index(exec, at.shard))
                return true;
        }
    }
    return false;
}
