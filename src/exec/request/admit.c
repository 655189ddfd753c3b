#include "exec/request/admit.h"

#include <stdio.h>

#include "base/util/mutants.h"
#include "exec/background/evict.h"
#include "exec/background/own_request.h"
#include "exec/catalog/following.h"
#include "exec/load/load.h"
#include "exec/replica/freshness.h"
#include "exec/request/follower_reads.h"
#include "exec/request/prepare.h"
#include "exec/request/route.h"
#include "exec/state/leader.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/task.h"
#include "router/slots/router.h"

#define DIFFERENT_SHARDS "TRYAGAIN The nodes have chosen different shards"

/* ---- creating a struct admission ---- */

/* `es` is NULL if the request uses all shards of its route, or none. */
static struct admission admit_to_run(struct exec_shard *es)
{
    ASSERT(es == NULL || es->holder == NULL || NODE_MUTANT(holder_is_ignored));
    return (struct admission){.verdict = ADMIT_RUN, .shard = es};
}

static struct admission admit_to_queue(struct exec_shard *es)
{
    ASSERT(es != NULL);
    return (struct admission){.verdict = ADMIT_QUEUE, .shard = es};
}

/* Returns the decision to refuse the request with this error. For EXEC, the error also says that
 * the transaction was discarded. */
static struct admission refuse_request(const struct request *request, const char *error)
{
    ASSERT(error != NULL && error[0] != 0);
    return (struct admission){
        .verdict = ADMIT_REFUSE,
        .error = error,
        .error_prefix = request->queue == NULL || request->step != NULL ? "" : EXEC_DISCARDED};
}

/* Like refuse_request, for a write that the leader could execute now if it had room for it. */
static struct admission refuse_write(struct exec_shard *es, const struct request *request,
                                     const char *error)
{
    struct admission admission = refuse_request(request, error);
    admission.shard = es;
    return admission;
}

static struct admission wait_for_locks(const struct request *request, enum lock_passage passage)
{
    if (passage == LOCKS_AWAITED)
        return (struct admission){.verdict = ADMIT_LOCKS};
    const struct lock_user *user = request->wait.lock_user;
    if (user->busy_error != NULL)
        return refuse_request(request, user->busy_error);
    return (struct admission){
        .verdict = ADMIT_REFUSE, .error = EXEC_LOCKED_TOO_LONG, .error_prefix = ""};
}

static struct admission redirect_request(struct request *request, struct exec_redirect to)
{
    ASSERT(to.reason != EXEC_REDIRECT_NONE);
    request_redirect(request, to);
    return (struct admission){.verdict = ADMIT_REDIRECT};
}

/* Returns whether requests for the shard wait here for the result of an election. If the server
 * forwards requests, they wait in router/forward/ instead. */
static bool waits_here_for_leader(const struct exec_shard *es)
{
    return !es->exec->has_forwarding && leader_is_awaited(es);
}

/* Redirects the request to the leader of the shard. If no leader is known, the request waits for
 * the election. */
static struct admission redirect_to_leader(struct exec_shard *es, struct request *request)
{
    ASSERT(!exec_leads(es));
    if (waits_here_for_leader(es))
        return admit_to_queue(es);
    return redirect_request(request,
                            leader_get_redirect(es, route_slot_of_request(es->exec, request)));
}

/* ---- shards that are not ready ---- */

bool admit_should_wake_queue(struct exec_shard *es)
{
    ASSERT(!list_is_empty(&es->queue));
    if (tasks_read_replica(es))
        return false;
    if (!exec_leads(es))
        return !waits_here_for_leader(es);
    if (es->stall.reason != NULL)
        return true;
    if (!leader_may_change_shard(es))
        return false;
    return leader_may_confirm_reads(es);
}

/* Expiry, eviction, paging out and freeing follow the requests of a turn, and skip a shard that is
 * held. With several long requests, the next one would take the shard as soon as it is released. So
 * after a task that has held the shard at the end of a turn, requests wait for the next turn. A
 * woken request does not, because it must run before those in the queue. */
static bool yields_to_background_work(const struct exec_shard *es, const struct request *request)
{
    return es->was_held && !request->wait.block.is_waiting;
}

