/* Handles any bytes as a LevelDB log. No read may be outside of the bytes, and the end that is
 * found must be inside. */
#include "fsm/leveldb/leveldb_log.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t end = SIZE_MAX;
    enum leveldb_log_end judged = leveldb_log_check(bytes_of(data, size), &end);
    ASSERT(end <= size);
    /* The part before the end must be a complete log by itself. */
    size_t again = SIZE_MAX;
    ASSERT(leveldb_log_check(bytes_of(data, end), &again) == LEVELDB_LOG_WHOLE && again == end);
    ASSERT(judged <= LEVELDB_LOG_DAMAGED);
    return 0;
}
