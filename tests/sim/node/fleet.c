#include "fleet.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/util/mem.h"
#include "node/internal.h"
#include "op.h"

enum {
    SEED = 32, /* With this seed, world.c chooses no unusual directives. */
    REDIAL_US_MAX = 100000,
    REPLY_US_MAX = 10000000,
};

/* ---- output ---- */

void fleet_report(const struct fleet *fleet, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    printf("# %8.3f s: ", (double)fleet->now_us / 1e6);
    (void)vprintf(format, args);
    printf("\n");
    va_end(args);
}

void fleet_violation(const struct fleet *fleet, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    printf("not ok - sim_node --large: %.3f s: ", (double)fleet->now_us / 1e6);
    (void)vprintf(format, args);
    printf("\n");
    va_end(args);
    exit(1);
}

/* ---- machines ---- */

static struct member describe_member(int at)
{
    struct member member = {.node = (uint64_t)at + 1,
                            .is_voter = true,
                            .store_id = (uint64_t)at + 1001,
                            .port = 6379,
                            .peer_port = 16379};
    (void)snprintf(member.host, sizeof(member.host), "10.0.0.%d", at + 1);
    return member;
}

static void set_zone(struct world *world, int zone)
{
    char line[32];
    struct config_messages messages = {0};
    (void)snprintf(line, sizeof(line), "zone zone-%d\n", zone + 1);
    enum config_err err =
        config_load_text(&world->config, "simulator", bytes_of_string(line), &messages);
    ASSERT(err == CONFIG_OK);
    config_messages_free(&messages);
}

/* The list of a later node has the founders and this node. */
static void make_machine(struct world *world, int at, const struct world_options *options)
{
    struct members listed = {0};
    for (int i = 0; i < FLEET_ZONES; i++)
        listed.at[listed.count++] = describe_member(i);
    if (at >= FLEET_ZONES)
        listed.at[listed.count++] = describe_member(at);
    world_init_member(world, SEED, false, at + 1, options, &listed, at < FLEET_ZONES);
    set_zone(world, fleet_zone_of(at));
    world_calm(world);
}

struct fleet *fleet_new(int count, uint32_t shards_max)
{
    const struct world_options options = {.shards = 1,
                                          .planned_shards_max = shards_max,
                                          .appendfsync = CONFIG_FSYNC_ALWAYS,
                                          .segment_size = 1 << 20,
                                          .maxmemory = 1 << 30,
                                          .flush_age_ms = 10000,
                                          .flush_bytes = 256 << 20,
                                          .log_tail = 16 << 20};
    const struct wires_options network = {.delay_us_max = 1, .redial_us_max = REDIAL_US_MAX};
    struct fleet *fleet = mem_zero(sizeof(*fleet));
    fleet->count = count;
    fleet->prng = prng_init(SEED);
    wires_init(&fleet->wires, count, network, &fleet->prng);
    wires_calm(&fleet->wires);
    for (int at = 0; at < count; at++)
        make_machine(&fleet->nodes[at].world, at, &options);
    return fleet;
}

void fleet_free(struct fleet *fleet)
{
    for (int at = 0; at < fleet->count; at++) {
        fleet_kill(fleet, at);
        world_fini(&fleet->nodes[at].world);
    }
    wires_fini(&fleet->wires);
    mem_free(fleet);
}

void fleet_start(struct fleet *fleet, int at)
{
    struct fleet_node *node = &fleet->nodes[at];
    node->world.now.boot_us += fleet->now_us - node->turned_at_us;
    node->world.now.wall_us += fleet->now_us - node->turned_at_us;
    node->turned_at_us = node->wakes_at_us = fleet->now_us;
    (void)world_open(&node->world);
    wires_set(&fleet->wires, at, node->world.node->peers);
}

/* Unlike world_crash, this frees nothing of the simulated disk, so the heap shrinks by the memory
 * of the node. */
void fleet_kill(struct fleet *fleet, int at)
{
    wires_set(&fleet->wires, at, NULL);
    node_close(fleet_node_at(fleet, at));
    fleet->nodes[at].world.node = NULL;
}

/* ---- time ---- */

static bool is_awake(const struct fleet *fleet, int at)
{
    return fleet->now_us >= fleet->nodes[at].wakes_at_us || wires_have_events(&fleet->wires, at) ||
           node_waiting_jobs(fleet_node_at(fleet, at)) > 0;
}

static void turn(struct fleet *fleet, int at)
{
    struct fleet_node *node = &fleet->nodes[at];
    wires_deliver(&fleet->wires, at);
    if (!world_turn_after(&node->world, fleet->now_us - node->turned_at_us))
        fleet_violation(fleet, "node %d has stopped", at + 1);
    wires_collect(&fleet->wires, at);
    node->turned_at_us = fleet->now_us;
    node->wakes_at_us = fleet->now_us + (uint64_t)node_max_sleep_us(node->world.node);
}

void fleet_step(struct fleet *fleet)
{
    fleet->now_us += FLEET_STEP_US;
    wires_step(&fleet->wires, fleet->now_us);
    for (int at = 0; at < fleet->count; at++) {
        if (fleet_node_at(fleet, at) != NULL && is_awake(fleet, at))
            turn(fleet, at);
    }
}

void fleet_run_for(struct fleet *fleet, uint64_t us)
{
    for (uint64_t end_us = fleet->now_us + us; fleet->now_us < end_us;)
        fleet_step(fleet);
}

int fleet_leader(const struct fleet *fleet, uint32_t shard)
{
    for (int at = 0; at < fleet->count; at++) {
        const struct node *node = fleet_node_at(fleet, at);
        if (node != NULL && shard < node->replicas.shard_count &&
            shard_may_execute(node_shard(node, shard)))
            return at;
    }
    return -1;
}

/* ---- clients ---- */

static bool has_reply(struct session *client, struct fleet_call *call)
{
    if (call->command.size > 0 && server_client_add_input(client, buf_bytes(&call->command)))
        buf_clear(&call->command);
    (void)server_client_read_output(client, &call->reply);
    return reply_size(buf_bytes(&call->reply)) > 0;
}

static bool have_replies(struct session **clients, struct fleet_call *calls, size_t count)
{
    size_t replies = 0;
    for (size_t i = 0; i < count; i++)
        replies += has_reply(clients[i], &calls[i]);
    return replies == count;
}

void fleet_call(struct fleet *fleet, int at, struct fleet_call *calls, size_t count)
{
    struct session **clients = mem_alloc(count * sizeof(struct session *));
    uint64_t end_us = fleet->now_us + REPLY_US_MAX;
    for (size_t i = 0; i < count; i++)
        clients[i] = server_client_new(node_server(fleet_node_at(fleet, at)));
    while (!have_replies(clients, calls, count)) {
        if (fleet->now_us > end_us)
            fleet_violation(fleet, "node %d does not reply", at + 1);
        fleet->nodes[at].wakes_at_us = fleet->now_us;
        fleet_step(fleet);
    }
    for (size_t i = 0; i < count; i++)
        server_client_free(clients[i]);
    mem_free(clients);
}

void fleet_call_fini(struct fleet_call *call)
{
    buf_free(&call->command);
    buf_free(&call->reply);
}
