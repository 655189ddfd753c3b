/* The section "clients" of INFO. It visits all clients, and sorts the keys for which they wait: O(n
 * log n). Counters would be faster here, but would cost time in every request. */
#include "server/metrics.h"

#include <stdlib.h>

#include "base/hash.h"
#include "base/mem.h"
#include "server/state.h"

typedef unsigned long long ull; /* the type for %llu in printf */

struct client_sums {
    uint64_t input_max, output_max;
    uint64_t watching, subscribed;
    uint64_t with_timeout;
    struct buf keys;         /* hashes (uint64_t) of the keys for which clients wait */
    struct buf keys_on_none; /* hashes of those keys whose deletion also wakes a client */
};

static void add_awaited_keys(struct client_sums *sums, const struct request *request)
{
    int count = command_find_keys(request->command, request->argv, request->argc, NULL, 0);
    if (count <= 0)
        return;
    struct command_key *keys = mem_alloc((size_t)count * sizeof(*keys));
    (void)command_find_keys(request->command, request->argv, request->argc, keys, count);
    for (int i = 0; i < count; i++) {
        /* The client does not wait for a key that the command only writes, such as the destination
         * of BLMOVE. */
        if ((keys[i].flags & KEY_ACCESS) == 0)
            continue;
        uint64_t hash = hash_bytes(request->argv[keys[i].position], (uint64_t)request->database);
        buf_append(&sums->keys, bytes_of(&hash, sizeof(hash)));
        if (command_has_trait(request->command, TRAIT_WOKEN_BY_DELETION))
            buf_append(&sums->keys_on_none, bytes_of(&hash, sizeof(hash)));
    }
    mem_free(keys);
}

static int compare_hashes(const void *a, const void *b)
{
    uint64_t first, second;
    memcpy(&first, a, sizeof(first));
    memcpy(&second, b, sizeof(second));
    return (first > second) - (first < second);
}

/* Returns the number of distinct hashes. Sorts the hashes to count them. */
static uint64_t count_distinct_hashes(struct buf *hashes)
{
    size_t size = sizeof(uint64_t), count = hashes->size / size;
    uint64_t different = 0;
    ASSERT(hashes->size % size == 0);
    if (count > 0)
        qsort(hashes->data, count, size, compare_hashes);
    for (size_t i = 0; i < count; i++)
        different +=
            i == 0 || memcmp(hashes->data + (i - 1) * size, hashes->data + i * size, size) != 0;
    return different;
}

static void add_client_to_sums(struct client_sums *sums, const struct session *session)
{
    uint64_t unsent = session_unsent_size(session);
    uint64_t input = session_describe_connection(session).input_used;
    if (input > sums->input_max)
        sums->input_max = input;
    if (unsent > sums->output_max)
        sums->output_max = unsent;
    sums->watching += !list_is_empty(&session->watches.watches);
    sums->subscribed += pubsub_is_subscribed(session);
    if (session->request_state != REQUEST_WAITING)
        return;
    bool is_blocked = exec_is_blocked(&session->request);
    sums->with_timeout += is_blocked ? exec_has_deadline(&session->request)
                                     : session_is_blocked(session) && session_has_deadline(session);
    if (is_blocked)
        add_awaited_keys(sums, &session->request);
}

void info_clients_append_section(struct buf *out, void *ctx)
{
    const struct server *server = ctx;
    struct client_sums sums = {0};
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &server->clients)
    add_client_to_sums(&sums, CONTAINER_OF(node, struct session, all_link));
    uint64_t blocked = exec_blocked_count(server->exec) + waits_count_blocked(&server->waits);
    buf_printf(out,
               "connected_clients:%zu\r\ncluster_connections:0\r\nmaxclients:%lld\r\n"
               "client_recent_max_input_buffer:%llu\r\nclient_recent_max_output_buffer:%llu\r\n"
               "blocked_clients:%llu\r\ntracking_clients:%llu\r\npubsub_clients:%llu\r\n"
               "watching_clients:%llu\r\nclients_in_timeout_table:%llu\r\n"
               "total_blocking_keys:%llu\r\ntotal_blocking_keys_on_nokey:%llu\r\n",
               server->client_count, (long long)server->config->maxclients, (ull)sums.input_max,
               (ull)sums.output_max, (ull)blocked, (ull)server->tracking.clients,
               (ull)sums.subscribed, (ull)sums.watching, (ull)sums.with_timeout,
               (ull)count_distinct_hashes(&sums.keys),
               (ull)count_distinct_hashes(&sums.keys_on_none));
    buf_free(&sums.keys);
    buf_free(&sums.keys_on_none);
}

uint64_t info_clients_memory(const struct server *server)
{
    uint64_t memory = 0;
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &server->clients)
    memory += session_memory(CONTAINER_OF(node, struct session, all_link));
    return memory;
}
