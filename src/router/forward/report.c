#include "router/forward/report.h"

#include "base/codec/fields.h"

enum {
    NUMBER_SIZE_MAX = 10,
    CODE_SIZE_MAX = 31,
    NAME_WORDS = 2, /* a command and its subcommand */
    NAME_SIZE_MAX = 64,
    SUMS_MAX = 256, /* Further sums are written to the report first. */
    COMMAND_HEAD_MAX = 2 + 4 * NUMBER_SIZE_MAX + CODE_SIZE_MAX,
    KEPT_MAX = 4 << 10, /* A larger buffer is freed after its request. */
};

/* Commands with the same name, flags and error. */
struct sum {
    const void *kind;
    uint64_t count, busy_us;
    uint8_t flags, code_size, word_count, word_sizes[NAME_WORDS];
    uint8_t code[CODE_SIZE_MAX], words[NAME_WORDS][NAME_SIZE_MAX];
};

/* ---- numbers: seven bits per byte, the lowest first ---- */

static uint8_t *write_number(uint8_t *at, uint64_t number)
{
    for (; number >= 0x80; number >>= 7)
        *at++ = (uint8_t)(number | 0x80);
    *at++ = (uint8_t)number;
    return at;
}

static void put_number(struct buf *out, uint64_t number)
{
    uint8_t *at = buf_reserve(out, NUMBER_SIZE_MAX);
    out->size += (size_t)(write_number(at, number) - at);
}

static void refuse(struct fields *fields)
{
    *fields = (struct fields){.is_short = true};
}

/* Accepts only the shortest encoding of a number up to `max`. */
static uint64_t read_long_number(struct fields *fields, uint64_t max)
{
    uint64_t number = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        uint8_t byte = read_u8(fields);
        number |= (uint64_t)(byte & 0x7f) << shift;
        if (byte >= 0x80)
            continue;
        if (number <= max && (shift == 0 || byte != 0) && (shift < 63 || byte == 1))
            return number;
        break;
    }
    refuse(fields);
    return 0;
}

/* Most numbers have one byte. */
static inline uint64_t read_number(struct fields *fields, uint64_t max)
{
    if (fields->rest.size == 0 || fields->rest.data[0] >= 0x80 || fields->rest.data[0] > max)
        return read_long_number(fields, max);
    return read_u8(fields);
}

/* ---- writing ---- */

static struct bytes shorten(struct bytes bytes, size_t size_max)
{
    return bytes_of(bytes.data, bytes.size < size_max ? bytes.size : size_max);
}

static struct bytes find_error_code(struct bytes text)
{
    size_t size = 0;
    while (size < text.size && size < CODE_SIZE_MAX && text.data[size] > ' ')
        size++;
    return bytes_of(text.data, size);
}

/* Appends the command with its first `argc` arguments, each cut to size_max bytes. Returns false,
 * and appends nothing, if `out` might then exceed `limit` bytes. */
static bool append_command(struct buf *out, const struct report_command *command, int argc,
                           size_t size_max, size_t limit)
{
    size_t size = out->size + COMMAND_HEAD_MAX;
    for (int i = 0; i < argc; i++)
        size += NUMBER_SIZE_MAX + shorten(command->argv[i], size_max).size;
    if (size > limit)
        return false;
    struct bytes code = find_error_code(command->error);
    put_u8(out, command->flags);
    put_number(out, command->database);
    put_number(out, (command->flags & REPORT_IS_SUM) != 0 ? command->count : 1);
    put_number(out, command->busy_us);
    put_number(out, code.size);
    buf_append(out, code);
    put_number(out, (uint64_t)argc);
    for (int i = 0; i < argc; i++) {
        struct bytes argument = shorten(command->argv[i], size_max);
        put_number(out, argument.size);
        buf_append(out, argument);
    }
    return true;
}

static void write_sums(struct report_writer *writer)
{
    const struct sum *sums = (const struct sum *)(const void *)writer->sums.data;
    for (size_t i = 0; i < writer->sums.size / sizeof(*sums); i++) {
        const struct sum *sum = &sums[i];
        struct bytes words[NAME_WORDS] = {bytes_of(sum->words[0], sum->word_sizes[0]),
                                          bytes_of(sum->words[1], sum->word_sizes[1])};
        struct report_command command = {.flags = sum->flags,
                                         .count = sum->count,
                                         .busy_us = sum->busy_us,
                                         .error = bytes_of(sum->code, sum->code_size),
                                         .argv = words};
        if (!append_command(&writer->commands, &command, sum->word_count, NAME_SIZE_MAX,
                            REPORT_COMMANDS_MAX))
            writer->report.flags |= REPORT_IS_INCOMPLETE;
    }
    buf_clear(&writer->sums);
}

