#include "node/read_index.h"

#include "base/codec/fields.h"
#include "base/util/mem.h"
#include "exec/replica/freshness_rounds.h"
#include "raft/group/active_set.h"
#include "raft/health/health.h"

enum { REQUESTS_MAX = 4096 }; /* Further requests get no useful answer. */

struct read_index {
    struct read_index_options options;
    struct buf requests;      /* struct read_index_request */
    struct shard_set cut_off; /* the shards to whose leader this node has no contact */
};

/* A request that waits for a heartbeat round, or until the turn has its log time. */
struct read_index_request {
    struct rpc_message request; /* without its payload */
    uint32_t shard;
    uint64_t number;                     /* ReadIndex round of the replica */
    uint64_t heartbeat_round, lead_term; /* confirms that this node leads */
};

static void send_answer(struct read_index *reads, const struct read_index_request *pending,
                        uint64_t commit)
{
    struct buf answer = {0};
    put_u32(&answer, pending->shard);
    put_u64(&answer, pending->number);
    put_u64(&answer, commit);
    put_u64(&answer, commit == 0 ? 0 : freshness_log_time_us(reads->options.exec, pending->shard));
    rpc_answer(reads->options.rpc, &pending->request, buf_bytes(&answer));
    buf_free(&answer);
}

static void handle_request(struct read_index *reads, const struct rpc_message *request)
{
    struct fields fields = fields_of(request->payload);
    struct read_index_request pending = {
        .request = {.node = request->node, .id = request->id, .kind = request->kind}};
    pending.shard = read_u32(&fields);
    pending.number = read_u64(&fields);
    if (!fields_are_complete(&fields) || pending.shard >= reads->options.replicas->shard_count) {
        send_answer(reads, &pending, 0);
        return;
    }
    struct shard *shard = replicas_get(reads->options.replicas, pending.shard);
    struct raft_read read =
        shard_confirm_read(shard, reads->options.now->boot_us, reads->options.config->read_lease);
    if (read.verdict == RAFT_READ_NOT_LEADER ||
        reads->requests.size >= REQUESTS_MAX * sizeof(pending)) {
        send_answer(reads, &pending, 0);
    } else {
        pending.heartbeat_round = read.verdict == RAFT_READ_NOW ? 0 : read.round;
        pending.lead_term = shard_lead_term(shard);
        buf_append(&reads->requests, bytes_of(&pending, sizeof(pending)));
    }
}

/* Answers the request if a heartbeat round has confirmed the leadership, or if it was lost. */
static bool try_to_answer(struct read_index *reads, const struct read_index_request *pending)
{
    struct shard *shard = replicas_get(reads->options.replicas, pending->shard);
    bool is_lost = shard_lead_term(shard) != pending->lead_term;
    if (!is_lost && shard_confirmed_read_round(shard) < pending->heartbeat_round)
        return false;
    send_answer(reads, pending, is_lost ? 0 : shard_commit_index(shard));
    /* Otherwise the replica could apply the entries only after the next heartbeat. */
    if (!is_lost)
        shard_announce_new_commit(shard, reads->options.now->boot_us);
    return true;
}

static void answer_requests(struct read_index *reads)
{
    struct buf *all = &reads->requests;
    size_t kept = 0;
    for (size_t at = 0; at < all->size; at += sizeof(struct read_index_request)) {
        struct read_index_request pending;
        memcpy(&pending, all->data + at, sizeof(pending));
        if (try_to_answer(reads, &pending))
            continue;
        memcpy(all->data + kept, &pending, sizeof(pending));
        kept += sizeof(pending);
    }
    all->size = kept;
}

/* The pause between unanswered rounds grows to seconds. It must end with the partition, because
 * this node distrusts its users until a round has succeeded. */
static void watch_contact(struct read_index *reads, uint32_t id, uint64_t leader)
{
    if (!health_is_in_contact(reads->options.health, leader)) {
        shard_set_add(&reads->cut_off, id);
    } else if (shard_set_has(&reads->cut_off, id)) {
        shard_set_remove(&reads->cut_off, id);
        freshness_restart_rounds(reads->options.exec, id);
    }
}

static void send_request(struct read_index *reads, uint32_t id)
{
    uint64_t leader = shard_leader(replicas_get(reads->options.replicas, id));
    if (leader == 0 || leader == reads->options.node_id)
        return;
    watch_contact(reads, id, leader);
    uint64_t round = freshness_begin_round(reads->options.exec, id, leader);
    if (round == 0)
        return;
    struct buf request = {0};
    put_u32(&request, id);
    put_u64(&request, round);
    /* exec/ begins another round if there is no answer. */
    (void)rpc_send(reads->options.rpc, leader, RPC_READ_INDEX, buf_bytes(&request));
    buf_free(&request);
}

void read_index_exchange(struct read_index *reads)
{
    answer_requests(reads);
    ACTIVE_SET_FOR_EACH(reads->options.replicas, id)
        send_request(reads, id);
}

static enum rpc_outcome receive_request(void *reads, const struct rpc_message *request,
                                        struct buf *answer)
{
    (void)answer;
    handle_request(reads, request);
    return RPC_DEFERRED;
}

static void receive_answer(void *ctx, const struct rpc_message *answer)
{
    struct read_index *reads = ctx;
    struct fields fields = fields_of(answer->payload);
    uint32_t shard = read_u32(&fields);
    uint64_t round = read_u64(&fields), commit = read_u64(&fields), time_us = read_u64(&fields);
    if (fields_are_complete(&fields) && shard < reads->options.replicas->shard_count &&
        commit > 0 && time_us <= INT64_MAX)
        freshness_end_round(reads->options.exec, shard, round, commit, time_us);
}

struct read_index *read_index_new(const struct read_index_options *options)
{
    static const struct rpc_handler handler = {
        .name = "ReadIndex", .on_request = receive_request, .on_answer = receive_answer};
    struct read_index *reads = mem_zero(sizeof(*reads));
    reads->options = *options;
    rpc_register(options->rpc, RPC_READ_INDEX, &handler, reads);
    return reads;
}

void read_index_free(struct read_index *reads)
{
    if (reads == NULL)
        return;
    buf_free(&reads->requests);
    mem_free(reads);
}
