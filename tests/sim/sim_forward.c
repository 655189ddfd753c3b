/* Simulates the forwarding of requests (src/router/forward) with random faults. Each run is
 * determined by its seed.
 *
 *   sim_forward --seeds FROM:COUNT                 many runs; one TAP line
 *   sim_forward --seed N                           one run, with a trace
 *   sim_forward --mutant NAME --seeds FROM:COUNT   the same with a planted bug: must fail
 *
 * Origins, leaders and the transport between them are those of the server. Raft is abstract, as in
 * tla/Forwarding: a shard has a committed log, and each leader has a tail of entries that are not
 * committed. Leaders change without notice, links break, messages are late, nodes crash, and
 * origins receive snapshots and outdated news of leaders. Nodes are removed and return. The clients
 * send pipelines to any node. The checks are:
 *
 *   - No request takes effect twice, and none that changes other servers runs twice.
 *   - A request that was answered as executed has taken effect, and one that was answered as not
 *     executed never takes effect.
 *   - The replies to a client are those of an execution of its requests in their order, also in
 *     several shards. A third of the clients sends in parallel, and has this order within a shard.
 *   - No transaction runs if a watched key has changed.
 *   - A blocked request returns the first value after the one that it waits for, whichever leader
 *     answers it.
 *   - A snapshot makes no result unknown.
 *   - Without faults, all requests are answered and all receipts are deleted in bounded time. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/util/mem.h"
#include "base/util/number.h"
#include "router/forward/mutants.h"
#include "relay/relay.h"

/* ---- nodes and links ---- */

static void open_node(struct world *world, uint32_t n)
{
    struct node *node = &world->nodes[n];
    node->transport = transport_new();
    node->incarnation = ++world->last_incarnation;
    struct origin_options options = {.transport = node->transport,
                                     .node = n + 1,
                                     .incarnation = node->incarnation,
                                     .shard_count = SHARDS,
                                     .timeout_us = world->timeout_us};
    node->origin = origin_new(&options);
    node->forward_server = forward_server_new(node->transport, SHARDS);
    list_init(&node->proxies);
    origin_tick(node->origin, world->now_us);
    for (uint32_t id = 0; id < SHARDS; id++)
        origin_handle_snapshot(node->origin, id, node->applied[id]);
    for (uint32_t i = 0; i < CLIENTS; i++)
        relay_restart_client(world, node, &node->clients[i]);
    bool is_open = transport_open_link(node->transport, n + 1);
    ASSERT(is_open);
    origin_handle_link(node->origin, n + 1, true);
}

static void close_node(struct world *world, uint32_t n)
{
    struct node *node = &world->nodes[n];
    forward_server_drop_all(node->forward_server);
    while (forward_server_next_dropped_client(node->forward_server) != NULL)
        continue;
    while (!list_is_empty(&node->proxies))
        relay_free_proxy(world, n, CONTAINER_OF(node->proxies.next, struct proxy, link));
    forward_server_free(node->forward_server);
    origin_free(node->origin);
    transport_free(node->transport);
    memset(node->seen, 0, sizeof(node->seen));
    memset(node->origin_term, 0, sizeof(node->origin_term));
}

static void crash(struct world *world, uint32_t n)
{
    if (world->is_traced)
        printf("%llu crash %u\n", (unsigned long long)world->now_us, n + 1);
    close_node(world, n);
    for (uint32_t id = 0; id < SHARDS; id++) {
        for (uint32_t term = 1; term <= world->shards[id].term; term++)
            world->shards[id].leads[term].is_alive &= world->shards[id].leads[term].node != n;
    }
    for (uint32_t other = 0; other < NODES; other++)
        world->serial[n][other] = world->serial[other][n] = 0;
    open_node(world, n);
}

/* Each end notices the state of the link by itself, so one end may still read from the old link. */
static void update_link(struct world *world, uint32_t n, uint32_t other)
{
    struct node *node = &world->nodes[n];
    uint64_t present = world->serial[n][other];
    if (node->seen[other] == present || relay_chance(world, world->lag))
        return;
    if (node->seen[other] != 0) {
        transport_close_link(node->transport, other + 1);
        forward_server_handle_link_down(node->forward_server, other + 1);
        origin_handle_link(node->origin, other + 1, false);
    }
    node->seen[other] = present;
    if (present == 0)
        return;
    bool is_open = transport_open_link(node->transport, other + 1);
    ASSERT(is_open);
    origin_handle_link(node->origin, other + 1, true);
}

