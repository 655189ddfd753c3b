#include "server/access/stale_users.h"

#include "base/util/mutants.h"
#include "data/keyspace/catalog.h"
#include "exec/exec.h"
#include "exec/request/route.h"
#include "exec/state/leader.h"
#include "server/access/login.h"
#include "server/session/session.h"

enum {
    /* Users that were last confirmed this long ago are stale. A failover is much faster, unless
     * election-timeout is long. */
    AGE_MAX_US = 5 * 1000 * 1000,
    /* Users are old for this long before they are stale, so the node can give up its shards. */
    WARNING_US = 3 * 1000 * 1000,
    /* Users are confirmed every second. After this time, a confirmation is missing. */
    OVERDUE_US = 1500 * 1000,
    /* A waiting request is checked this often, because it may become one for another node. */
    RETRY_EVERY_US = 100 * 1000,
    /* A node that does not lag confirms its users within this time after it has found a leader. */
    CONFIRM_MAX_US = 1000 * 1000,
};

static uint64_t now_us(const struct logins *logins)
{
    return logins->sessions->now.boot_us;
}

/* ---- whether the users are stale ---- */

void stale_users_doubt(struct logins *logins, struct catalog *unapplied)
{
    ASSERT(logins->sessions->count == 0);
    logins->stale_users.are_stale = !NODE_MUTANT(replicas_answer_at_once);
    exec_apply_catalog(logins->sessions->exec);
    const struct catalog_entry *entry;
    while ((entry = catalog_take_next_change(unapplied)) != NULL) {
        if (catalog_kind(entry) == CATALOG_USER)
            users_doubt_user(&logins->sessions->users, buf_bytes(&entry->name));
        else if (catalog_kind(entry) == CATALOG_ACL_LOAD)
            users_doubt_configured(&logins->sessions->users);
    }
}

void stale_users_confirm(struct logins *logins, uint64_t time_us, bool has_leader)
{
    struct stale_users *stale = &logins->stale_users;
    if (time_us > stale->confirmed_us)
        stale->confirmed_us = time_us;
    if (!stale->are_stale || !stale->has_leader)
        stale->leader_since_us = now_us(logins);
    stale->has_leader = has_leader;
}

/* An operator who accepts older data from replicas also accepts older users. */
static bool are_stale_at(const struct logins *logins, uint64_t time_us)
{
    const struct stale_users *stale = &logins->stale_users;
    uint64_t replica_us = (uint64_t)logins->sessions->config->replica_staleness_max_ms * 1000;
    uint64_t age_max_us = replica_us > AGE_MAX_US ? replica_us : AGE_MAX_US;
    return stale->confirmed_us == 0 ? stale->are_stale : time_us > stale->confirmed_us + age_max_us;
}

bool stale_users_are_old(const struct logins *logins)
{
    return are_stale_at(logins, now_us(logins) + WARNING_US);
}

static bool has_timeout_passed(const struct logins *logins, uint64_t since_us)
{
    return now_us(logins) >=
           since_us + (uint64_t)logins->sessions->config->forward_timeout_ms * 1000;
}

static const struct wait_kind users_wait = {.name = "users"};

static void retry_waiting_requests(struct logins *logins)
{
    struct stale_users *stale = &logins->stale_users;
    stale->retry_us = now_us(logins) + RETRY_EVERY_US;
    waits_end_all(&logins->sessions->waits, &users_wait);
}

static void end_staleness(struct logins *logins)
{
    struct stale_users *stale = &logins->stale_users;
    if (stale->is_logged)
        log_write(logins->sessions->log, LOG_LEVEL_NOTICE,
                  "ACL: the users of this node are up to date again");
    stale->are_stale = stale->is_logged = false;
    stale->since_us = 0;
    users_end_doubts(&logins->sessions->users);
    retry_waiting_requests(logins);
    logins_confirm(logins);
}

static void continue_staleness(struct logins *logins)
{
    struct stale_users *stale = &logins->stale_users;
    if (stale->since_us == 0) {
        stale->are_stale = true;
        stale->since_us = stale->leader_since_us = now_us(logins);
        logins_doubt_new(logins);
    }
    if (now_us(logins) >= stale->retry_us)
        retry_waiting_requests(logins);
    if (stale->is_logged || !has_timeout_passed(logins, stale->since_us))
        return;
    stale->is_logged = true;
    log_write(logins->sessions->log, LOG_LEVEL_WARNING,
              "ACL: this node is not up to date with shard 0, so its users may be stale. Until it "
              "has caught up, only users of the configuration can log in, to examine the node");
}