void admit_end_turn(struct exec *exec)
{
    EXEC_FOR_EACH_ACTIVE(exec, es) {
        if (es->was_held && es->holder == NULL)
            schedule_wake_shard_queue(es);
        es->was_held = es->holder != NULL;
    }
}

/* Returns whether a script has held the shard for longer than busy-reply-threshold. */
static bool is_locked_by_slow_script(const struct exec_shard *es)
{
    ASSERT(es->holder == NULL || !es->holder->has_ended);
    return es->holder != NULL && es->holder->busy_error != NULL;
}

/* Decides what happens to a request for several shards, if this one is not ready. */
static struct admission wait_unless_busy(struct exec_shard *es, const struct request *request)
{
    return is_locked_by_slow_script(es) ? refuse_request(request, es->holder->busy_error)
                                        : admit_to_queue(es);
}

const char *admit_busy_error(const struct exec *exec)
{
    const struct exec_shard *es = &exec->shards[0];
    bool is_busy = exec->shard_count == 1 && is_locked_by_slow_script(es) && exec_leads(es);
    return is_busy ? es->holder->busy_error : NULL;
}

/* Returns the first shard for which a request for all shards must still wait, or NULL. Such a
 * request uses only the shards that this node leads, as on a node of a Redis Cluster. */
static struct exec_shard *find_first_unready_shard(struct exec *exec, struct request *request)
{
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        struct exec_shard *es = &exec->shards[id];
        if (!exec_leads(es) || !request_includes_shard(request, id))
            continue;
        if (!leader_may_change_shard(es) || yields_to_background_work(es, request) ||
            !leader_confirm_read_of_next_shard(es, request))
            return es;
    }
    return NULL;
}

/* ---- refusing and delaying writes ---- */

/* Returns the error of the request while writes are refused, as on a full disk, or NULL.
 * Requests whose writes only delete are still admitted, up to a limit of log bytes. So is the end
 * of an import, because no client can delete keys before it. The deletes of a step are logged
 * twice: in the P row, and by the finish. */
static const char *find_refusal(struct exec *exec, const struct request *request)
{
    const char *error = exec->refusal.error;
    if (!request_has_write_command(request))
        return NULL;
    if (request->step == NULL && following_is_end_of_import(exec, request))
        return exec_take_room_for_deletes(exec, request->argv[2].size) ? NULL : error;
    /* A token alone frees nothing. A step without writes may only lock the keys of a delete. */
    if (request_may_do_more_than_delete(request) ||
        (request->step == NULL && !request_has_deletes(request)))
        return error;
    size_t size = exec_log_size_of_deletes(request->argv, request->argc);
    for (int i = 0; request->queue != NULL && i < request->queue_count; i++)
        size += exec_log_size_of_deletes(request->queue[i].argv, request->queue[i].argc);
    if (exec_take_room_for_deletes(exec, request->step != NULL ? 2 * size : size))
        return NULL;
    return size >= CALL_LARGE_CHANGE_SIZE && exec->refusal.deletes_left > 0 ? CALL_NO_DISK_ROOM
                                                                            : error;
}

/* Returns whether min-replicas-to-write forbids the request on one of the shards from `first` to
 * `last`. As in a replica of Redis, the directive has no effect on an import. */
static bool lacks_replicas(const struct exec *exec, const struct request *request, uint32_t first,
                           uint32_t last)
{
    if (exec->limits.replicas_min == 0 || route_only_reports_timeout(request) ||
        !request_has_flagged_write(request) || command_is_upstream_batch(request->command))
        return false;
    for (uint32_t id = first; id <= last; id++) {
        if (request_includes_shard(request, id) && leader_lacks_replicas(&exec->shards[id]) &&
            !following_is_on(&exec->shards[id]))
            return true;
    }
    return false;
}

/* Returns why the request must not write to the shards from `first` to `last`, or NULL. */
static inline const char *find_write_error(struct exec *exec, const struct request *request,
                                           uint32_t first, uint32_t last)
{
    const char *refusal = exec->refusal.error != NULL ? find_refusal(exec, request) : NULL;
    if (refusal != NULL)
        return refusal;
    return lacks_replicas(exec, request, first, last) ? EXEC_NO_REPLICAS : NULL;
}

