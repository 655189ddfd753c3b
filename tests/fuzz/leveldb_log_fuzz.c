/* Handles any bytes as a LevelDB log and as a MANIFEST. No read may be outside of the bytes, and
 * the end that is found must be inside. */
#include "fsm/leveldb/leveldb_log.h"
#include "fsm/leveldb/leveldb_manifest.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct leveldb_secret secret = {{0}};
    struct buf names = {0};
    buf_append(&names, BYTES_LITERAL("000003.log\0"));
    ASSERT(leveldb_manifest_find_usable_size(bytes_of(data, size), &names) <= size);
    buf_free(&names);
    size_t end = SIZE_MAX;
    enum leveldb_log_end judged = leveldb_log_check(bytes_of(data, size), &secret, &end);
    ASSERT(end <= size);
    /* The part before the end must be a complete log by itself. */
    size_t again = SIZE_MAX;
    ASSERT(leveldb_log_check(bytes_of(data, end), &secret, &again) == LEVELDB_LOG_WHOLE &&
           again == end);
    ASSERT(judged <= LEVELDB_LOG_DAMAGED);
    return 0;
}