void stale_users_update(struct logins *logins)
{
    struct stale_users *stale = &logins->stale_users;
    if (are_stale_at(logins, now_us(logins))) {
        continue_staleness(logins);
    } else if (stale->are_stale) {
        end_staleness(logins);
    } else if (stale->doubted_us != 0 && stale->confirmed_us >= stale->doubted_us) {
        stale->doubted_us = 0;
        logins_confirm(logins);
    }
}

bool stale_users_doubt_login(struct logins *logins)
{
    struct stale_users *stale = &logins->stale_users;
    if (stale->are_stale)
        return true;
    if (stale->confirmed_us == 0 || now_us(logins) <= stale->confirmed_us + OVERDUE_US)
        return false;
    stale->doubted_us = now_us(logins);
    return true;
}

/* ---- requests ---- */

/* Requests wait at the beginning of the time with stale users. Later they wait only while there is
 * a leader with which this node may catch up. */
static bool may_wait(const struct logins *logins, const struct session *session)
{
    return !has_timeout_passed(logins, logins->stale_users.since_us) ||
           (logins->stale_users.has_leader && !has_timeout_passed(logins, session->arrived_us));
}

/* Returns whether the requests of a READONLY client wait, because the replica can probably answer
 * them in a moment. A client that is redirected might not use this replica again for long. */
static bool expects_replica_read(const struct logins *logins, const struct session *session)
{
    const struct stale_users *stale = &logins->stale_users;
    return session_has_option(session, SESSION_READONLY) && stale->has_leader &&
           may_wait(logins, session) && now_us(logins) < stale->leader_since_us + CONFIRM_MAX_US;
}

static bool is_only_configured(const struct user *user)
{
    return user->is_configured && !user->is_overridden && !user->has_unapplied_entry;
}

static bool is_login(const struct command *command, int argc)
{
    return command_has_trait(command, TRAIT_LOGS_IN) ||
           (command_has_trait(command, TRAIT_OPTIONS_LOG_IN) && argc > 2);
}

/* Returns whether the command shows users, or what other clients do with keys. */
static bool shows_users_or_keys(const struct command *command, const struct command *container)
{
    return command_has_trait(command, TRAIT_REVEALS) ||
           (container != NULL && command_has_trait(container, TRAIT_REVEALS));
}

/* Returns whether the command uses nothing that belongs to the cluster. SCRIPT KILL is included,
 * because a script that reads the replica may be the reason why the node applies no entries. */
static bool is_harmless(const struct command *command, const struct command *container)
{
    if ((command->runs & RUN_LOCAL) == 0 || (command->flags & CMD_ADMIN) != 0 ||
        shows_users_or_keys(command, container))
        return false;
    if ((command->flags & CMD_PUBSUB) != 0)
        return command_has_trait(command, TRAIT_UNSUBSCRIBES);
    return command->group != GROUP_SCRIPTING || (command->flags & CMD_ALLOW_BUSY) != 0;
}

static bool is_local_administration(const struct session *session, const struct command *command,
                                    const struct command *container)
{
    return (command->flags & CMD_ADMIN) != 0 && !shows_users_or_keys(command, container) &&
           is_only_configured(session->login.user) && session->peer.is_on_this_machine;
}

/* After the wait, stale_users_prevent_report decides about such a request. */
static bool runs_report_that_needs_users(const struct session *session,
                                         const struct command *command)
{
    if (!command_has_trait(command, TRAIT_RUNS_REPORT))
        return false;
    const struct request *request = session->request;
    const struct command *container;
    const struct command *report =
        command_table_resolve(session->sessions->table, request->argv + COMMAND_REPORT_AT,
                              request->argc - COMMAND_REPORT_AT, &container);
    return report != NULL && command_has_trait(report, TRAIT_REPORTS) &&
           !is_harmless(report, container);
}

/* The origin node executes the local commands of a forwarded transaction itself. */
static bool are_local_commands_harmless(const struct sessions *sessions,
                                        const struct request *request)
{
    for (int i = 0; i < request->queue_count; i++) {
        const struct queued *queued = &request->queue[i];
        const struct command *container;
        (void)command_table_resolve(sessions->table, queued->argv, queued->argc, &container);
        if (is_login(queued->command, queued->argc) ||
            ((queued->command->runs & RUN_LOCAL) != 0 && !is_harmless(queued->command, container)))
            return false;
    }
    return true;
}

