/* Reads the records of a LevelDB log as its format describes them, to find out whether a complete
 * batch follows an invalid record. Nothing in the file can be trusted (L11): a size that is invalid
 * must not hide a later batch, so after an invalid record every offset of its block is tried. */
#include "fsm/leveldb/leveldb_log.h"

#include "base/util/endian.h"

enum { BLOCK_SIZE = 32768, HEADER_SIZE = 7 };

enum record_type {
    RECORD_BAD = 0,
    RECORD_WHOLE = 1,
    RECORD_FIRST = 2,
    RECORD_MIDDLE = 3,
    RECORD_LAST = 4,
    RECORD_CUT = 5, /* the file ends inside the record */
};

struct crc_table {
    uint32_t of[256];
};

struct log {
    struct bytes content;
    struct crc_table crc;
};

/* Fills the table for CRC-32C (Castagnoli's polynomial, reflected). */
static void crc_init(struct crc_table *table)
{
    for (uint32_t i = 0; i < COUNT_OF(table->of); i++) {
        uint32_t value = i;
        for (int bit = 0; bit < 8; bit++)
            value = (value & 1) != 0 ? value >> 1 ^ UINT32_C(0x82f63b78) : value >> 1;
        table->of[i] = value;
    }
}

/* Computes the CRC as LevelDB stores it: rotated and with an offset, because the CRC of data that
 * contains CRCs is weak. */
static uint32_t masked_crc(const struct crc_table *table, struct bytes bytes)
{
    uint32_t crc = UINT32_MAX;
    for (size_t i = 0; i < bytes.size; i++)
        crc = table->of[(crc ^ bytes.data[i]) & 0xff] ^ crc >> 8;
    crc = ~crc;
    return (crc >> 15 | crc << 17) + UINT32_C(0xa282ead8);
}

/* Returns how many bytes are left in the block. No record crosses the end of a block. */
static size_t bytes_left_in_block(size_t at)
{
    return BLOCK_SIZE - at % BLOCK_SIZE;
}

/* Reads the record at `at` and sets *end to its end. *end is unchanged if the record is invalid or
 * cut short. */
static enum record_type read_record(const struct log *log, size_t at, size_t *end)
{
    ASSERT(at <= log->content.size);
    size_t left = log->content.size - at;
    if (left < HEADER_SIZE)
        return RECORD_CUT;
    const uint8_t *header = log->content.data + at;
    size_t size = get_le16(header + 4);
    uint8_t type = header[6];
    if (type < RECORD_WHOLE || type > RECORD_LAST || HEADER_SIZE + size > bytes_left_in_block(at))
        return RECORD_BAD;
    if (HEADER_SIZE + size > left)
        return RECORD_CUT;
    if (masked_crc(&log->crc, bytes_of(header + 6, 1 + size)) != get_le32(header))
        return RECORD_BAD;
    *end = at + HEADER_SIZE + size;
    ASSERT(*end <= log->content.size);
    return (enum record_type)type;
}

static bool begins_batch(enum record_type type)
{
    return type == RECORD_WHOLE || type == RECORD_FIRST;
}

/* The record at `bad` is invalid. Returns whether another batch begins after `bad` in the same
 * block. Tries every offset, because the size in the header of the invalid record may be wrong. */
static bool batch_begins_in_rest_of_block(const struct log *log, size_t bad)
{
    ASSERT(bad < log->content.size);
    size_t stop = bad + bytes_left_in_block(bad);
    if (stop > log->content.size)
        stop = log->content.size;
    for (size_t at = bad + 1; at < stop; at++) {
        size_t end;
        if (begins_batch(read_record(log, at, &end)))
            return true;
    }
    return false;
}

/* Returns whether a batch begins in the block at `at`, before any invalid record. Records with the
 * middle or the last part of a batch do not count, because they belong to the invalid batch. */
static bool batch_begins_in_block(const struct log *log, size_t at)
{
    ASSERT(at % BLOCK_SIZE == 0);
    size_t stop = at + BLOCK_SIZE;
    while (at < log->content.size && stop - at >= HEADER_SIZE) {
        enum record_type type = read_record(log, at, &at);
        if (begins_batch(type))
            return true;
        if (type == RECORD_BAD || type == RECORD_CUT)
            return false;
    }
    return false;
}

/* Decides whether the invalid record at `bad` is in the last batch (a torn tail) or a later batch
 * follows it (damage). */
static enum leveldb_log_end classify_invalid_record(const struct log *log, size_t bad)
{
    ASSERT(bad < log->content.size);
    if (batch_begins_in_rest_of_block(log, bad))
        return LEVELDB_LOG_DAMAGED;
    size_t size = log->content.size;
    for (size_t at = bad + bytes_left_in_block(bad); at < size; at += BLOCK_SIZE) {
        if (batch_begins_in_block(log, at))
            return LEVELDB_LOG_DAMAGED;
    }
    return LEVELDB_LOG_TORN;
}

