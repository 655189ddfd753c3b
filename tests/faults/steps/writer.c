#include "writer.h"

#include <stdio.h>
#include <string.h>

#include "base/util/number.h"

enum {
    VALUE_SIZE_MAX = 1300 * 1024,
    NUMBER_SIZE = 12, /* each value begins with its number */
};

void writer_init(struct writer *writer, uint64_t seed)
{
    *writer = (struct writer){.prng = prng_init(seed)};
}

void writer_fini(struct writer *writer)
{
    buf_free(&writer->unsent);
    buf_free(&writer->received);
}

static void violate(struct writer *writer, const char *what, uint64_t a, uint64_t b)
{
    if (writer->broken[0] == 0)
        (void)snprintf(writer->broken, sizeof(writer->broken), "%s (%llu, %llu)", what,
                       (unsigned long long)a, (unsigned long long)b);
}

/* ---- values ---- */

/* Returns the size of a value. Most values are small, and some have several chunks. One in 32 is so
 * large that deleting it writes a G row. One is larger than LevelDB's write buffer. */
static size_t size_of(uint32_t value)
{
    if (value == 40)
        return VALUE_SIZE_MAX;
    if (value % 32 == 9)
        return 300 * 1024;
    return value % 8 == 3 ? 9000 : NUMBER_SIZE + value % 200;
}

static void append_value(struct buf *out, uint32_t value)
{
    size_t size = size_of(value);
    uint8_t *bytes = buf_extend(out, size);
    memset(bytes, 'a' + (int)(value % 26), size);
    char number[NUMBER_SIZE + 1];
    (void)snprintf(number, sizeof(number), "%012u", value);
    memcpy(bytes, number, NUMBER_SIZE);
}

/* Returns the number of a value, or UINT32_MAX if the value is incomplete. */
static uint32_t value_of(struct bytes text)
{
    uint64_t number = 0;
    if (text.size < NUMBER_SIZE)
        return UINT32_MAX;
    for (size_t i = 0; i < NUMBER_SIZE; i++)
        number = number * 10 + (uint64_t)(text.data[i] - '0');
    struct buf expected = {0};
    if (number > 0 && number < UINT32_MAX)
        append_value(&expected, (uint32_t)number);
    bool is_whole = bytes_equal(buf_bytes(&expected), text);
    buf_free(&expected);
    return is_whole ? (uint32_t)number : UINT32_MAX;
}

/* ---- requests ---- */

static void append_change(struct writer *writer, int key, uint32_t value)
{
    struct buf *out = &writer->unsent;
    if (value == 0) {
        buf_printf(out, "*2\r\n$3\r\nDEL\r\n$2\r\nk%d\r\n", key);
        return;
    }
    buf_printf(out, "*3\r\n$3\r\nSET\r\n$2\r\nk%d\r\n$%zu\r\n", key, size_of(value));
    append_value(out, value);
    buf_append_string(out, "\r\n");
}

static void append_word(struct buf *out, struct bytes word)
{
    buf_printf(out, "$%zu\r\n", word.size);
    buf_append(out, word);
    buf_append_string(out, "\r\n");
}

/* Appends a script that changes several keys. An empty argument deletes the key. */
static void append_script(const struct writer_op *op, struct buf *out)
{
    static const char SCRIPT[] = "for i, key in ipairs(KEYS) do\n"
                                 "    if ARGV[i] == '' then redis.call('DEL', key)\n"
                                 "    else redis.call('SET', key, ARGV[i]) end\n"
                                 "end\n";
    buf_printf(out, "*%d\r\n$4\r\nEVAL\r\n", 3 + 2 * op->count);
    append_word(out, bytes_of_string(SCRIPT));
    buf_printf(out, "$1\r\n%d\r\n", op->count);
    for (int i = 0; i < op->count; i++)
        buf_printf(out, "$2\r\nk%d\r\n", op->changes[i].key);
    for (int i = 0; i < op->count; i++) {
        struct buf value = {0};
        if (op->changes[i].value != 0)
            append_value(&value, op->changes[i].value);
        append_word(out, buf_bytes(&value));
        buf_free(&value);
    }
}

static void append_transaction(struct writer *writer, const struct writer_op *op)
{
    buf_append_string(&writer->unsent, "*1\r\n$5\r\nMULTI\r\n");
    for (int i = 0; i < op->count; i++)
        append_change(writer, op->changes[i].key, op->changes[i].value);
    buf_append_string(&writer->unsent, "*1\r\n$4\r\nEXEC\r\n");
}

static void draw_changes(struct writer *writer, struct writer_op *op)
{
    bool is_block = prng_below(&writer->prng, 4) == 0;
    op->count = is_block ? WRITER_CHANGES_MAX : 1;
    op->is_script = is_block && writer->count % 2 == 0;
    for (int i = 0; i < op->count; i++) {
        bool deletes = prng_below(&writer->prng, 4) == 0;
        op->changes[i].key = (int)prng_below(&writer->prng, WRITER_KEYS);
        op->changes[i].value = deletes ? 0 : ++writer->serial;
    }
}

static void hand_over(struct writer *writer)
{
    if (writer->unsent.size > 0 &&
        server_client_add_input(writer->client, buf_bytes(&writer->unsent)))
        buf_clear(&writer->unsent);
}

void writer_send(struct writer *writer)
{
    if (writer->client == NULL || writer->is_reading || writer->count == WRITER_OPS_MAX ||
        writer->count - writer->answered >= WRITER_DEPTH_MAX)
        return;
    struct writer_op *op = &writer->ops[writer->count++];
    *op = (struct writer_op){0};
    draw_changes(writer, op);
    op->replies = op->count == 1 || op->is_script ? 1 : op->count + 2;
    if (op->is_script)
        append_script(op, &writer->unsent);
    else if (op->count > 1)
        append_transaction(writer, op);
    else
        append_change(writer, op->changes[0].key, op->changes[0].value);
    hand_over(writer);
}

