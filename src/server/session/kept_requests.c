/* A kept request has a header, the token of ONCE, the state of a blocked command, then for each
 * command the number of its arguments, and for each argument its size and its bytes. If the request
 * has taken the memory of its arguments, there is a pointer in place of the bytes. All requests of
 * a client are in one buffer, so keeping a request allocates no memory in most cases. */
#include "server/session/kept_requests.h"

enum {
    CAPACITY_KEPT_MAX = 64 * 1024, /* A larger buffer is freed when the queue is empty. */
    MOVE_MIN = 16 * 1024,          /* Fewer removed bytes are not worth moving the others. */
};

struct header {
    size_t size; /* bytes of the request with this header */
    uint64_t arrived_us;
    const struct buf *user;
    uint32_t shard;
    int32_t command_count;
    int32_t database;
    int32_t argument_count; /* of all commands together */
    uint32_t token_size;    /* The token of ONCE follows the header. */
    size_t state_size;      /* request.block_state follows the token. */
    uint8_t protocol;
    uint8_t flags;
    bool is_poison, is_unblocked;
    struct buf taken; /* the memory of all arguments; empty: they were copied */
};

void kept_requests_free(struct kept_requests *kept)
{
    kept_requests_remove(kept, kept->count);
    buf_free(&kept->bytes);
    *kept = (struct kept_requests){0};
}

static size_t size_of_command(const struct bytes *argv, int argc, bool is_taken)
{
    size_t size = sizeof(int32_t) + (size_t)argc * sizeof(size_t);
    for (int i = 0; i < argc; i++)
        size += is_taken ? sizeof(argv[i].data) : argv[i].size;
    return size;
}

static uint8_t *put(uint8_t *at, const void *data, size_t size)
{
    if (size > 0)
        memcpy(at, data, size);
    return at + size;
}

static uint8_t *put_command(uint8_t *at, const struct bytes *argv, int argc, bool is_taken)
{
    int32_t count = argc;
    at = put(at, &count, sizeof(count));
    for (int i = 0; i < argc; i++) {
        at = put(at, &argv[i].size, sizeof(argv[i].size));
        at = is_taken ? put(at, &argv[i].data, sizeof(argv[i].data))
                      : put(at, argv[i].data, argv[i].size);
    }
    return at;
}

void kept_requests_add(struct kept_requests *kept, const struct request *request,
                       const struct kept_options *options)
{
    bool is_taken = options->arguments != NULL;
    struct bytes token = request->token == NULL ? (struct bytes){0} : *request->token;
    struct bytes state = buf_bytes(&request->block_state);
    struct header header = {.size = sizeof(header) + token.size + state.size,
                            .arrived_us = options->arrived_us,
                            .user = options->user,
                            .shard = options->shard,
                            .command_count = request->queue == NULL ? 1 : request->queue_count,
                            .database = options->database,
                            .token_size = (uint32_t)token.size,
                            .state_size = state.size,
                            .protocol = request->reply.protocol,
                            .is_poison = request->result.is_poison,
                            .is_unblocked = request->is_unblocked,
                            .flags = options->flags};
    struct queued only = {.argv = request->argv, .argc = request->argc};
    const struct queued *commands = request->queue == NULL ? &only : request->queue;
    ASSERT(header.command_count >= 0 && header.database >= 0);
    if (is_taken) {
        header.taken = *options->arguments;
        *options->arguments = (struct buf){0};
    }
    for (int i = 0; i < header.command_count; i++) {
        header.size += size_of_command(commands[i].argv, commands[i].argc, is_taken);
        header.argument_count += commands[i].argc;
    }
    uint8_t *at = buf_extend(&kept->bytes, header.size);
    at = put(at, &header, sizeof(header));
    at = put(at, token.data, token.size);
    at = put(at, state.data, state.size);
    for (int i = 0; i < header.command_count; i++)
        at = put_command(at, commands[i].argv, commands[i].argc, is_taken);
    ASSERT(at == kept->bytes.data + kept->bytes.size);
    kept->count++;
}

static struct header read_header(const struct kept_requests *kept)
{
    struct header header;
    ASSERT(kept->count > 0 && kept->head + sizeof(header) <= kept->bytes.size);
    memcpy(&header, kept->bytes.data + kept->head, sizeof(header));
    return header;
}

/* Frees the memory of removed requests. Each byte is moved at most once on average. */
static void discard_removed(struct kept_requests *kept)
{
    struct buf *bytes = &kept->bytes;
    ASSERT((kept->count == 0) == (kept->head == bytes->size));
    if (kept->count == 0 && bytes->capacity > CAPACITY_KEPT_MAX)
        buf_free(bytes);
    if (kept->count == 0)
        buf_clear(bytes);
    else if (kept->head >= MOVE_MIN && kept->head >= bytes->size / 2)
        buf_consume(bytes, kept->head);
    else
        return;
    kept->head = 0;
}

void kept_requests_remove(struct kept_requests *kept, uint32_t count)
{
    ASSERT(count <= kept->count);
    for (uint32_t i = 0; i < count; i++) {
        struct header header = read_header(kept);
        buf_free(&header.taken);
        kept->head += header.size;
        kept->count--;
    }
    discard_removed(kept);
}

static const uint8_t *take(const uint8_t *at, void *out, size_t size)
{
    memcpy(out, at, size);
    return at + size;
}

void kept_requests_read_first(const struct kept_requests *kept, struct kept_request *out)
{
    struct header header = read_header(kept);
    size_t commands_size = (size_t)header.command_count * sizeof(struct forward_command);
    *out = (struct kept_request){.shard = header.shard, .arrived_us = header.arrived_us};
    struct forward_command *commands = (struct forward_command *)(void *)buf_extend(
        &out->parts, commands_size + (size_t)header.argument_count * sizeof(struct bytes));
    struct bytes *argument = (struct bytes *)(void *)(out->parts.data + commands_size);
    const uint8_t *at = kept->bytes.data + kept->head + sizeof(header);
    struct bytes token = bytes_of(at, header.token_size);
    at += header.token_size;
    struct bytes state = bytes_of(at, header.state_size);
    at += header.state_size;
    for (int i = 0; i < header.command_count; i++) {
        int32_t argc;
        at = take(at, &argc, sizeof(argc));
        commands[i] = (struct forward_command){.argv = argument, .argc = argc};
        for (int32_t j = 0; j < argc; j++, argument++) {
            at = take(at, &argument->size, sizeof(argument->size));
            if (header.taken.data != NULL) {
                at = take(at, &argument->data, sizeof(argument->data));
                continue;
            }
            argument->data = at;
            at += argument->size;
        }
    }
    ASSERT(at == kept->bytes.data + kept->head + header.size);
    out->request = (struct forward_request){.flags = header.flags,
                                            .is_poison = header.is_poison,
                                            .is_unblocked = header.is_unblocked,
                                            .protocol = header.protocol,
                                            .database = (uint32_t)header.database,
                                            .user = buf_bytes(header.user),
                                            .token = token,
                                            .block_state = state,
                                            .commands = commands,
                                            .command_count = header.command_count};
}

void kept_request_free(struct kept_request *request)
{
    buf_free(&request->parts);
}
