/*   compare --> pause --> barrier --> fence --> barrier --> promote --> move the clients
 *
 * Safety rests on the fence and the second barrier alone. The pause, which ends by itself, only
 * lets clients wait instead of receiving errors. Until the promotion is requested, a failure lifts
 * the fence. Afterwards the target may accept writes, so the fence is kept. */
#include "switch.h"

#include <unistd.h>

#include "base/os/clock.h"
#include "compare.h"
#include "fence.h"
#include "follow.h"
#include "group.h"
#include "lag.h"

enum { PAUSE_MS = 5000, DRAIN_US = PAUSE_MS * 1000, POLL_US = 10000 };

struct switchover {
    struct migration *migration;
    struct group group;            /* of the source */
    struct comparison *comparison; /* NULL: nothing is compared */
    bool source_will_follow;
    bool may_be_promoted;
};

/* ---- preparing ---- */

/* A replica of Redis ignores maxmemory, and would evict the excess as a master. */
static bool check_memory(struct side *target)
{
    uint64_t limit = side_number(target, "maxmemory");
    return side_is_quoin(target) || limit == 0 || side_number(target, "used_memory") <= limit ||
           failure_set(target->failure, TOOL_UNABLE,
                       "the data exceed maxmemory of the target %s. Raise it",
                       side_address(target));
}

static uint64_t count_replicas(struct side *target)
{
    if (!side_is_quoin(target))
        return side_number(target, "connected_slaves");
    uint64_t members = side_number(target, "members");
    uint64_t placed = side_number(target, "placement_replicas");
    return (placed != 0 && placed < members ? placed : members) - 1;
}

static bool check_replicas(struct side *target)
{
    uint64_t needed, count = count_replicas(target);
    return fence_read_replicas_min(target, &needed) &&
           (needed <= count ||
            failure_set(target->failure, TOOL_UNABLE,
                        "the target %s has too few replicas for its min-replicas-to-write, and "
                        "would refuse writes. Lower it",
                        side_address(target)));
}

/* The sentinel-port of Quoin names another server only while the cluster follows that server. */
static bool plan_for_clients(struct switchover *switchover)
{
    struct side *source = &switchover->migration->source;
    struct bytes port;
    if (!side_is_quoin(source) || side_is_replica(source))
        return true;
    for (size_t i = 0; i <= switchover->group.count; i++) {
        struct side *node = i == 0 ? source : &switchover->group.others[i - 1];
        if (!side_get_config(node, "sentinel-port", &port))
            return false;
        switchover->source_will_follow |= number_of(port) != 0;
    }
    struct migration *migration = switchover->migration;
    if (switchover->source_will_follow && side_reports(&migration->target, "aof_enabled", "0") &&
        !migration->is_forced)
        return failure_set(&migration->failure, TOOL_NEEDS_FORCE,
                           "Quoin will follow %s, which has no AOF, so a crash of it would lose "
                           "writes on both sides. Set appendonly yes there; --force takes the risk",
                           side_address(&migration->target));
    return !switchover->source_will_follow || follow_check_tls(source, &migration->target);
}

static bool open_group(struct switchover *switchover)
{
    struct migration *migration = switchover->migration;
    group_close(&switchover->group);
    if (!group_open(&switchover->group, &migration->source, &migration->view))
        return false;
    if (switchover->group.missing.code != TOOL_OK && !migration->is_forced &&
        migration->stage != STAGE_SWITCHED)
        return failure_set(&migration->failure, TOOL_NEEDS_FORCE,
                           "%s. This server of the source might accept writes after the switch. "
                           "Make it reachable or stop it; --force takes the risk",
                           switchover->group.missing.text);
    return plan_for_clients(switchover);
}

static bool check_servers(struct switchover *switchover)
{
    struct migration *migration = switchover->migration;
    return migration_check_following(migration) && lag_await(migration, migration->timeout_us) &&
           check_memory(&migration->target) && check_replicas(&migration->target) &&
           follow_check_unwatched(&migration->target) && open_group(switchover);
}

/* A source with a fence was compared by the interrupted run, and its clients are waiting. A
 * comparison may take hours, so the servers are checked before and after it. */
static bool prepare(struct switchover *switchover)
{
    struct migration *migration = switchover->migration;
    if (!check_servers(switchover))
        return false;
    if (migration->is_fenced || tool_option(migration->tool, "--no-compare") != NULL)
        return true;
    switchover->comparison = comparison_new(migration);
    return comparison_check_all(switchover->comparison) && migration_examine(migration) &&
           check_servers(switchover);
}

/* ---- fences ---- */

static bool set_saved_fence(struct side *side, uint64_t tag)
{
    if (!fence_set(side, tag))
        return false;
    if (!fence_save(side) && side->is_connected)
        tool_note(side->tool, "%s will accept writes again after a restart. CONFIG REWRITE: %.*s",
                  side_address(side), TEXT(side->refusal));
    return side->is_connected;
}

static bool lift_saved_fence(struct side *side)
{
    if (!fence_lift(side))
        return false;
    (void)fence_save(side); /* If this is refused, the fence was not saved either. */
    return side->is_connected;
}