/* ---- replies ---- */

/* Returns the size of the first line with its line end, or 0 if the line is incomplete. */
static size_t line_size(struct bytes data)
{
    const uint8_t *end = data.size == 0 ? NULL : memchr(data.data, '\n', data.size);
    return end == NULL ? 0 : (size_t)(end - data.data) + 1;
}

static int64_t count_of(struct bytes line)
{
    int64_t count = 0;
    bool is_number = number_parse_i64(bytes_of(line.data + 1, line.size - 3), &count);
    ASSERT(is_number); /* the server wrote this number */
    return count;
}

/* Returns the size of the first reply, including the elements of an array, or 0 if the reply is
 * incomplete. */
static size_t reply_size(struct bytes data)
{
    size_t at = 0;
    for (int64_t left = 1; left > 0; left--) {
        struct bytes rest = bytes_of(data.data + at, data.size - at);
        size_t line = line_size(rest);
        if (line == 0)
            return 0;
        at += line;
        uint8_t kind = rest.data[0];
        int64_t count = kind == '$' || kind == '*' ? count_of(bytes_of(rest.data, line)) : 0;
        if (kind == '$' && count >= 0)
            at += (size_t)count + 2;
        if (kind == '*' && count > 0)
            left += count;
        if (at > data.size)
            return 0;
    }
    return at;
}

static bool take_reply(struct writer *writer, size_t *at, struct bytes *reply)
{
    size_t size = reply_size(bytes_of(writer->received.data + *at, writer->received.size - *at));
    *reply = bytes_of(writer->received.data + *at, size);
    *at += size;
    return size > 0;
}

/* Reads the replies to one request. Returns false if not all have arrived. */
static bool take_answer(struct writer *writer, struct writer_op *op, size_t *at)
{
    size_t from = *at;
    struct bytes reply;
    for (int i = 0; i < op->replies; i++) {
        if (!take_reply(writer, &from, &reply))
            return false;
        op->is_refused |= reply.data[0] == '-' || bytes_equal(reply, BYTES_LITERAL("*-1\r\n"));
    }
    *at = from;
    return true;
}

static void take_answers(struct writer *writer)
{
    size_t at = 0;
    while (writer->answered < writer->count &&
           take_answer(writer, &writer->ops[writer->answered], &at)) {
        writer->answered++;
        writer->replies++;
    }
    buf_consume(&writer->received, at);
}

/* ---- reading back ---- */

void writer_connect(struct writer *writer, struct server *server)
{
    ASSERT(writer->client == NULL);
    writer->client = server_client_new(server);
    writer->is_reading = true;
    writer->keys_read = 0;
    for (int key = 0; key < WRITER_KEYS; key++)
        buf_printf(&writer->unsent, "*2\r\n$3\r\nGET\r\n$2\r\nk%d\r\n", key);
    hand_over(writer);
}

void writer_disconnect(struct writer *writer)
{
    if (writer->client != NULL)
        server_client_free(writer->client);
    writer->client = NULL;
    buf_clear(&writer->unsent);
    buf_clear(&writer->received);
}

static void fold(const struct writer_op *op, uint32_t *state)
{
    for (int i = 0; i < op->count && !op->is_refused; i++)
        state[op->changes[i].key] = op->changes[i].value;
}

/* Checks the values that were read after a restart: some prefix of the requests must give exactly
 * these values. The newest such prefix is the history from now on. */
static void judge(struct writer *writer)
{
    uint32_t state[WRITER_KEYS];
    bool is_found = false;
    memcpy(state, writer->first, sizeof(state));
    for (size_t i = 0; i <= writer->count; i++) {
        bool is_long = writer->may_forget || i >= writer->answered;
        is_found |= is_long && memcmp(state, writer->found, sizeof(state)) == 0;
        if (i < writer->count)
            fold(&writer->ops[i], state);
    }
    if (!is_found)
        violate(writer,
                "the data is not a prefix of the requests with all answered ones (answered, sent)",
                writer->answered, writer->count);
    memcpy(writer->first, writer->found, sizeof(state));
    writer->count = writer->answered = 0;
    writer->is_reading = false;
    writer->readings++;
}

static void take_key(struct writer *writer, struct bytes reply)
{
    uint32_t value = 0;
    if (reply.data[0] != '$') {
        violate(writer, "a key cannot be read (key)", (uint64_t)writer->keys_read, 0);
    } else if (!bytes_equal(reply, BYTES_LITERAL("$-1\r\n"))) {
        size_t line = line_size(reply);
        value = value_of(bytes_of(reply.data + line, reply.size - line - 2));
        if (value == UINT32_MAX)
            violate(writer, "a value is incomplete (key, size)", (uint64_t)writer->keys_read,
                    reply.size);
    }
    writer->found[writer->keys_read++] = value;
}

static void take_keys(struct writer *writer)
{
    size_t at = 0;
    struct bytes reply;
    while (writer->keys_read < WRITER_KEYS && take_reply(writer, &at, &reply))
        take_key(writer, reply);
    buf_consume(&writer->received, at);
    if (writer->keys_read == WRITER_KEYS)
        judge(writer);
}

void writer_receive(struct writer *writer)
{
    if (writer->client == NULL)
        return;
    hand_over(writer);
    (void)server_client_read_output(writer->client, &writer->received);
    if (writer->is_reading)
        take_keys(writer);
    else
        take_answers(writer);
}

bool writer_is_idle(const struct writer *writer)
{
    return writer->client != NULL && !writer->is_reading && writer->answered == writer->count;
}
