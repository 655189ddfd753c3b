#include "server/resp/parse.h"

#include "server/state.h"

/* So many requests are parsed before the first of them is executed. With more, the processor's
 * cache would lose keys before their requests are executed. */
enum { REQUESTS_AHEAD = 32 };

static enum input_err parse_input(struct session *session)
{
    const struct server *server = session->server;
    struct input_rules rules = {.limits = server->limits,
                                .is_trusted = session->is_authenticated || session->proxy != NULL ||
                                              users_is_login_optional(server)};
    return input_parse(&session->input, &rules);
}

/* Finds the command of a request. If the client repeats the previous command, its name is not
 * looked up again. */
static void look_up_command(struct session *session, struct input_request *request,
                            const struct bytes *argv, int argc)
{
    ASSERT(argc > 0);
    struct server *server = session->server;
    struct command_cache *cache = &session->cache;
    struct bytes name = argv[0];
    request->is_looked_up = true;
    request->container = NULL;
    request->command = cache->command;
    request->stats = cache->stats;
    if (name.size == cache->name_size && memcmp(name.data, cache->name, name.size) == 0)
        return;
    request->command = command_table_resolve(server->table, argv, argc, &request->container);
    request->stats = NULL;
    if (request->command == NULL)
        return;
    request->stats =
        stats_find_or_add_command(&server->stats, request->command, request->container);
    if (request->container == NULL && request->command->subcommands == NULL && name.size > 0 &&
        name.size <= CLIENT_NAME_CACHE_SIZE) {
        memcpy(cache->name, name.data, name.size);
        cache->name_size = (uint8_t)name.size;
        cache->command = request->command;
        cache->stats = request->stats;
    }
}

/* Returns the argument that is the first key of the request, or NULL if it is not found at once. */
static const struct bytes *find_first_key(const struct input_request *request,
                                          const struct bytes *argv)
{
    const struct command *command = request->command;
    if (command == NULL || (command->runs & RUN_LOCAL) != 0 ||
        command->key_specs[0].begin != KEY_BEGIN_INDEX)
        return NULL;
    const struct key_spec *spec = &command->key_specs[0];
    uint32_t position = (uint32_t)spec->begin_index;
    if (spec->find == KEY_FIND_KEYNUM)
        position += (uint32_t)spec->first_key;
    return position < request->argc && !request->has_large_argument ? &argv[position] : NULL;
}

/* Looks up the commands of the parsed requests, and begins to fetch their places in the hash table.
 * Returns the number of requests. */
static uint32_t prepare_requests(struct session *session)
{
    struct input *input = &session->input;
    for (uint32_t i = input->next; i < input->count; i++) {
        struct input_request *request = &input->requests[i];
        const struct bytes *argv = input->args + request->first_arg;
        if (request->is_looked_up)
            continue;
        look_up_command(session, request, argv, (int)request->argc);
        const struct bytes *key = find_first_key(request, argv);
        if (key != NULL)
            exec_prefetch_table(session->server->exec, session->database, *key, &request->hashed);
    }
    return input->count - input->next;
}

static void prefetch_objects(struct session *session)
{
    const struct input *input = &session->input;
    for (uint32_t i = input->next; i < input->count; i++) {
        if (input->requests[i].hashed.key.data != NULL)
            exec_prefetch_object(session->server->exec, session->database,
                                 &input->requests[i].hashed);
    }
}

enum input_err parse_requests_of_client(struct session *session)
{
    ASSERT(session->request_state == REQUEST_NONE);
    enum input_err err = parse_input(session);
    if (err == INPUT_OK && !input_current(&session->input)->is_looked_up &&
        prepare_requests(session) > 1)
        prefetch_objects(session);
    return err;
}

void parse_find_inner_command(struct session *session)
{
    ASSERT(session->request_state == REQUEST_READY);
    look_up_command(session, input_current(&session->input), session->request.argv,
                    session->request.argc);
}

size_t parse_requests_of_clients(struct list *clients)
{
    ASSERT(!list_is_empty(clients));
    size_t client_count = 0;
    uint32_t request_count = 0;
    struct list *end = clients->next;
    for (; end != clients && request_count < REQUESTS_AHEAD; end = end->next) {
        struct session *session = CONTAINER_OF(end, struct session, run_link);
        client_count++;
        if (session->request_state == REQUEST_NONE && parse_input(session) == INPUT_OK)
            request_count += prepare_requests(session);
    }
    for (struct list *at = clients->next; at != end && request_count > 1; at = at->next)
        prefetch_objects(CONTAINER_OF(at, struct session, run_link));
    return client_count;
}
