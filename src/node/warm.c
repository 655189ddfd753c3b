/* Connects exec/warm/ to the links and to the data directory, and calls it in each turn. */
#include "node/internal.h"

void node_open_warm(struct node *node)
{
    node->warm = warm_new(&(struct warm_options){
        .exec = node->exec,
        .rpc = peers_rpc(node->peers),
        .disk = node->directory.disk,
        .dir = node->config->dir,
        .worker = node->workers.export,
    });
}

/* The stop waits until no load is active, so no further ones may start. */
void node_continue_warm(struct node *node)
{
    if (stopping_phase(node->stopping) == STOPPING_NOT_YET)
        warm_continue(node->warm);
}
