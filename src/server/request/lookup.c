#include "server/request/lookup.h"

#include "data/keyspace/object.h"
#include "exec/commands/catalog_writes.h"
#include "exec/request/prefetch.h"
#include "server/request/requests.h"

void parsed_request_init(struct parsed_request *parsed, const struct bytes *argv, int argc,
                         size_t size)
{
    parsed->size = size;
    parsed->has_large_argument = parsed->is_looked_up = false;
    parsed->hashed.key.data = NULL;
    for (int i = 0; i < argc && size > OBJECT_KEY_MAX; i++)
        parsed->has_large_argument |= argv[i].size > OBJECT_KEY_MAX;
}

void lookup_command(struct session *session, const struct bytes *argv, int argc,
                    struct parsed_request *parsed)
{
    ASSERT(argc > 0);
    struct sessions *sessions = session->sessions;
    struct command_cache *cache = &pipeline_of(session)->cache;
    struct bytes name = argv[0];
    parsed->is_looked_up = true;
    parsed->container = NULL;
    parsed->command = cache->command;
    parsed->stats = cache->stats;
    if (name.size == cache->name_size && memcmp(name.data, cache->name, name.size) == 0)
        return;
    parsed->command = command_table_resolve(table_of(session), argv, argc, &parsed->container);
    parsed->stats = NULL;
    if (parsed->command == NULL || session->peer.side_port != NULL)
        return;
    parsed->stats = stats_find_or_add_command(sessions->stats, parsed->command, parsed->container);
    if (parsed->container == NULL && parsed->command->subcommands == NULL && name.size > 0 &&
        name.size <= COMMAND_CACHE_NAME_SIZE) {
        memcpy(cache->name, name.data, name.size);
        cache->name_size = (uint8_t)name.size;
        cache->command = parsed->command;
        cache->stats = parsed->stats;
    }
}

void lookup_catalog_write(struct bytes name, struct parsed_request *parsed)
{
    parsed->is_looked_up = true;
    parsed->command = catalog_writes_find_command(name);
    parsed->container = NULL;
    parsed->stats = NULL;
}

/* Returns the argument that is the first key of the request, or NULL if it is not found at once. */
static const struct bytes *find_first_key(const struct parsed_request *parsed,
                                          const struct bytes *argv, int argc)
{
    const struct command *command = parsed->command;
    if (command == NULL || (command->runs & RUN_LOCAL) != 0 || command_is_service(command) ||
        command->key_specs[0].begin != KEY_BEGIN_INDEX)
        return NULL;
    const struct key_spec *spec = &command->key_specs[0];
    uint32_t position = (uint32_t)spec->begin_index;
    if (spec->find == KEY_FIND_KEYNUM)
        position += (uint32_t)spec->first_key;
    return position < (uint32_t)argc && !parsed->has_large_argument ? &argv[position] : NULL;
}

void lookup_request(struct session *session, const struct bytes *argv, int argc,
                    struct parsed_request *parsed)
{
    lookup_command(session, argv, argc, parsed);
    const struct bytes *key = find_first_key(parsed, argv, argc);
    if (key != NULL)
        prefetch_table(session->sessions->exec, session->database, *key, &parsed->hashed);
}

const struct object *lookup_fetch_object(const struct session *session,
                                         const struct parsed_request *parsed)
{
    if (parsed->hashed.key.data == NULL)
        return NULL;
    return prefetch_object(session->sessions->exec, session->database, &parsed->hashed);
}

bool lookup_awaits_load(const struct session *session)
{
    return session->request_state == REQUEST_WAITING && session->request->wait.loads_left > 0;
}

void lookup_load_ahead(const struct session *session, const struct bytes *argv, int argc,
                       const struct parsed_request *parsed)
{
    const struct queued command = {parsed->command, argv, argc};
    if (parsed->is_looked_up && parsed->hashed.key.data != NULL &&
        command_arity_fits(parsed->command, argc))
        prefetch_from_disk(session->sessions->exec, session->database, &command, &parsed->hashed);
}
