#include "archive_user.h"

#include "ops/archive/reader.h"
#include "base/util/hash.h"
#include "base/codec/fields.h"

enum { TICKS_MAX = 1000 };

void archive_user_fini(struct archive_user *user)
{
    buf_free(&user->digests);
}

static uint64_t digest_of(const struct entry *entry)
{
    return hash_bytes(bytes_of(entry->payload, entry->size), entry->term << 8 | entry->kind);
}

static uint8_t *digest_at(struct archive_user *user, uint64_t index)
{
    while (user->digests.size <= index * 8)
        put_u64(&user->digests, 0);
    return user->digests.data + index * 8;
}

void archive_user_watch(struct archive_user *user, struct box *box)
{
    struct shard *shard = box_shard(box, 0);
    if (shard == NULL)
        return;
    uint64_t applied = shard_applied_index(shard);
    bool is_ready = archive_use(box->machines[0].node->archive, ARCHIVE_FOR_BACKUP);
    if (!user->is_durable && (!is_ready || user->ready_index == 0))
        user->ready_index = is_ready ? applied : 0;
    user->is_durable |= user->ready_index != 0 && shard_flushed_index(shard) >= user->ready_index;
    for (uint64_t index = shard_log_start(shard) + 1; index <= applied; index++)
        put_le64(digest_at(user, index), digest_of(shard_applied_entry(shard, index)));
}

/* Runs only the jobs of the reader, so that the planned crash cannot happen meanwhile. */
static enum archive_status load_next(struct node *node, struct archive_reader *reader,
                                     struct entry **entry)
{
    enum archive_status status;
    while ((status = archive_reader_peek(reader, entry)) == ARCHIVE_LOADING) {
        while (worker_run_oldest_job(node->workers.history))
            continue;
        (void)worker_complete_jobs(node->workers.history);
    }
    return status;
}

void archive_user_check(struct archive_user *user, struct box *box)
{
    for (int i = 0; i < TICKS_MAX && !box_serves(box); i++)
        box_tick(box);
    archive_user_watch(user, box);
    if (!box_serves(box) || !user->is_durable ||
        shard_log_start(box_shard(box, 0)) <= user->ready_index) {
        box_violate(box, "the run has left no entry that only the archive has");
        return;
    }
    struct node *node = box->machines[0].node;
    struct archive_reader *reader = archive_reader_after_index(node->archive, 0, user->ready_index);
    struct entry *entry;
    uint64_t index = user->ready_index + 1;
    for (; load_next(node, reader, &entry) == ARCHIVE_OK; index++) {
        if (entry->index != index || get_le64(digest_at(user, index)) != digest_of(entry))
            break;
        archive_reader_advance(reader);
    }
    if (index <= shard_applied_index(node_shard(node, 0)))
        box_violate(box, "L3: the archive lacks entry %llu", (unsigned long long)index);
    archive_reader_free(reader);
}
