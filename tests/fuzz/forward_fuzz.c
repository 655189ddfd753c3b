/* Handles any bytes as messages about forwarded requests. The bytes are used as a batch from
 * another node, as the payloads of valid messages, and as the rows of a log entry. A message that
 * is decoded must be encoded to the same bytes. */
#include "base/codec/fields.h"
#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "router/forward/effect.h"
#include "router/forward/forward_server.h"
#include "router/forward/origin.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SELF = 1, OTHER = 2, SHARDS = 2 };

struct pair {
    struct transport *transport;
    struct origin *origin;
    struct forward_server *forward_server;
    struct receipts *receipts;
};

static void open_link(struct pair *pair, uint64_t node)
{
    bool is_open = transport_open_link(pair->transport, node);
    ASSERT(is_open);
    origin_handle_link(pair->origin, node, true);
}

/* A leader of both shards, and an origin that has entered at the other node. Its requests need
 * the rows of applied entries. */
static void open_pair(struct pair *pair)
{
    pair->transport = transport_new();
    struct origin_options options = {.transport = pair->transport,
                                     .node = SELF,
                                     .incarnation = 1,
                                     .shard_count = SHARDS,
                                     .timeout_us = 1000000};
    struct bytes word = BYTES_LITERAL("get");
    struct forward_command command = {.argv = &word, .argc = 1};
    struct forward_request request = {.protocol = 2,
                                      .report_options.flags = REPORT_FLAG_OWN_ENTRY,
                                      .commands = &command,
                                      .command_count = 1};
    pair->origin = origin_new(&options);
    pair->forward_server = forward_server_new(pair->transport, SHARDS);
    pair->receipts = receipts_new();
    open_link(pair, OTHER);
    for (uint32_t id = 0; id < SHARDS; id++) {
        origin_set_leader(pair->origin, id, OTHER, 1);
        forward_server_set_leadership(pair->forward_server, id, 1);
        (void)origin_send(pair->origin, id, 1 + id, &request);
    }
}

static void close_pair(struct pair *pair)
{
    forward_server_free(pair->forward_server);
    receipts_free(pair->receipts);
    origin_free(pair->origin);
    transport_free(pair->transport);
}

/* Answers all requests with their own input. */
static void execute_requests(struct forward_server *forward_server)
{
    struct forward_server_work task;
    while (forward_server_next_work(forward_server, &task)) {
        struct forward_server_result result = {.reply = task.request.commands};
        if (task.is_unblock || task.is_unwatch)
            continue;
        forward_server_finish_request(forward_server, task.client, &result);
        forward_server_answer(forward_server, task.client, task.number, &result);
    }
}

static void give_batch(struct pair *pair, struct bytes batch)
{
    struct forward_message message;
    struct origin_answer answer;
    while (transport_receive(pair->transport, OTHER, &batch, &message) == TRANSPORT_MESSAGE) {
        if (!origin_receive(pair->origin, OTHER, &message) &&
            !forward_server_receive(pair->forward_server, OTHER, &message))
            break;
        for (uint32_t id = 0; id < SHARDS; id++) {
            (void)forward_server_welcome_origins(pair->forward_server, id, 1);
            forward_server_send_receipts(pair->forward_server, id, pair->receipts, 1);
        }
        execute_requests(pair->forward_server);
    }
    while (origin_next_answer(pair->origin, &answer))
        continue;
}

/* Random bytes are rarely valid messages, so the input chooses the kinds and the sizes. Small
 * numbers make it likely that messages belong together. */
