#include "op.h"

#include "base/util/mem.h"
#include "base/util/number.h"

struct op *op_new(enum op_kind kind)
{
    struct op *op = mem_zero(sizeof(*op));
    op->kind = kind;
    op->earliest_ms = INT64_MAX;
    return op;
}

void op_free(struct op *op)
{
    buf_free(&op->text);
    mem_free(op);
}

void op_command(struct op *op, const char *name)
{
    ASSERT(op->command_count < OP_COMMANDS_MAX);
    op->command_count++;
    op_arg_text(op, name);
}

void op_arg(struct op *op, struct bytes arg)
{
    struct op_command *command = &op->commands[op->command_count - 1];
    ASSERT(command->argc < OP_ARGS_MAX);
    command->at[command->argc] = op->text.size;
    command->size[command->argc++] = arg.size;
    buf_append(&op->text, arg);
}

void op_arg_key(struct op *op, struct bytes key)
{
    struct op_command *command = &op->commands[op->command_count - 1];
    command->keys |= 1U << command->argc;
    op_arg(op, key);
}

void op_arg_text(struct op *op, const char *text)
{
    op_arg(op, bytes_of_string(text));
}

void op_arg_int(struct op *op, int64_t number)
{
    char text[NUMBER_INTEGER_SIZE_MAX];
    op_arg(op, bytes_of(text, number_format_i64(text, number)));
}

int op_argv(const struct op *op, int command, struct bytes *argv)
{
    const struct op_command *c = &op->commands[command];
    for (int i = 0; i < c->argc; i++)
        argv[i] = bytes_of(op->text.data + c->at[i], c->size[i]);
    return c->argc;
}

/* Begins a command with this number of words. If the request has a token, ONCE and the token come
 * first. */
static void begin_command(const struct op *op, int words, struct buf *out)
{
    char token[NUMBER_INTEGER_SIZE_MAX];
    if (op->token == 0) {
        buf_printf(out, "*%d\r\n", words);
        return;
    }
    size_t size = number_format_i64(token, (int64_t)op->token);
    buf_printf(out, "*%d\r\n$4\r\nONCE\r\n$%zu\r\n%.*s\r\n", words + 2, size, (int)size, token);
}

static void append_command(const struct op *op, int command, struct buf *out)
{
    struct bytes argv[OP_ARGS_MAX];
    int argc = op_argv(op, command, argv);
    if (op->kind == OP_PLAIN)
        begin_command(op, argc, out);
    else
        buf_printf(out, "*%d\r\n", argc);
    for (int i = 0; i < argc; i++) {
        buf_printf(out, "$%zu\r\n", argv[i].size);
        buf_append(out, argv[i]);
        buf_append_string(out, "\r\n");
    }
}

/* The server checks every 10,000 instructions whether a script must yield. */
int32_t op_draw_loops(struct prng *prng)
{
    enum { MILLION = 1000000, BITS = 18 };
    return prng_chance(prng, MILLION / 2)
               ? 0
               : (int32_t)prng_below(prng, 1ULL << prng_below(prng, BITS));
}

/* Executes the commands in ARGV. ARGV[1] is the number of loops before each command. Each command
 * follows as the number of its words and the words themselves: '=' and the word, or '@' and its
 * position in KEYS. */
static const char SCRIPT[] = "local loops, at, replies = tonumber(ARGV[1]), 2, {}\n"
                             "while at <= #ARGV do\n"
                             "    local words, last = {}, at + tonumber(ARGV[at])\n"
                             "    for i = at + 1, last do\n"
                             "        local word = string.sub(ARGV[i], 2)\n"
                             "        local is_key = string.sub(ARGV[i], 1, 1) == '@'\n"
                             "        words[#words + 1] = is_key and KEYS[tonumber(word)] or word\n"
                             "    end\n"
                             "    for _ = 1, loops do end\n"
                             "    replies[#replies + 1] = redis.pcall(unpack(words))\n"
                             "    at = last + 1\n"
                             "end\n"
                             "return replies\n";

static void append_bulk(struct buf *out, const char *mark, struct bytes text)
{
    buf_printf(out, "$%zu\r\n%s", strlen(mark) + text.size, mark);
    buf_append(out, text);
    buf_append_string(out, "\r\n");
}

static void append_number(struct buf *out, const char *mark, int64_t number)
{
    char text[NUMBER_INTEGER_SIZE_MAX];
    append_bulk(out, mark, bytes_of(text, number_format_i64(text, number)));
}

static bool is_key(const struct op_command *command, int arg)
{
    return (command->keys >> arg & 1) != 0;
}

static int count_keys(const struct op *op)
{
    int count = 0;
    for (int i = 0; i < op->command_count; i++) {
        for (int j = 0; j < op->commands[i].argc; j++)
            count += is_key(&op->commands[i], j);
    }
    return count;
}

static int append_script_keys(const struct op *op, struct buf *out)
{
    int count = 0, hidden = op->hides_keys ? count_keys(op) - 1 : 0;
    for (int i = 0; i < op->command_count; i++) {
        struct bytes argv[OP_ARGS_MAX];
        int argc = op_argv(op, i, argv);
        for (int j = 0; j < argc; j++) {
            if (!is_key(&op->commands[i], j) || hidden-- > 0)
                continue;
            append_bulk(out, "", argv[j]);
            count++;
        }
    }
    return count;
}

static int append_script_words(const struct op *op, struct buf *out)
{
    int count = 1, hidden = op->hides_keys ? count_keys(op) - 1 : 0;
    int64_t keys = 0;
    append_number(out, "", op->loops);
    for (int i = 0; i < op->command_count; i++) {
        struct bytes argv[OP_ARGS_MAX];
        int argc = op_argv(op, i, argv);
        append_number(out, "", argc);
        for (int j = 0; j < argc; j++) {
            if (is_key(&op->commands[i], j) && hidden-- <= 0)
                append_number(out, "@", ++keys);
            else
                append_bulk(out, "=", argv[j]);
        }
        count += 1 + argc;
    }
    return count;
}

