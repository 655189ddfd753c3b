#include "pipeliner.h"

#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "base/util/number.h"
#include "cluster.h"
#include "base/codec/rows.h"
#include "exec/state/state.h"
#include "router/forward/origin_internal.h"
#include "node/internal.h"
#include "op.h"
#include "server_view.h"
#include "base/codec/row_key.h"

enum {
    MILLION = 1000000,
    EFFECTS_MAX = 1500,
    REQUESTS_MAX = 6, /* of a round; a transaction counts as one */
    REPLIES_MAX = 4 * REQUESTS_MAX + 2,
    TAGS = 6,
    ROUNDS_PER_MILLION = 60000,
    /* With a small long_work_min, a helper thread encodes an entry with a value of this size, and
     * entries of other shards overtake it on the links. */
    LARGE_VALUE_SIZE = 3000,
};

enum request_kind { SEND_MUTED, SEND_WRITE, SEND_LARGE, SEND_PUBLISH, SEND_SCRIPT, SEND_MULTI };

/* Each round draws its requests from one of these mixtures. */
enum mixture { MIX_ALL, MIX_WRITES, MIX_MUTED };

enum effect_kind { EFFECT_WRITE, EFFECT_MUTED_WRITE, EFFECT_PUBLISH, EFFECT_INNER_MESSAGE };
enum effect_reply { EFFECT_UNANSWERED, EFFECT_DONE, EFFECT_REFUSED, EFFECT_LACKED_LEADER };

/* All times are steps of the cluster; 0: never. */
struct pipeline_effect {
    uint32_t round;
    enum effect_kind kind;
    enum effect_reply reply;
    uint32_t shard; /* of a committed write, with the log index */
    uint64_t index;
    uint64_t committed_step;
    uint64_t delivered_step; /* a subscriber has received the message, or the event of the write */
    uint64_t passed_step;    /* the client has received the reply of this or a later request */
    uint32_t receivers;      /* a bit for each node whose subscriber has received it */
};

struct pipeline_round {
    uint32_t first, end; /* the numbers of its effects */
    uint64_t begin_step;
    bool forwards;  /* false: the client gets redirects, as with cluster-enabled yes */
    bool is_single; /* at some time, the node had no other members */
    bool has_refusals;
    bool is_cut;                          /* the client has disconnected before the last reply */
    bool is_closed;                       /* the server has closed the connection */
    uint32_t received[CLUSTER_NODES_MAX]; /* for each subscriber, the end of the received effects */
};

/* An expected reply. It is the result of the effects from `first` to `end`, which may be none. */
struct due_reply {
    uint32_t first, end;
    bool is_wait;
};

struct pipeliner {
    struct session *subscriber, *blocker; /* NULL: not connected */
    struct session *client;               /* NULL: no round is active */
    struct buf messages, replies;
    struct pipeline_round *round;
    struct due_reply due[REPLIES_MAX];
    uint32_t due_count, reply_count;
    bool awaits_close;
    bool is_subscribed;            /* Without any subscriber, the server does not order events. */
    uint64_t refusals, last_epoch; /* the counters of the node in the last step */
};

/* ---- start and end ---- */

/* With a planted bug, there are pipeliners only if they are needed to find it, so that the other
 * bugs are still found with the same seeds. Evictions would hide writes. */
static bool are_drawn(const struct cluster *cluster, struct prng *prng)
{
    if (cluster->history.has_evictions)
        return false;
#ifdef NODE_MUTANTS
    int bug = node_mutant_planted;
    if (bug != NODE_MUTANT_none)
        return (bug >= NODE_MUTANT_tasks_delay_earlier_writes &&
                bug <= NODE_MUTANT_shards_reorder_messages) ||
               (bug >= NODE_MUTANT_messages_overtake_writes &&
                bug <= NODE_MUTANT_waits_ignore_written_shards);
#endif
    return prng_chance(prng, MILLION / 2);
}

static void enable_events(struct config *config)
{
    struct config_messages messages = {0};
    enum config_err err = config_load_text(config, "simulator",
                                           BYTES_LITERAL("notify-keyspace-events K$\n"), &messages);
    ASSERT(err == CONFIG_OK);
    config_messages_free(&messages);
}