static void handle_batch(struct world *world, uint32_t n, uint64_t from, struct bytes batch)
{
    struct node *node = &world->nodes[n];
    struct forward_message message;
    enum transport_result result;
    while ((result = transport_receive(node->transport, from, &batch, &message)) ==
           TRANSPORT_MESSAGE) {
        if (message.kind == FORWARD_BLOCKED)
            relay_note_block(world, n, &message);
        bool is_valid = origin_receive(node->origin, from, &message) ||
                        forward_server_receive(node->forward_server, from, &message);
        ASSERT(is_valid);
    }
    ASSERT(result == TRANSPORT_END);
}

static void send_batches(struct world *world, uint32_t n, uint32_t to)
{
    struct node *node = &world->nodes[n];
    struct buf bytes = {0};
    while (transport_next_batch(node->transport, to + 1, &bytes)) {
        struct packet *packet = mem_zero(sizeof(*packet));
        packet->serial = n == to ? 0 : node->seen[to];
        packet->bytes = bytes;
        list_push_back(&world->packets[n][to], &packet->link);
        bytes = (struct buf){0};
    }
    buf_free(&bytes);
}

static void receive_packets(struct world *world, uint32_t n, uint32_t from)
{
    struct node *node = &world->nodes[n];
    struct list *packets = &world->packets[from][n];
    while (!list_is_empty(packets) && !relay_chance(world, world->lag)) {
        struct packet *packet = CONTAINER_OF(packets->next, struct packet, link);
        if (packet->serial != node->seen[from] && packet->serial == world->serial[n][from])
            return; /* A link loses nothing while it lasts. */
        list_remove(&packet->link);
        if (packet->serial == node->seen[from]) {
            handle_batch(world, n, from + 1, buf_bytes(&packet->bytes));
            transport_confirm_batch(world->nodes[from].transport, n + 1, packet->bytes.size);
        }
        buf_free(&packet->bytes);
        mem_free(packet);
    }
}

static const struct entry *apply_entry(struct node *node, uint32_t id, const struct shard *shard)
{
    const struct entry *entry = shard->log[node->applied[id]++];
    receipts_apply(node->receipts[id], entry->term, node->applied[id], buf_bytes(&entry->rows));
    return entry;
}

static void apply_log(struct world *world, uint32_t n, uint32_t id)
{
    struct node *node = &world->nodes[n];
    const struct shard *shard = &world->shards[id];
    if (node->applied[id] < shard->count && relay_chance(world, world->install)) {
        while (node->applied[id] < shard->count)
            (void)apply_entry(node, id, shard);
        origin_handle_snapshot(node->origin, id, shard->count);
    }
    while (node->applied[id] < shard->count && !relay_chance(world, world->lag)) {
        const struct entry *entry = apply_entry(node, id, shard);
        origin_apply_entry(node->origin, id, node->applied[id], buf_bytes(&entry->rows));
    }
}

static void learn_leader(struct world *world, uint32_t n, uint32_t id)
{
    struct node *node = &world->nodes[n];
    const struct shard *shard = &world->shards[id];
    if (relay_chance(world, world->elect)) {
        uint32_t term = 1 + relay_below(world, shard->term);
        if (term < node->origin_term[id])
            origin_set_leader(node->origin, id, shard->leads[term].node + 1, term);
    }
    if (node->origin_term[id] == shard->term || relay_chance(world, world->lag))
        return;
    node->known_term[id] = node->origin_term[id] = shard->term;
    origin_set_leader(node->origin, id, shard->leads[shard->term].node + 1, shard->term);
}

/* ---- a run ---- */

