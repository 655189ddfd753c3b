#include "data/rdb/long_string.h"

void rdb_long_string_begin(struct rdb_long_string *string, const struct rdb_string_head *head)
{
    ASSERT(head->integer_width == 0);
    string->left = *head;
    string->returned_size = 0;
    buf_clear(&string->text);
}

static void drop_old_bytes(struct rdb_long_string *string)
{
    size_t kept = string->left.is_compressed ? RDB_LZF_DISTANCE_MAX : 0;
    if (string->returned_size <= 2 * kept)
        return;
    buf_consume(&string->text, string->returned_size - kept);
    string->returned_size = kept;
}

/* Appends to the text until it has `size` bytes, or `input` is too short. */
static bool fill_text(struct rdb_long_string *string, struct bytes *input, size_t size)
{
    if (string->left.is_compressed)
        return rdb_decompress(input, size, &string->text);
    size_t missing = size - string->text.size;
    struct bytes bytes = bytes_of(NULL, 0);
    bool is_read = rdb_read_bytes(input, missing < input->size ? missing : input->size, &bytes);
    buf_append(&string->text, bytes);
    return is_read;
}

enum rdb_step rdb_long_string_step(struct rdb_long_string *string, struct bytes *rest,
                                   size_t piece_size, struct bytes *piece)
{
    struct rdb_string_head *left = &string->left;
    drop_old_bytes(string);
    size_t size = left->size < piece_size ? left->size : piece_size;
    size_t end = string->returned_size + size;
    bool has_all_input = left->stored_size <= rest->size;
    struct bytes input = bytes_of(rest->data, has_all_input ? left->stored_size : rest->size);
    size_t available = input.size;
    if (!fill_text(string, &input, end))
        return RDB_STEP_FAILED;
    size_t used = available - input.size;
    if (string->text.size < end && used == 0) {
        rest->size = has_all_input ? rest->size : 0;
        return RDB_STEP_FAILED;
    }
    bool is_last = string->text.size >= end && size == left->size;
    if (is_last && (string->text.size > end || used < left->stored_size))
        return RDB_STEP_FAILED;
    *rest = bytes_of(rest->data + used, rest->size - used);
    left->stored_size -= used;
    if (string->text.size < end)
        return RDB_STEP_MORE;
    *piece = bytes_of(size == 0 ? NULL : string->text.data + string->returned_size, size);
    string->returned_size = end;
    left->size -= size;
    return is_last ? RDB_STEP_DONE : RDB_STEP_DIVISIBLE;
}