void pipeliners_init(struct cluster *cluster)
{
    struct pipeliners *pipeliners = &cluster->pipeliners;
    pipeliners->prng = prng_init(cluster->seed * 31 + 11);
    if (!are_drawn(cluster, &pipeliners->prng))
        return;
    pipeliners->all = mem_zero((size_t)cluster->node_count * sizeof(*pipeliners->all));
    pipeliners->effects = mem_zero(EFFECTS_MAX * sizeof(*pipeliners->effects));
    pipeliners->rounds = mem_zero(EFFECTS_MAX * sizeof(*pipeliners->rounds));
    bool has_events = prng_chance(&pipeliners->prng, MILLION / 2);
    for (int i = 0; i < cluster->node_count && has_events; i++)
        enable_events(&cluster->nodes[i].world.config);
}

void pipeliners_fini(struct cluster *cluster)
{
    struct pipeliners *pipeliners = &cluster->pipeliners;
    if (pipeliners->all == NULL)
        return;
    cluster_trace(cluster, "%u pipelines with %u effects", pipeliners->round_count,
                  pipeliners->effect_count);
    for (int i = 0; i < cluster->node_count; i++)
        pipeliner_hang_up(cluster, i);
    mem_free(pipeliners->all);
    mem_free(pipeliners->effects);
    mem_free(pipeliners->rounds);
}

/* ---- the state of the nodes ---- */

/* The reply of a muted write that is refused is not sent, as in Redis. Only the statistics of the
 * nodes show that this may have happened. */
static void note_refusals(struct cluster *cluster, int node)
{
    struct pipeliners *pipeliners = &cluster->pipeliners;
    uint64_t count = server_view_refusals(node_server(cluster->nodes[node].world.node));
    if (count > pipeliners->all[node].refusals)
        pipeliners->refused_step = cluster->steps;
    pipeliners->all[node].refusals = count;
    pipeliners->had_refused_writes |= cluster->nodes[node].world.node->exec->refusal.error != NULL;
}

static void note_disturbances(struct cluster *cluster, int at)
{
    struct pipeliners *pipeliners = &cluster->pipeliners;
    struct node *node = cluster->nodes[at].world.node;
    if (cluster->node_count == 1)
        return;
    bool is_disturbed = node->origin->last_epoch != pipeliners->all[at].last_epoch ||
                        cluster->wires.breaks != pipeliners->breaks ||
                        server_view_has_silent_link(node_server(node));
    /* A write that gets INDETERMINATE at a stalled leader may be committed after later ones. */
    for (uint32_t id = 0; id < cluster_shard_count_at(cluster, at); id++)
        is_disturbed |=
            !node->origin->shards[id].is_entered || node->exec->shards[id].stall.is_commit;
    pipeliners->all[at].last_epoch = node->origin->last_epoch;
    pipeliners->breaks = cluster->wires.breaks;
    if (is_disturbed)
        pipeliners->disturbed_step = cluster->steps;
}

/* Returns the effect whose number follows "order:" in the name, or NULL. */
static struct pipeline_effect *find_effect(struct pipeliners *pipeliners, struct bytes name)
{
    static const char word[] = "order:";
    const uint8_t *at = name.size == 0 ? NULL : memmem(name.data, name.size, word, strlen(word));
    uint64_t number;
    if (at == NULL)
        return NULL;
    at += strlen(word);
    bool is_number = number_parse_u64(bytes_of(at, name.size - (size_t)(at - name.data)), &number);
    ASSERT(is_number && number < pipeliners->effect_count);
    return &pipeliners->effects[number];
}

void pipeliners_note_entry(struct cluster *cluster, uint32_t shard, const struct entry *entry)
{
    struct pipeliners *pipeliners = &cluster->pipeliners;
    struct bytes rows = entry_rows(entry);
    struct row row;
    struct row_key key;
    while (pipeliners->all != NULL && rows_next(&rows, &row) == ROWS_OK) {
        bool is_key = row_key_decode(row.key, &key) && key.kind == ROW_KIND_KEY;
        struct pipeline_effect *write = is_key ? find_effect(pipeliners, key.name) : NULL;
        if (write == NULL)
            continue;
        if (write->committed_step != 0)
            cluster_violation(cluster, "L8: the write %d of a pipeline is committed twice",
                              (int)(write - pipeliners->effects));
        write->committed_step = cluster->steps;
        write->shard = shard;
        write->index = entry->index;
    }
}

