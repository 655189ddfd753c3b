/* A status contains only numbers that never decrease while a link exists. So a newer status
 * replaces all older ones, and nothing has to be queued for a link that is full. */
#include "exec/catalog/confirmation.h"

#include "base/codec/fields.h"
#include "base/util/mem.h"

struct status_message {
    uint64_t applied_index;
    uint64_t round;          /* the newest round of the sender */
    uint64_t answered_round; /* the newest round of the receiver that the sender has answered */
};

struct status_link {
    uint64_t node;
    struct status_message received, sent;
    bool has_received, is_sent;
    /* This node answers the round open_round of the other node when its write with the number
     * open_write has ended. Newer rounds wait meanwhile, so that each round is answered. */
    uint64_t open_round, open_write, answered_round;
    uint64_t late_index, late_round; /* The node is late until it has reported both. */
};

struct catalog_confirmation {
    struct rpc *rpc;
    struct status_link links[RPC_NODES_MAX];
    size_t link_count;
    uint64_t round;
};

struct catalog_confirmation *catalog_confirmation_new(void)
{
    return mem_zero(sizeof(struct catalog_confirmation));
}

void catalog_confirmation_free(struct catalog_confirmation *confirmation)
{
    mem_free(confirmation);
}

/* ---- for commands ---- */

static bool is_late(const struct status_link *link)
{
    return link->received.applied_index < link->late_index ||
           link->received.answered_round < link->late_round;
}

bool catalog_confirmation_is_applied(const struct catalog_confirmation *confirmation,
                                     uint64_t index, bool skips_late_nodes)
{
    for (size_t i = 0; i < confirmation->link_count; i++) {
        const struct status_link *link = &confirmation->links[i];
        if (link->received.applied_index < index && !(skips_late_nodes && is_late(link)))
            return false;
    }
    return true;
}

uint64_t catalog_confirmation_begin_round(struct catalog_confirmation *confirmation)
{
    return ++confirmation->round;
}

bool catalog_confirmation_is_answered(const struct catalog_confirmation *confirmation,
                                      uint64_t round, uint64_t *index)
{
    *index = 0;
    for (size_t i = 0; i < confirmation->link_count; i++) {
        const struct status_link *link = &confirmation->links[i];
        if (link->received.answered_round < round && !is_late(link))
            return false;
        if (link->received.applied_index > *index)
            *index = link->received.applied_index;
    }
    return true;
}

void catalog_confirmation_mark_late_nodes(struct catalog_confirmation *confirmation, uint64_t index,
                                          uint64_t round)
{
    for (size_t i = 0; i < confirmation->link_count; i++) {
        struct status_link *link = &confirmation->links[i];
        if (link->received.applied_index < index)
            link->late_index = index;
        if (link->received.answered_round < round)
            link->late_round = round;
    }
}

/* ---- the status of this node ---- */

static void answer_rounds(struct status_link *link, struct catalog_status status)
{
    if (status.ended_write >= link->open_write)
        link->answered_round = link->open_round;
    if (link->answered_round < link->open_round || link->received.round <= link->open_round)
        return;
    link->open_round = link->received.round;
    link->open_write = status.last_write;
    if (status.ended_write >= link->open_write)
        link->answered_round = link->open_round;
}

void catalog_confirmation_send(struct catalog_confirmation *confirmation,
                               struct catalog_status status)
{
    for (size_t i = 0; i < confirmation->link_count; i++) {
        struct status_link *link = &confirmation->links[i];
        answer_rounds(link, status);
        struct status_message next = {status.applied_index, confirmation->round,
                                      link->answered_round};
        if (link->is_sent && memcmp(&next, &link->sent, sizeof(next)) == 0)
            continue;
        struct buf message = {0};
        put_u64(&message, next.applied_index);
        put_u64(&message, next.round);
        put_u64(&message, next.answered_round);
        link->is_sent = rpc_send(confirmation->rpc, link->node, RPC_CATALOG, buf_bytes(&message));
        link->sent = next;
        buf_free(&message);
    }
}

/* ---- other nodes ---- */

static struct status_link *find_link(struct catalog_confirmation *confirmation, uint64_t node)
{
    for (size_t i = 0; i < confirmation->link_count; i++) {
        if (confirmation->links[i].node == node)
            return &confirmation->links[i];
    }
    return NULL;
}

static void handle_link(void *context, uint64_t node, bool is_up)
{
    struct catalog_confirmation *confirmation = context;
    struct status_link *old = find_link(confirmation, node);
    if (old != NULL)
        *old = confirmation->links[--confirmation->link_count];
    ASSERT(confirmation->link_count < COUNT_OF(confirmation->links));
    if (is_up)
        confirmation->links[confirmation->link_count++] = (struct status_link){.node = node};
}

static enum rpc_outcome receive_status(void *context, const struct rpc_message *request,
                                       struct buf *answer)
{
    (void)answer;
    struct fields fields = fields_of(request->payload);
    struct status_message status;
    status.applied_index = read_u64(&fields);
    status.round = read_u64(&fields);
    status.answered_round = read_u64(&fields);
    struct status_link *link = find_link(context, request->node);
    if (!fields_are_complete(&fields))
        return RPC_MALFORMED;
    if (link == NULL)
        return RPC_ANSWERED;
    /* While the other node was joining the cluster, it had no handler and ignored the status. */
    link->is_sent &= link->has_received;
    link->has_received = true;
    link->received = status;
    return RPC_ANSWERED;
}

void catalog_confirmation_connect(struct catalog_confirmation *confirmation, struct rpc *rpc)
{
    static const struct rpc_handler handler = {
        .name = "Records", .on_request = receive_status, .on_link = handle_link};
    confirmation->rpc = rpc;
    rpc_register(rpc, RPC_CATALOG, &handler, confirmation);
}
