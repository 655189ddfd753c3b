/* Reports to the server how old its ACL users may be (server/access/stale_users.h). Users are
 * catalog entries, so they are as old as the applied rows of the first shard. */
#include "data/keyspace/catalog.h"
#include "exec/replica/freshness_rounds.h"
#include "node/internal.h"

/* Applies the rows of an entry that belong to the catalog. */
static void apply_catalog_rows(struct catalog *catalog, const struct entry *entry)
{
    struct row row;
    if (entry->kind != ENTRY_ROWS)
        return;
    for (struct bytes rest = entry_rows(entry); rows_next(&rest, &row) == ROWS_OK;)
        (void)catalog_apply_row(catalog, entry->index, &row);
}

/* After a crash, a change of a user may exist only in the log. Without a leader, the node cannot
 * know whether the change is committed. But it must not use the user of its configuration. */
void node_doubt_users(struct node *node)
{
    struct shard *shard = node_shard(node, 0);
    struct catalog *unapplied = catalog_new();
    uint64_t applied = shard_applied_index(shard), start = shard_log_start(shard);
    for (uint64_t index = applied > start ? applied : start; index < shard_last_index(shard);) {
        struct entry *entry;
        apply_catalog_rows(unapplied, *shard_get_entries(shard, ++index, 1, &entry));
    }
    server_doubt_users(node->server, unapplied);
    catalog_free(unapplied);
}

void node_confirm_users(struct node *node)
{
    const struct shard *shard = node_shard(node, 0);
    uint64_t time_us = 0;
    /* The lease is no measure: on slow links a leader never has one, but still serves reads. */
    if (shard_may_execute(shard))
        time_us = shard_leadership_confirmed_us(shard, node->now.boot_us);
    else if (shard_is_readable(shard))
        time_us = freshness_time_us(node->exec, 0);
    server_confirm_users(node->server, time_us, shard_leader(shard) != 0);
    health_set_users_old(node->health, server_has_old_users(node->server));
}