/* Returns whether the request must wait because the shard has too many unflushed rows. Without this
 * limit, clients that write faster than the shard flushes would fill the memory and the WAL. Reads
 * do not wait. */
static bool is_backlog_full(const struct exec_shard *es, const struct request *request)
{
    ASSERT(exec_leads(es));
    return request_may_write(request) &&
           shard_backlog_bytes(es->shard) >= es->exec->limits.backlog_max;
}

/* Returns whether the request would wait for a shard whose writes make no progress. */
static bool is_stopped_by_stall(const struct exec_shard *es, const struct request *request)
{
    ASSERT(es->stall.reason != NULL && exec_leads(es));
    if (!es->stall.is_commit)
        return is_backlog_full(es, request);
    return es->stall.is_cut_off || request_may_write(request) || !shard_may_execute(es->shard) ||
           es->holder != NULL;
}

/* A client that waits for a key (BLPOP) continues to wait until the stall has ended. */
static struct admission refuse_during_stall(struct exec_shard *es, const struct request *request)
{
    if (request->wait.block.is_waiting)
        return admit_to_queue(es);
    /* A full disk is the cause. But its error would deny the effect of a token that was used. */
    if (es->exec->refusal.error != NULL && request_has_write_command(request) &&
        request->token == NULL)
        return refuse_request(request, es->exec->refusal.error);
    return (struct admission){
        .verdict = ADMIT_REFUSE, .error = es->stall.reason, .error_prefix = "CLUSTERDOWN "};
}

/* The only victims may be keys that the transaction of a step has locked, so its wait is short. */
static bool may_wait_for_evictions(const struct exec *exec, const struct request *request)
{
    enum { STEP_WAIT_US = 200000 };
    return !NODE_MUTANT(writes_do_not_wait_for_evictions) &&
           (request->step == NULL || exec->now.boot_us - request->step->arrival_us < STEP_WAIT_US);
}

/* Limits the wait for evictions to forward-timeout. If the data have shrunk meanwhile, the request
 * then runs, as in Redis, where a large excess is also removed while writes continue. */
static enum exec_room limit_wait_for_evictions(const struct exec *exec, struct request *request)
{
    if (request->wait.eviction_since_us == 0)
        request->wait.eviction_since_us = exec->now.boot_us;
    uint64_t wait_us = exec->limits.outcome_wait_us;
    if (wait_us == 0 || exec->now.boot_us - request->wait.eviction_since_us < wait_us)
        return ROOM_AWAITED;
    return evict_has_progressed(exec, request->wait.eviction_since_us) ? ROOM_FREE : ROOM_NONE;
}

/* Decides what happens to a request if the data of the shard have a limit. Scripts are admitted
 * even if there is no room, because they may only read or delete. While writes are refused, only
 * requests that write nothing arrive here. */
static struct admission admit_if_there_is_room(struct exec_shard *es, struct request *request)
{
    bool adds_data = request_adds_data(request);
    if (es->exec->refusal.error != NULL ||
        (!adds_data && !(request_runs_scripts(request) && request_may_write(request))))
        return admit_to_run(es);
    enum exec_room room = evict_make_room(es);
    if (room == ROOM_AWAITED)
        room = limit_wait_for_evictions(es->exec, request);
    if (room == ROOM_AWAITED && may_wait_for_evictions(es->exec, request))
        return admit_to_queue(es);
    return room == ROOM_NONE && adds_data ? refuse_write(es, request, EXEC_NO_ROOM)
                                          : admit_to_run(es);
}

/* ---- requests for one shard ---- */

/* Returns whether this node may answer the request from its replica of the shard. Checks last
 * whether scripts only read, because this may have to compile a script. Services are only read at
 * the leader, because their clients expect to see what they have just written. */
static bool may_read_replica(struct exec_shard *es, const struct request *request)
{
    return request->accepts_stale && !request->wait.needs_leader && !exec_leads(es) &&
           !command_is_service(request->command) && shard_is_readable(es->shard) &&
           route_request_only_reads(es->exec, request);
}