static void append_script(const struct op *op, struct buf *out)
{
    struct buf keys = {0}, words = {0};
    int key_count = append_script_keys(op, &keys);
    int word_count = append_script_words(op, &words);
    begin_command(op, 3 + key_count + word_count, out);
    append_bulk(out, "", BYTES_LITERAL("EVAL"));
    append_bulk(out, "", bytes_of_string(SCRIPT));
    append_number(out, "", key_count);
    buf_append(out, buf_bytes(&keys));
    buf_append(out, buf_bytes(&words));
    buf_free(&keys);
    buf_free(&words);
}

void op_append_wire(const struct op *op, struct buf *out)
{
    if (op->kind == OP_SCRIPT) {
        append_script(op, out);
        return;
    }
    if (op->kind == OP_MULTI)
        buf_append_string(out, "*1\r\n$5\r\nMULTI\r\n");
    for (int i = 0; i < op->command_count; i++)
        append_command(op, i, out);
    if (op->kind != OP_MULTI)
        return;
    begin_command(op, 1, out);
    buf_append_string(out, "$4\r\nEXEC\r\n");
}

int op_reply_count(const struct op *op)
{
    return op->kind == OP_MULTI ? op->command_count + 2 : 1;
}

bool op_is_block(const struct op *op)
{
    return op->kind == OP_MULTI || op->kind == OP_SCRIPT;
}

void op_describe(const struct op *op, struct buf *out)
{
    enum { SHOWN_MAX = 24 };
    for (int i = 0; i < op->command_count; i++) {
        struct bytes argv[OP_ARGS_MAX];
        int argc = op_argv(op, i, argv);
        buf_append_string(out, i > 0                   ? "; "
                               : op->kind == OP_MULTI  ? "MULTI "
                               : op->kind == OP_SCRIPT ? "EVAL "
                                                       : "");
        for (int j = 0; j < argc; j++) {
            size_t shown = argv[j].size < SHOWN_MAX ? argv[j].size : SHOWN_MAX;
            buf_printf(out, "%s%.*s", j > 0 ? " " : "", (int)shown, (const char *)argv[j].data);
            if (shown < argv[j].size)
                buf_printf(out, "..(%zu)", argv[j].size);
        }
    }
}

/* ---- replies ---- */

static size_t line_size(struct bytes data)
{
    const uint8_t *end = data.size == 0 ? NULL : memchr(data.data, '\n', data.size);
    return end == NULL ? 0 : (size_t)(end - data.data) + 1;
}

static bool count_of(struct bytes line, int64_t *count)
{
    return line.size > 3 && number_parse_i64(bytes_of(line.data + 1, line.size - 3), count);
}

size_t reply_size(struct bytes data)
{
    size_t size = line_size(data);
    int64_t count;
    if (size == 0 || memchr("$*>%", data.data[0], 4) == NULL)
        return size;
    bool is_count = count_of(bytes_of(data.data, size), &count);
    ASSERT(is_count);
    if (data.data[0] == '$') {
        size += count < 0 ? 0 : (size_t)count + 2;
        return size <= data.size ? size : 0;
    }
    count *= data.data[0] == '%' ? 2 : 1;
    for (int64_t i = 0; i < count; i++) {
        size_t element = reply_size(bytes_of(data.data + size, data.size - size));
        if (element == 0)
            return 0;
        size += element;
    }
    return size;
}

bool reply_take_count(struct bytes *rest, int64_t *count)
{
    size_t size = line_size(*rest);
    if (size == 0 || !count_of(bytes_of(rest->data, size), count))
        return false;
    *rest = bytes_of(rest->data + size, rest->size - size);
    return true;
}

bool reply_take_bulk(struct bytes *rest, struct bytes *value)
{
    int64_t size;
    if (rest->size == 0 || rest->data[0] != '$' || !reply_take_count(rest, &size))
        return false;
    if (size < 0 || (size_t)size + 2 > rest->size)
        return false;
    *value = bytes_of(rest->data, (size_t)size);
    *rest = bytes_of(rest->data + size + 2, rest->size - (size_t)size - 2);
    return true;
}

bool reply_take_id(struct bytes *rest, uint64_t *ms, uint64_t *seq)
{
    struct bytes text;
    if (!reply_take_bulk(rest, &text))
        return false;
    const uint8_t *dash = memchr(text.data, '-', text.size);
    if (dash == NULL)
        return false;
    size_t at = (size_t)(dash - text.data);
    return number_parse_u64(bytes_of(text.data, at), ms) &&
           number_parse_u64(bytes_of(dash + 1, text.size - at - 1), seq);
}

bool reply_starts(struct bytes reply, const char *text)
{
    return bytes_start_with(reply, bytes_of_string(text));
}

void op_append_as_lua(struct bytes reply, struct buf *out)
{
    struct bytes rest = reply;
    int64_t number;
    if (reply_starts(reply, ":") && reply_take_count(&rest, &number))
        buf_printf(out, ":%lld\r\n", (long long)(double)number);
    else
        buf_append(out, reply);
}

bool reply_is_busy(struct bytes reply)
{
    return reply_starts(reply, "-BUSY ") ||
           reply_starts(reply, "-EXECABORT Transaction discarded because of: BUSY ");
}

bool reply_has_refused_writes(struct bytes reply)
{
    static const char REFUSAL[] = "\r\n-MISCONF ";
    return memmem(reply.data, reply.size, REFUSAL, sizeof(REFUSAL) - 1) != NULL;
}
