/* Saves all changes for SAVE, BGSAVE and BGREWRITEAOF: flushes all shards, raises their snapshot
 * marks and lets compaction shorten the log. flush_shards in turn.c does the work. */
#include "node/internal.h"
#include "server/saving.h"

static void begin_saving(void *ctx)
{
    struct node *node = ctx;
    ASSERT(node->marks_wanted != NULL);
    for (uint32_t id = 0; id < node->shard_count; id++)
        node->marks_wanted[id] = shard_applied_index(node->shards[id]);
}

bool node_is_saving(const struct node *node)
{
    ASSERT(node->marks_wanted != NULL);
    for (uint32_t id = 0; id < node->shard_count; id++) {
        if (node->marks_wanted[id] != 0)
            return true;
    }
    return false;
}

const char *node_saving_error(const struct node *node)
{
    ASSERT(node->health != NULL);
    const char *text;
    for (uint32_t id = 0; id < node->shard_count; id++) {
        if (shard_store_error(node->shards[id], &text) != STORE_OK)
            return "ERR LevelDB cannot be written; the server log has the reason";
    }
    return health_refusal_text(node->health);
}

static bool is_saving(void *ctx, const char **error)
{
    const struct node *node = ctx;
    bool is_active = node_is_saving(node);
    *error = is_active ? node_saving_error(node) : NULL;
    return is_active;
}

uint64_t node_saved_until_s(const struct node *node)
{
    ASSERT(node->shard_count > 0);
    uint64_t now_ms = node->now.boot_us / 1000, oldest_ms = now_ms;
    for (uint32_t id = 0; id < node->shard_count; id++) {
        struct shard_buffer buffer = shard_buffer(node->shards[id]);
        /* 0 means that the shard has no unflushed entry. */
        if (buffer.oldest_ms != 0 && buffer.oldest_ms < oldest_ms)
            oldest_ms = buffer.oldest_ms;
    }
    return (node->now.wall_us / 1000 - (now_ms - oldest_ms)) / 1000;
}

static uint64_t saved_until_s(void *ctx)
{
    return node_saved_until_s(ctx);
}

void node_register_saving(struct node *node)
{
    ASSERT(node->server != NULL);
    server_register_saving_functions(node->server,
                                     (struct saving){node, begin_saving, is_saving, saved_until_s});
}
