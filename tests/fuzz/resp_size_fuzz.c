/* Handles any bytes as replies. The first reply must end inside of the bytes, and must have the
 * same size without the bytes after it. */
#include "base/util/assert.h"
#include "base/resp/resp_size.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t count, first = resp_reply_size(bytes_of(data, size));
    ASSERT(first <= size);
    ASSERT(first == 0 || resp_reply_size(bytes_of(data, first)) == first);
    ASSERT(resp_array_head_size(bytes_of(data, size), &count) <= size);
    return 0;
}
