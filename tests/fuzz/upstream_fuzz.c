/* Passes any bytes to the parsers of the catalog entries and batches of an import. What a parser
 * accepts must be encoded to the same bytes again. */
#include "base/codec/upstream.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_items(struct bytes input)
{
    struct buf args = {0}, again = {0};
    struct upstream_item item;
    for (struct bytes rest = input; upstream_item_read(&rest, &args, &item);)
        upstream_item_append(&again, &item);
    ASSERT(bytes_start_with(input, buf_bytes(&again)));
    buf_free(&args);
    buf_free(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = bytes_of(data, size);
    struct upstream_target target;
    struct upstream_batch batch;
    struct buf again = {0};
    if (upstream_target_parse(input, &target)) {
        upstream_target_append(&again, &target);
        ASSERT(bytes_equal(input, buf_bytes(&again)));
    }
    if (upstream_batch_parse(input, &batch)) {
        ASSERT(strlen(batch.position.history) <= UPSTREAM_HISTORY_SIZE);
        ASSERT(strlen(batch.position.problem) <= UPSTREAM_PROBLEM_MAX);
        check_items(batch.items);
    }
    check_items(input);
    buf_free(&again);
    return 0;
}
