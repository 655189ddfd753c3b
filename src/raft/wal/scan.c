/* Decides whether an invalid batch is a torn tail or damage. Each batch records the number of the
 * last batch that was synced when it was written, and a crash can only tear batches that were not
 * synced. If no later batch shows that the invalid one was synced, it is a torn tail, which is cut
 * off. Otherwise synced data was lost, and the server refuses to start (L4). */
#include "raft/wal/scan.h"

#include <inttypes.h>

#include "base/util/version.h"

void wal_scan_init(struct wal_scan *scan, const char *dir, uint64_t store_id)
{
    *scan = (struct wal_scan){.dir = dir};
    wal_replay_init(&scan->replay, store_id);
}

void wal_scan_fini(struct wal_scan *scan)
{
    wal_replay_fini(&scan->replay);
}

static void append_file_and_offset(const struct wal_scan *scan, uint64_t segment, uint64_t offset,
                                   struct buf *error)
{
    char name[WAL_NAME_SIZE];
    wal_segment_name(name, segment);
    buf_printf(error, "%s/%s: offset %" PRIu64 ": ", scan->dir, name, offset);
}

/* Writes the file and offset to `error` before the replay, because the replay only appends the
 * reason. If there is no error, the text is removed. */
static enum wal_err replay_batch(struct wal_scan *scan, struct bytes segment, uint64_t offset,
                                 const struct wal_header *header, struct buf *error)
{
    ASSERT(scan->expected == 0 || header->number == scan->expected);
    struct bytes records = wal_batch_records(segment, offset, header);
    size_t before = error->size;
    append_file_and_offset(scan, header->segment, offset, error);
    enum wal_err err =
        wal_replay_batch(&scan->replay, header->segment, offset == 0, records, error);
    if (err != WAL_OK)
        return err;
    error->size = before;
    scan->expected = header->number + 1;
    scan->segment = header->segment;
    scan->secret = header->secret;
    scan->end = scan->torn_end = offset + header->size;
    return WAL_OK;
}

/* Refuses a log in which a valid batch has an unexpected number, so that an earlier batch must be
 * missing. The missing batch was in a segment that was synced before this batch was written, so
 * this is damage and not a torn tail. */
static enum wal_err refuse_missing_batch(const struct wal_scan *scan,
                                         const struct wal_header *header, uint64_t offset,
                                         struct buf *error)
{
    bool elsewhere = scan->segment != 0 && scan->segment != header->segment;
    append_file_and_offset(scan, elsewhere ? scan->segment : header->segment,
                           elsewhere ? scan->end : offset, error);
    buf_printf(error, "batch %" PRIu64 " is missing or damaged", scan->expected);
    if (elsewhere)
        buf_printf(error, ", segment %016" PRIx64 " begins with batch %" PRIu64, header->segment,
                   header->number);
    return WAL_DAMAGED;
}

/* Replays valid batches from the start of the segment. Afterwards *offset is the position of the
 * first byte that does not begin a valid batch. */
static enum wal_err read_batches(struct wal_scan *scan, uint64_t number, struct bytes segment,
                                 uint64_t *offset, struct buf *error)
{
    for (;;) {
        struct wal_header header = {0};
        enum wal_found found = wal_check_batch(segment, number, *offset, scan->secret, &header);
        if (found == WAL_FOUND_OTHER_FORMAT) {
            append_file_and_offset(scan, number, *offset, error);
            version_explain_other_format(error, wal_segment_format(segment), WAL_FORMAT);
            return WAL_OTHER_FORMAT;
        }
        if (found == WAL_FOUND_NOTHING)
            return WAL_OK;
        if (scan->empty != 0) {
            append_file_and_offset(scan, scan->empty, 0, error);
            buf_printf(error, "the segment is damaged, but segment %016" PRIx64 " follows it",
                       number);
            return WAL_DAMAGED;
        }
        if (scan->expected != 0 && header.number != scan->expected)
            return refuse_missing_batch(scan, &header, *offset, error);
        enum wal_err err = replay_batch(scan, segment, *offset, &header, error);
        if (err != WAL_OK)
            return err;
        *offset += header.size;
    }
}

/* Searches for valid batches after an invalid one. The size in an invalid header cannot be trusted,
 * so every aligned offset is tried. This costs one comparison each, unless the bytes there look
 * like a header of this segment. */
static enum wal_err search_later_batches(struct wal_scan *scan, uint64_t number,
                                         struct bytes segment, uint64_t bad, struct buf *error)
{
    ASSERT(bad <= segment.size);
    if (wal_looks_like_batch(segment, number, bad) && scan->segment == number)
        scan->torn_end = bad + WAL_HEADER_SIZE;
    for (uint64_t offset = bad + WAL_ALIGN; offset < segment.size; offset += WAL_ALIGN) {
        struct wal_header header = {0};
        if (wal_check_batch(segment, number, offset, scan->secret, &header) != WAL_FOUND_BATCH)
            continue;
        if (header.synced >= scan->expected) {
            append_file_and_offset(scan, number, bad, error);
            buf_printf(error,
                       "the batch is damaged: batch %" PRIu64 " at offset %" PRIu64
                       " proves that all batches up to %" PRIu64 " were synced",
                       header.number, offset, header.synced);
            return WAL_DAMAGED;
        }
        if (scan->segment == number)
            scan->torn_end = offset + header.size;
    }
    return WAL_OK;
}

/* Reads all batches of a segment. A segment without any valid batch may have been prepared but not
 * used yet, and its content is arbitrary. It is damage only if another segment with valid batches
 * follows (read_batches). */
enum wal_err wal_scan_segment(struct wal_scan *scan, uint64_t number, struct bytes segment,
                              struct buf *error)
{
    ASSERT(number > scan->segment);
    uint64_t offset = 0;
    enum wal_err err = read_batches(scan, number, segment, &offset, error);
    if (err != WAL_OK)
        return err;
    if (offset == 0 && scan->empty == 0)
        scan->empty = number;
    return search_later_batches(scan, number, segment, offset, error);
}

/* Makes the final checks. Their errors concern the whole log, so they contain only the path of the
 * directory. */
enum wal_err wal_scan_finish(struct wal_scan *scan, struct buf *error)
{
    ASSERT(scan->torn_end >= scan->end);
    size_t before = error->size;
    buf_printf(error, "%s: ", scan->dir);
    enum wal_err err = wal_replay_finish(&scan->replay, error);
    if (err == WAL_OK)
        error->size = before;
    return err;
}
