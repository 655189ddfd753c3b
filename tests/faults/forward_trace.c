/* Records how forwarded requests travel between whole nodes. Each event is a line of JSON.
 * tla/trace converts the lines to behaviours, which the TLA+ model Forwarding must allow.
 *
 *   forward_trace SEED [MUTANT]   SEED: of a cluster in sim_node, which draws all faults from it
 *                                 MUTANT: a planted bug of base/util/mutants.h or
 *                                 router/forward/mutants.h
 *
 * Fields: h: id of the origin, r: random number of its process, l: id of the leader, s: shard,
 * t: term, ep: epoch, c: client, n: number of a request, i: log index
 *
 *   {"e":"open","h","r"}                  a node has started
 *   {"e":"add","h","s","c","n","read"}    the origin receives a request from a client
 *   {"e":"forget","h","c"}                the client has disconnected
 *   {"e":"enter","h","s","ep","t"}        the origin begins an epoch
 *   {"e":"leave","h","s"}                 the epoch has ended: no leader is known, or no link to it
 *   {"e":"welcome","h","r","s","ep","t","i"}
 *                                         the leader accepts the epoch; its log ends at index i
 *   {"e":"welcomed","h","s","ep"}         the origin receives this message
 *   {"e":"send","h","s","ep","n"}         the origin sends a request
 *   {"e":"receive","l","h","r","s","ep","n"}
 *                                         the leader receives the request
 *   {"e":"effect","l","h","r","s","n","t","i","with":[n,...]}
 *                                         the leader has executed the request. Its changes are in
 *                                         the entry at index i, together with earlier results
 *   {"e":"encode"}                        a helper encodes the entry of the preceding effect
 *   {"e":"propose","s","t","i"}           the leader appends such an entry to its log
 *   {"e":"none","l","h","r","s","n","t"}  the leader has executed a request without changes
 *   {"e":"apply","h","s","i","t","rows":[[h,r,n,flags],...]}
 *                                         a node applies an entry with these S rows (effect.h)
 *   {"e":"receipts","h","s","with":[[n,flags],...]}
 *                                         the origin receives the receipts that it has queried
 *   {"e":"drop","h","n","ep"}             the node has dropped its own request without an effect
 *   {"e":"end","h","n","by","ep","result"}
 *                                         The origin has the result of a request: "done", "no
 *                                         effect" or "unknown". It comes from an "answer" in this
 *                                         epoch, or the "home" has determined it
 *
 * The linker redirects calls between two source files to the functions __wrap_* in this file
 * (FORWARD_TRACE_CALLS in the Makefile). So the code of the server needs no hooks for this test. */
#include <stdio.h>
#include <string.h>

#include "../sim/node/cluster.h"
#include "base/util/number.h"
#include "exec/task/outcome.h"
#include "exec/state/effects.h"
#include "exec/state/gate.h"
#include "router/forward/effect.h"
#include "router/forward/origin_internal.h"
#include "router/forward/forward_server.h"
#include "trace/events.h"

enum { RUNNING_MAX = 4096 };

/* One node at a time runs, so the call that is under way belongs to one origin. */
static struct {
    struct {
        const struct transport *transport;
        const struct forward_server *forward_server;
        uint64_t terms[CLUSTER_SHARDS_MAX]; /* the terms in which it leads */
        uint64_t
            incarnations[CLUSTER_NODES_MAX]; /* the processes of the origins that have entered */
    } nodes[CLUSTER_NODES_MAX];
    struct {
        const struct forward_server_client *client;
        uint64_t number;
    } running[RUNNING_MAX]; /* requests that leaders execute */
    size_t running_count;
    const char *cause;     /* of the results that the origin finds */
    uint64_t epoch;        /* of the answer that the origin handles */
    uint64_t last_index;   /* of the leader that is accepting origins */
    uint64_t applied_term; /* of the entry that is being applied */
} trace = {.cause = "home"};

/* ---- nodes ---- */

REPLACED(struct origin *, origin_new, const struct origin_options *options)
{
    /* A node that has ended may have had the same address. */
    for (int i = 0; i < CLUSTER_NODES_MAX; i++) {
        if (trace.nodes[i].transport == options->transport)
            trace.nodes[i].transport = NULL;
    }
    trace.nodes[options->node - 1].transport = options->transport;
    tell("{'e':'open','h':%llu,'r':'%llu'}\n", U(options->node), U(options->incarnation));
    return __real_origin_new(options);
}

static int node_of_transport(const struct transport *transport)
{
    for (int i = 0; i < CLUSTER_NODES_MAX; i++) {
        if (trace.nodes[i].transport == transport)
            return i;
    }
    UNREACHABLE();
}

