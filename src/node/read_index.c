/* Replicas ask their leader for its commit index (exec/state/freshness.h). The leader
 * answers only after it has confirmed its leadership (L9), by its lease or by a heartbeat round.
 * Otherwise a former leader could report an old index.
 *
 *   question   shard:le32 round:le64
 *   answer     shard:le32 round:le64 commit:le64; commit 0: this node does not lead the shard
 *
 * `round` is a time of the replica's clock, which the leader only returns.
 * A question without a useful answer is repeated by exec/ as a new round. */
#include "codec/fields.h"
#include "node/internal.h"

enum { QUESTIONS_MAX = 4096 }; /* Further questions get no useful answer. */

/* A question that waits for a heartbeat round. */
struct commit_question {
    struct rpc_message request; /* without its payload */
    uint32_t shard;
    uint64_t number;                     /* commit round of the replica */
    uint64_t heartbeat_round, lead_term; /* confirms that this node leads */
};

static void send_answer(struct node *node, const struct commit_question *question, uint64_t commit)
{
    struct buf answer = {0};
    put_u32(&answer, question->shard);
    put_u64(&answer, question->number);
    put_u64(&answer, commit);
    rpc_answer(peers_rpc(node->peers), &question->request, buf_bytes(&answer));
    buf_free(&answer);
}

static void handle_question(struct node *node, const struct rpc_message *request)
{
    struct fields fields = fields_of(request->payload);
    struct commit_question question = {
        .request = {.node = request->node, .id = request->id, .kind = request->kind}};
    question.shard = read_u32(&fields);
    question.number = read_u64(&fields);
    if (!fields_are_complete(&fields) || question.shard >= node->shard_count) {
        send_answer(node, &question, 0);
        return;
    }
    struct shard *shard = node->shards[question.shard];
    struct raft_read read = shard_confirm_read(shard, node->now.boot_us, node->config->read_lease);
    if (read.verdict == RAFT_READ_NOW) {
        send_answer(node, &question, shard_commit_index(shard));
        /* Otherwise the replica could apply the entries only after the next heartbeat. */
        shard_announce_new_commit(shard, node->now.boot_us);
    } else if (read.verdict == RAFT_READ_NOT_LEADER ||
               node->commit_questions.size >= QUESTIONS_MAX * sizeof(question)) {
        send_answer(node, &question, 0);
    } else {
        question.heartbeat_round = read.round;
        question.lead_term = shard_lead_term(shard);
        buf_append(&node->commit_questions, bytes_of(&question, sizeof(question)));
    }
}

/* Answers the question if a heartbeat round has confirmed the leadership, or if it was lost. */
static bool try_to_answer(struct node *node, const struct commit_question *question)
{
    struct shard *shard = node->shards[question->shard];
    bool is_lost = shard_lead_term(shard) != question->lead_term;
    if (!is_lost && shard_confirmed_read_round(shard) < question->heartbeat_round)
        return false;
    send_answer(node, question, is_lost ? 0 : shard_commit_index(shard));
    return true;
}

static void answer_questions(struct node *node)
{
    struct buf *all = &node->commit_questions;
    size_t kept = 0;
    for (size_t at = 0; at < all->size; at += sizeof(struct commit_question)) {
        struct commit_question question;
        memcpy(&question, all->data + at, sizeof(question));
        if (try_to_answer(node, &question))
            continue;
        memcpy(all->data + kept, &question, sizeof(question));
        kept += sizeof(question);
    }
    all->size = kept;
}

static void send_question(struct node *node, uint32_t id)
{
    uint64_t leader = shard_leader(node->shards[id]);
    if (leader == 0 || leader == node->identity.node_id)
        return;
    uint64_t round = exec_begin_commit_round(node->exec, id, leader);
    if (round == 0)
        return;
    struct buf question = {0};
    put_u32(&question, id);
    put_u64(&question, round);
    /* exec/ begins another round if there is no answer. */
    (void)rpc_send(peers_rpc(node->peers), leader, RPC_READ_INDEX, buf_bytes(&question));
    buf_free(&question);
}

void node_exchange_commit_indexes(struct node *node)
{
    if (node->peers == NULL)
        return;
    answer_questions(node);
    for (uint32_t id = 0; id < node->shard_count; id++)
        send_question(node, id);
}

static enum rpc_outcome receive_question(void *node, const struct rpc_message *request,
                                         struct buf *answer)
{
    (void)answer;
    handle_question(node, request);
    return RPC_DEFERRED;
}

static void receive_answer(void *ctx, const struct rpc_message *answer)
{
    struct node *node = ctx;
    struct fields fields = fields_of(answer->payload);
    uint32_t shard = read_u32(&fields);
    uint64_t round = read_u64(&fields), commit = read_u64(&fields);
    if (fields_are_complete(&fields) && shard < node->shard_count && commit > 0)
        exec_end_commit_round(node->exec, shard, round, commit);
}

void node_register_read_index(struct node *node)
{
    static const struct rpc_handler handler = {
        .name = "ReadIndex", .on_request = receive_question, .on_answer = receive_answer};
    rpc_register(peers_rpc(node->peers), RPC_READ_INDEX, &handler, node);
}
