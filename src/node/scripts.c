/* Sends the scripts that this node wants to store to the leader of the first shard, and receives
 * those of other nodes (exec/records/script_changes.h). */
#include "exec/records/script_changes.h"
#include "node/internal.h"

/* If the request cannot be sent now, exec/ repeats the message later. */
static bool send_message(void *context, uint64_t leader, struct bytes message)
{
    const struct node *node = context;
    ASSERT(leader != 0 && leader != node->identity.node_id && message.size > 0);
    return rpc_send(peers_rpc(node->peers), leader, RPC_SCRIPT, message);
}

void node_send_script_changes(struct node *node)
{
    uint64_t leader = shard_leader(node->shards[0]);
    if (node->peers != NULL && leader != 0 && leader != node->identity.node_id)
        exec_send_script_changes(node->exec, leader, send_message, node);
}

static enum rpc_outcome receive_change(void *exec, const struct rpc_message *request,
                                       struct buf *answer)
{
    exec_receive_script_message(exec, request->payload, answer);
    return RPC_ANSWERED;
}

static void receive_answer(void *exec, const struct rpc_message *answer)
{
    exec_receive_script_answer(exec, answer->payload);
}

void node_register_script_changes(struct node *node)
{
    static const struct rpc_handler handler = {
        .name = "Scripts", .on_request = receive_change, .on_answer = receive_answer};
    rpc_register(peers_rpc(node->peers), RPC_SCRIPT, &handler, node->exec);
}