static bool leads_any_shard(const struct exec *exec)
{
    for (uint32_t shard = 0; shard < exec_shard_count(exec); shard++) {
        if (leader_is_here(exec, shard))
            return true;
    }
    return false;
}

/* Returns whether exec returns the request at once, because another node must execute it. */
static bool is_for_other_node(const struct session *session, const struct command *command)
{
    const struct sessions *sessions = session->sessions;
    struct request request = {
        .command = command, .argv = session->request->argv, .argc = session->request->argc};
    uint32_t shard;
    if ((command->runs & RUN_QUEUE) != 0) {
        request.queue = transaction_finish_queue(session->transaction);
        request.queue_count = session->transaction->count;
    }
    /* If the client watches keys on this node, its transaction runs in their shard. */
    if (request.queue != NULL && !list_is_empty(&session->watches.watches))
        return false;
    if ((command->runs & RUN_LOCAL) != 0 ||
        !are_local_commands_harmless(session->sessions, &request))
        return false;
    if (!route_find_shard(sessions->exec, &request, &shard))
        return (command->runs & RUN_ALL_SHARDS) != 0 && session_is_forwarded(session) &&
               !leads_any_shard(sessions->exec);
    return !leader_is_here(sessions->exec, shard) &&
           (session_is_forwarded(session) || !leader_is_awaited_for(sessions->exec, shard));
}

/* Returns whether the command is queued, or is an EXEC that only returns an error. */
static bool executes_nothing(const struct session *session, const struct command *command)
{
    if ((command->runs & RUN_QUEUE) != 0)
        return !session_can_run_transaction(session);
    return session->transaction != NULL && (command->runs & RUN_UNQUEUED) == 0;
}

bool stale_users_prevent_forwarding(const struct logins *logins, const struct session *session)
{
    return logins->stale_users.are_stale && session->login.is_unconfirmed &&
           session->login.is_authenticated;
}

bool stale_users_prevent_request(const struct logins *logins, const struct session *session,
                                 const struct command *command)
{
    ASSERT(logins->stale_users.are_stale);
    if (executes_nothing(session, command))
        return false;
    /* The users of the origin node may be stale, too, and it cannot check the commands of a script.
     * Blocked requests need no check, because no write that could wake them is executed. */
    if (session->front_end->has_remote_clients)
        return !is_harmless(command, session->last_container);
    if (is_login(command, session->request->argc) || runs_report_that_needs_users(session, command))
        return may_wait(logins, session);
    if (!session->login.is_authenticated && session->login.user->has_unapplied_entry)
        return !command_has_trait(command, TRAIT_QUITS);
    if (!session->login.is_authenticated && !users_is_login_optional(&session->sessions->users))
        return false; /* The request gets the error NOAUTH. */
    if (is_harmless(command, session->last_container))
        return false;
    if (!stale_users_prevent_forwarding(logins, session) && is_for_other_node(session, command))
        return expects_replica_read(logins, session);
    return !is_local_administration(session, command, session->last_container) ||
           may_wait(logins, session);
}

bool stale_users_prevent_report(const struct logins *logins, const struct session *session,
                                const struct acl_request *report, bool leaves_node)
{
    if (!logins->stale_users.are_stale || is_harmless(report->command, report->container))
        return false;
    return leaves_node || session->front_end->has_remote_clients ||
           !is_local_administration(session, report->command, report->container) ||
           may_wait(logins, session);
}

bool stale_users_delay_request(const struct logins *logins, struct session *session)
{
    /* A single node only has to replay its log, and requests for keys always wait for this. */
    bool waits_for_replay = (session->last_command->runs & RUN_LOCAL) == 0 &&
                            leader_is_single_node(logins->sessions->exec);
    if (!may_wait(logins, session) && !waits_for_replay)
        return false;
    session_delay(session, &users_wait, WAIT_NO_DEADLINE);
    return true;
}

/* A client that only wants its keys gets the cause, because it may not even use users. */
const char *stale_users_find_error(const struct logins *logins, const struct command *command)
{
    if (logins->stale_users.has_leader || (command->runs & RUN_LOCAL) != 0)
        return STALE_USERS_ERROR;
    return "CLUSTERDOWN This node finds no leader of shard 0; check that a majority of the nodes "
           "is running and reachable";
}

bool stale_users_prevent_login(const struct logins *logins, struct bytes name)
{
    const struct user *user = users_find(&logins->sessions->users, name);
    return logins->stale_users.are_stale && (user == NULL || !is_only_configured(user));
}