/* ---- sending a pipeline ---- */

static uint32_t add_effect(struct pipeliners *pipeliners, enum effect_kind kind)
{
    pipeliners->effects[pipeliners->effect_count] =
        (struct pipeline_effect){.round = pipeliners->round_count - 1, .kind = kind};
    return pipeliners->effect_count++;
}

static void expect_reply(struct pipeliner *pipeliner, uint32_t first, uint32_t end)
{
    ASSERT(pipeliner->due_count < REPLIES_MAX);
    pipeliner->due[pipeliner->due_count++] = (struct due_reply){.first = first, .end = end};
}

static void add_transaction(struct pipeliners *pipeliners, struct pipeliner *pipeliner, int tag,
                            struct buf *out)
{
    uint32_t message = add_effect(pipeliners, EFFECT_INNER_MESSAGE);
    buf_printf(out, "MULTI\r\nPUBLISH order:%u m\r\nSET {%d}order:%u 1\r\nEXEC\r\n", message, tag,
               add_effect(pipeliners, EFFECT_WRITE));
    for (int i = 0; i < 3; i++)
        expect_reply(pipeliner, message, message);
}

static enum request_kind draw_request(struct prng *prng, enum mixture mixture)
{
    static const enum request_kind kinds[] = {SEND_MUTED,   SEND_LARGE,  SEND_WRITE,
                                              SEND_WRITE,   SEND_MUTED,  SEND_PUBLISH,
                                              SEND_PUBLISH, SEND_SCRIPT, SEND_MULTI};
    static const size_t counts[] = {[MIX_ALL] = COUNT_OF(kinds), [MIX_WRITES] = 3, [MIX_MUTED] = 1};
    return kinds[prng_below(prng, counts[mixture])];
}

static void add_request(struct pipeliners *pipeliners, struct pipeliner *pipeliner,
                        enum request_kind kind, int tag, struct buf *out)
{
    uint32_t first = pipeliners->effect_count;
    switch (kind) {
    case SEND_MUTED:
        buf_printf(out, "CLIENT REPLY SKIP\r\nSET {%d}order:%u 1\r\n", tag,
                   add_effect(pipeliners, EFFECT_MUTED_WRITE));
        return;
    case SEND_WRITE:
        buf_printf(out, "SET {%d}order:%u 1\r\n", tag, add_effect(pipeliners, EFFECT_WRITE));
        break;
    case SEND_LARGE:
        buf_printf(out, "SETRANGE {%d}order:%u %d x\r\n", tag, add_effect(pipeliners, EFFECT_WRITE),
                   LARGE_VALUE_SIZE);
        break;
    case SEND_PUBLISH:
        buf_printf(out, "PUBLISH order:%u m\r\n", add_effect(pipeliners, EFFECT_PUBLISH));
        break;
    case SEND_SCRIPT:
        buf_printf(out, "EVAL \"return redis.call('PUBLISH', ARGV[1], 'm')\" 1 {%d} order:%u\r\n",
                   tag, add_effect(pipeliners, EFFECT_INNER_MESSAGE));
        break;
    case SEND_MULTI:
        add_transaction(pipeliners, pipeliner, tag, out);
        break;
    }
    expect_reply(pipeliner, first, pipeliners->effect_count);
}

/* Adds the last request. Returns false if the input ends instead. */
static bool add_end(struct pipeliners *pipeliners, struct pipeliner *pipeliner, struct buf *out)
{
    static const char *const ends[] = {"PING\r\n", "WAIT 9 1\r\n", "QUIT\r\n", NULL};
    uint64_t choice = prng_below(&pipeliners->prng, COUNT_OF(ends));
    pipeliner->awaits_close = choice >= 2;
    if (ends[choice] == NULL)
        return false;
    buf_append_string(out, ends[choice]);
    expect_reply(pipeliner, pipeliners->effect_count, pipeliners->effect_count);
    pipeliner->due[pipeliner->due_count - 1].is_wait = choice == 1;
    return true;
}

