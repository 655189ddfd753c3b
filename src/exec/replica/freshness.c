#include "exec/replica/freshness.h"

#include "base/util/mutants.h"
#include "base/util/stable_array.h"
#include "exec/replica/freshness_rounds.h"
#include "exec/state/state.h"
#include "raft/group/remote.h"

enum {
    /* A round without an answer begins again after a time between these two. */
    ROUND_LOST_US = 200 * 1000,
    ROUND_PAUSE_MAX_US = 4000 * 1000,
    /* Rounds also begin without reads, so that the first read need not wait, and so that the
     * replica can still answer for a while after it has lost its leader. */
    ROUND_EVERY_US = 1000 * 1000,
    ROUND_LATE_US = 1000 * 1000, /* Reads do not wait for a round that takes longer. */
};

struct freshness *freshness_new(void)
{
    return stable_array_new(EXEC_SHARDS_MAX, sizeof(struct freshness));
}

void freshness_free(struct freshness *all)
{
    stable_array_free(all);
}

static uint64_t later_of(uint64_t a_us, uint64_t b_us)
{
    return a_us > b_us ? a_us : b_us;
}

static bool is_applied(const struct exec_shard *es, struct commit_report report)
{
    if (shard_is_remote(es->shard))
        return report.commit <= shard_announced_position(es->shard).applied_index &&
               report.commit <= events_reported_index(es->exec, es->id);
    return report.commit <= shard_applied_index(es->shard) ||
           NODE_MUTANT(replicas_ignore_reported_commit);
}

/* Returns a time before which all committed entries are applied; 0: none is known. The applied
 * index may decrease when the rows are lost, so each report is compared with it. */
static uint64_t fresh_as_of_us(const struct exec_shard *es)
{
    const struct freshness *freshness = freshness_of(es);
    if (is_applied(es, freshness->newest))
        return freshness->newest.round_us;
    if (is_applied(es, freshness->awaited))
        return freshness->awaited.round_us;
    return is_applied(es, freshness->applied) ? freshness->applied.round_us : 0;
}

uint64_t freshness_time_us(const struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    const struct exec_shard *es = &exec->shards[shard];
    uint64_t led_us = shard_may_execute(es->shard)
                          ? shard_leadership_confirmed_us(es->shard, exec->now.boot_us)
                          : 0;
    return later_of(fresh_as_of_us(es), led_us);
}

bool freshness_request_time(struct exec *exec, uint32_t shard, uint64_t time_us)
{
    ASSERT(shard < exec->shard_count && time_us <= exec->now.boot_us);
    struct freshness *freshness = freshness_of(&exec->shards[shard]);
    bool is_new = time_us > freshness->wanted_us;
    freshness->wanted_us = later_of(freshness->wanted_us, time_us);
    if (is_new)
        shard_request_turn(exec->shards[shard].shard);
    return is_new;
}

/* ---- reads ---- */

/* Returns the time before which all committed entries must be applied for the request. */
static uint64_t needed_us(const struct exec_shard *es, const struct request *request)
{
    const struct exec_limits *limits = &es->exec->limits;
    uint64_t arrived_us = request->wait.replica_since_us, age_us = limits->replica_age_max_us;
    if (limits->replicas_read_newest && !NODE_MUTANT(linearizable_reads_do_not_wait))
        return arrived_us;
    if (age_us == 0 || NODE_MUTANT(replicas_answer_at_once))
        return request->leader_reply_us;
    uint64_t oldest_us = arrived_us > age_us ? arrived_us - age_us : 1;
    /* The next leader may commit writes that this node has executed for the client. */
    if (!NODE_MUTANT(deposed_leaders_trust_old_rounds))
        oldest_us = later_of(oldest_us, es->leadership.lost_at_us);
    return later_of(oldest_us, request->leader_reply_us);
}

void freshness_note_snapshot(struct exec *exec)
{
    for (uint32_t id = 0; id < exec->shard_count; id++)
        freshness_of(&exec->shards[id])->snapshot_us = exec->now.boot_us;
}

/* Like needed_us, for the transactions whose other participants the client may have read (L15). All
 * their entries were committed before the request arrived. A snapshot may have parts of any earlier
 * transaction. So may the rows that a start has found, but the first read needs a round anyway. */
static uint64_t needed_for_transactions_us(const struct exec_shard *es,
                                           const struct request *request)
{
    const struct freshness *freshness = freshness_of(es);
    uint64_t arrived_us = request->wait.replica_since_us;
    if (es->exec->shard_count == 1 || NODE_MUTANT(txn_replicas_do_not_wait))
        return 0;
    if (freshness->transactions.needed_index > shard_applied_index(es->shard) ||
        freshness->snapshot_us > arrived_us)
        return arrived_us;
    return freshness->snapshot_us;
}

/* A replica reports the keys of a large entry in the turns after it has applied the entry. Until
 * then, a client must not read one of them while it caches another. */
static bool lacks_invalidations(const struct exec_shard *es, const struct request *request)
{
    const struct exec *exec = es->exec;
    return exec->tracks_changes && request->can_be_forwarded &&
           events_reported_index(exec, es->id) < shard_applied_index(es->shard) &&
           request->has_cache;
}

