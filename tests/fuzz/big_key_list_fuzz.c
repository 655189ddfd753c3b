/* Decodes any bytes as the biggest keys of another node. The list must be sorted, and merging it
 * a second time must change nothing. */
#include "exec/background/big_key_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void take(struct bytes input)
{
    struct big_key_list list, merged = {0};
    if (big_key_list_decode(input, &list)) {
        struct buf once = {0}, twice = {0};
        big_key_list_merge(&merged, &list);
        big_key_list_append(&once, &merged);
        big_key_list_merge(&merged, &list);
        big_key_list_append(&twice, &merged);
        ASSERT(bytes_equal(buf_bytes(&once), buf_bytes(&twice)));
        for (size_t i = 1; i < merged.count; i++)
            ASSERT(merged.keys[i - 1].size >= merged.keys[i].size);
        buf_free(&once);
        buf_free(&twice);
    }
    big_key_list_fini(&list);
    big_key_list_fini(&merged);
}

/* Random bytes are rarely a valid list, so each of them is also the name and the size of a key. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct big_key_list list = {0};
    struct buf encoded = {0};
    take(bytes_of(data, size));
    for (size_t i = 0; i < size; i++)
        (void)big_key_list_insert(&list, 0, bytes_of(data + i, 1), data[i]);
    big_key_list_append(&encoded, &list);
    take(buf_bytes(&encoded));
    take(bytes_of(encoded.data, size % encoded.size));
    big_key_list_fini(&list);
    buf_free(&encoded);
    return 0;
}