/* Another client keeps the open entry of a shard from closing. */
static void block_shard(struct pipeliner *pipeliner, int tag)
{
    struct buf line = {0};
    (void)server_client_read_output(pipeliner->blocker, &line);
    buf_clear(&line);
    buf_printf(&line, "EVAL \"redis.call('SET', KEYS[1], ('x'):rep(%d))\" 1 {%d}blocker\r\n",
               LARGE_VALUE_SIZE, tag);
    bool is_sent = server_client_add_input(pipeliner->blocker, buf_bytes(&line));
    (void)is_sent; /* The last script may still run. */
    buf_free(&line);
}

static void begin_round(struct cluster *cluster, int at)
{
    struct pipeliners *pipeliners = &cluster->pipeliners;
    struct pipeliner *pipeliner = &pipeliners->all[at];
    struct node *node = cluster->nodes[at].world.node;
    struct prng *prng = &pipeliners->prng;
    struct pipeline_round *round = &pipeliners->rounds[pipeliners->round_count++];
    *round = (struct pipeline_round){.first = pipeliners->effect_count,
                                     .begin_step = cluster->steps,
                                     .forwards = prng_chance(prng, MILLION / 4 * 3),
                                     .is_single = leader_is_single_node(node->exec)};
    pipeliner->round = round;
    pipeliner->due_count = pipeliner->reply_count = 0;
    pipeliner->client = server_client_new(node_server(node));
    if (!round->forwards)
        server_client_disable_forwarding(pipeliner->client);
    struct buf input = {0};
    int tag = (int)prng_below(prng, TAGS);
    static const enum mixture mixtures[] = {MIX_ALL, MIX_ALL, MIX_WRITES, MIX_MUTED};
    enum mixture mixture = mixtures[prng_below(prng, COUNT_OF(mixtures))];
    bool has_one_tag = mixture == MIX_MUTED || prng_chance(prng, MILLION / 5);
    for (uint64_t i = 0, count = prng_between(prng, 1, REQUESTS_MAX); i < count; i++) {
        enum request_kind kind = draw_request(prng, mixture);
        add_request(pipeliners, pipeliner, kind,
                    i == 0 || has_one_tag ? tag : (int)prng_below(prng, TAGS), &input);
    }
    round->end = pipeliners->effect_count;
    bool has_last_request = add_end(pipeliners, pipeliner, &input);
    bool is_sent = server_client_add_input(pipeliner->client, buf_bytes(&input));
    ASSERT(is_sent);
    if (!has_last_request)
        server_client_end_input(pipeliner->client);
    cluster_trace(cluster, "node %d: pipeline%s: %.*s", at + 1,
                  round->forwards ? "" : " without forwarding", (int)input.size,
                  (const char *)input.data);
    buf_free(&input);
    if (mixture == MIX_WRITES && prng_chance(prng, MILLION / 2))
        block_shard(pipeliner, tag);
    /* This bug needs a link that is slower than a commit at another node. */
    if (NODE_MUTANT(forwarded_requests_overtake_messages) && prng_chance(prng, MILLION / 4))
        wires_route(&cluster->wires, at, (at + 1) % cluster->node_count)->cut_until_us =
            cluster->now_us + 100000;
}

/* ---- replies ---- */

static bool is_write(const struct pipeline_effect *effect)
{
    return effect->kind == EFFECT_WRITE || effect->kind == EFFECT_MUTED_WRITE;
}

/* Checks the reply of WAIT, and its number if the round has written to one shard. Only in storms,
 * no node loses entries or leaves the cluster. */
