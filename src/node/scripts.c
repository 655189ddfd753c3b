/* Sends the scripts that this node wants to store to the leader of the first shard, and receives
 * those of other nodes (exec/records/script_changes.h). Also exchanges SCRIPT KILL and FUNCTION
 * KILL. */
#include "exec/records/script_changes.h"
#include "node/internal.h"

/* If the request cannot be sent now, exec/ repeats the message later. */
static bool send_message(void *context, uint64_t leader, struct bytes message)
{
    const struct node *node = context;
    struct peers_request_id id;
    ASSERT(leader != 0 && leader != node->identity.node_id && message.size > 0);
    return peers_send_request(node->peers, leader, PEERS_REQUEST_SCRIPT, message, &id) == PEERS_OK;
}

void node_send_script_changes(struct node *node)
{
    uint64_t leader = shard_leader(node->shards[0]);
    if (node->peers != NULL && leader != 0 && leader != node->identity.node_id)
        exec_send_script_changes(node->exec, leader, send_message, node);
}

void node_handle_script_change(struct node *node, const struct peers_input *input)
{
    ASSERT(input->kind == PEERS_IN_REQUEST && input->request.kind == PEERS_REQUEST_SCRIPT);
    struct buf answer = {0};
    exec_receive_script_message(node->exec, input->request.payload, &answer);
    ASSERT(answer.size > 0); /* The sender finds its change by the number in the answer. */
    (void)peers_send_answer(node->peers, input->node, input->request.id, input->request.kind,
                            buf_bytes(&answer));
    buf_free(&answer);
}

static bool send_kill(void *context, uint64_t to, struct bytes message)
{
    const struct node *node = context;
    struct peers_request_id id;
    return peers_send_request(node->peers, to, PEERS_REQUEST_KILL, message, &id) == PEERS_OK;
}

void node_connect_kills(struct node *node)
{
    if (node->peers != NULL)
        server_register_kill_sender(node->server, send_kill, node);
}

void node_handle_kill(struct node *node, const struct peers_input *input)
{
    ASSERT(input->kind == PEERS_IN_REQUEST && input->request.kind == PEERS_REQUEST_KILL);
    struct buf answer = {0};
    server_receive_kill(node->server, input->request.payload, &answer);
    (void)peers_send_answer(node->peers, input->node, input->request.id, input->request.kind,
                            buf_bytes(&answer));
    buf_free(&answer);
}