static uint8_t copy_bytes(uint8_t *to, struct bytes from)
{
    if (from.size > 0)
        memcpy(to, from.data, from.size);
    return (uint8_t)from.size;
}

static struct sum *find_or_add_sum(struct report_writer *writer,
                                   const struct report_command *command, const void *kind)
{
    uint8_t flags = (uint8_t)((command->flags & ~REPORT_IS_OWN) | REPORT_IS_SUM);
    struct bytes code = find_error_code(command->error);
    struct sum *sums = (struct sum *)(void *)writer->sums.data;
    size_t count = writer->sums.size / sizeof(*sums);
    for (size_t i = 0; i < count; i++) {
        if (sums[i].kind == kind && sums[i].flags == flags &&
            bytes_equal(bytes_of(sums[i].code, sums[i].code_size), code))
            return &sums[i];
    }
    if (count == SUMS_MAX)
        write_sums(writer);
    struct sum *sum = (struct sum *)(void *)buf_extend(&writer->sums, sizeof(*sum));
    *sum = (struct sum){.kind = kind, .flags = flags};
    sum->code_size = copy_bytes(sum->code, code);
    for (int i = 0; i < NAME_WORDS && i < command->argc; i++, sum->word_count++)
        sum->word_sizes[i] = copy_bytes(sum->words[i], shorten(command->argv[i], NAME_SIZE_MAX));
    return sum;
}

static bool is_requested(struct report_options options, const struct report_command *command,
                         bool is_read)
{
    if ((command->flags & REPORT_WAS_REFUSED) != 0)
        return false;
    return (command->flags & (REPORT_IS_OWN | REPORT_WAS_DENIED)) != 0 ||
           (options.flags & REPORT_FLAG_ALL) != 0 ||
           ((options.flags & REPORT_FLAG_READS) != 0 && is_read) || command->is_audited ||
           command->busy_us >= options.slow_us;
}

/* Returns false if the report has no room for the command, not even with shortened arguments. */
static bool append_single(struct report_writer *writer, const struct report_command *command)
{
    struct buf *out = &writer->commands;
    int argc = (command->flags & REPORT_IS_OWN) != 0 ? 0 : command->argc;
    if (!writer->is_full && append_command(out, command, argc, SIZE_MAX, REPORT_SINGLES_MAX))
        return true;
    writer->report.flags |= REPORT_IS_INCOMPLETE;
    /* The origin finds the arguments of an own command by its position, so none may be left out. */
    writer->is_full =
        writer->is_full ||
        !append_command(out, command, argc < REPORT_SHORT_ARGC ? argc : REPORT_SHORT_ARGC,
                        REPORT_SHORT_SIZE, REPORT_SINGLES_MAX);
    return !writer->is_full;
}

void report_add_command(struct report_writer *writer, const struct report_command *command,
                        const void *kind, bool is_read)
{
    bool begins = (command->flags & REPORT_BEGINS) != 0;
    if (begins && (writer->options.flags & REPORT_FLAG_ALL) == 0)
        return;
    if ((is_requested(writer->options, command, is_read) && append_single(writer, command)) ||
        begins)
        return;
    struct sum *sum = find_or_add_sum(writer, command, kind);
    sum->count++;
    sum->busy_us += command->busy_us;
}

void report_add_position(struct report_writer *writer, struct txn_position position)
{
    struct buf *all = &writer->positions;
    struct bytes rest = buf_bytes(all);
    if (!report_needs_positions(writer))
        return;
    for (struct txn_position known; txn_position_next(&rest, &known);) {
        if (known.shard != position.shard)
            continue;
        if (known.index >= position.index)
            return;
        all->size -= TXN_POSITION_SIZE;
        memmove(all->data + all->size - rest.size, rest.data, rest.size);
        break;
    }
    ASSERT(all->size < (size_t)REPORT_POSITIONS_MAX * TXN_POSITION_SIZE);
    txn_position_append(all, position);
}

void report_omit_positions(struct report_writer *writer)
{
    writer->options.flags &= (uint8_t)~REPORT_FLAG_POSITIONS;
    buf_clear(&writer->positions);
}

struct forward_report report_writer_finish(struct report_writer *writer)
{
    if (writer->sums.size > 0)
        write_sums(writer);
    writer->report.commands = buf_bytes(&writer->commands);
    writer->report.positions = buf_bytes(&writer->positions);
    return writer->report;
}

void report_writer_reset(struct report_writer *writer, struct report_options options)
{
    if (writer->commands.capacity + writer->positions.capacity + writer->sums.capacity > KEPT_MAX)
        report_writer_free(writer);
    buf_clear(&writer->commands);
    buf_clear(&writer->positions);
    buf_clear(&writer->sums);
    writer->options = options;
    writer->report = (struct forward_report){0};
    writer->is_full = false;
}

