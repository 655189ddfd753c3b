#include "server/request/read_run.h"

#include "exec/request/prefetch.h"
#include "exec/state/leader.h"
#include "server/request/requests.h"

/* Longer reads may list elements in an order that differs between the nodes. */
static bool is_short_read(const struct command *command)
{
    const uint32_t wanted = CMD_READONLY | CMD_FAST;
    return command != NULL && (command->flags & (wanted | CMD_BLOCKING)) == wanted &&
           (command->runs & (RUN_SCRIPT | RUN_ALL_SHARDS | RUN_LOCAL)) == 0 &&
           !command_is_service(command);
}

/* After a read of another shard, the client may know a write that is newer than the round. */
static bool reads_only_shard(const struct session *session, const struct following_request *next,
                             uint32_t shard)
{
    struct command_key_list list;
    if (!requests_of(session)->forwarding.has_many_shards)
        return true;
    command_key_list_init(&list, next->parsed->command, next->argv, next->argc);
    bool has_one_key = list.count == 1 && next->parsed->hashed.key.data != NULL;
    command_key_list_fini(&list);
    return has_one_key &&
           prefetch_shard_of_key(session->sessions->exec, &next->parsed->hashed) == shard;
}

/* Returns 0 if a pipeline soon continues with other requests. They would wait for the round, but
 * need not wait for a forwarded read. */
static uint32_t count_reads(const struct session *session, uint32_t shard)
{
    enum { BEFORE_OTHERS_MIN = 16 };
    struct following_request next;
    uint32_t count = 0;
    if (!session_peek_request(session, 1, &next))
        return 1;
    for (; session_peek_request(session, count, &next); count++) {
        if (!is_short_read(next.parsed->command) || !reads_only_shard(session, &next, shard))
            return count < BEFORE_OTHERS_MIN ? 0 : count;
    }
    return count;
}

void read_run_find(struct session *session)
{
    struct request *request = session->request;
    const struct exec *exec = session->sessions->exec;
    if (request->read_run.count > 0 || !is_short_read(request->command) ||
        request->hashed.key.data == NULL)
        return;
    uint32_t shard = prefetch_shard_of_key(exec, &request->hashed);
    if (leader_is_here(exec, shard) || !forwarding_is_independent(session, request->command) ||
        config_has_event_class(session->sessions->config, 'm'))
        return;
    request->read_run =
        (struct read_run){count_reads(session, shard), session->sessions->now.boot_us};
}