/* The members of a cluster of Quoin share one fence. */
static bool lift_fences_of_replicas(struct group *group)
{
    bool are_lifted = true;
    for (size_t i = 0; i < group->count; i++)
        are_lifted &= side_is_quoin(&group->others[i]) || lift_saved_fence(&group->others[i]);
    return are_lifted;
}

/* The target may have been the source of an earlier switch. It is read-only as a replica. Its file
 * is saved only after the promotion, because the file would get the line replicaof. */
static bool lift_old_fence(struct side *target)
{
    struct group group = {0};
    uint64_t tag;
    bool is_lifted = fence_read(target, &tag) &&
                     (tag == 0 || (group_open(&group, target, NULL) &&
                                   lift_fences_of_replicas(&group) && fence_lift(target)));
    group_close(&group);
    return is_lifted;
}

/* A Sentinel may promote a replica at any time. A replica that has its fence before that never
 * acknowledges a write. */
static bool fence_replicas(struct group *group, uint64_t tag)
{
    for (size_t i = 0; i < group->count; i++) {
        struct side *replica = &group->others[i];
        if (!set_saved_fence(replica, tag) || !side_refresh(replica))
            return false;
        if (!side_is_replica(replica))
            return failure_set(replica->failure, TOOL_PROBLEM,
                               "%s is a master, too. Wait for the end of the failover, and run "
                               "'migrate follow'",
                               side_address(replica));
    }
    return true;
}

/* CONFIG SET does not wait for a slow member, which may lead a shard. DBSIZE then waits for the
 * writes that were admitted before the fence, such as a long script. */
static bool await_fence_of_members(struct switchover *switchover)
{
    uint64_t deadline_us = clock_boot_us() + DRAIN_US, tag;
    for (size_t i = 0; i < switchover->group.count; i += tag != 0) {
        struct side *member = &switchover->group.others[i];
        if (!fence_read(member, &tag))
            return false;
        if (tag == 0 && clock_boot_us() > deadline_us)
            return failure_set(member->failure, TOOL_PROBLEM,
                               "the node %s lags behind its cluster. See quoin-admin status",
                               side_address(member));
        if (tag == 0)
            (void)usleep(POLL_US);
    }
    return side_call(&switchover->migration->source, "DBSIZE") != NULL;
}

/* ---- the switch ---- */

static bool stop_writes(struct switchover *switchover)
{
    struct migration *migration = switchover->migration;
    struct side *source = &migration->source;
    uint64_t tag = fence_tag_of(&migration->target);
    bool is_quoin = side_is_quoin(source);
    return (is_quoin || fence_replicas(&switchover->group, tag)) &&
           side_call(source, "CLIENT PAUSE %d WRITE", PAUSE_MS) != NULL &&
           lag_await(migration, DRAIN_US) &&
           (switchover->comparison == NULL ||
            comparison_check_busy_keys(switchover->comparison, DRAIN_US)) &&
           set_saved_fence(source, tag) && (!is_quoin || await_fence_of_members(switchover)) &&
           lag_await(migration, DRAIN_US);
}

static bool promote(struct switchover *switchover)
{
    struct migration *migration = switchover->migration;
    struct side *target = &migration->target;
    uint64_t tag;
    if (!fence_read(&migration->source, &tag))
        return false;
    if (tag != fence_tag_of(target))
        return failure_set(&migration->failure, TOOL_PROBLEM,
                           "another client has changed min-replicas-to-write of the source");
    bool is_promoted = side_call(target, "REPLICAOF NO ONE") != NULL;
    switchover->may_be_promoted |= !side_has_refused(target, "NOPERM");
    return is_promoted;
}

static bool resume_writes(struct side *source, struct group *group)
{
    bool is_lifted = lift_saved_fence(source);
    if (is_lifted)
        (void)side_call(source, "CLIENT UNPAUSE");
    return lift_fences_of_replicas(group) && is_lifted;
}

/* Adds the state of the source to the failure. Always returns false. */
static bool give_up(struct switchover *switchover)
{
    struct migration *migration = switchover->migration;
    struct failure cause = migration->failure;
    bool is_undone =
        !switchover->may_be_promoted && resume_writes(&migration->source, &switchover->group);
    return failure_set(&migration->failure, cause.code, "%s. %s", cause.text,
                       is_undone ? "The switch was undone, and the source accepts writes"
                                 : "The source may refuse writes now: run 'migrate switch' again, "
                                   "or 'migrate abort'");
}

/* ---- after the promotion ---- */

/* The file of the target may have an old fence, or a line replicaof. It must not get the password
 * of the source. */
static bool save_target(struct side *target, const struct side *source)
{
    struct bytes password, none = BYTES_LITERAL("");
    if (!side_get_config(target, "masterauth", &password))
        return false;
    if (side_number(target, "members") <= 1 && password.size > 0 &&
        bytes_equal(password, buf_bytes(&client_url(source->client)->password)) &&
        !(side_set_config(target, "masteruser", none) &&
          side_set_config(target, "masterauth", none)))
        return false;
    if (!fence_save(target) && !side_is_quoin(target) && side_text(target, "config_file").size > 0)
        tool_note(target->tool, "%s. Make sure that its file has no line replicaof",
                  target->failure->text);
    return target->is_connected;
}

