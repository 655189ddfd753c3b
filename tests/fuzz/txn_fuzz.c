/* Decodes any bytes as a message of a transaction, as each kind of its payload, and as a P row.
 * What is decoded must be encoded to the same bytes. */
#include "base/codec/rows.h"
#include "exec/txn/message.h"
#include "base/util/mem.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* `out` must equal the bytes of `input` before `rest`. */
static void check_and_free(struct buf *out, struct bytes input, struct bytes rest)
{
    ASSERT(bytes_equal(buf_bytes(out), bytes_of(input.data, input.size - rest.size)));
    buf_free(out);
}

static void check_payload(struct bytes input)
{
    struct buf out = {0};
    struct bytes rest = input;
    for (struct txn_command command; txn_command_next(&rest, &command);) {
        struct bytes *argv = mem_alloc((size_t)command.argc * sizeof(*argv));
        txn_command_read_arguments(&command, argv);
        txn_command_append(&out, command.database, command.flags, argv, command.argc);
        mem_free(argv);
    }
    check_and_free(&out, input, rest);
    rest = input;
    for (struct txn_result result; txn_result_next(&rest, &result);)
        txn_result_append(&out, &result);
    check_and_free(&out, input, rest);
    rest = input;
    for (struct txn_event event; txn_event_next(&rest, &event);)
        txn_event_append(&out, &event);
    check_and_free(&out, input, rest);
}

static void check_prepared(struct bytes input)
{
    struct txn_prepared prepared;
    if (!txn_prepared_decode(input, &prepared))
        return;
    struct buf out = {0};
    txn_prepared_append_row(&out, (struct txn_id){1, 2, 3}, &prepared);
    struct bytes rest = buf_bytes(&out);
    struct row row;
    ASSERT(rows_next(&rest, &row) == ROWS_OK && rest.size == 0 && bytes_equal(row.value, input));
    buf_free(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = bytes_of(data, size);
    struct txn_message message;
    if (txn_message_decode(input, &message)) {
        struct buf out = {0};
        txn_message_encode(&out, &message);
        check_and_free(&out, input, bytes_of(NULL, 0));
    }
    check_payload(input);
    check_prepared(input);
    return 0;
}