static int node_of_forward_server(const struct forward_server *forward_server)
{
    for (int i = 0; i < CLUSTER_NODES_MAX; i++) {
        if (trace.nodes[i].forward_server == forward_server)
            return i;
    }
    UNREACHABLE();
}

REPLACED(struct forward_server *, forward_server_new, struct transport *transport,
         uint32_t shard_count)
{
    struct forward_server *forward_server = __real_forward_server_new(transport, shard_count);
    int at = node_of_transport(transport);
    for (int i = 0; i < CLUSTER_NODES_MAX; i++) {
        if (trace.nodes[i].forward_server == forward_server)
            trace.nodes[i].forward_server = NULL;
    }
    trace.nodes[at].forward_server = forward_server;
    memset(trace.nodes[at].terms, 0, sizeof(trace.nodes[at].terms));
    return forward_server;
}

REPLACED(void, forward_server_set_leadership, struct forward_server *forward_server, uint32_t shard,
         uint64_t term)
{
    trace.nodes[node_of_forward_server(forward_server)].terms[shard] = term;
    __real_forward_server_set_leadership(forward_server, shard, term);
}

/* ---- messages ---- */

static void tell_message(const struct transport *transport, uint64_t node,
                         const struct forward_message *message)
{
    int at = node_of_transport(transport);
    if (message->kind == FORWARD_ENTER)
        tell("{'e':'enter','h':%d,'s':%u,'ep':%llu,'t':%llu}\n", at + 1, message->shard,
             U(message->epoch), U(message->term));
    if (message->kind == FORWARD_REQUEST)
        tell("{'e':'send','h':%d,'s':%u,'ep':%llu,'n':%llu}\n", at + 1, message->shard,
             U(message->epoch), U(message->number));
    if (message->kind == FORWARD_WELCOME)
        tell("{'e':'welcome','h':%llu,'r':'%llu','s':%u,'ep':%llu,'t':%llu,"
             "'i':%llu}\n",
             U(node), U(trace.nodes[at].incarnations[node - 1]), message->shard, U(message->epoch),
             U(trace.nodes[at].terms[message->shard]), U(trace.last_index));
}

REPLACED(bool, forward_server_welcome_origins, struct forward_server *forward_server,
         uint32_t shard, uint64_t last_index)
{
    trace.last_index = last_index;
    return __real_forward_server_welcome_origins(forward_server, shard, last_index);
}

/* Transactions over several shards have another transport, for messages of another kind. */
REPLACED(void, transport_send, struct transport *transport, uint64_t node, uint64_t client,
         const struct forward_message *message)
{
    if (message->kind == FORWARD_ENTER || message->kind == FORWARD_REQUEST ||
        message->kind == FORWARD_WELCOME)
        tell_message(transport, node, message);
    __real_transport_send(transport, node, client, message);
}

static void tell_receipts(const struct origin *origin, const struct forward_message *message)
{
    struct receipt receipt;
    const char *comma = "";
    tell("{'e':'receipts','h':%llu,'s':%u,'with':[", U(origin->options.node), message->shard);
    for (struct bytes rest = message->payload; receipt_next(&rest, &receipt); comma = ",")
        tell("%s[%llu,%u]", comma, U(receipt.number), receipt.value.data[0]);
    tell("]}\n");
}

REPLACED(bool, origin_receive, struct origin *origin, uint64_t node,
         const struct forward_message *message)
{
    const struct origin_shard *shard = &origin->shards[message->shard];
    bool is_present = shard->leader == node && shard->epoch == message->epoch;
    if (message->kind == FORWARD_RECEIPTS && is_present && shard->awaits_receipts)
        tell_receipts(origin, message);
    if (message->kind == FORWARD_WELCOME && is_present && !shard->is_entered)
        tell("{'e':'welcomed','h':%llu,'s':%u,'ep':%llu}\n", U(origin->options.node),
             message->shard, U(message->epoch));
    trace.cause = message->kind == FORWARD_ANSWER ? "answer" : "home";
    trace.epoch = message->epoch;
    bool is_known = __real_origin_receive(origin, node, message);
    trace.cause = "home";
    return is_known;
}

REPLACED(bool, forward_server_receive, struct forward_server *forward_server, uint64_t node,
         const struct forward_message *message)
{
    int leader = node_of_forward_server(forward_server);
    uint64_t *incarnation = &trace.nodes[leader].incarnations[node - 1];
    if (message->kind == FORWARD_ENTER)
        *incarnation = message->incarnation;
    if (message->kind == FORWARD_REQUEST)
        tell("{'e':'receive','l':%d,'h':%llu,'r':'%llu','s':%u,'ep':%llu,'n':%llu}\n", leader + 1,
             U(node), U(*incarnation), message->shard, U(message->epoch), U(message->number));
    return __real_forward_server_receive(forward_server, node, message);
}

/* ---- the origin ---- */