static void step_node(struct world *world, uint32_t n)
{
    struct node *node = &world->nodes[n];
    origin_tick(node->origin, world->now_us);
    for (uint32_t other = 0; other < NODES; other++) {
        if (other != n)
            update_link(world, n, other);
        receive_packets(world, n, other);
    }
    for (uint32_t id = 0; id < SHARDS; id++) {
        learn_leader(world, n, id);
        apply_log(world, n, id);
    }
    relay_take_answers(world, n);
    relay_run_executor(world, n);
    for (uint32_t i = 0; i < CLIENTS && !world->is_quiet; i++)
        relay_send_request(world, n, &node->clients[relay_below(world, CLIENTS)]);
    relay_take_answers(world, n);
    for (uint32_t other = 0; other < NODES; other++)
        send_batches(world, n, other);
}

static void inject_faults(struct world *world)
{
    uint32_t a = relay_below(world, NODES), b = relay_below(world, NODES);
    uint64_t *link = &world->serial[a][b];
    for (uint32_t id = 0; id < SHARDS; id++) {
        struct shard *shard = &world->shards[id];
        bool is_leaderless = !shard->leads[shard->term].is_alive;
        if (relay_chance(world, world->elect) || (is_leaderless && relay_below(world, 20) == 0))
            relay_elect(world, shard);
        else if (!is_leaderless && !relay_chance(world, world->lag))
            relay_commit(world, shard);
    }
    if (a != b && (*link == 0 ? relay_below(world, 10) == 0 : relay_chance(world, world->cut)))
        world->serial[b][a] = *link = *link == 0 ? ++world->last_serial : 0;
    if (world->removes_nodes && relay_below(world, 50) == 0)
        world->removed = relay_below(world, NODES + 1);
    if (relay_chance(world, world->crash))
        crash(world, a);
}

static bool has_open_requests(const struct world *world)
{
    for (uint32_t n = 0; n < NODES; n++) {
        for (uint32_t i = 0; i < CLIENTS; i++) {
            if (world->nodes[n].clients[i].open > 0)
                return true;
        }
    }
    return false;
}

static bool has_receipts(const struct world *world)
{
    for (uint32_t n = 0; n < NODES; n++) {
        for (uint32_t id = 0; id < SHARDS; id++) {
            if (receipts_size(world->nodes[n].receipts[id]) > 0)
                return true;
        }
    }
    return false;
}

static void check_results(const struct world *world)
{
    for (uint32_t i = 0; i < world->request_count; i++) {
        if (world->requests[i].must_have_effect && world->requests[i].effects != 1)
            relay_fail(world, "answered as executed, but has no effect", i);
    }
}

static void free_world(struct world *world)
{
    for (uint32_t n = 0; n < NODES; n++) {
        close_node(world, n);
        for (uint32_t id = 0; id < SHARDS; id++)
            receipts_free(world->nodes[n].receipts[id]);
        for (uint32_t from = 0; from < NODES; from++) {
            while (!list_is_empty(&world->packets[from][n])) {
                struct packet *packet =
                    CONTAINER_OF(world->packets[from][n].next, struct packet, link);
                list_remove(&packet->link);
                buf_free(&packet->bytes);
                mem_free(packet);
            }
        }
    }
    for (uint32_t id = 0; id < SHARDS; id++) {
        struct shard *shard = &world->shards[id];
        for (uint32_t i = 0; i < shard->count; i++)
            relay_free_entry(shard->log[i]);
        for (uint32_t term = 1; term <= shard->term; term++) {
            for (uint32_t i = 0; i < shard->leads[term].tail_count; i++)
                relay_free_entry(shard->leads[term].tail[i]);
            mem_free(shard->leads[term].values);
        }
    }
    mem_free(world);
}

static uint32_t draw_rate(struct world *world, uint32_t max)
{
    return relay_below(world, 4) == 0 ? 0 : relay_below(world, max);
}

static void draw_faults(struct world *world)
{
    static const uint64_t timeouts_us[] = {30000, 2000000, NO_TIMEOUT_US};
    world->elect = draw_rate(world, 20000);
    world->cut = draw_rate(world, 40000);
    world->crash = draw_rate(world, 3000);
    world->install = draw_rate(world, 30000);
    world->hold = draw_rate(world, 600000);
    world->lag = draw_rate(world, 800000);
    world->timeout_us = timeouts_us[relay_below(world, COUNT_OF(timeouts_us))];
    world->removes_nodes = relay_below(world, 4) == 0;
}

