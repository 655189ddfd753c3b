/* Reads any bytes as a file of the archive: as they are, after a valid header, and as the payloads
 * of records with valid checksums. Each entry that is returned must be valid, and must be encoded
 * to the bytes that it was read from. The bytes are also parsed as the name of a file. */
#include "ops/archive/format.h"
#include "sim_disk.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct archive_file_id ID = {.cluster_id = 7, .shard = 1, .first_index = 5};

static void check_entries(struct bytes content, const struct buf *entries)
{
    struct buf again = {0};
    archive_append_header(&again, &ID);
    for (size_t i = 0; i < archive_entry_count(entries); i++) {
        const struct entry *entry = archive_entry_at(entries, i);
        struct bytes payload = bytes_of(entry->payload, entry->size);
        ASSERT(entry->index == ID.first_index + i && entry_is_valid(entry->kind, payload));
        archive_append_head(&again, &ID, entry);
        buf_append(&again, payload);
    }
    ASSERT(entries->size == 0 || bytes_start_with(content, buf_bytes(&again)));
    buf_free(&again);
}

static void read_as_file(struct bytes content)
{
    struct disk *disk = sim_disk_new();
    struct disk_file *file = NULL;
    struct buf entries = {0};
    struct archive_range range = {.last_index = UINT64_MAX, .size_max = 100};
    struct archive_place place = {.index = ID.first_index};
    bool is_open = disk_replace_file(disk, "/", "/f", content) == DISK_OK &&
                   disk->ops->open(disk, "/f", false, &file) == DISK_OK;
    ASSERT(is_open);
    while (archive_read_file(file, &ID, &range, &place, &entries) == ARCHIVE_READ_OK)
        ASSERT(place.offset <= content.size);
    check_entries(content, &entries);
    archive_release_entries(&entries, 0);
    buf_free(&entries);
    file->ops->close(file);
    sim_disk_free(disk);
}

/* The bytes are (kind:u8 size:u8 payload)*. Returns those that are left. */
static struct bytes append_records(struct buf *file, struct bytes rest)
{
    for (uint64_t index = ID.first_index; rest.size >= 2 && rest.data[1] <= rest.size - 2;
         index++) {
        uint8_t payload[UINT8_MAX];
        struct entry entry = {
            .index = index, .kind = rest.data[0] % 5, .size = rest.data[1], .payload = payload};
        memcpy(payload, rest.data + 2, entry.size);
        archive_append_head(file, &ID, &entry);
        buf_append(file, bytes_of(payload, entry.size));
        rest = bytes_of(rest.data + 2 + entry.size, rest.size - 2 - entry.size);
    }
    return rest;
}

static void parse_as_name(struct bytes bytes)
{
    struct buf name = {0}, path = {0};
    struct archive_file_id id;
    buf_append(&name, bytes);
    buf_append_u8(&name, 0);
    if (archive_parse_name((const char *)name.data, &id)) {
        archive_append_path(&path, "", &id);
        ASSERT(strcmp((const char *)path.data + 1, (const char *)name.data) == 0);
    }
    buf_free(&name);
    buf_free(&path);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes bytes = bytes_of(data, size);
    struct buf file = {0};
    parse_as_name(bytes);
    read_as_file(bytes);
    archive_append_header(&file, &ID);
    buf_append(&file, bytes);
    read_as_file(buf_bytes(&file));
    file.size = ARCHIVE_HEADER_SIZE;
    struct bytes rest = append_records(&file, bytes);
    buf_append(&file, rest);
    read_as_file(buf_bytes(&file));
    buf_free(&file);
    return 0;
}
