#include "base/codec/change_writer.h"

#include "base/util/endian.h"
#include "base/util/number.h"

enum {
    COUNT_OFFSET = 3,
    KEPT_CAPACITY_MAX = 2 << 20, /* a larger buffer is freed when it becomes empty */
};

void change_writer_fini(struct change_writer *writer)
{
    buf_free(&writer->bytes);
}

/* The size stays above the limit, which shows that bytes are missing. */
static void limit_size(struct change_writer *writer)
{
    if (writer->bytes.size > CHANGES_SIZE_MAX)
        writer->bytes.size = CHANGES_SIZE_MAX + 1;
}

void change_writer_select(struct change_writer *writer, int database, struct bytes key)
{
    ASSERT(database >= 0 && database < CHANGE_DATABASE_MAX);
    writer->database = (uint16_t)database;
    writer->key = key;
    limit_size(writer);
    writer->selected_at = writer->command_at = writer->bytes.size;
    writer->names_size = 0;
    writer->extendable = NULL;
}

void change_writer_append(struct change_writer *writer, struct bytes commands)
{
    ASSERT(writer->extendable == NULL);
    buf_append(&writer->bytes, commands);
}

void change_writer_truncate(struct change_writer *writer, size_t size)
{
    ASSERT(size <= writer->bytes.size);
    writer->bytes.size = size;
    if (size == 0 && writer->bytes.capacity > KEPT_CAPACITY_MAX)
        buf_free(&writer->bytes);
    change_writer_select(writer, writer->database, writer->key);
}

void change_writer_consume(struct change_writer *writer, size_t size)
{
    ASSERT(size <= writer->bytes.size);
    if (size > 0)
        buf_consume(&writer->bytes, size);
    if (writer->bytes.size == 0 || size > writer->selected_at) {
        change_writer_truncate(writer, writer->bytes.size);
        return;
    }
    writer->selected_at -= size;
    writer->command_at -= size;
}

/* ---- commands ---- */

void change_begin_kind(struct change_writer *writer, enum change_kind kind, const char *name)
{
    if (change_writer_has_too_many_names(writer))
        writer->bytes.size = writer->selected_at;
    limit_size(writer);
    writer->command_at = writer->bytes.size;
    writer->extendable = NULL;
    uint8_t *head = buf_extend(&writer->bytes, CHANGE_HEAD_SIZE);
    head[0] = (uint8_t)kind;
    put_le16(head + 1, writer->database);
    put_le32(head + COUNT_OFFSET, 0);
    change_add_word(writer, name);
}

void change_begin(struct change_writer *writer, const char *name)
{
    change_begin_kind(writer, CHANGE_KEY, name);
    change_add_name(writer, writer->key);
}

void change_begin_subcommand(struct change_writer *writer, const char *name, const char *subcommand)
{
    change_begin_kind(writer, CHANGE_SUBCOMMAND, name);
    change_add_word(writer, subcommand);
    change_add_name(writer, writer->key);
}

static bool may_extend(const struct change_writer *writer, const char *name)
{
    return writer->extendable != NULL && strcmp(writer->extendable, name) == 0 &&
           writer->bytes.size - writer->command_at < CHANGE_EXTENDED_SIZE_MAX &&
           get_le32(writer->bytes.data + writer->command_at + COUNT_OFFSET) <
               CHANGE_EXTENDED_COUNT_MAX;
}

void change_extend(struct change_writer *writer, const char *name)
{
    if (may_extend(writer, name))
        return;
    change_begin(writer, name);
    writer->extendable = name;
}

/* ---- arguments ---- */

void change_add(struct change_writer *writer, struct bytes argument)
{
    ASSERT(writer->command_at < writer->bytes.size && argument.size <= UINT32_MAX);
    bool is_long = argument.size >= CHANGE_LONG_ARGUMENT;
    size_t head_size = is_long ? 1 + sizeof(uint32_t) : 1;
    uint8_t *at = buf_extend(&writer->bytes, head_size + argument.size);
    at[0] = is_long ? CHANGE_LONG_ARGUMENT : (uint8_t)argument.size;
    if (is_long)
        put_le32(at + 1, (uint32_t)argument.size);
    if (argument.size > 0)
        memcpy(at + head_size, argument.data, argument.size);
    uint8_t *count = writer->bytes.data + writer->command_at + COUNT_OFFSET;
    put_le32(count, get_le32(count) + 1);
}

void change_add_name(struct change_writer *writer, struct bytes name)
{
    writer->names_size += name.size;
    change_add(writer, name);
}

void change_add_word(struct change_writer *writer, const char *word)
{
    change_add(writer, bytes_of_string(word));
}

void change_add_int(struct change_writer *writer, int64_t number)
{
    char text[NUMBER_INTEGER_SIZE_MAX];
    change_add(writer, bytes_of(text, number_format_i64(text, number)));
}