/* Returns whether the replica is too old for the request. Sets *is_late if the request must not
 * wait for a ReadIndex round, but must be sent to the leader. */
static bool lacks_entries(struct exec_shard *es, struct request *request, bool *is_late)
{
    enum freshness_verdict verdict = freshness_check(es, request);
    *is_late |=
        verdict == FRESHNESS_LATE || (verdict != FRESHNESS_ENOUGH && es->leadership.leader[0] == 0);
    return verdict != FRESHNESS_ENOUGH;
}

/* For a node that leads no shard: returns a replica that is too old for the request, or NULL. All
 * replicas are checked, so that their ReadIndex rounds begin at the same time. */
static struct exec_shard *find_old_replica(struct exec *exec, struct request *request,
                                           bool *is_late)
{
    struct exec_shard *old = NULL;
    for (uint32_t id = 0; id < exec->shard_count && !*is_late; id++) {
        struct exec_shard *es = &exec->shards[id];
        *is_late = !shard_is_readable(es->shard);
        if (*is_late || lacks_entries(es, request, is_late))
            old = es;
    }
    return old;
}

/* Decides what happens to a request that reads a replica. The request needs no lease and no quorum,
 * because a replica may show old rows (L9 applies to leaders). If it is suspended while it runs,
 * this node applies no entries of the shard until it ends (replica.c). */
static struct admission admit_replica_read(struct exec_shard *es, struct request *request)
{
    ASSERT(!exec_leads(es) && request->accepts_stale && !request->wait.needs_leader);
    request->wait.reads_replica = true;
    if (locking_reads_locked_key(es, request))
        return redirect_to_leader(es, request);
    if (is_locked_by_slow_script(es))
        return refuse_request(request, es->holder->busy_error);
    bool is_late = false;
    if (lacks_entries(es, request, &is_late))
        return is_late ? redirect_to_leader(es, request) : admit_to_queue(es);
    if (es->holder != NULL || yields_to_background_work(es, request))
        return admit_to_queue(es);
    /* Entries that had to wait for an earlier task must be applied before another task on a fiber
     * starts. */
    if (prepare_needs_fiber(request) && freshness_of(es)->has_deferred)
        return admit_to_queue(es);
    return admit_to_run(es);
}

static struct admission admit_follower_read(struct exec_shard *es, struct request *request)
{
    enum freshness_verdict verdict =
        prepare_needs_fiber(request) ? FRESHNESS_LATE : follower_reads_check(es, request);
    request->wait.reads_replica = verdict != FRESHNESS_LATE;
    if (verdict == FRESHNESS_LATE)
        return redirect_to_leader(es, request);
    es->exec->counters.follower_reads += verdict == FRESHNESS_ENOUGH;
    return verdict == FRESHNESS_ENOUGH ? admit_to_run(es) : admit_to_queue(es);
}

/* A request that only reports its timeout uses no key. But ONCE stores this reply, and a shard must
 * have no changes in memory while a whole participant is prepared or finished
 * (exec/participant/README.md). */
static bool must_pass_locks(const struct exec_shard *es, const struct request *request)
{
    return request->step == NULL && (!route_only_reports_timeout(request) ||
                                     (request->token != NULL && locking_is_whole_shard_locked(es)));
}

/* Returns whether the leader cannot run any request now, or not this one, and then sets *out. BUSY
 * is checked before every reason to wait, so that a client gets an answer even if a script never
 * ends. */
static inline bool is_leader_unready(struct exec_shard *es, struct request *request,
                                     struct admission *out)
{
    /* A client that waits for a key (BLPOP) receives the key or nil, never the error BUSY. */
    if (is_locked_by_slow_script(es) && !request->wait.block.is_waiting)
        *out = refuse_request(request, es->holder->busy_error);
    else if (es->stall.reason != NULL && is_stopped_by_stall(es, request))
        *out = refuse_during_stall(es, request);
    else if (!leader_may_change_shard(es) || yields_to_background_work(es, request) ||
             (es->stall.awaits_successor && request_may_write(request)) ||
             !leader_confirm_read(es, request))
        *out = admit_to_queue(es);
    else
        return false;
    return true;
}

