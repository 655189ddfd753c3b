/* Decodes any bytes as the report of a node with a sentinel-port. A report that is decoded must be
 * encoded to the same bytes, except for unknown flags. */
#include "ops/sentinel/report.h"

enum { AT_FLAGS = 16, KNOWN_FLAGS = 3 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct sentinel_report report;
    if (!sentinel_report_decode(bytes_of(data, size), &report))
        return 0;
    ASSERT(strpbrk(report.address.host, " \r\n") == NULL && report.epoch + 1 > report.epoch);
    struct buf out = {0};
    sentinel_report_append(&out, &report);
    out.data[AT_FLAGS] |= (uint8_t)(data[AT_FLAGS] & ~KNOWN_FLAGS);
    ASSERT(bytes_equal(buf_bytes(&out), bytes_of(data, size)));
    buf_free(&out);
    return 0;
}