static void run_seed(uint64_t seed, bool is_traced)
{
    struct world *world = mem_zero(sizeof(*world));
    world->prng = prng_init(seed);
    world->is_traced = is_traced;
    world->now_us = 1;
    draw_faults(world);
    for (uint32_t n = 0; n < NODES; n++) {
        for (uint32_t from = 0; from < NODES; from++)
            list_init(&world->packets[from][n]);
        for (uint32_t id = 0; id < SHARDS; id++)
            world->nodes[n].receipts[id] = receipts_new();
    }
    for (uint32_t id = 0; id < SHARDS; id++)
        relay_elect(world, &world->shards[id]);
    for (uint32_t n = 0; n < NODES; n++)
        open_node(world, n);
    uint32_t quiet_steps = 0;
    for (uint32_t step = 0; step < STEPS || has_open_requests(world) || has_receipts(world);
         step++) {
        world->is_quiet = step >= STEPS;
        world->now_us += 1 + relay_below(world, 4000);
        inject_faults(world);
        for (uint32_t n = 0; n < NODES; n++)
            step_node(world, n);
        quiet_steps += world->is_quiet;
        if (quiet_steps > QUIET_STEPS) {
            fprintf(stderr, "requests or receipts remain without faults\n");
            abort();
        }
    }
    check_results(world);
    free_world(world);
}

/* ---- the program ---- */

struct arguments {
    uint64_t first, count;
    bool is_one;
};

static uint64_t seed_under_way; /* used only by the handler of SIGABRT */

static void on_abort(int signal_number)
{
    (void)signal_number;
    char line[128];
    int size = snprintf(line, sizeof(line), "not ok - sim_forward --seed %llu failed\n",
                        (unsigned long long)seed_under_way);
    if (write(STDOUT_FILENO, line, (size_t)size) < 0)
        _exit(2);
    _exit(1);
}

static void run_seeds(const struct arguments *arguments)
{
    for (uint64_t i = 0; i < arguments->count; i++) {
        seed_under_way = arguments->first + i;
        run_seed(seed_under_way, arguments->is_one);
    }
    printf("ok - sim_forward: %llu seeds from %llu\n", (unsigned long long)arguments->count,
           (unsigned long long)arguments->first);
}

#ifdef FORWARD_MUTANTS
int forward_mutant_planted;
#endif

#define MUTANT_NAME(name) #name,
static const char *const mutant_names[] = {"none", FORWARD_MUTANTS_LIST(MUTANT_NAME)};

static void plant(size_t mutant)
{
#ifdef FORWARD_MUTANTS
    forward_mutant_planted = (int)mutant;
#else
    (void)mutant;
#endif
}

static bool parse(int argc, char **argv, struct arguments *arguments)
{
    for (int i = 1; i < argc; i++) {
        const char *value = i + 1 < argc ? argv[i + 1] : "";
        const char *colon = strchr(value, ':');
        size_t size = colon == NULL ? strlen(value) : (size_t)(colon - value);
        i++;
        if (strcmp(argv[i - 1], "--mutant") == 0) {
            size_t mutant = 1;
            while (mutant < COUNT_OF(mutant_names) && strcmp(mutant_names[mutant], value) != 0)
                mutant++;
            if (mutant == COUNT_OF(mutant_names))
                return false;
            plant(mutant);
            continue;
        }
        arguments->is_one = strcmp(argv[i - 1], "--seed") == 0;
        arguments->count = 1;
        if (!number_parse_u64(bytes_of(value, size), &arguments->first) ||
            (colon != NULL && !number_parse_u64(bytes_of_string(colon + 1), &arguments->count)))
            return false;
    }
    return arguments->count > 0;
}

int main(int argc, char **argv)
{
    struct arguments arguments = {0};
    if (!parse(argc, argv, &arguments)) {
        fprintf(stderr, "usage: sim_forward [--mutant NAME] --seeds FROM:COUNT | --seed N\n");
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    signal(SIGABRT, on_abort);
    run_seeds(&arguments);
    printf("1..1\n");
    return 0;
}