/* Most libraries look up the master or resolve its name only when they connect. */
static void close_clients(struct side *side)
{
    if (side_call(side, "CLIENT KILL TYPE normal") == NULL ||
        side_call(side, "CLIENT KILL TYPE pubsub") == NULL)
        tool_note(side->tool, "%s. Its clients are still connected", side->failure->text);
}

static bool move_clients(struct switchover *switchover)
{
    struct migration *migration = switchover->migration;
    struct side *source = &migration->source, *target = &migration->target;
    if (!save_target(target, source) ||
        (switchover->source_will_follow && !follow_attach(source, target)))
        return failure_set(&migration->failure, TOOL_UNABLE,
                           "%s. The target accepts writes; run 'migrate switch' again to move the "
                           "clients",
                           migration->failure.text);
    close_clients(source);
    for (size_t i = 0; i < switchover->group.count; i++)
        close_clients(&switchover->group.others[i]);
    (void)side_call(source, "CLIENT UNPAUSE");
    if (switchover->comparison != NULL)
        comparison_note_result(switchover->comparison);
    if (switchover->source_will_follow)
        tool_note(migration->tool, "Quoin now follows %s, so that its sentinel-port names it",
                  side_address(target));
    return migration_print_switched(migration);
}

static bool switch_over(struct switchover *switchover)
{
    struct migration *migration = switchover->migration;
    if (migration->stage == STAGE_SWITCHED)
        return open_group(switchover) && move_clients(switchover);
    if (!prepare(switchover) || !lift_old_fence(&migration->target))
        return false;
    switchover->may_be_promoted = migration->is_fenced; /* by a request of the interrupted run */
    if (!stop_writes(switchover) || !promote(switchover))
        return give_up(switchover);
    return move_clients(switchover);
}

bool switch_run(struct migration *migration)
{
    struct switchover switchover = {.migration = migration};
    migration->is_exclusive = true;
    bool is_switched = migration_examine(migration) && switch_over(&switchover);
    comparison_free(switchover.comparison);
    group_close(&switchover.group);
    return is_switched;
}

/* ---- aborting ---- */

/* The promotion of a killed run may still be on its way through the log of Quoin. In a cluster, a
 * pause takes the same way, and so follows it. */
static bool await_pending_promotion(struct migration *migration)
{
    struct side *target = &migration->target;
    if (!migration->is_fenced || !side_is_quoin(target) || !side_is_replica(target))
        return true;
    if (side_call(target, "CLIENT PAUSE 1 WRITE") == NULL)
        return false;
    uint64_t deadline_us = clock_boot_us() + migration->timeout_us;
    for (uint64_t last = 0; clock_boot_us() < deadline_us; (void)usleep(POLL_US)) {
        if (!side_refresh(target))
            return false;
        struct info_row row = {.values = side_text(target, "shard0")};
        last = last != 0 ? last : number_of(info_row_value(&row, "last"));
        if (number_of(info_row_value(&row, "applied")) >= last)
            return migration_examine(migration);
    }
    return failure_set(target->failure, TOOL_PROBLEM, "the target %s does not commit its log",
                       side_address(target));
}

static bool check_not_promoted(struct migration *migration)
{
    if (!migration_examine(migration) || !await_pending_promotion(migration))
        return failure_set(&migration->failure, TOOL_NEEDS_FORCE,
                           "%s. If the target is lost and will not return, give --force",
                           migration->failure.text);
    return !migration->is_fenced || migration->stage == STAGE_FOLLOWING ||
           migration->stage == STAGE_RELATED ||
           failure_set(
               &migration->failure, TOOL_NEEDS_FORCE,
               "%s or another server has been promoted, so the source may lack newer writes. To "
               "return with them, run 'migrate follow' with --from and --to swapped; "
               "--force gives them up",
               side_address(&migration->target));
}

bool switch_abort(struct migration *migration)
{
    struct side *source = &migration->source;
    struct group group = {0};
    migration->is_exclusive = true;
    if (!migration_connect_source(migration))
        return false;
    if (side_is_replica(source))
        return failure_set(&migration->failure, TOOL_UNABLE,
                           "the source %s follows %s, so it cannot accept writes. Check --from; "
                           "to return after a switch, run 'migrate switch' with --from and --to "
                           "swapped",
                           side_address(source), side_master(source).text);
    bool is_aborted = (migration->is_forced || check_not_promoted(migration)) &&
                      group_open(&group, source, &migration->view) && resume_writes(source, &group);
    if (group.missing.code != TOOL_OK && !side_is_quoin(source))
        tool_note(migration->tool, "%s. Repeat this step when this replica is reachable",
                  group.missing.text);
    group_close(&group);
    return is_aborted &&
           migration_print(migration, "aborted", "%s accepts writes", side_address(source));
}