static void draw_batch(struct bytes in, struct buf *batch)
{
    struct fields fields = fields_of(in);
    while (fields.rest.size > 0) {
        struct forward_message message = {
            .kind = (enum forward_kind)(1 + read_u8(&fields) % (FORWARD_KINDS - 1)),
            .shard = read_u8(&fields) % (SHARDS + 1),
            .flags = read_u8(&fields) % 4,
        };
        message.epoch = message.incarnation = message.term = 1 + read_u8(&fields) % 2;
        message.client = message.number = message.confirmed = 1 + read_u8(&fields) % 4;
        bool has_payload = message.kind == FORWARD_REQUEST || message.kind == FORWARD_ANSWER ||
                           message.kind == FORWARD_READS || message.kind == FORWARD_PART ||
                           message.kind == FORWARD_BLOCKED || message.kind == FORWARD_OPEN ||
                           message.kind == FORWARD_RECEIPTS;
        size_t size = read_u8(&fields);
        struct buf request = {0};
        if (message.kind == FORWARD_REQUEST) {
            struct bytes word = read_bytes(&fields, size < fields.rest.size ? size : 0);
            struct forward_command command = {.argv = &word, .argc = 1};
            struct forward_request valid = {
                .protocol = 2, .commands = &command, .command_count = 1, .flags = size % 2};
            valid.block_state = bytes_of(word.data, word.size / 2);
            forward_request_encode(&request, &valid);
            message.payload = buf_bytes(&request);
        } else if (has_payload) {
            message.payload = read_bytes(&fields, size < fields.rest.size ? size : 0);
        }
        forward_message_encode(batch, &message);
        buf_free(&request);
    }
}

static void try_message(struct bytes in)
{
    struct forward_message message;
    struct bytes rest = in;
    struct buf again = {0};
    if (!forward_message_decode(&rest, &message))
        return;
    forward_message_encode(&again, &message);
    ASSERT(bytes_equal(buf_bytes(&again), bytes_of(in.data, in.size - rest.size)));
    buf_free(&again);
}

/* The state of a blocked command is added to a request, unless the request has one. */
static void try_block_state(struct bytes in, const struct forward_received *before)
{
    struct forward_received after;
    struct buf copy = {0};
    struct bytes state = before->block_state.size > 0 ? before->block_state : in;
    buf_append(&copy, in);
    forward_request_add_block_state(&copy, in);
    bool is_valid = forward_request_decode(buf_bytes(&copy), &after);
    ASSERT(is_valid && bytes_equal(after.block_state, state));
    ASSERT(bytes_equal(after.commands, before->commands) && bytes_equal(after.name, before->name));
    buf_free(&copy);
}

static void try_commands(struct bytes all)
{
    struct forward_command command;
    struct buf args = {0};
    for (struct bytes rest = all; forward_read_command(&rest, &args, &command);) {
        const struct bytes *last = &command.argv[command.argc - 1];
        ASSERT(command.argv[0].data > all.data && last->data + last->size == rest.data);
    }
    buf_free(&args);
}

/* Returns the number of executions that the commands of a valid report describe. */
static uint64_t count_commands(struct bytes rest)
{
    struct report_command command;
    struct buf memory = {0};
    uint64_t count = 0;
    while (report_next_command(&rest, &memory, &command)) {
        ASSERT(command.count > 0 && memory.size == (size_t)command.argc * sizeof(struct bytes));
        count += command.count;
    }
    buf_free(&memory);
    return count;
}

static void try_report(struct bytes in)
{
    struct fields fields = fields_of(in);
    struct forward_report report = report_decode(&fields);
    uint8_t head[REPORT_HEAD_MAX];
    if (fields.is_short)
        return;
    size_t size = report_encode_head(&report, head);
    ASSERT(size + report.commands.size + report.positions.size + fields.rest.size == in.size);
    ASSERT(memcmp(head, in.data, size) == 0);
    (void)count_commands(report.commands);
}

/* The input chooses the report flags and the commands. The report must be valid and count all of
 * them. Then the input damages it. */
static void try_writer(struct bytes in)
{
    struct fields fields = fields_of(in);
    struct report_writer writer = {0};
    struct report_options report_options = {.flags = read_u8(&fields) & REPORT_FLAGS,
                                            .slow_us = 200};
    uint64_t count = 0;
    report_writer_reset(&writer, report_options);
    for (; fields.rest.size > 0; count++) {
        uint8_t choice = read_u8(&fields);
        struct bytes word = read_bytes(&fields, read_u8(&fields) % 16), argv[] = {word, word};
        struct report_command command = {.flags = choice & REPORT_COMMAND_FLAGS &
                                                  ~(REPORT_IS_SUM | REPORT_BEGINS),
                                         .busy_us = choice,
                                         .error = bytes_of(word.data, word.size / 8),
                                         .argv = argv,
                                         .argc = choice % 3};
        report_add_command(&writer, &command, in.data + choice % in.size, choice >= 128);
        report_add_position(&writer, (struct txn_position){choice % 8, word.size});
    }
    struct forward_message message = {.kind = FORWARD_ANSWER,
                                      .report = report_writer_finish(&writer)};
    struct buf encoded = {0};
    forward_message_encode(&encoded, &message);
    struct bytes rest = buf_bytes(&encoded);
    bool is_valid = forward_message_decode(&rest, &message);
    ASSERT(is_valid && (count_commands(message.report.commands) == count ||
                        (message.report.flags & REPORT_IS_INCOMPLETE) != 0));
    encoded.data[encoded.size - 1 - in.data[0] % encoded.size] = in.data[in.size - 1];
    try_message(buf_bytes(&encoded));
    buf_free(&encoded);
    report_writer_free(&writer);
}

