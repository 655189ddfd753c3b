/* Handles any bytes as input from a peer, in five ways. As a stream of frames, the result must not
 * depend on how the bytes are split into reads. The bytes are also used as payloads of valid frames
 * of every kind, as a handshake message, as a member list, and as a Raft message. A message that is
 * decoded must be encoded to the same bytes. */
#include "raft/peers/hello.h"
#include "raft/peers/link.h"
#include "raft/peers/message.h"
#include "base/codec/fields.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct peers *open_node(struct log *log, uint64_t node, uint64_t other)
{
    struct peers_options options = {
        .log = log,
        .node = node,
        .store_id = 100 + node,
        .incarnation = 1,
        .tick_us = 1000,
        .silent_us = 1000000,
    };
    struct peers_member member = {.node = other, .host = "127.0.0.1", .port = 1};
    struct buf error = {0};
    struct peers *peers;
    bool is_open = peers_open(&peers, &options, 1, &error);
    ASSERT(is_open);
    enum peers_err err = peers_set_member(peers, &member);
    ASSERT(err == PEERS_OK);
    return peers;
}

static void note(struct buf *said, const struct peers_input *input)
{
    buf_printf(said, "%d ", (int)input->kind);
    if (input->kind == PEERS_IN_REQUEST)
        buf_append(said, input->request.payload);
    if (input->kind == PEERS_IN_STREAM_CHUNK || input->kind == PEERS_IN_STREAM_OPEN)
        buf_append(said, input->stream.payload);
    if (input->kind != PEERS_IN_MESSAGE)
        return;
    buf_printf(said, "%u ", input->raft.group);
    for (uint32_t i = 0;
         i < input->raft.message.append.count && input->raft.message.kind == RAFT_APPEND; i++)
        buf_append(said, input->raft.entries[i].payload);
}

static void pull(struct peers *peers, struct buf *said)
{
    struct peers_input input;
    while (peers_next_input(peers, &input))
        note(said, &input);
    peers_flush(peers);
}

/* Passes a stream of bytes to a node in pieces, and records the results. */
static void give_stream(struct bytes stream, enum peers_channel channel, size_t piece,
                        struct log *log, struct buf *said)
{
    struct peers *peers = open_node(log, 2, 1);
    peers_wire_open_link(peers, 1, channel, 1);
    for (size_t at = 0; at < stream.size; at += piece) {
        size_t rest = stream.size - at;
        peers_wire_add_input(peers, 1, channel,
                             bytes_of(stream.data + at, rest < piece ? rest : piece));
        pull(peers, said);
    }
    peers_close(peers);
}

static void try_stream(struct bytes stream, enum peers_channel channel, struct log *log)
{
    struct buf whole = {0}, cut = {0};
    give_stream(stream, channel, SIZE_MAX / 2, log, &whole);
    give_stream(stream, channel, 13, log, &cut);
    ASSERT(bytes_equal(buf_bytes(&whole), buf_bytes(&cut)));
    buf_free(&whole);
    buf_free(&cut);
}

/* Uses the bytes as payloads of frames with valid checksums, to test the code after the checksum.
 * The input also chooses the kind and the size of each frame. */
static void try_payloads(struct bytes in, enum peers_channel channel, struct log *log)
{
    struct buf stream = {0};
    struct fields fields = fields_of(in);
    for (uint64_t number = 0; number < 8 && fields.rest.size > 0; number++) {
        uint8_t kind = read_u8(&fields) % FRAME_KINDS_MAX;
        size_t size = read_u8(&fields);
        size = size < fields.rest.size ? size : fields.rest.size;
        size_t at = frame_begin(&stream);
        buf_append(&stream, read_bytes(&fields, size));
        frame_end(&stream, at, kind, number);
    }
    try_stream(buf_bytes(&stream), channel, log);
    buf_free(&stream);
}

static void try_message(struct bytes in)
{
    struct message_scratch scratch = {0};
    struct message_in message;
    struct fields fields = fields_of(in);
    if (message_decode(&fields, &scratch, &message) && message.message.kind != RAFT_APPEND) {
        struct buf again = {0};
        message_append(&again, message.group, &message.message);
        ASSERT(bytes_equal(buf_bytes(&again), bytes_of(in.data, in.size - fields.rest.size)));
        buf_free(&again);
    }
    message_scratch_free(&scratch);
}

static void try_hello(struct bytes in)
{
    struct hello hello;
    if (!hello_decode(in, &hello))
        return;
    struct buf again = {0};
    hello_append(&again, &hello);
    ASSERT(bytes_equal(buf_bytes(&again), in));
    buf_free(&again);
}

/* Random bytes are rarely a valid member list, so the input chooses the fields of the list. */
static void draw_view(struct bytes in, struct buf *out)
{
    struct fields fields = fields_of(in);
    struct members members = {.count = read_u8(&fields) % 4};
    struct peers_view view = {.last_term = read_u8(&fields) % 4, .members = &members};
    view.last_index = read_u8(&fields) % 4;
    for (uint32_t i = 0; i < members.count; i++) {
        struct member *member = &members.at[i];
        member->node = 1 + read_u8(&fields) % 8;
        member->store_id = read_u8(&fields);
        member->host[0] = (char)read_u8(&fields);
    }
    hello_append_view(out, &view);
}

static void try_view(struct bytes in, struct log *log)
{
    struct buf bytes = {0};
    struct peers_view view;
    struct members members;
    struct member address;
    struct bytes rest = in;
    if (hello_take_address(&rest, &address))
        ASSERT(strlen(address.host) + 5 == in.size - rest.size);
    draw_view(in, &bytes);
    if (hello_decode_view(buf_bytes(&bytes), &view, &members)) {
        struct peers *receiver = open_node(log, 2, 1), *sender = open_node(log, 1, 2);
        peers_set_view(sender, &view);
        (void)peers_wire_handshake(sender, receiver);
        peers_tick(receiver, (struct turn_time){.boot_us = 2});
        peers_close(sender);
        peers_close(receiver);
    }
    buf_free(&bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    struct log log;
    bool is_open = log_init(&log, LOG_LEVEL_NOTHING, NULL);
    ASSERT(is_open);
    enum peers_channel channel = (enum peers_channel)(data[0] % PEERS_CHANNELS);
    struct bytes rest = bytes_of(data + 1, size - 1);
    try_stream(rest, channel, &log);
    try_payloads(rest, channel, &log);
    try_message(rest);
    try_hello(rest);
    try_view(rest, &log);
    log_fini(&log);
    return 0;
}
