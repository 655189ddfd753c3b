/* Decodes any bytes as the rows of an entry and as the value of a C row. No assertion may fail, and
 * each change that is decoded must become one valid request. */
#include "base/codec/changes.h"
#include "base/resp/resp_parser.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_request(const struct change *change)
{
    struct buf resp = {0};
    struct resp_parser parser = {0};
    change_append_resp(change, &resp);
    ASSERT(resp_parse(&parser, buf_bytes(&resp), &RESP_LIMITS_DEFAULT, true) == RESP_OK);
    ASSERT(parser.consumed == resp.size && parser.arg_count >= change->argument_count);
    resp_parser_free(&parser);
    buf_free(&resp);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes rest = bytes_of(data, size), changes;
    struct change change;
    if (changes_find(rest, &changes))
        rest = changes;
    while (changes_next(&rest, &change) == CHANGES_OK)
        check_request(&change);
    return 0;
}
