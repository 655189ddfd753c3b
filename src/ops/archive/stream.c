/* Merges one reader for each shard. The stamps of a shard increase strictly (L10). So the earliest
 * of the next entries is final when each other shard has a next entry too, or has a watermark that
 * is not lower. */
#include "ops/archive/stream.h"

#include "base/util/mem.h"
#include "ops/archive/internal.h"
#include "ops/cut/watermarks.h"
#include "raft/group/remote.h"

/* The newest parked stream is kept at any size. Otherwise each request would read a very large next
 * entry again, until its time has come. */
enum { PARKED_MAX = 32, PARKED_SIZE_MAX = 32 << 20 };

struct stream_source {
    struct archive_reader *reader;
    struct entry *next; /* only during archive_stream_next; NULL: none is available */
};

struct archive_stream {
    struct archive *archive;
    uint64_t position_us;
    bool is_delayed;            /* see archive_stream_is_delayed */
    struct list link;           /* on archive->parked */
    uint64_t parked_us;         /* in microseconds since boot */
    struct archive_item *items; /* the last step, with a reference to each entry */
    uint32_t item_count;
    uint32_t shard_count;
    struct stream_source *sources;
};

static struct archive_stream *take_parked_stream(struct archive *archive, uint64_t position_us)
{
    struct list *link, *after;
    LIST_FOR_EACH(link, after, &archive->parked) {
        struct archive_stream *stream = CONTAINER_OF(link, struct archive_stream, link);
        if (stream->position_us == position_us) {
            list_remove(link);
            archive->parked_count--;
            return stream;
        }
    }
    return NULL;
}

struct archive_stream *archive_stream_new(struct archive *archive, uint64_t after_us)
{
    struct archive_stream *stream = take_parked_stream(archive, after_us);
    if (stream != NULL)
        return stream;
    stream = mem_zero(sizeof(*stream));
    stream->archive = archive;
    stream->position_us = after_us;
    return stream;
}

/* The entries of a child are later than its split entry, and this node gains the child when it
 * applies that entry. So the stream has passed none of them. */
static void add_missing_sources(struct archive_stream *stream)
{
    uint32_t count = stream->archive->options.replicas->shard_count;
    if (count == stream->shard_count)
        return;
    stream->items = mem_realloc(stream->items, count * sizeof(*stream->items));
    stream->sources = mem_realloc(stream->sources, count * sizeof(*stream->sources));
    for (uint32_t id = stream->shard_count; id < count; id++)
        stream->sources[id].reader =
            archive_reader_after_time(stream->archive, id, stream->position_us);
    stream->shard_count = count;
}

static void release_step(struct archive_stream *stream)
{
    for (uint32_t i = 0; i < stream->item_count; i++)
        entry_release(stream->items[i].entry);
    stream->item_count = 0;
}

void archive_stream_free(struct archive_stream *stream)
{
    if (stream == NULL)
        return;
    release_step(stream);
    for (uint32_t id = 0; id < stream->shard_count; id++)
        archive_reader_free(stream->sources[id].reader);
    mem_free(stream->items);
    mem_free(stream->sources);
    mem_free(stream);
}

static size_t count_loaded_bytes(const struct archive_stream *stream)
{
    size_t size = 0;
    for (uint32_t id = 0; id < stream->shard_count; id++)
        size += archive_reader_loaded_size(stream->sources[id].reader);
    return size;
}

void archive_free_parked_streams(struct archive *archive, uint64_t before_us)
{
    size_t count = 0, size = 0;
    for (struct list *link = archive->parked.prev; link != &archive->parked;) {
        struct archive_stream *stream = CONTAINER_OF(link, struct archive_stream, link);
        size_t own_size = count_loaded_bytes(stream);
        link = link->prev;
        if (stream->parked_us >= before_us && count < PARKED_MAX &&
            (count == 0 || size + own_size <= PARKED_SIZE_MAX)) {
            count++;
            size += own_size;
            continue;
        }
        list_remove(&stream->link);
        archive->parked_count--;
        archive_stream_free(stream);
    }
}

/* A position in memory is found quickly, so only a stream that reads files is kept. */
void archive_stream_park(struct archive_stream *stream)
{
    struct archive *archive = stream->archive;
    bool is_in_files = false;
    for (uint32_t id = 0; id < stream->shard_count; id++) {
        is_in_files |= archive_reader_is_in_files(stream->sources[id].reader);
        archive_reader_forget_end(stream->sources[id].reader);
    }
    if (!is_in_files) {
        archive_stream_free(stream);
        return;
    }
    release_step(stream);
    stream->parked_us = archive->options.now->boot_us;
    list_push_back(&archive->parked, &stream->link);
    archive->parked_count++;
    archive_free_parked_streams(archive, 0);
}