void report_writer_free(struct report_writer *writer)
{
    buf_free(&writer->commands);
    buf_free(&writer->positions);
    buf_free(&writer->sums);
}

void report_drop_commands(struct forward_report *report)
{
    if (report->commands.size > 0)
        report->flags |= REPORT_IS_INCOMPLETE;
    report->commands = (struct bytes){0};
}

/* ---- the encoding ---- */

/* These flags exist only in the encoding. */
enum { HAS_POSITIONS = 1 << 5, HAS_SEEN = 1 << 6, HAS_COMMANDS = 1 << 7 };

static uint8_t encode_flags(const struct forward_report *report)
{
    return (uint8_t)(report->flags | (report->positions.size > 0 ? HAS_POSITIONS : 0) |
                     (report->seen != 0 ? HAS_SEEN : 0) |
                     (report->commands.size > 0 ? HAS_COMMANDS : 0));
}

size_t report_encode_head(const struct forward_report *report, uint8_t head[static REPORT_HEAD_MAX])
{
    ASSERT(report->commands.size <= REPORT_COMMANDS_MAX);
    head[0] = encode_flags(report);
    uint8_t *at = write_number(head + 1, report->busy_us);
    at = write_number(at, report->hits);
    at = write_number(at, report->misses);
    if (report->seen != 0)
        at = write_number(at, report->seen);
    if (report->positions.size > 0)
        at = write_number(at, report->positions.size / TXN_POSITION_SIZE);
    if (report->commands.size > 0)
        at = write_number(at, report->commands.size);
    return (size_t)(at - head);
}

/* Reads one command. memory NULL: the arguments are only checked. */
static void read_command(struct fields *fields, struct buf *memory, struct report_command *out)
{
    *out = (struct report_command){.flags = read_u8(fields)};
    out->database = (uint32_t)read_number(fields, INT32_MAX);
    out->count = read_number(fields, (out->flags & REPORT_IS_SUM) != 0 ? UINT64_MAX : 1);
    out->busy_us = read_number(fields, UINT64_MAX);
    out->error = read_bytes(fields, read_number(fields, CODE_SIZE_MAX));
    bool is_own = (out->flags & REPORT_IS_OWN) != 0;
    out->argc = (int)read_number(fields, is_own ? 0 : fields->rest.size);
    for (int i = 0; i < out->argc && !fields->is_short; i++) {
        struct bytes argument = read_bytes(fields, read_number(fields, REPORT_SINGLES_MAX));
        if (memory != NULL)
            buf_append(memory, bytes_of(&argument, sizeof(argument)));
    }
    if (out->count == 0 || (out->flags & ~REPORT_COMMAND_FLAGS) != 0 ||
        (out->flags & (is_own ? REPORT_IS_SUM : REPORT_BEGINS)) != 0)
        refuse(fields);
}

static bool are_valid_commands(struct bytes commands)
{
    struct fields fields = fields_of(commands);
    struct report_command command;
    while (fields.rest.size > 0)
        read_command(&fields, NULL, &command);
    return !fields.is_short;
}

struct forward_report report_decode(struct fields *fields)
{
    uint8_t flags = read_u8(fields);
    struct forward_report report = {.flags = flags & REPORT_RESULT_FLAGS};
    report.busy_us = read_number(fields, UINT64_MAX);
    report.hits = read_number(fields, UINT64_MAX);
    report.misses = read_number(fields, UINT64_MAX);
    if (flags == report.flags)
        return report;
    if ((flags & HAS_SEEN) != 0)
        report.seen = read_number(fields, UINT64_MAX);
    uint64_t count = (flags & HAS_POSITIONS) != 0 ? read_number(fields, REPORT_POSITIONS_MAX) : 0;
    if ((flags & HAS_COMMANDS) != 0)
        report.commands = read_bytes(fields, read_number(fields, REPORT_COMMANDS_MAX));
    report.positions = read_bytes(fields, count * TXN_POSITION_SIZE);
    if (flags == encode_flags(&report) && are_valid_commands(report.commands))
        return report;
    refuse(fields);
    return (struct forward_report){0};
}

bool report_next_command(struct bytes *rest, struct buf *memory, struct report_command *out)
{
    if (rest->size == 0)
        return false;
    struct fields fields = fields_of(*rest);
    buf_clear(memory);
    read_command(&fields, memory, out);
    ASSERT(!fields.is_short); /* report_decode has checked the commands. */
    out->argv = (const struct bytes *)(const void *)memory->data;
    *rest = fields.rest;
    return true;
}
