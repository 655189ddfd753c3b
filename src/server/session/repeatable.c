#include "server/session/repeatable.h"

#include "base/util/mutants.h"
#include "exec/request/route.h"
#include "exec/state/leader.h"

/* Arguments of at least this size are not copied when the request is kept. */
enum { COPIED_MAX = 256 * 1024 };

void repeatable_order_after_writes(struct session *session)
{
    struct exec_gate gate;
    struct request *request = session->request;
    const struct exec_gate *own =
        request->result.gate_count == 0 ? NULL : &request->result.gates[0];
    uint32_t shard = own == NULL ? 0 : own->shard;
    if (!output_is_gated(&session->output) || request->result.gate_count > 1 ||
        (own == NULL && !route_find_shard(session->sessions->exec, request, &shard)) ||
        !output_find_gate(&session->output, shard, &gate))
        return;
    if (own != NULL && (own->term != gate.term || own->index >= gate.index))
        return;
    gate.is_read = true;
    request_set_gate(request, gate);
}

/* Returns the buffer with the arguments of a large request if it has nothing else. Copying such a
 * request would stop the loop, and take the same memory again. */
static struct buf *find_large_arguments(struct session *session, size_t size, struct buf *taken)
{
    const struct request *request = session->request;
    if (request->queue != NULL)
        return session->transaction->bytes.size >= COPIED_MAX ? &session->transaction->bytes : NULL;
    const struct front_end_functions *front_end = session->front_end->functions;
    bool is_taken = size >= COPIED_MAX && front_end->take_arguments != NULL &&
                    front_end->take_arguments(session, taken);
    return is_taken ? taken : NULL;
}

/* Returns whether a transaction has executed a command such as CLIENT KILL or CONFIG SET. Its
 * effect is not lost with the log entry, and another node must not execute the command again. */
static bool has_changed_this_node(const struct request *request)
{
    for (int i = 0; request->queue != NULL && i < request->queue_count; i++) {
        const struct command *command = request->queue[i].command;
        if ((command->runs & RUN_LOCAL) != 0 && (command->flags & CMD_ADMIN) != 0)
            return true;
    }
    return false;
}

void repeatable_keep_request(struct repeatable *repeatable, struct session *session, int database,
                             size_t size)
{
    const struct request *request = session->request;
    const struct exec_gate *gate = &request->result.gates[0];
    ASSERT(session_is_forwarded(session) && request->result.gate_count > 0);
    /* FORWARD_HAS_WATCHES without a number: EXEC replies nil, because nobody knows whether the
     * watched keys have changed. */
    bool has_watches = request->queue != NULL &&
                       (request->watches != NULL || request->block_state.size > 0) &&
                       !NODE_MUTANT(lost_transactions_ignore_watches);
    /* A write that has changed nothing can have an effect when it is executed again. */
    bool is_sent_once = has_changed_this_node(request);
    bool only_reads = gate->is_read && !is_sent_once &&
                      route_request_only_reads(session->sessions->exec, request);
    uint8_t flags = (uint8_t)((only_reads ? FORWARD_IS_READ : 0) |
                              (request->queue != NULL ? FORWARD_IS_TRANSACTION : 0) |
                              (request->keeps_access ? FORWARD_KEEPS_ACCESS : 0) |
                              (session->login.is_authenticated ? 0 : FORWARD_HAS_NO_LOGIN) |
                              (has_watches ? FORWARD_HAS_WATCHES : 0) |
                              (is_sent_once ? FORWARD_IS_SENT_ONCE : 0));
    struct buf taken = {0};
    struct kept_options options = {.database = database,
                                   .arrived_us = session->arrived_us,
                                   .shard = gate->shard,
                                   .flags = flags,
                                   .user = &session->login.user->name,
                                   .arguments = find_large_arguments(session, size, &taken)};
    kept_requests_add(&session->output.kept, request, &options);
    output_separate_next_reply(&session->output, (request->command->flags & CMD_BLOCKING) != 0);
    /* A request may end after a loss. The earlier replies must then still hold later requests. */
    if (!output_is_gated(&session->output))
        repeatable->lost_leaderships = leader_count_losses(session->sessions->exec);
}

bool repeatable_has_lost_leadership(const struct repeatable *repeatable,
                                    const struct session *session)
{
    return repeatable->lost_leaderships != leader_count_losses(session->sessions->exec);
}
