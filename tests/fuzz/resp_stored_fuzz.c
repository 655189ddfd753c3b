/* Converts any bytes as a stored reply. No assertion may fail. Bytes that are refused leave nothing
 * in the output, and what was accepted once is accepted again. */
#include "base/resp/resp_stored.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf out[2] = {{0}, {0}};
    bool is_valid[2];
    for (int i = 0; i < 2; i++) {
        struct reply reply = {.out = &out[i], .protocol = (uint8_t)(i + 2)};
        is_valid[i] = resp_convert(&reply, bytes_of(data, size));
        ASSERT(is_valid[i] || out[i].size == 0);
    }
    ASSERT(is_valid[0] == is_valid[1]);
    buf_free(&out[0]);
    buf_free(&out[1]);
    return 0;
}
