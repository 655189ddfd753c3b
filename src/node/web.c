/* Connects http-port to the node, and decides what /ready reports. The reasons include those
 * of `quoin-admin status --ready`. Anyone may read them, so they name no address, path or key. */
#include "node/internal.h"

static bool is_stopping(void *context)
{
    const struct node *node = context;
    return stopping_phase(node->stopping) != STOPPING_NOT_YET;
}

static void explain_unreadiness(void *context, struct buf *out)
{
    const struct node *node = context;
    if (is_stopping(context))
        buf_append_string(out, "this node is stopping\n");
    observe_explain_unreadiness(node->observe, out);
    if (out->size == 0 && !startup_is_ready(node->startup))
        buf_append_string(out, "this node is replaying its log\n");
}

void node_attach_ports(struct node *node)
{
    struct web_node parts = {.server = node->server,
                             .metrics = node->metrics,
                             .explain_unreadiness = explain_unreadiness,
                             .is_stopping = is_stopping,
                             .context = node};
    ports_attach(node->ports, &parts, node->loop, NODE_SOURCE_PORT);
}
