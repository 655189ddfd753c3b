/* Reads any bytes as replies. Each item lies inside of the bytes, and each shorter part of it is
 * incomplete. The first reply consists of whole items, and does not depend on the bytes after
 * it. */
#include "base/resp/resp_reader.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Returns the number of bytes that are not read. */
static size_t read_items(struct bytes rest)
{
    struct resp_item item;
    for (struct bytes before = rest; resp_read(&rest, &item); before = rest) {
        size_t size = before.size - rest.size;
        ASSERT(rest.size < before.size && rest.data == before.data + size);
        ASSERT(item.text.size == 0 ||
               (item.text.data > before.data && item.text.data + item.text.size < rest.data));
        ASSERT(!resp_is_incomplete(before) && resp_is_incomplete(bytes_of(before.data, size - 1)));
    }
    return rest.size;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = bytes_of(data, size), rest = input;
    struct bytes first = resp_read_reply(&rest), alone = first;
    ASSERT(first.size + rest.size == size && read_items(first) == 0);
    ASSERT(resp_read_reply(&alone).size == first.size);
    ASSERT(read_items(input) <= rest.size);
    ASSERT(resp_is_error(input) || resp_error_text(input).size == 0);
    ASSERT(resp_is_error(input) || !resp_has_error_code(input, "ERR"));
    return 0;
}
