#include "server/resp/client_eviction.h"

#include "base/config/config.h"
#include "server/resp/connection.h"

/* With a lower limit, no client could connect and raise it again. */
enum { MEMORY_MAX_MIN = 128 * 1024 };

void client_eviction_init(struct client_eviction *eviction)
{
    *eviction = (struct client_eviction){0};
    for (int i = 0; i < CLIENT_SIZE_CLASSES; i++)
        list_init(&eviction->by_size[i]);
}

static uint64_t limit_of(const struct config *config)
{
    uint64_t limit = config->maxmemory_clients.value;
    if (config->maxmemory_clients.unit == CONFIG_PERCENT)
        limit *= (config->maxmemory + 99) / 100;
    return limit > 0 && limit < MEMORY_MAX_MIN ? MEMORY_MAX_MIN : limit;
}

void client_eviction_update_limit(struct connections *connections)
{
    uint64_t limit = limit_of(connections->sessions->config);
    if (limit == connections->eviction.memory_max)
        return;
    connections->eviction.memory_max = limit;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &connections->sessions->all) {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        if (session->front_end != &connections->front_end)
            continue;
        client_eviction_count(connection_of(session));
        session_handle_output_change(session); /* An I/O thread must report what it has written. */
    }
}

/* A client that has ended its login by RESET still has some of its memory. */
static bool is_counted(const struct connection *connection)
{
    const struct session *session = connection->session;
    return connection->connections->eviction.memory_max > 0 && !session->is_closing_soon &&
           (connection->input.rules.is_trusted || connection->counted_memory > 0) &&
           connection->batch == NULL && !session_has_option(session, SESSION_REPLICA) &&
           !session_has_option(session, SESSION_NO_EVICT);
}

static size_t class_of(size_t memory)
{
    int shift = 63 - __builtin_clzll(memory) - CLIENT_SIZE_CLASS_BITS;
    ASSERT(shift >= 0);
    return ((size_t)shift << CLIENT_SIZE_CLASS_BITS) + (memory >> shift);
}

void client_eviction_count(struct connection *connection)
{
    struct client_eviction *eviction = &connection->connections->eviction;
    size_t memory = is_counted(connection) ? session_memory(connection->session) : 0;
    ASSERT(eviction->memory >= connection->counted_memory);
    eviction->memory = eviction->memory - connection->counted_memory + memory;
    connection->counted_memory = memory;
    list_remove(&connection->size_link);
    if (memory > 0)
        list_push_back(&eviction->by_size[class_of(memory)], &connection->size_link);
}

/* Of several clients of similar size, this is the one that was inactive for the longest time. */
static struct connection *find_victim(const struct client_eviction *eviction)
{
    for (int i = CLIENT_SIZE_CLASSES - 1; i >= 0; i--) {
        if (!list_is_empty(&eviction->by_size[i]))
            return CONTAINER_OF(eviction->by_size[i].next, struct connection, size_link);
    }
    UNREACHABLE();
}

void client_eviction_run(struct connections *connections)
{
    struct client_eviction *eviction = &connections->eviction;
    connections_close_marked(connections);
    while (client_eviction_is_due(eviction)) {
        struct connection *victim = find_victim(eviction);
        stats_count(connections->sessions->stats, STAT_EVICTED_CLIENTS, 1);
        session_log_close_reason(victim->session, LOG_LEVEL_WARNING,
                                 "it is among the largest clients, which exceed maxmemory-clients");
        victim->session->is_evicted = true;
        session_close_soon(victim->session);
        connections_close_marked(connections);
    }
}