REPLACED(uint64_t, origin_send, struct origin *origin, uint32_t shard, uint64_t client,
         const struct forward_request *request)
{
    bool is_read = (request->flags & FORWARD_IS_READ) != 0;
    /* The number is known before the call, which may already send the request. */
    tell("{'e':'add','h':%llu,'s':%u,'c':%llu,'n':%llu,'read':%s}\n", U(origin->options.node),
         shard, U(client), U(origin->last_number + 1), is_read ? "true" : "false");
    return __real_origin_send(origin, shard, client, request);
}

REPLACED(void, origin_forget_client, struct origin *origin, uint64_t client)
{
    tell("{'e':'forget','h':%llu,'c':%llu}\n", U(origin->options.node), U(client));
    __real_origin_forget_client(origin, client);
}

/* Prints the shards whose epoch has ended without a next one. `had_epoch` is a set of shards. */
static void tell_left_shards(const struct origin *origin, uint32_t had_epoch)
{
    for (uint32_t id = 0; id < origin->options.shard_count; id++) {
        if ((had_epoch >> id & 1) != 0 && origin->shards[id].epoch == 0)
            tell("{'e':'leave','h':%llu,'s':%u}\n", U(origin->options.node), id);
    }
}

static uint32_t shards_with_epoch(const struct origin *origin)
{
    uint32_t shards = 0;
    for (uint32_t id = 0; id < origin->options.shard_count; id++)
        shards |= (uint32_t)(origin->shards[id].epoch != 0) << id;
    return shards;
}

REPLACED(void, origin_set_leader, struct origin *origin, uint32_t shard, uint64_t node,
         uint64_t term)
{
    uint32_t had_epoch = shards_with_epoch(origin);
    __real_origin_set_leader(origin, shard, node, term);
    tell_left_shards(origin, had_epoch);
}

REPLACED(void, origin_handle_link, struct origin *origin, uint64_t node, bool is_up)
{
    uint32_t had_epoch = shards_with_epoch(origin);
    __real_origin_handle_link(origin, node, is_up);
    tell_left_shards(origin, had_epoch);
}

REPLACED(void, origin_handle_dropped_requests, struct origin *origin, uint64_t node, uint64_t epoch,
         uint64_t client_id, uint64_t last_recorded)
{
    const struct origin_client *client = origin_find_client(origin, client_id);
    __real_origin_handle_dropped_requests(origin, node, epoch, client_id, last_recorded);
    if (client == NULL || node != origin->options.node)
        return;
    for (struct list *at = client->requests.next; at != &client->requests; at = at->next) {
        const struct origin_request *request = CONTAINER_OF(at, struct origin_request, by_client);
        if (request->epoch == epoch && !request->may_be_logged)
            tell("{'e':'drop','h':%llu,'n':%llu,'ep':%llu}\n", U(node), U(request->answer.number),
                 U(epoch));
    }
}

static void tell_end(const struct origin *origin, const struct origin_request *request,
                     const char *result)
{
    tell("{'e':'end','h':%llu,'n':%llu,'by':'%s','ep':%llu,'result':'%s'}\n",
         U(origin->options.node), U(request->answer.number), trace.cause, U(trace.epoch), result);
}

static const char *result_of(const struct origin_answer *answer)
{
    if (answer->index != 0)
        return "done";
    return bytes_start_with(answer->reply, BYTES_LITERAL("-INDETERMINATE")) ? "unknown"
                                                                            : "no effect";
}

REPLACED(void, origin_end_request, struct origin *origin, struct origin_request *request,
         const struct origin_answer *answer)
{
    if (!request->is_committed) /* see origin_store_result */
        tell_end(origin, request, result_of(answer));
    __real_origin_end_request(origin, request, answer);
}

REPLACED(void, origin_give_up_request, struct origin *origin, struct origin_request *request,
         enum origin_result result)
{
    tell_end(origin, request, result == ORIGIN_UNKNOWN ? "unknown" : "no effect");
    __real_origin_give_up_request(origin, request, result);
}

/* The result waits until the origin has applied its entry. In the model, the request ends now. */
REPLACED(void, origin_store_result, struct origin *origin, struct origin_request *request,
         const struct origin_answer *answer)
{
    tell_end(origin, request, result_of(answer));
    __real_origin_store_result(origin, request, answer);
}

REPLACED(void, gate_record_applied_term, struct exec_shard *es, const struct entry *entry)
{
    trace.applied_term = entry->term;
    __real_gate_record_applied_term(es, entry);
}

