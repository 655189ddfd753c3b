/* Functions for snapshots. The rows of this shard are read to be sent to another member, or are
 * replaced by received rows. raft/snapshot/ calls these functions, and its code shows their
 * order. */
#include "base/codec/lineage.h"
#include "base/util/assert.h"
#include "base/util/mutants.h"
#include "raft/group/internal.h"

/* ---- sending ---- */

size_t shard_peers(const struct shard *shard, struct raft_peer_status *out)
{
    return raft_peers(shard->raft, out);
}

uint64_t shard_log_start(const struct shard *shard)
{
    return raft_base_index(shard->raft);
}

uint64_t shard_flushed_index(const struct shard *shard)
{
    return store_flushed_index(shard->fsm.store);
}

bool shard_export_begin(struct shard *shard, struct store_export *export)
{
    ASSERT(!shard->has_lost_rows && shard->lead_term != 0);
    return store_export_begin(shard->fsm.store, export);
}

bool shard_export_read(struct shard *shard, struct store_export *export, size_t bytes_max,
                       struct worker *readers)
{
    shard_request_turn(shard);
    return fsm_submit_export_read(&shard->fsm, export, bytes_max, readers);
}

void shard_report_snapshot_begun(struct shard *shard, uint64_t boot_us, uint64_t node,
                                 uint64_t index)
{
    ASSERT(shard->lead_term != 0 && index >= shard_log_start(shard));
    raft_note_install_begun(shard->raft, boot_us, node, index);
    shard_request_turn(shard);
}

void shard_report_snapshot_aborted(struct shard *shard, uint64_t boot_us, uint64_t node)
{
    raft_note_install_abandoned(shard->raft, boot_us, node);
    shard_request_turn(shard);
}

/* ---- receiving ---- */

bool shard_is_frozen(const struct shard *shard)
{
    return shard->is_frozen;
}

void shard_set_frozen(struct shard *shard, bool is_frozen)
{
    ASSERT(!is_frozen || raft_role(shard->raft) != RAFT_LEADER);
    shard->is_frozen = is_frozen;
    shard_request_turn(shard);
}

bool shard_needs_snapshot(const struct shard *shard, uint64_t index, uint64_t term)
{
    return index >= shard->compaction.logged_flushed.index &&
           raft_needs_snapshot(shard->raft, index, term);
}

static bool lacks_applied_writes(const struct shard *shard, const struct store_meta *snapshot)
{
    struct store_meta own = store_applied(shard->fsm.store);
    return !shard->has_lost_rows && snapshot->applied_index >= own.applied_index &&
           lineage_lacks(snapshot->lineage, own.lineage) &&
           !NODE_MUTANT(copies_accept_any_later_snapshot);
}

bool shard_accepts_snapshot(struct shard *shard, uint64_t from, const struct store_meta *meta)
{
    if (raft_role(shard->raft) != RAFT_FOLLOWER || raft_leader(shard->raft) != from ||
        meta->applied_term > raft_term_now(shard->raft) || shard->is_frozen)
        return false;
    /* Otherwise a log with other entries of the same term would be kept. */
    uint64_t stamp_us = meta->stamp_us > 0 ? meta->stamp_us : 1;
    if (shard_contradicts_stamp(shard, meta->applied_index, meta->applied_term, stamp_us) ||
        lacks_applied_writes(shard, meta))
        shard_note_divergence(shard);
    return shard_needs_snapshot(shard, meta->applied_index, meta->applied_term);
}

bool shard_diverges_from_snapshot(const struct shard *shard, const struct store_meta *meta)
{
    return raft_has_diverged(shard->raft) || lacks_applied_writes(shard, meta);
}

bool shard_has_followed_since(const struct shard *shard, uint64_t term, uint64_t round)
{
    return raft_has_followed_since(shard->raft, term, round);
}

static void submit_import_job(struct shard *shard, struct store_import *import,
                              struct worker *worker)
{
    fsm_submit_import_job(&shard->fsm, import, worker);
    shard_request_turn(shard);
}

void shard_import_begin(struct shard *shard, struct store_import *import, struct worker *worker)
{
    ASSERT(!shard->is_frozen && worker != NULL);
    store_import_begin(shard->fsm.store, import);
    submit_import_job(shard, import, worker);
}

void shard_import_write(struct shard *shard, struct store_import *import, struct bytes rows,
                        struct worker *worker)
{
    ASSERT(rows.size > 0);
    ASSERT(!shard->is_frozen); /* the snapshot is published only after its last row */
    store_import_write(import, rows);
    submit_import_job(shard, import, worker);
}

bool shard_import_finish(struct shard *shard, struct store_import *import,
                         const struct store_meta *meta, struct worker *worker)
{
    ASSERT(meta->applied_index > 0 && !shard->is_frozen);
    if (!shard_needs_snapshot(shard, meta->applied_index, meta->applied_term) ||
        raft_role(shard->raft) == RAFT_LEADER ||
        !store_import_finish(shard->fsm.store, import, meta))
        return false;
    submit_import_job(shard, import, worker);
    return true;
}

bool shard_import_is_adoptable(const struct shard *shard, const struct store_import *import)
{
    ASSERT(shard->is_frozen);
    return store_import_is_adoptable(shard->fsm.store, import);
}

bool shard_report_snapshot_installed(struct shard *shard, const struct store_meta *meta)
{
    struct members members;
    bool is_good = members_decode(meta->members, &members);
    ASSERT(is_good && shard->is_frozen); /* the members were checked when the snapshot was opened */
    struct raft_membership membership = shard_membership_of(shard, &members, meta->applied_index);
    if (!raft_note_snapshot_installed(shard->raft, meta->applied_index, meta->applied_term,
                                      &membership))
        return false;
    ASSERT(shard_applied_index(shard) == meta->applied_index);
    if (meta->stamp_us > shard->stamp_us)
        shard->stamp_us = meta->stamp_us;
    /* Before, this node may have paused applying (must_pause_applying). */
    raft_set_electable(shard->raft, !shard->is_not_electable);
    return true;
}

void shard_import_adopt(struct shard *shard, struct store_import *import, uint64_t boot_us)
{
    ASSERT(shard->is_frozen);
    bool is_adopted = fsm_import_adopt(&shard->fsm, import);
    ASSERT(is_adopted);
    ASSERT(store_applied_index(shard->fsm.store) == shard_applied_index(shard));
    shard->has_lost_rows = false;
    shard_update_caught_up(shard);
    if (shard->recovery.kind == SHARD_START_ROWS_LOST) {
        shard->recovery.kind = SHARD_START_REINSTALLED;
        shard->recovery.reinstall_us =
            boot_us > shard->recovery.began_us ? boot_us - shard->recovery.began_us : 1;
    }
    shard_reload_members(shard);
}

bool shard_log_reset_is_durable(const struct shard *shard)
{
    ASSERT(shard->reset_batch <= wal_collecting_batch(shard->wal));
    return wal_synced_batch(shard->wal) >= shard->reset_batch;
}

void shard_import_delete_old(struct shard *shard, struct store_import *import,
                             struct worker *worker)
{
    ASSERT(shard_log_reset_is_durable(shard)); /* a requirement of store_import_delete_old */
    ASSERT(!shard->is_frozen);
    store_import_delete_old(shard->fsm.store, import);
    submit_import_job(shard, import, worker);
}

bool shard_import_abandon(struct shard *shard, struct store_import *import, struct worker *worker)
{
    if (!store_import_abandon(shard->fsm.store, import))
        return false;
    submit_import_job(shard, import, worker);
    return true;
}