enum leveldb_log_end leveldb_log_check(struct bytes content, size_t *end)
{
    struct log log = {.content = content};
    crc_init(&log.crc);
    bool in_batch = false;
    size_t at = 0;
    *end = 0;
    while (at < content.size) {
        if (bytes_left_in_block(at) < HEADER_SIZE) {
            at += bytes_left_in_block(at);
            continue;
        }
        size_t start = at;
        enum record_type type = read_record(&log, start, &at);
        ASSERT(*end <= start);
        if (type == RECORD_CUT)
            return LEVELDB_LOG_WHOLE;
        /* A batch that begins before the previous one has ended is as invalid as a bad checksum. */
        if (type == RECORD_BAD || begins_batch(type) == in_batch)
            return classify_invalid_record(&log, start);
        in_batch = type == RECORD_FIRST || type == RECORD_MIDDLE;
        if (!in_batch)
            *end = at;
    }
    return LEVELDB_LOG_WHOLE;
}

static bool is_log_name(struct bytes name)
{
    static const struct bytes suffix = {(const uint8_t *)".log", 4};
    return name.size > suffix.size &&
           bytes_equal(bytes_of(name.data + name.size - suffix.size, suffix.size), suffix);
}

/* Reads DIR/name. Returns false if the file is missing, unreadable or empty. */
static bool read_nonempty_file(struct disk *disk, const char *dir, struct bytes name,
                               struct buf *path, struct buf *content)
{
    buf_clear(path);
    buf_printf(path, "%s/%.*s", dir, (int)name.size, (const char *)name.data);
    buf_append_u8(path, 0);
    return disk_read_file(disk, (const char *)path->data, content) == DISK_OK && content->size > 0;
}

/* Truncates a file: disk_file.allocate with a smaller size does this (base/os/disk.h). The file is
 * synced before LevelDB appends to the database. */
static bool cut_file(struct disk *disk, const char *path, size_t size)
{
    struct disk_file *file = NULL;
    if (disk->ops->open(disk, path, false, &file) != DISK_OK)
        return false;
    bool done = file->ops->allocate(file, size) == DISK_OK && file->ops->sync(file) == DISK_OK;
    file->ops->close(file);
    return done;
}

/* Cuts a torn batch off the end of the file. The note is written to the server log, so that an
 * operator knows which file was changed. */
static bool cut_torn_batch(struct disk *disk, const char *path, struct bytes content,
                           struct buf *note)
{
    size_t end;
    enum leveldb_log_end judged = leveldb_log_check(content, &end);
    ASSERT(end <= content.size);
    ASSERT(judged != LEVELDB_LOG_TORN || end < content.size); /* a torn batch has bytes to cut */
    bool cut = judged == LEVELDB_LOG_TORN && cut_file(disk, path, end);
    if (cut)
        buf_printf(note, "%s%s: cut a torn batch of %zu bytes at offset %zu",
                   note->size > 0 ? "; " : "", path, content.size - end, end);
    if (judged == LEVELDB_LOG_DAMAGED)
        buf_printf(note, "; %s: an invalid record after offset %zu is followed by later batches",
                   path, end);
    return cut;
}

/* Cuts a torn batch off the newest log that is not empty. The newest log has the highest number.
 * Numbers have leading zeros, so a longer name is a higher number. An empty log was created by a
 * start that a power cut interrupted, and the torn log is the one before it. */
static bool cut_torn_log(struct disk *disk, const char *dir, struct buf *note)
{
    struct buf names = {0}, path = {0}, content = {0};
    struct bytes newest = {0};
    if (disk->ops->list_dir(disk, dir, &names) != DISK_OK)
        names.size = 0;
    for (size_t at = 0; at < names.size;) {
        struct bytes name = bytes_of_string((const char *)names.data + at);
        at += name.size + 1;
        bool is_newer = name.size > newest.size ||
                        (name.size == newest.size && bytes_compare(name, newest) > 0);
        if (is_log_name(name) && is_newer && read_nonempty_file(disk, dir, name, &path, &content))
            newest = name;
    }
    bool cut = newest.size > 0 && read_nonempty_file(disk, dir, newest, &path, &content) &&
               cut_torn_batch(disk, (const char *)path.data, buf_bytes(&content), note);
    buf_free(&names);
    buf_free(&path);
    buf_free(&content);
    return cut;
}

/* Cuts a torn change off the MANIFEST, which has the same format as a log. No data is lost: LevelDB
 * deletes the files that a change replaces only after the change is synced. */
static bool cut_torn_manifest(struct disk *disk, const char *dir, struct buf *note)
{
    struct buf current = {0}, path = {0}, content = {0};
    bool cut = false;
    if (read_nonempty_file(disk, dir, BYTES_LITERAL("CURRENT"), &path, &current)) {
        ASSERT(current.size > 0);
        struct bytes name = bytes_of(current.data, current.size - 1); /* without the line feed */
        cut = read_nonempty_file(disk, dir, name, &path, &content) &&
              cut_torn_batch(disk, (const char *)path.data, buf_bytes(&content), note);
    }
    buf_free(&current);
    buf_free(&path);
    buf_free(&content);
    return cut;
}

bool leveldb_log_cut_torn_ends(struct disk *disk, const char *dir, struct buf *note)
{
    bool has_cut_manifest = cut_torn_manifest(disk, dir, note);
    return cut_torn_log(disk, dir, note) || has_cut_manifest;
}