static void judge_copies(struct cluster *cluster, const struct pipeline_round *round,
                         struct bytes reply)
{
    const struct pipeline_effect *last = NULL;
    int64_t others;
    if (!cluster->storm.is_drawn || cluster->pipeliners.disturbed_step >= round->begin_step ||
        !round->forwards || reply_is_busy(reply))
        return;
    if (!reply_starts(reply, ":") || !reply_take_count(&reply, &others))
        cluster_violation(cluster, "WAIT gets %.*s", (int)reply.size - 2, (const char *)reply.data);
    for (uint32_t i = round->first; i < round->end; i++) {
        const struct pipeline_effect *effect = &cluster->pipeliners.effects[i];
        if (effect->kind == EFFECT_INNER_MESSAGE ||
            (last != NULL && effect->index != 0 && effect->shard != last->shard))
            return;
        last = effect->index != 0 ? effect : last;
    }
    int64_t copies = 0;
    for (int i = 0; i < cluster->node_count && last != NULL; i++)
        copies += !cluster->nodes[i].is_running ||
                  shard_last_index(cluster_shard_at(cluster, i, last->shard)) >= last->index;
    if (last != NULL && others >= copies)
        cluster_violation(cluster, "WAIT reports %d other nodes, but only %d nodes have write %d",
                          (int)others, (int)copies, (int)(last - cluster->pipeliners.effects));
}

static enum effect_reply classify_reply(struct bytes reply)
{
    if (reply_starts(reply, "-CLUSTERDOWN ") || reply_starts(reply, "-INDETERMINATE ") ||
        reply_starts(reply, "-ABORTED ") || reply_starts(reply, "-TRYAGAIN "))
        return EFFECT_LACKED_LEADER;
    return reply_starts(reply, "-") ? EFFECT_REFUSED : EFFECT_DONE;
}

static void note_reply(struct cluster *cluster, struct pipeliner *pipeliner, struct bytes reply)
{
    struct pipeline_effect *effects = cluster->pipeliners.effects;
    if (pipeliner->reply_count == pipeliner->due_count)
        cluster_violation(cluster, "a pipeline gets too many replies");
    const struct due_reply *due = &pipeliner->due[pipeliner->reply_count++];
    cluster_trace(cluster, "pipeline: effects %u to %u: %.*s", due->first, due->end,
                  (int)reply.size - 2, (const char *)reply.data);
    for (uint32_t i = due->first; i < due->end; i++)
        effects[i].reply = classify_reply(reply);
    for (uint32_t i = pipeliner->round->first; i < due->end; i++) {
        if (effects[i].passed_step == 0)
            effects[i].passed_step = cluster->steps;
    }
    if (due->is_wait)
        judge_copies(cluster, pipeliner->round, reply);
}

static void end_round(struct cluster *cluster, struct pipeliner *pipeliner)
{
    pipeliner->round->has_refusals =
        cluster->pipeliners.refused_step >= pipeliner->round->begin_step;
    server_client_free(pipeliner->client);
    pipeliner->client = NULL;
    buf_free(&pipeliner->replies);
}

static void read_replies(struct cluster *cluster, struct pipeliner *pipeliner)
{
    size_t size;
    if (!server_client_is_closed(pipeliner->client))
        (void)server_client_read_output(pipeliner->client, &pipeliner->replies);
    while ((size = reply_size(buf_bytes(&pipeliner->replies))) > 0) {
        note_reply(cluster, pipeliner, bytes_of(pipeliner->replies.data, size));
        buf_consume(&pipeliner->replies, size);
    }
    pipeliner->round->is_closed = server_client_is_closed(pipeliner->client);
    if (pipeliner->round->is_closed ||
        (pipeliner->reply_count == pipeliner->due_count && !pipeliner->awaits_close))
        end_round(cluster, pipeliner);
}

/* ---- the subscriber ---- */

