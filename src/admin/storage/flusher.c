#include "admin/storage/flusher.h"

#include "base/mem.h"

void saver_init(struct saver *saver, const struct cluster_state *cluster)
{
    *saver = (struct saver){.cluster = cluster,
                            .marks_wanted = mem_zero(cluster->shard_count * sizeof(uint64_t))};
}

void saver_fini(struct saver *saver)
{
    mem_free(saver->marks_wanted);
}

void saver_save_shard(struct saver *saver, uint32_t shard)
{
    saver->marks_wanted[shard] = shard_applied_index(saver->cluster->shards[shard]);
}

void saver_save_all(struct saver *saver)
{
    for (uint32_t id = 0; id < saver->cluster->shard_count; id++)
        saver_save_shard(saver, id);
}

uint64_t saver_request(struct saver *saver)
{
    saver->is_requested = true;
    saver->saves_again = saver_is_active(saver);
    if (!saver->saves_again)
        saver_save_all(saver);
    return saver->ended_count + (saver->saves_again ? 2 : 1);
}

bool saver_update(struct saver *saver)
{
    if (!saver->is_requested)
        return false;
    bool is_active = saver_is_active(saver);
    const char *error = is_active ? saver_error(saver) : NULL;
    if (is_active && error == NULL)
        return false;
    saver->ended_count++;
    saver->ended_error = error;
    saver->is_requested = saver->saves_again;
    saver->saves_again = false;
    if (saver->is_requested)
        saver_save_all(saver);
    return saver->is_requested;
}

bool saver_needs_flush(struct saver *saver, uint32_t shard)
{
    uint64_t *wanted = &saver->marks_wanted[shard];
    if (*wanted == 0)
        return false;
    /* Otherwise the mark could never reach the index, and the shard would flush all the time. */
    ASSERT(*wanted <= shard_applied_index(saver->cluster->shards[shard]));
    if (shard_status(saver->cluster->shards[shard]).mark >= *wanted)
        *wanted = 0;
    return *wanted != 0;
}

bool saver_is_active(const struct saver *saver)
{
    for (uint32_t id = 0; id < saver->cluster->shard_count; id++) {
        if (saver->marks_wanted[id] != 0)
            return true;
    }
    return false;
}

const char *saver_error(const struct saver *saver)
{
    const struct cluster_state *cluster = saver->cluster;
    const char *text;
    for (uint32_t id = 0; id < cluster->shard_count; id++) {
        if (shard_store_error(cluster->shards[id], &text) != STORE_OK)
            return "ERR LevelDB cannot be written; the server log has the reason";
    }
    return health_refusal_text(cluster->health);
}

uint64_t saver_saved_until_s(const struct saver *saver)
{
    const struct cluster_state *cluster = saver->cluster;
    uint64_t now_ms = cluster->now->boot_us / 1000, oldest_ms = now_ms;
    for (uint32_t id = 0; id < cluster->shard_count; id++) {
        struct shard_buffer buffer = shard_buffer(cluster->shards[id]);
        /* 0 means that the shard has no unflushed entry. */
        if (buffer.oldest_ms != 0 && buffer.oldest_ms < oldest_ms)
            oldest_ms = buffer.oldest_ms;
    }
    return (cluster->now->wall_us / 1000 - (now_ms - oldest_ms)) / 1000;
}