/* Makes the checks for writes. Refused writes are checked before the backlog, because the backlog
 * does not shrink on a full disk. */
static inline struct admission admit_if_writable(struct exec_shard *es, struct request *request)
{
    const char *error = find_write_error(es->exec, request, es->id, es->id);
    if (error != NULL)
        return refuse_write(es, request, error);
    if (request->wait.large.is_read)
        return large_requests_delay_read(es->exec, request) ? admit_to_queue(es) : admit_to_run(es);
    if ((request->command->runs & RUN_BULK) != 0 && !is_backlog_full(es, request) &&
        !bulk_admit(es, request))
        return admit_to_queue(es);
    bool must_wait = is_backlog_full(es, request) ||
                     (es->exec->shard_count > 1 && es->exec->refusal.error == NULL &&
                      large_requests_delay_request(es->exec, request));
    return must_wait ? admit_to_queue(es) : admit_to_run(es);
}

static struct admission admit_for_one_shard(struct exec_shard *es, struct request *request)
{
    struct admission admission;
    ASSERT(request->queue != NULL || (request->command->runs & RUN_ALL_SHARDS) == 0);
    if (request->origin != NULL && es->id > request->origin->shard)
        return refuse_request(request, DIFFERENT_SHARDS);
    if (!exec_leads(es) && request->read_run.count > 0)
        return admit_follower_read(es, request);
    if (!exec_leads(es))
        return may_read_replica(es, request) ? admit_replica_read(es, request)
                                             : redirect_to_leader(es, request);
    request->wait.reads_replica = false;
    if (is_leader_unready(es, request, &admission))
        return admission;
    if (es->locks.is_used && must_pass_locks(es, request)) {
        enum lock_passage passage = locking_pass(es, request);
        if (passage != LOCKS_PASSED)
            return wait_for_locks(request, passage);
    }
    admission = admit_if_writable(es, request);
    return es->exec->limits.data_max == 0 || admission.verdict != ADMIT_RUN
               ? admission
               : admit_if_there_is_room(es, request);
}

/* ---- transactions over several shards ---- */

/* Makes the checks of the first shard. The participants make those of the other shards. */
static struct admission admit_for_coordinator(struct exec_shard *es, struct request *request)
{
    struct admission admission;
    request->wait.reads_replica = false;
    /* The origin node looks for the effect in the shard to which it has sent the request. With
     * another value of cluster-enabled, the origin node may have chosen another shard. */
    if (request->origin != NULL && request->origin->shard != es->id)
        return refuse_request(request, DIFFERENT_SHARDS);
    if (!exec_leads(es))
        return redirect_to_leader(es, request);
    return is_leader_unready(es, request, &admission) ? admission : admit_if_writable(es, request);
}

/* ---- requests for all shards ---- */

/* For a server that forwards requests: the caller sends the request to the leader of each shard. */
static struct admission redirect_to_all_leaders(struct exec_shard *es, struct request *request)
{
    ASSERT(leader_can_forward(es->exec, request) || request_only_shard(request) != SHARD_ALL);
    return redirect_request(request, leader_get_redirect_to_all(es, request));
}

static struct admission redirect_replica_reads(struct exec_shard *es, struct request *request)
{
    return leader_can_forward(es->exec, request) ? redirect_to_all_leaders(es, request)
                                                 : redirect_to_leader(es, request);
}

/* For a node that leads no shard: admits a READONLY request for all shards if all replicas can be
 * read. */
static struct admission admit_replica_reads(struct exec *exec, struct request *request)
{
    ASSERT(leader_of_no_shard(exec));
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        struct exec_shard *es = &exec->shards[id];
        if (!may_read_replica(es, request) || locking_reads_locked_key(es, request))
            return redirect_replica_reads(es, request);
        if (is_locked_by_slow_script(es))
            return refuse_request(request, es->holder->busy_error);
        if (es->holder != NULL || yields_to_background_work(es, request) ||
            freshness_of(es)->has_deferred)
            return admit_to_queue(es);
    }
    bool is_late = false;
    struct exec_shard *old = find_old_replica(exec, request, &is_late);
    if (old != NULL)
        return is_late ? redirect_replica_reads(old, request) : admit_to_queue(old);
    request->wait.reads_replica = true;
    return admit_to_run(exec->shard_count == 1 ? &exec->shards[0] : NULL);
}