/* The channel of a message or an event contains the number of its effect. */
static void judge_message(struct cluster *cluster, int node, struct bytes message)
{
    struct pipeliners *pipeliners = &cluster->pipeliners;
    struct bytes kind, pattern, channel;
    int64_t count;
    if (!reply_take_count(&message, &count) || count != 4 || !reply_take_bulk(&message, &kind) ||
        !reply_take_bulk(&message, &pattern) || !reply_take_bulk(&message, &channel))
        return;
    struct pipeline_effect *effect = find_effect(pipeliners, channel);
    struct pipeline_round *round = &pipeliners->rounds[effect->round];
    uint32_t number = (uint32_t)(effect - pipeliners->effects);
    /* While writes are refused, no log entry records that a script has published. */
    bool may_repeat = effect->kind == EFFECT_INNER_MESSAGE && pipeliners->had_refused_writes;
    if ((effect->receivers >> node & 1) != 0 && !may_repeat)
        cluster_violation(cluster, "node %d receives effect %u twice", node + 1, number);
    if (number + 1 < round->received[node] && pipeliners->disturbed_step < round->begin_step)
        cluster_violation(cluster, "node %d receives effect %u after effect %u", node + 1, number,
                          round->received[node] - 1);
    round->received[node] = number + 1;
    effect->receivers |= 1U << node;
    if (effect->delivered_step == 0)
        effect->delivered_step = cluster->steps;
}

static void step_subscriber(struct cluster *cluster, int node)
{
    struct pipeliner *pipeliner = &cluster->pipeliners.all[node];
    size_t size;
    if (pipeliner->subscriber == NULL) {
        struct server *server = node_server(cluster->nodes[node].world.node);
        pipeliner->subscriber = server_client_new(server);
        pipeliner->blocker = server_client_new(server);
        bool is_sent = server_client_add_input(pipeliner->subscriber,
                                               BYTES_LITERAL("PSUBSCRIBE *order:*\r\n"));
        ASSERT(is_sent);
    }
    (void)server_client_read_output(pipeliner->subscriber, &pipeliner->messages);
    while ((size = reply_size(buf_bytes(&pipeliner->messages))) > 0) {
        pipeliner->is_subscribed |= pipeliner->messages.data[0] == '*';
        judge_message(cluster, node, bytes_of(pipeliner->messages.data, size));
        buf_consume(&pipeliner->messages, size);
    }
}

/* ---- steps ---- */

void pipeliner_hang_up(struct cluster *cluster, int node)
{
    if (cluster->pipeliners.all == NULL || cluster->pipeliners.all[node].subscriber == NULL)
        return;
    struct pipeliner *pipeliner = &cluster->pipeliners.all[node];
    note_refusals(cluster, node);
    if (pipeliner->client != NULL) {
        pipeliner->round->is_cut = true;
        end_round(cluster, pipeliner);
    }
    server_client_free(pipeliner->subscriber);
    server_client_free(pipeliner->blocker);
    buf_free(&pipeliner->messages);
    *pipeliner = (struct pipeliner){0};
}

/* Returns whether a write of the round is applied, and an earlier one is not. */
static bool has_overtaken_write(const struct pipeliners *pipeliners,
                                const struct pipeline_round *round)
{
    bool is_one_missing = false;
    for (uint32_t i = round->first; i < round->end; i++) {
        const struct pipeline_effect *effect = &pipeliners->effects[i];
        if (is_one_missing && effect->committed_step != 0)
            return true;
        is_one_missing |= is_write(effect) && effect->committed_step == 0;
    }
    return false;
}

static void step_pipeliner(struct cluster *cluster, int node)
{
    struct pipeliners *pipeliners = &cluster->pipeliners;
    struct pipeliner *pipeliner = &pipeliners->all[node];
    /* Outside of storms, the node may have been removed from the cluster. */
    if (cluster->is_quiet && (pipeliner->client == NULL || !cluster->storm.is_drawn)) {
        pipeliner_hang_up(cluster, node);
        return;
    }
    step_subscriber(cluster, node);
    if (pipeliner->client != NULL)
        pipeliner->round->is_single |= leader_is_single_node(cluster->nodes[node].world.node->exec);
    if (pipeliner->client != NULL)
        read_replies(cluster, pipeliner);
    else if (pipeliner->is_subscribed &&
             pipeliners->effect_count + 2 * REQUESTS_MAX <= EFFECTS_MAX &&
             prng_chance(&pipeliners->prng, ROUNDS_PER_MILLION))
        begin_round(cluster, node);
    /* A single node must have both writes after a crash. Random crashes rarely hit this moment. */
    if (cluster->node_count == 1 && pipeliner->client != NULL &&
        has_overtaken_write(pipeliners, pipeliner->round))
        cluster_crash(cluster, node, true);
}

