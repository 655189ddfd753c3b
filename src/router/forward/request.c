#include "router/forward/request.h"

#include "base/codec/fields.h"
#include "router/forward/message.h"

enum {
    ALL_FLAGS = FORWARD_IS_READ | FORWARD_IS_TRANSACTION | FORWARD_KEEPS_ACCESS |
                FORWARD_HAS_WATCHES | FORWARD_ONE_SHARD | FORWARD_IS_SENT_ONCE |
                FORWARD_HAS_NO_LOGIN | FORWARD_IS_SUSPECT,
    WAITED_AT = 1 + 1 + 4 + 8, /* position of waited_us in an encoded request */
    /* The fields before the commands, without the contents of the texts and of block_state. */
    FIXED_SIZE = WAITED_AT + 8 + 4 + 1 + 4 + 4 + 3 * 2 + 4,
};

static void append_text(struct buf *out, struct bytes text, size_t size_max)
{
    size_t size = text.size < size_max ? text.size : size_max;
    put_u16(out, (uint16_t)size);
    buf_append(out, bytes_of(text.data, size));
}

static void append_argument(struct buf *out, struct bytes argument)
{
    put_u32(out, (uint32_t)argument.size);
    buf_append(out, argument);
}

/* If `token` is not empty, the command gets the prefix ONCE with this token. */
static void append_command(struct buf *out, struct bytes token,
                           const struct forward_command *command)
{
    ASSERT(command->argc > 0);
    put_u32(out, (uint32_t)command->argc + (token.size > 0 ? 2 : 0));
    if (token.size > 0) {
        append_argument(out, BYTES_LITERAL("ONCE"));
        append_argument(out, token);
    }
    for (int i = 0; i < command->argc; i++)
        append_argument(out, command->argv[i]);
}

bool forward_request_fits(const struct forward_request *request)
{
    enum { HEAD_MAX = 8192, ARGUMENT_HEAD_MAX = 32 };
    size_t size = HEAD_MAX + request->user.size + request->block_state.size;
    for (int i = 0; i < request->command_count; i++) {
        const struct forward_command *command = &request->commands[i];
        size += ARGUMENT_HEAD_MAX;
        for (int j = 0; j < command->argc; j++)
            size += command->argv[j].size + ARGUMENT_HEAD_MAX;
    }
    return size <= FORWARD_MESSAGE_MAX && request->user.size <= FORWARD_USER_MAX;
}

/* Returns the size of the encoding, except for the few bytes of ONCE and EXEC. */
static size_t estimate_size(const struct forward_request *request)
{
    size_t size = FIXED_SIZE + request->user.size + request->address.size + request->name.size +
                  request->block_state.size + request->token.size;
    for (int i = 0; i < request->command_count; i++) {
        const struct forward_command *command = &request->commands[i];
        size += sizeof(uint32_t);
        for (int j = 0; j < command->argc; j++)
            size += sizeof(uint32_t) + command->argv[j].size;
    }
    return size;
}

void forward_request_encode(struct buf *out, const struct forward_request *request)
{
    static const struct bytes none = {0}, exec_name = {(const uint8_t *)"EXEC", 4};
    static const struct forward_command exec = {.argv = &exec_name, .argc = 1};
    bool is_transaction = (request->flags & FORWARD_IS_TRANSACTION) != 0;
    ASSERT((request->flags & ~ALL_FLAGS) == 0 && request->command_count >= 0);
    ASSERT(is_transaction || request->command_count == 1);
    ASSERT(request->protocol == 2 || request->protocol == 3);
    /* Each request has a new buffer, and each reallocation would cost about 500 instructions. */
    (void)buf_reserve(out, estimate_size(request));
    put_u8(out, request->flags);
    put_u8(out, request->protocol);
    put_u32(out, request->database);
    put_u64(out, request->watch);
    put_u64(out, 0); /* waited_us */
    put_u32(out, (uint32_t)request->command_count + is_transaction);
    put_u8(out, request->report_options.flags);
    put_u32(out, request->report_options.slow_us);
    put_u32(out, request->reply_size_max);
    append_text(out, request->user, FORWARD_USER_MAX);
    append_text(out, request->address, FORWARD_TEXT_MAX);
    append_text(out, request->name, FORWARD_TEXT_MAX);
    put_u32(out, (uint32_t)request->block_state.size);
    buf_append(out, request->block_state);
    for (int i = 0; i < request->command_count; i++)
        append_command(out, is_transaction ? none : request->token, &request->commands[i]);
    if (is_transaction)
        append_command(out, request->token, &exec);
}

void forward_request_set_waited(struct buf *encoded, uint64_t waited_us)
{
    ASSERT(encoded->size >= WAITED_AT + sizeof(waited_us));
    put_le64(encoded->data + WAITED_AT, waited_us);
}

void forward_request_mark_suspect(struct buf *encoded)
{
    ASSERT(encoded->size > 0);
    encoded->data[0] |= FORWARD_IS_SUSPECT;
}

void forward_request_add_block_state(struct buf *encoded, struct bytes state)
{
    struct forward_received request;
    bool is_valid = forward_request_decode(buf_bytes(encoded), &request);
    ASSERT(is_valid);
    if (request.block_state.size > 0)
        return;
    struct buf longer = {0};
    size_t head_size = encoded->size - request.commands.size - sizeof(uint32_t);
    buf_append(&longer, bytes_of(encoded->data, head_size));
    put_u32(&longer, (uint32_t)state.size);
    buf_append(&longer, state);
    buf_append(&longer, request.commands);
    buf_free(encoded);
    *encoded = longer;
}

static struct bytes read_text(struct fields *fields)
{
    return read_bytes(fields, read_u16(fields));
}

bool forward_request_decode(struct bytes bytes, struct forward_received *out)
{
    struct fields fields = fields_of(bytes);
    out->flags = read_u8(&fields);
    out->protocol = read_u8(&fields);
    out->database = read_u32(&fields);
    out->watch = read_u64(&fields);
    out->waited_us = read_u64(&fields);
    out->command_count = read_u32(&fields);
    out->report_options.flags = read_u8(&fields);
    out->report_options.slow_us = read_u32(&fields);
    out->reply_size_max = read_u32(&fields);
    out->user = read_text(&fields);
    out->address = read_text(&fields);
    out->name = read_text(&fields);
    out->block_state = read_bytes(&fields, read_u32(&fields));
    out->commands = fields.rest;
    bool is_transaction = (out->flags & FORWARD_IS_TRANSACTION) != 0;
    return !fields.is_short && (out->flags & ~ALL_FLAGS) == 0 &&
           (out->report_options.flags & ~REPORT_FLAGS) == 0 &&
           (out->protocol == 2 || out->protocol == 3) &&
           (is_transaction ? out->command_count >= 1 : out->command_count == 1) &&
           out->commands.size > 0;
}

bool forward_read_command(struct bytes *rest, struct buf *args, struct forward_command *out)
{
    struct fields fields = fields_of(*rest);
    uint32_t argc = read_u32(&fields);
    if (argc == 0 || argc > fields.rest.size / sizeof(uint32_t))
        return false;
    buf_clear(args);
    struct bytes *argv = (void *)buf_extend(args, argc * sizeof(*argv));
    for (uint32_t i = 0; i < argc; i++)
        argv[i] = read_bytes(&fields, read_u32(&fields));
    *out = (struct forward_command){argv, (int)argc};
    *rest = fields.rest;
    return !fields.is_short;
}