/* Returns a shard that the request uses and that another node leads, or NULL. */
static struct exec_shard *find_foreign_shard(struct exec *exec, const struct request *request)
{
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        if (request_includes_shard(request, id) && !exec_leads(&exec->shards[id]))
            return &exec->shards[id];
    }
    return NULL;
}

static struct admission admit_for_all_shards(struct exec *exec, struct request *request)
{
    ASSERT(request->queue == NULL && (request->command->runs & RUN_ALL_SHARDS) != 0);
    struct exec_shard *foreign =
        leader_can_forward(exec, request) || request_only_shard(request) != SHARD_ALL
            ? find_foreign_shard(exec, request)
            : NULL;
    bool reads_replicas = request->accepts_stale && leader_of_no_shard(exec);
    if (foreign != NULL && !reads_replicas)
        return redirect_to_all_leaders(foreign, request);
    /* The leader of all shards also forwards the request for each shard, to itself. Otherwise the
     * request could not be repeated when only some of these leaderships are lost. */
    if (foreign == NULL && leader_can_forward(exec, request) &&
        request_only_shard(request) == SHARD_ALL && exec->shard_count > 1 &&
        !leader_is_single_node(exec))
        return redirect_to_all_leaders(&exec->shards[0], request);
    if (leader_of_no_shard(exec))
        return admit_replica_reads(exec, request);
    request->wait.reads_replica = false;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        struct exec_shard *es = &exec->shards[id];
        /* No other node answers for this shard, which a split may just have added. */
        if (!exec_leads(es) && request_includes_shard(request, id) && leader_is_single_node(exec))
            return redirect_to_leader(es, request);
        if (es->stall.is_commit && exec_leads(es) && request_includes_shard(request, id) &&
            is_stopped_by_stall(es, request))
            return refuse_during_stall(es, request);
    }
    struct exec_shard *unready = find_first_unready_shard(exec, request);
    if (unready != NULL)
        return wait_unless_busy(unready, request);
    enum lock_passage passage = locking_pass_all(exec, request);
    if (passage != LOCKS_PASSED)
        return wait_for_locks(request, passage);
    const char *error = find_write_error(exec, request, 0, exec->shard_count - 1);
    if (error != NULL)
        return refuse_request(request, error);
    return admit_to_run(exec->shard_count == 1 ? &exec->shards[0] : NULL);
}

/* ---- functions for other files ---- */

/* Called after a load has failed. Returns true if the request should go to the leader, which may
 * have the value. Returns false if this node leads the shard, so the request fails. */
static bool must_retry_at_leader(struct request *request)
{
    if (request->wait.reads_replica)
        request->wait.needs_leader = true;
    return request->wait.reads_replica;
}

/* Returns the error for a request whose user has lost a permission while the request waited, or
 * NULL. */
static const char *find_lost_permission(const struct exec *exec, const struct request *request)
{
    if (request->wait.stage == STAGE_NEW || route_only_reports_timeout(request) ||
        request->step != NULL || own_request_matches(exec, request))
        return NULL;
    return exec->sessions.permissions->check_waiting_request(request->session);
}

/* Refuses an admitted request if its shard follows an upstream. */
static inline struct admission check_upstream(const struct request *request,
                                              struct admission admission)
{
    if (admission.verdict != ADMIT_RUN || !following_is_on(admission.shard))
        return admission;
    const char *error = following_find_error(admission.shard, request);
    return error == NULL ? admission : refuse_write(admission.shard, request, error);
}

static struct admission check_upstream_of_all(const struct exec *exec,
                                              const struct request *request,
                                              struct admission admission)
{
    for (uint32_t id = 0; id < exec->shard_count && admission.verdict == ADMIT_RUN; id++) {
        const char *error = following_find_error(&exec->shards[id], request);
        if (error != NULL && request_includes_shard(request, id))
            return refuse_request(request, error);
    }
    return admission;
}