static bool is_round_late(const struct exec_shard *es, uint64_t wait_us)
{
    uint64_t pending_us = freshness_of(es)->pending_us;
    return fresh_as_of_us(es) < pending_us && es->exec->now.boot_us - pending_us >= wait_us;
}

enum freshness_verdict freshness_check(struct exec_shard *es, struct request *request)
{
    ASSERT(!exec_leads(es));
    struct freshness *freshness = freshness_of(es);
    exec_activate(es);
    if (lacks_invalidations(es, request))
        return FRESHNESS_LATE;
    uint64_t now_us = es->exec->now.boot_us, fresh_us = fresh_as_of_us(es);
    request_note_replica_check(request, now_us);
    uint64_t wanted_us = later_of(needed_us(es, request), needed_for_transactions_us(es, request));
    ASSERT(wanted_us <= now_us && fresh_us <= now_us);
    bool is_enough = fresh_us >= wanted_us;
    /* The next round begins after half of the permitted age, so that steady reads never wait. */
    uint64_t half_us = es->exec->limits.replica_age_max_us / 2;
    if (half_us != 0 && now_us > half_us)
        wanted_us = later_of(wanted_us, now_us - half_us);
    freshness->wanted_us = later_of(freshness->wanted_us, wanted_us);
    if (is_enough)
        return FRESHNESS_ENOUGH;
    return is_round_late(es, ROUND_LATE_US) ? FRESHNESS_LATE : FRESHNESS_AWAITED;
}

/* An earlier request of the pipeline may have been executed by a leader. */
enum freshness_verdict freshness_check_newest(struct exec_shard *es, const struct request *request,
                                              uint64_t wait_us)
{
    struct freshness *freshness = freshness_of(es);
    uint64_t wanted_us = later_of(request->leader_reply_us, es->leadership.lost_at_us);
    if (!NODE_MUTANT(follower_reads_do_not_wait))
        wanted_us = later_of(wanted_us, request->wait.replica_since_us);
    exec_activate(es);
    if (fresh_as_of_us(es) >= wanted_us)
        return FRESHNESS_ENOUGH;
    freshness->wanted_us = later_of(freshness->wanted_us, wanted_us);
    return is_round_late(es, wait_us) ? FRESHNESS_LATE : FRESHNESS_AWAITED;
}

/* ---- ReadIndex rounds ---- */

static bool is_round_due(const struct freshness *freshness, uint64_t now_us)
{
    uint64_t passed_us = now_us - freshness->begun_us;
    bool is_active = freshness->begun_us > freshness->newest.round_us;
    if (!is_active)
        return freshness->wanted_us > freshness->begun_us || passed_us >= ROUND_EVERY_US;
    if (passed_us < ROUND_LOST_US)
        return false;
    /* Without reads, the pause doubles: unanswered questions count towards a limit of the link. */
    return freshness->wanted_us > freshness->newest.round_us || passed_us >= ROUND_PAUSE_MAX_US ||
           passed_us >= freshness->begun_us - freshness->pending_us;
}

uint64_t freshness_begin_round(struct exec *exec, uint32_t shard, uint64_t leader)
{
    ASSERT(shard < exec->shard_count && leader != 0);
    struct exec_shard *es = &exec->shards[shard];
    struct freshness *freshness = freshness_of(es);
    uint64_t now_us = exec->now.boot_us;
    bool is_new_leader =
        leader != freshness->leader || es->leadership.lost_at_us > freshness->begun_us;
    /* A remote shard serves no reads, so only CLIENT TRACKING needs rounds that nobody awaits. */
    bool is_unwanted = shard_is_remote(es->shard) && !exec->tracks_changes &&
                       freshness->wanted_us <= freshness->newest.round_us;
    if (exec_leads(es) || is_unwanted || !(is_new_leader || is_round_due(freshness, now_us)))
        return 0;
    if (is_new_leader || fresh_as_of_us(es) >= freshness->pending_us)
        freshness->pending_us = now_us;
    freshness->leader = leader;
    freshness->begun_us = now_us;
    return now_us;
}

void freshness_restart_rounds(struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    freshness_of(&exec->shards[shard])->leader = 0;
}

uint64_t freshness_log_time_us(struct exec *exec, uint32_t shard)
{
    return exec_read_time_us(&exec->shards[shard]);
}

void freshness_end_round(struct exec *exec, uint32_t shard, uint64_t round_us, uint64_t commit,
                         uint64_t time_us)
{
    ASSERT(shard < exec->shard_count);
    struct exec_shard *es = &exec->shards[shard];
    struct freshness *freshness = freshness_of(es);
    if (round_us <= freshness->newest.round_us || round_us > freshness->begun_us)
        return; /* A later round has ended before, or the answer is invalid (L11). */
    if (NODE_MUTANT(rounds_count_from_answer))
        round_us = freshness->begun_us = exec->now.boot_us;
    if (freshness->wanted_us > round_us)
        exec_activate(es); /* The next round is due. */
    if (is_applied(es, freshness->awaited)) {
        freshness->applied = freshness->awaited;
        freshness->awaited = freshness->newest;
    }
    freshness->leader_time_us = time_us;
    freshness->newest = (struct commit_report){.round_us = round_us, .commit = commit};
}