/* The input chooses the keys and the values of S rows. What a flush then writes must load again. */
static void try_receipts(struct receipts *receipts, struct bytes in)
{
    struct buf rows = {0}, key = {0};
    for (struct fields fields = fields_of(in); fields.rest.size > 0; buf_clear(&key)) {
        uint8_t choice = read_u8(&fields);
        row_key_append_request(&key, choice & 3, choice >> 2 & 1, choice >> 3 & 3);
        rows_append(&rows, ROW_PUT, buf_bytes(&key), read_bytes(&fields, read_u8(&fields) % 40));
    }
    receipts_apply(receipts, 1, 1, in);
    receipts_apply(receipts, 1, 2, buf_bytes(&rows));
    buf_clear(&rows);
    receipts_take_changes(receipts, &rows);
    struct receipts *loaded = receipts_new();
    struct row row;
    struct row_key name;
    for (struct bytes rest = buf_bytes(&rows); rows_next(&rest, &row) == ROWS_OK;) {
        bool is_valid = row_key_decode(row.key, &name) &&
                        (name.origin == 0 || receipts_load_origin(loaded, name.origin, row.value));
        ASSERT(is_valid);
    }
    ASSERT(receipts_size(loaded) == receipts_size(receipts));
    bool is_loaded = receipts_load_origin(loaded, UINT64_MAX, in);
    ASSERT(is_loaded || receipts_size(loaded) == receipts_size(receipts));
    receipts_free(loaded);
    buf_free(&rows);
    buf_free(&key);
}

/* The origin sends its request for the second shard, enters again, and gets a receipt of the
 * input. */
static void give_receipts(struct pair *pair, struct bytes in)
{
    struct forward_message message = {.kind = FORWARD_WELCOME, .shard = 1, .epoch = 2};
    struct buf receipt = {0};
    bool is_valid = origin_receive(pair->origin, OTHER, &message);
    origin_set_leader(pair->origin, 1, OTHER, 2);
    message.epoch = 3;
    is_valid &= origin_receive(pair->origin, OTHER, &message);
    const uint64_t head[] = {1, in.data[0] % 3, 1, in.data[0] / 3}; /* up to the index */
    for (size_t i = 0; i < COUNT_OF(head); i++)
        put_u64(&receipt, head[i]);
    put_u32(&receipt, (uint32_t)in.size);
    buf_append(&receipt, in);
    message.kind = FORWARD_RECEIPTS;
    message.payload = buf_bytes(&receipt);
    is_valid &= origin_receive(pair->origin, OTHER, &message);
    ASSERT(is_valid);
    buf_free(&receipt);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes in = bytes_of(data, size);
    struct forward_received request;
    struct buf batch = {0};
    struct pair pair;
    if (size == 0)
        return 0;
    try_message(in);
    try_report(in);
    try_writer(in);
    try_commands(in);
    if (forward_request_decode(in, &request)) {
        ASSERT(request.commands.size > 0);
        try_commands(request.commands);
        try_block_state(in, &request);
    }
    open_pair(&pair);
    try_receipts(pair.receipts, in);
    if (size % 2 == 0)
        give_receipts(&pair, in);
    give_batch(&pair, in);
    draw_batch(in, &batch);
    give_batch(&pair, buf_bytes(&batch));
    (void)origin_handle_notice(pair.origin, OTHER, data[0] & 1, data[0] >> 1 & 1, data[0] >> 2);
    origin_handle_lost_node(pair.origin, OTHER);
    origin_apply_entry(pair.origin, 0, 1, in);
    close_pair(&pair);
    buf_free(&batch);
    return 0;
}
