/* A power cut with appendfsync everysec or no (raft/core/DIVERGENCE.md). One node has flushed the
 * last writes, or keeps running. The others lose them, and may continue without it. No reply is
 * checked, because any of these writes may be lost. But no node may fail an assertion, and all must
 * have the same rows in the end. */
#include "cluster.h"
#include "node/internal.h"
#include "talk.h"

enum { MILLION = 1000000, TALKS = 4, KEYS = 8 };

static void append_request(struct prng *prng, struct buf *out)
{
    unsigned a = (unsigned)prng_below(prng, KEYS), b = (unsigned)prng_below(prng, KEYS);
    switch (prng_below(prng, 4)) {
    case 0:
        buf_printf(out, "INCR cut%u\r\n", a);
        return;
    case 1:
        buf_printf(out, "MSET cut%u 1 cut%u 2\r\n", a, b);
        return;
    case 2:
        buf_printf(out, "MULTI\r\nINCR cut%u\r\nRPUSH list%u x\r\nEXEC\r\n", a, b);
        return;
    default:
        buf_printf(out, "READONLY\r\nMGET cut%u cut%u\r\nREADWRITE\r\n", a, b);
        return;
    }
}

static void write_for(struct cluster *cluster, struct talk *talks, uint64_t us)
{
    struct prng *prng = &cluster->prng;
    for (uint64_t until_us = cluster->now_us + us; cluster->now_us < until_us;) {
        struct talk *talk = &talks[prng_below(prng, TALKS)];
        struct bytes reply;
        if (talk->client != NULL || talk_connect(talk, cluster, prng, 0)) {
            if (talk->unsent.size == 0 && prng_chance(prng, MILLION / 4))
                append_request(prng, &talk->unsent);
            talk_send(talk);
            while (talk_next_reply(talk, &reply))
                continue;
        }
        cluster_step(cluster);
    }
    for (int i = 0; i < TALKS; i++)
        talk_hang_up(&talks[i]);
}

static void restart_without_syncs(struct cluster *cluster, int ahead)
{
    int mode = prng_chance(&cluster->prng, MILLION / 2) ? CONFIG_FSYNC_EVERYSEC : CONFIG_FSYNC_NO;
    for (int i = 0; i < cluster->node_count; i++) {
        struct world *world = &cluster->nodes[i].world;
        cluster_stop(cluster, i);
        cluster->nodes[i].stays_down = false;
        world->options.appendfsync = mode;
        world->config.appendfsync = mode;
        world->config.flush_age_ms = i == ahead ? 1 : 60000;
    }
}

void cluster_cut_power_without_syncs(struct cluster *cluster)
{
    struct prng *prng = &cluster->prng;
    struct talk talks[TALKS] = {0};
    int ahead = (int)prng_below(prng, (uint64_t)cluster->node_count);
    cluster->loses_writes = true;
    cluster->options.step_us_max = 10000;
    restart_without_syncs(cluster, ahead);
    write_for(cluster, talks, prng_between(prng, 1500000, 2500000));
    bool survives = prng_chance(prng, MILLION / 3);
    for (int i = 0; i < cluster->node_count; i++) {
        if (i != ahead || !survives)
            cluster_stop(cluster, i);
    }
    uint64_t away_us = prng_below(prng, 3000000);
    cluster->nodes[ahead].paused_until_us = cluster->nodes[ahead].start_at_us =
        cluster->now_us + away_us;
    cluster->wires.is_paused[ahead] = survives;
    cluster_trace(cluster, "fault: a power cut without syncs; node %d is away for %llu us",
                  ahead + 1, (unsigned long long)away_us);
    write_for(cluster, talks, prng_below(prng, away_us + 1000000));
}
