#include "router/forward/links.h"

#include "base/util/mem.h"

struct forward_links {
    struct forward_links_options options;
};

/* Handles the messages of a batch. Returns false if the sender has violated the format. */
static bool receive_batch(const struct forward_links_options *own, uint64_t from,
                          struct bytes batch)
{
    struct forward_message message;
    enum transport_result result;
    while ((result = transport_receive(own->transport, from, &batch, &message)) ==
           TRANSPORT_MESSAGE) {
        if (!origin_receive(own->origin, from, &message) &&
            !forward_server_receive(own->forward_server, from, &message))
            return false;
    }
    return result == TRANSPORT_END;
}

static void confirm_batch(const struct forward_links_options *own, uint64_t node, size_t size)
{
    transport_confirm_batch(own->transport, node, size);
    forward_server_retry_stalled_clients(own->forward_server);
}

static enum rpc_outcome handle_request(void *ctx, const struct rpc_message *request,
                                       struct buf *answer)
{
    (void)answer;
    return receive_batch(ctx, request->node, request->payload) ? RPC_ANSWERED : RPC_MALFORMED;
}

static void handle_answer(void *ctx, const struct rpc_message *answer)
{
    confirm_batch(ctx, answer->node, answer->id.size);
}

/* The batches of a lost link are lost as well. The origins on both sides then begin a new epoch. */
static void handle_link(void *ctx, uint64_t node, bool is_up)
{
    const struct forward_links_options *own = ctx;
    if (is_up) {
        bool is_open = transport_open_link(own->transport, node);
        ASSERT(is_open); /* TRANSPORT_NODES is larger than RPC_NODES_MAX */
    } else {
        transport_close_link(own->transport, node);
        forward_server_handle_link_down(own->forward_server, node);
    }
    origin_handle_link(own->origin, node, is_up);
}

struct forward_links *forward_links_new(const struct forward_links_options *options)
{
    static const struct rpc_handler handler = {.name = "Forwarding",
                                               .on_request = handle_request,
                                               .on_answer = handle_answer,
                                               .on_link = handle_link};
    struct forward_links *links = mem_zero(sizeof(*links));
    links->options = *options;
    handle_link(&links->options, options->node, true);
    rpc_register(options->rpc, RPC_FORWARD, &handler, &links->options);
    return links;
}

void forward_links_free(struct forward_links *links)
{
    mem_free(links);
}

void forward_links_send(struct forward_links *links)
{
    const struct forward_links_options *own = &links->options;
    for (struct buf batch = {0}; transport_next_batch(own->transport, own->node, &batch);
         buf_free(&batch)) {
        bool is_valid = receive_batch(own, own->node, buf_bytes(&batch));
        ASSERT(is_valid);
        confirm_batch(own, own->node, batch.size);
    }
    for (size_t i = 0; i < rpc_node_count(own->rpc); i++)
        transport_send_batches(own->transport, own->rpc, rpc_node_at(own->rpc, i));
}
