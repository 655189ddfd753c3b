#include "server/request/reroute.h"

#include "base/util/mem.h"
#include "exec/request/route.h"
#include "server/session/session.h"

/* Returns false if a command is not in the table, as those of catalog writes and imports. */
static bool resolve_commands(const struct sessions *sessions, const struct forward_request *request,
                             struct queued *queue)
{
    for (int i = 0; i < request->command_count; i++) {
        const struct forward_command *each = &request->commands[i];
        const struct command *container;
        queue[i] = (struct queued){
            command_table_resolve(sessions->table, each->argv, each->argc, &container), each->argv,
            each->argc};
        if (queue[i].command == NULL)
            return false;
    }
    return true;
}

/* The result borrows from both arguments. */
static struct request describe_request(const struct forward_request *request, struct queued *queue)
{
    bool is_transaction = (request->flags & FORWARD_IS_TRANSACTION) != 0;
    return (struct request){
        .command = queue[0].command,
        .argv = queue[0].argv,
        .argc = queue[0].argc,
        .queue = is_transaction ? queue : NULL,
        .queue_count = is_transaction ? request->command_count : 0,
        .token = request->token.size > 0 ? &request->token : NULL,
        .block_state = {.data = (uint8_t *)(size_t)request->block_state.data,
                        .size = request->block_state.size},
    };
}

uint32_t reroute_request(const struct sessions *sessions, uint32_t shard,
                         const struct forward_request *request)
{
    struct queued *queue = mem_zero(((size_t)request->command_count + 1) * sizeof(*queue));
    struct route route = {.shard = shard};
    if (resolve_commands(sessions, request, queue)) {
        struct request described = describe_request(request, queue);
        if (described.queue != NULL || (described.command->runs & RUN_LOCAL) == 0)
            route = route_of_request(sessions->exec, &described);
    }
    mem_free(queue);
    /* A child has a higher id. A request without keys gets shard 0, and stays where it is. */
    return route.shard > shard ? route.shard : shard;
}

/* Takes ONCE and EXEC from the last command, which forward_request_encode has added. */
static void remove_wrappers(struct forward_request *request, struct forward_command *last)
{
    if (last->argc > ONCE_ARGUMENTS && bytes_is_word(last->argv[0], "once")) {
        request->token = last->argv[1];
        last->argv += ONCE_ARGUMENTS;
        last->argc -= ONCE_ARGUMENTS;
    }
    request->command_count -= (request->flags & FORWARD_IS_TRANSACTION) != 0;
}

uint32_t reroute_encoded_request(void *sessions, uint32_t shard, struct bytes encoded)
{
    struct forward_received received;
    if (!forward_request_decode(encoded, &received))
        return shard;
    uint32_t count = received.command_count;
    struct forward_command *commands = mem_alloc(count * sizeof(*commands));
    struct buf *arrays = mem_zero(count * sizeof(*arrays));
    for (uint32_t i = 0; i < count; i++) {
        bool is_valid = forward_read_command(&received.commands, &arrays[i], &commands[i]);
        ASSERT(is_valid); /* This node has encoded it. */
    }
    struct forward_request request = {.flags = received.flags,
                                      .block_state = received.block_state,
                                      .commands = commands,
                                      .command_count = (int)count};
    remove_wrappers(&request, &commands[count - 1]);
    shard = reroute_request(sessions, shard, &request);
    for (uint32_t i = 0; i < count; i++)
        buf_free(&arrays[i]);
    mem_free(arrays);
    mem_free(commands);
    return shard;
}
