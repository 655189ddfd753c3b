/* Makes a directory of LevelDB from any bytes, and runs the checks that precede its opening. The
 * records get valid checksums, so that the changes and batches in them are read, too.
 *
 *   input := files:u8 (target:u8 size:u8 data)*     files: bit n says that NAMES[n] exists */
#include "base/codec/fields.h"
#include "base/os/path.h"
#include "fsm/leveldb/leveldb_manifest.h"
#include "sim_disk.h"

#define DIR "db"

enum { LOG_COUNT = 4, MANIFEST = 8, RECORD_HEADER_SIZE = 7, RECORD_SIZE_MAX = 24 };

/* The MANIFEST begins with a change that needs the second log and the first table. */
static const char *const NAMES[] = {"000001.log", "000002.log", "000003.log",
                                    "000004.log", "000005.ldb", "000006.ldb",
                                    "000007.ldb", "000008.ldb", "MANIFEST-000009"};
static const uint8_t FIRST_CHANGE[] = {2, 2, 7, 0, 5, 1, 0, 0};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The format is in leveldb_log.h. */
static void append_record(struct buf *file, struct bytes data)
{
    size_t begin = file->size;
    put_u32(file, 0);
    put_u16(file, (uint16_t)data.size);
    put_u8(file, 1);
    buf_append(file, data);
    uint32_t crc = UINT32_MAX;
    for (size_t at = begin + 6; at < file->size; at++) {
        crc ^= file->data[at];
        for (int bit = 0; bit < 8; bit++)
            crc = crc >> 1 ^ (crc & 1) * UINT32_C(0x82f63b78);
    }
    crc = ~crc;
    put_le32(file->data + begin, (crc >> 15 | crc << 17) + UINT32_C(0xa282ead8));
}

/* The numbers of fields and files are small, so random bytes would hardly ever make a change. */
static void append_change(struct buf *manifest, struct bytes data)
{
    uint8_t small[RECORD_SIZE_MAX];
    for (size_t i = 0; i < data.size; i++)
        small[i] = data.data[i] < 0xf0 ? data.data[i] % 10 : data.data[i];
    append_record(manifest, bytes_of(small, data.size));
}

static void write_file(struct disk *disk, const char *name, struct bytes content)
{
    struct buf path = {0};
    ASSERT(disk_replace_file(disk, DIR, path_join(&path, DIR, name), content) == DISK_OK);
    buf_free(&path);
}

static struct disk *make_directory(struct fields in)
{
    struct buf files[COUNT_OF(NAMES)] = {{0}};
    unsigned existing = read_u8(&in) | 1u << MANIFEST;
    append_record(&files[MANIFEST], bytes_of(FIRST_CHANGE, sizeof(FIRST_CHANGE)));
    while (in.rest.size > 0) {
        uint8_t target = read_u8(&in) % 16;
        struct bytes data = read_bytes(&in, read_u8(&in) % RECORD_SIZE_MAX);
        if (target == 15)
            buf_append(&files[data.size % MANIFEST], data);
        else if (target < 12)
            append_record(&files[target % LOG_COUNT], data);
        else
            append_change(&files[MANIFEST], data);
    }
    struct disk *disk = sim_disk_new();
    ASSERT(disk_make_dir(disk, DIR) == DISK_OK);
    write_file(disk, "CURRENT", BYTES_LITERAL("MANIFEST-000009\n"));
    for (size_t i = 0; i < COUNT_OF(NAMES); i++) {
        if ((existing >> i & 1) != 0)
            write_file(disk, NAMES[i], buf_bytes(&files[i]));
        buf_free(&files[i]);
    }
    return disk;
}

static size_t find_usable_size(struct disk *disk)
{
    struct buf names = {0};
    ASSERT(disk->ops->list_dir(disk, DIR, &names) == DISK_OK);
    size_t size =
        leveldb_manifest_find_usable_size(sim_disk_content(disk, DIR "/MANIFEST-000009"), &names);
    buf_free(&names);
    return size;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct disk *disk = make_directory(fields_of(bytes_of(data, size)));
    struct buf text = {0};
    uint64_t steps = sim_disk_steps(disk), used = sim_disk_used(disk);
    bool is_good = leveldb_manifest_check_logs(disk, DIR, &text);
    ASSERT(is_good == (text.size == 0));
    uint64_t orphans_size = leveldb_manifest_find_orphans(disk, DIR, false);
    ASSERT(sim_disk_steps(disk) == steps);

    size_t usable = find_usable_size(disk);
    ASSERT(leveldb_manifest_find_orphans(disk, DIR, true) == orphans_size);
    ASSERT(sim_disk_used(disk) == used - orphans_size);
    if (usable == RECORD_HEADER_SIZE + sizeof(FIRST_CHANGE))
        ASSERT(sim_disk_exists(disk, DIR "/000005.ldb"));

    usable = find_usable_size(disk);
    if (leveldb_manifest_cut_unusable_end(disk, DIR, &text))
        ASSERT(sim_disk_content(disk, DIR "/MANIFEST-000009").size == usable);
    ASSERT(!leveldb_manifest_cut_unusable_end(disk, DIR, &text));
    buf_free(&text);
    sim_disk_free(disk);
    return 0;
}