bool archive_stream_is_delayed(const struct archive_stream *stream)
{
    return stream->is_delayed;
}

uint64_t archive_stream_position(const struct archive_stream *stream)
{
    return stream->position_us;
}

struct survey {
    uint64_t next_us;  /* the earliest stamp of a next entry; UINT64_MAX: there is none */
    uint64_t final_us; /* the lowest watermark of the shards without a next entry */
    bool is_loading, has_gap;
};

static struct survey peek_at_shards(struct archive_stream *stream)
{
    struct survey survey = {.next_us = UINT64_MAX, .final_us = UINT64_MAX};
    REPLICAS_FOR_EACH(stream->archive->options.replicas, id) {
        struct stream_source *source = &stream->sources[id];
        source->next = NULL;
        enum archive_status status = archive_reader_peek(source->reader, &source->next);
        survey.is_loading |= status == ARCHIVE_LOADING;
        survey.has_gap |= status == ARCHIVE_GAP;
        if (status == ARCHIVE_OK && entry_stamp_us(source->next) < survey.next_us)
            survey.next_us = entry_stamp_us(source->next);
        if (status != ARCHIVE_END)
            continue;
        uint64_t watermark_us = archive_reader_watermark_us(source->reader);
        if (watermark_us < survey.final_us)
            survey.final_us = watermark_us;
    }
    return survey;
}

/* Only entries with changes are a reason for a request. Otherwise the empty entry of one shard
 * would cause one in each other shard, and so on for ever. */
static void request_watermarks(struct archive_stream *stream)
{
    const struct archive *archive = stream->archive;
    uint64_t needed_us = 0;
    REPLICAS_FOR_EACH(archive->options.replicas, id) {
        if (archive->shards[id].seen.changed_us > needed_us)
            needed_us = archive->shards[id].seen.changed_us;
    }
    stream->is_delayed = needed_us > stream->position_us;
    if (stream->is_delayed)
        watermarks_request(archive->options.watermarks, needed_us);
}

static bool is_in_step(const struct stream_source *source, uint64_t time_us)
{
    return source->next != NULL && entry_stamp_us(source->next) == time_us;
}

static bool lacks_changes(const struct archive_stream *stream, uint64_t time_us)
{
    for (uint32_t id = 0; id < stream->shard_count; id++) {
        const struct entry *entry = stream->sources[id].next;
        if (is_in_step(&stream->sources[id], time_us) && !archive_entry_has_stream(entry) &&
            archive_entry_has_changes(entry))
            return true;
    }
    return false;
}

static void take_step(struct archive_stream *stream, uint64_t time_us)
{
    for (uint32_t id = 0; id < stream->shard_count; id++) {
        struct stream_source *source = &stream->sources[id];
        if (!is_in_step(source, time_us))
            continue;
        stream->items[stream->item_count++] = (struct archive_item){id, entry_retain(source->next)};
        archive_reader_advance(source->reader);
    }
    ASSERT(time_us > stream->position_us && stream->item_count > 0);
    stream->position_us = time_us;
}

/* After a start, the files and the log may have writes that the cluster has lost. */
static bool are_all_shards_readable(const struct archive *archive)
{
    REPLICAS_FOR_EACH(archive->options.replicas, id) {
        const struct shard *shard = archive->shards[id].shard;
        if (!shard_is_readable(shard) && !shard_is_remote(shard))
            return false;
    }
    return true;
}

enum archive_status archive_stream_next(struct archive_stream *stream, struct archive_step *step)
{
    release_step(stream);
    add_missing_sources(stream);
    stream->is_delayed = !are_all_shards_readable(stream->archive);
    if (stream->is_delayed)
        return ARCHIVE_END;
    struct survey survey = peek_at_shards(stream);
    stream->is_delayed = survey.is_loading;
    if (survey.has_gap)
        return ARCHIVE_GAP;
    if (survey.is_loading)
        return ARCHIVE_LOADING;
    if (survey.next_us == UINT64_MAX)
        return ARCHIVE_END;
    if (survey.next_us > survey.final_us) {
        request_watermarks(stream);
        return ARCHIVE_END;
    }
    /* The stamps come from disks and other nodes, so their order is checked (L11). */
    if (survey.next_us <= stream->position_us || lacks_changes(stream, survey.next_us))
        return ARCHIVE_STREAM_WAS_OFF;
    take_step(stream, survey.next_us);
    *step = (struct archive_step){survey.next_us, stream->items, stream->item_count};
    return ARCHIVE_OK;
}