/* Returns whether this node leads the first shard, but must forward the request to itself. The
 * reply may show entries of other leaders, and only the origin node can delay it until this node
 * has sent their invalidations (L15). The stored reply of a script may show such entries, too. A
 * poison request must not be forwarded. */
static bool needs_origin(const struct exec *exec, const struct request *request, struct route route)
{
    bool may_show_other_shards =
        route.kind == ROUTE_SEVERAL ||
        (request->token != NULL && route.kind == ROUTE_ONE && request_runs_scripts(request));
    return may_show_other_shards && request->can_be_forwarded && request->has_cache &&
           exec_leads(&exec->shards[route.shard]) && exec_has_transactions(exec) &&
           !leader_is_single_node(exec) && !request->result.is_poison &&
           !NODE_MUTANT(txn_coordinators_reply_to_caches_at_once);
}

struct admission admit_request(struct exec *exec, struct request *request, struct route route)
{
    ASSERT(request->wait.task == NULL && request->result.redirect.reason == EXEC_REDIRECT_NONE);
    ASSERT(request->wait.loads_left == 0 && request->wait.stage != STAGE_QUEUED);
    ASSERT(route.kind != ROUTE_ONE || route.shard < exec->shard_count);
    const char *denial = find_lost_permission(exec, request);
    if (denial != NULL)
        return refuse_request(request, denial);
    if (request_take_load_failure(request) && !must_retry_at_leader(request))
        return (struct admission){.verdict = ADMIT_REFUSE,
                                  .error = "IOERR a value could not be read from disk; see the log",
                                  .error_prefix = ""};
    if (request->wait.is_conversion_late)
        return refuse_request(request, EXEC_CONVERSION_LATE);
    if (needs_origin(exec, request, route))
        return redirect_request(request, (struct exec_redirect){.reason = EXEC_REDIRECT_LEADER,
                                                                .shard = route.shard,
                                                                .leader = ""});
    switch (route.kind) {
    case ROUTE_ONE:
        return check_upstream(request, admit_for_one_shard(&exec->shards[route.shard], request));
    case ROUTE_SEVERAL:
        return check_upstream(request, admit_for_coordinator(&exec->shards[route.shard], request));
    case ROUTE_ALL:
        return check_upstream_of_all(exec, request, admit_for_all_shards(exec, request));
    case ROUTE_NONE:
        request->wait.reads_replica = false;
        return admit_to_run(NULL);
    case ROUTE_CROSS_SLOT:
        return redirect_request(request,
                                (struct exec_redirect){.reason = EXEC_REDIRECT_CROSS_SLOT});
    }
    UNREACHABLE();
}

/* Returns the redirect for a queued command or for WATCH. Does not wait for an election: if no
 * leader is known now, returns no redirect, and EXEC checks again later. */
struct exec_redirect admit_find_redirect(struct exec *exec, const struct command *command,
                                         const struct bytes *argv, int argc, bool accepts_stale)
{
    const struct exec_redirect none = {.reason = EXEC_REDIRECT_NONE};
    uint32_t shard = ROUTER_NONE;
    /* A transaction may use several leaders, so only EXEC is redirected. */
    if ((command->runs & RUN_ALL_SHARDS) != 0 || exec_has_transactions(exec))
        return none;
    if (exec->shard_count > 1 &&
        !router_find_shard_of_command(exec->slot_map, command, argv, argc, &shard))
        return (struct exec_redirect){.reason = EXEC_REDIRECT_CROSS_SLOT};
    int slot = route_slot_of_command(exec, command, argv, argc);
    if (slot < 0)
        return none;
    struct exec_shard *es = exec_shard_of_slot(exec, (uint16_t)slot);
    const struct exec_redirect here = {.reason = EXEC_REDIRECT_NONE, .shard = es->id};
    if (exec_leads(es) || (es->leadership.leader[0] == 0 && !exec->has_forwarding))
        return here;
    if (accepts_stale && shard_is_readable(es->shard) &&
        route_command_only_reads(exec, command, argv))
        return here;
    return leader_get_redirect(es, slot);
}