void pipeliners_step(struct cluster *cluster)
{
    for (int i = 0; i < cluster->node_count && cluster->pipeliners.all != NULL; i++) {
        if (cluster->nodes[i].is_running) {
            note_refusals(cluster, i);
            note_disturbances(cluster, i);
        }
    }
    for (int i = 0; i < cluster->node_count && cluster->pipeliners.all != NULL; i++) {
        if (cluster->nodes[i].is_running)
            step_pipeliner(cluster, i);
    }
}

bool pipeliners_are_idle(const struct cluster *cluster)
{
    for (int i = 0; i < cluster->node_count && cluster->pipeliners.all != NULL; i++) {
        if (cluster->pipeliners.all[i].client != NULL)
            return false;
    }
    return true;
}

/* ---- the final check ---- */

/* Returns whether the write may be missing or late: the client has received an error, or the server
 * may have had a reason for one. */
static bool may_have_failed(const struct cluster *cluster, const struct pipeline_round *round,
                            const struct pipeline_effect *write)
{
    if (write->reply != EFFECT_UNANSWERED)
        return write->reply != EFFECT_DONE;
    /* The requests of a node that has crashed may reach their leader later. */
    bool may_be_refused =
        round->has_refusals || (round->is_cut && cluster->node_count > 1 &&
                                cluster->pipeliners.refused_step >= round->begin_step);
    bool has_leaders = (cluster->storm.is_drawn && round->forwards) || cluster->node_count == 1;
    return (may_be_refused && write->committed_step == 0) ||
           (write->kind != EFFECT_MUTED_WRITE && !has_leaders);
}

static void require_commit(struct cluster *cluster, uint32_t write, uint64_t step, const char *what,
                           uint32_t later)
{
    uint64_t committed = cluster->pipeliners.effects[write].committed_step;
    if (step != 0 && (committed == 0 || committed > step))
        cluster_violation(cluster, "effect %u of a pipeline is %s %s write %u is committed", later,
                          what, committed == 0 ? "although never" : "before", write);
}

static void check_later_effect(struct cluster *cluster, const struct pipeline_round *round,
                               uint32_t write, uint32_t number)
{
    const struct pipeline_effect *later = &cluster->pipeliners.effects[number];
    bool is_committed = cluster->pipeliners.effects[write].committed_step != 0;
    /* Without forwarding, requests for shards do not wait for the result of a lost write. */
    if (round->forwards || later->kind == EFFECT_PUBLISH || is_committed)
        require_commit(cluster, write, later->delivered_step, "delivered", number);
    /* A single node commits both writes together, but may apply them in any order. */
    if (later->committed_step != 0 && (round->forwards || cluster->node_count == 1))
        require_commit(cluster, write, round->is_single ? UINT64_MAX : later->committed_step,
                       "committed", number);
}

static void check_write(struct cluster *cluster, const struct pipeline_round *round,
                        uint32_t number)
{
    const struct pipeline_effect *effects = cluster->pipeliners.effects, *write = &effects[number];
    for (uint32_t i = number + 1; i < round->end && write->reply == EFFECT_LACKED_LEADER; i++) {
        if (effects[i].kind == EFFECT_PUBLISH && effects[i].delivered_step != 0)
            cluster_violation(cluster, "L1: message %u is delivered although write %u has failed",
                              i, number);
    }
    if (may_have_failed(cluster, round, write))
        return;
    require_commit(cluster, number, write->passed_step, "answered", number);
    require_commit(cluster, number, write->delivered_step, "delivered", number);
    if (round->is_closed && round->forwards && cluster->storm.is_drawn)
        require_commit(cluster, number, UINT64_MAX, "closed", number);
    for (uint32_t i = number + 1; i < round->end; i++)
        check_later_effect(cluster, round, number, i);
}

void pipeliners_check(struct cluster *cluster)
{
    const struct pipeliners *pipeliners = &cluster->pipeliners;
    for (uint32_t i = 0; i < pipeliners->effect_count; i++) {
        const struct pipeline_effect *effect = &pipeliners->effects[i];
        if (is_write(effect))
            check_write(cluster, &pipeliners->rounds[effect->round], i);
    }
}