REPLACED(void, origin_apply_entry, struct origin *origin, uint32_t shard, uint64_t index,
         struct bytes rows)
{
    struct effect effect;
    struct bytes rest = rows;
    const char *comma = "";
    tell("{'e':'apply','h':%llu,'s':%u,'i':%llu,'t':%llu,'rows':[", U(origin->options.node), shard,
         U(index), U(trace.applied_term));
    for (; effect_next_row(&rest, &effect); comma = ",")
        tell("%s[%llu,'%llu',%llu,%u]", comma, U(effect.origin), U(effect.incarnation),
             U(effect.number), effect.flags);
    tell("]}\n");
    __real_origin_apply_entry(origin, shard, index, rows);
}

/* ---- the leader ---- */

/* Returns running_count if the client has no running request. */
static size_t find_running(const struct forward_server_client *client)
{
    size_t at = 0;
    while (at < trace.running_count && trace.running[at].client != client)
        at++;
    return at;
}

REPLACED(bool, forward_server_next_work, struct forward_server *forward_server,
         struct forward_server_work *work)
{
    bool has_work = __real_forward_server_next_work(forward_server, work);
    if (!has_work || work->is_unblock)
        return has_work;
    size_t at = find_running(work->client);
    ASSERT(at < RUNNING_MAX);
    trace.running[at].client = work->client;
    trace.running[at].number = work->number;
    trace.running_count += at == trace.running_count;
    return true;
}

REPLACED(void, forward_server_finish_request, struct forward_server *forward_server,
         struct forward_server_client *client, const struct forward_server_result *result)
{
    struct forward_server_identity from = forward_server_identity(client);
    int leader = node_of_forward_server(forward_server);
    size_t at = find_running(client);
    ASSERT(at < trace.running_count);
    if (!result->is_recorded)
        tell("{'e':'none','l':%d,'h':%llu,'r':'%llu','s':%u,'n':%llu,'t':%llu}\n", leader + 1,
             U(from.origin), U(from.incarnation), from.shard, U(trace.running[at].number),
             U(trace.nodes[leader].terms[from.shard]));
    trace.running[at] = trace.running[--trace.running_count];
    __real_forward_server_finish_request(forward_server, client, result);
}

/* Returns whether the open entry has changes of the request, so that it must also get its
 * result. */
static bool has_effect(const struct exec_shard *es, const struct request *request, uint64_t index)
{
    return request->origin != NULL && request_may_write(request) && es->cache->is_open &&
           index == es->cache->open_index && cache_has_changes(es->cache);
}

/* Prints the effect, and the earlier results that were added to the entry with it. */
static void tell_effect(const struct exec_shard *es, const struct request *request, size_t before)
{
    const struct exec_origin *origin = request->origin;
    struct bytes rows = bytes_of(es->effects.rows.data + before, es->effects.rows.size - before);
    struct effect effect;
    const char *comma = "";
    tell("{'e':'effect','l':%llu,'h':%llu,'r':'%llu','s':%u,'n':%llu,'t':%llu,'i':%llu,'with':[",
         U(es->exec->origin->options.node), U(origin->node), U(origin->incarnation), es->id,
         U(origin->number), U(es->leadership.term), U(es->cache->open_index));
    while (rows.size > 0 && effect_next_row(&rows, &effect)) {
        if ((effect.flags & EFFECT_IS_NONE) == 0)
            continue;
        tell("%s%llu", comma, U(effect.number));
        comma = ",";
    }
    tell("]}\n");
}

REPLACED(void, effects_record, struct exec_shard *es, struct request *request, uint64_t index,
         struct effect_facts facts)
{
    bool has_changed = has_effect(es, request, index);
    size_t before = es->effects.rows.size;
    __real_effects_record(es, request, index, facts);
    if (has_changed || es->effects.rows.size > before) /* Published messages are an effect, too. */
        tell_effect(es, request, before);
}

REPLACED(void, outcome_record_effect, struct task *task)
{
    struct exec_shard *es = task->shard;
    bool has_changed = has_effect(es, task->request, es->cache->open_index);
    size_t before = es->effects.rows.size;
    __real_outcome_record_effect(task);
    if (!has_changed && es->effects.rows.size == before)
        return;
    tell_effect(es, task->request, before);
    tell("{'e':'encode'}\n");
}

REPLACED(void, open_entry_propose, struct exec_shard *es, struct buf *payload)
{
    __real_open_entry_propose(es, payload);
    tell("{'e':'propose','s':%u,'t':%llu,'i':%llu}\n", es->id, U(es->leadership.term),
         U(shard_last_index(es->shard)));
}

/* ---- the program ---- */

int main(int argc, char **argv)
{
    uint64_t seed;
    if (argc < 2 || argc > 3 || !number_parse_u64(bytes_of_string(argv[1]), &seed) ||
        (argc == 3 && !trace_plant(argv[2]))) {
        fprintf(stderr, "usage: forward_trace SEED [MUTANT]\n");
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    cluster_run(seed, false, (struct cluster_kind){0});
    return 0;
}
