/* Reports delays to the latency monitor that do not come from commands: waits for the disk, expiry,
 * and paging out. */
#include "exec/state/counters.h"
#include "node/internal.h"

/* Replies wait for a sync only with `appendfsync always`. In the other modes a slow sync delays
 * nobody. */
void node_record_log_sync(struct node *node)
{
    uint64_t sync_us = wal_counters(node->wal).sync_us;
    ASSERT(sync_us >= node->timings.log_sync_us);
    if (wal_sync_mode(node->wal) == WAL_SYNC_ALWAYS)
        server_record_delay(node->server, LATENCY_LOG_SYNC, sync_us - node->timings.log_sync_us);
    node->timings.log_sync_us = sync_us;
}

void node_record_delays(struct node *node)
{
    struct exec_delays delays = counters_take_delays(node->exec);
    server_record_delay(node->server, LATENCY_EXPIRY, delays.expiry_us);
    server_record_delay(node->server, LATENCY_PAGE_OUT, delays.page_out_us);
    server_record_delay(node->server, LATENCY_DISK_READ, delays.load_us);
}
