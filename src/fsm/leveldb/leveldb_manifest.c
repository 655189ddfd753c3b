/* Replays the changes of a MANIFEST, and counts the tables that are needed but do not exist.
 * Nothing in the file can be trusted (L11). */
#include "fsm/leveldb/leveldb_manifest.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/codec/fields.h"
#include "base/os/path.h"
#include "fsm/leveldb/leveldb_log.h"

enum field_tag {
    TAG_COMPARATOR = 1,
    TAG_LOG = 2,
    TAG_NEXT_FILE = 3,
    TAG_LAST_SEQUENCE = 4,
    TAG_COMPACTION_KEY = 5,
    TAG_REMOVED_TABLE = 6,
    TAG_ADDED_TABLE = 7,
    TAG_PREVIOUS_LOG = 9,
};

struct replay {
    struct buf names; /* pointers to the names in the directory, sorted */
    int64_t missing_tables;
    bool has_log;
};

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static bool has_file(const struct replay *replay, uint64_t number, const char *suffix)
{
    char name[32];
    const char *key = name;
    (void)snprintf(name, sizeof(name), "%06llu.%s", (unsigned long long)number, suffix);
    return replay->names.size > 0 &&
           bsearch((const void *)&key, replay->names.data, replay->names.size / sizeof(key),
                   sizeof(key), compare_names) != NULL;
}

static uint64_t read_varint(struct fields *in)
{
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        uint8_t byte = read_u8(in);
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return value;
    }
    in->is_short = true;
    return 0;
}

static void skip_text(struct fields *in)
{
    uint64_t size = read_varint(in);
    (void)read_bytes(in, size < SIZE_MAX ? (size_t)size : SIZE_MAX);
}

/* Returns false if the field is invalid. */
static bool replay_field(struct replay *replay, struct fields *in)
{
    uint64_t tag = read_varint(in);
    if (tag == TAG_COMPACTION_KEY || tag == TAG_REMOVED_TABLE || tag == TAG_ADDED_TABLE)
        (void)read_varint(in); /* the level */
    switch (tag) {
    case TAG_COMPARATOR:
    case TAG_COMPACTION_KEY:
        skip_text(in);
        break;
    case TAG_NEXT_FILE:
    case TAG_LAST_SEQUENCE:
    case TAG_PREVIOUS_LOG:
        (void)read_varint(in);
        break;
    case TAG_LOG:
        replay->has_log = has_file(replay, read_varint(in), "log");
        break;
    case TAG_REMOVED_TABLE:
        replay->missing_tables -= !has_file(replay, read_varint(in), "ldb");
        break;
    case TAG_ADDED_TABLE:
        replay->missing_tables += !has_file(replay, read_varint(in), "ldb");
        (void)read_varint(in);
        skip_text(in);
        skip_text(in);
        break;
    default:
        return false;
    }
    return !in->is_short;
}

static bool replay_change(struct replay *replay, struct bytes change)
{
    struct fields in = fields_of(change);
    while (in.rest.size > 0) {
        if (!replay_field(replay, &in))
            return false;
    }
    return true;
}

size_t leveldb_manifest_find_usable_size(struct bytes content, const struct buf *names)
{
    struct replay replay = {0};
    for (const char *name = NULL; (name = path_next_name(names, name)) != NULL;)
        buf_append(&replay.names, bytes_of((const void *)&name, sizeof(name)));
    if (replay.names.size > 0)
        qsort(replay.names.data, replay.names.size / sizeof(char *), sizeof(char *), compare_names);
    struct leveldb_log_reader reader;
    struct buf change = {0};
    size_t usable = 0;
    leveldb_log_reader_init(&reader, content);
    while (leveldb_log_read(&reader, &change) && replay_change(&replay, buf_bytes(&change))) {
        if (replay.has_log && replay.missing_tables == 0)
            usable = reader.end;
    }
    buf_free(&change);
    buf_free(&replay.names);
    return usable;
}

/* Reads the MANIFEST that the file CURRENT names, and leaves its path in `path`. */
static bool read_manifest(struct disk *disk, const char *dir, struct buf *path, struct buf *content)
{
    if (disk_read_file(disk, path_join(path, dir, "CURRENT"), content) != DISK_OK ||
        content->size == 0)
        return false;
    content->data[content->size - 1] = 0; /* the line feed */
    return disk_read_file(disk, path_join(path, dir, (const char *)content->data), content) ==
           DISK_OK;
}

bool leveldb_manifest_cut_unusable_end(struct disk *disk, const char *dir, struct buf *note)
{
    struct buf path = {0}, content = {0}, names = {0};
    size_t size = 0;
    if (read_manifest(disk, dir, &path, &content) &&
        disk->ops->list_dir(disk, dir, &names) == DISK_OK)
        size = leveldb_manifest_find_usable_size(buf_bytes(&content), &names);
    bool is_cut = size > 0 && size < content.size &&
                  leveldb_log_cut_file(disk, (const char *)path.data, size);
    if (is_cut)
        buf_printf(note, "%s: cut an unfinished change of %zu bytes at offset %zu",
                   (const char *)path.data, content.size - size, size);
    buf_free(&path);
    buf_free(&content);
    buf_free(&names);
    return is_cut;
}
