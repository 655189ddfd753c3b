#include "base/json/json_reader.h"

#include <ctype.h>

#include "base/codec/hex.h"
#include "base/util/utf8.h"

struct reader {
    struct json_document *document;
    struct bytes json;
    size_t at;
    struct json_limits limits;
    struct buf *unescaped;
};

/* Returns 0 at the end. */
static uint8_t peek(const struct reader *reader)
{
    return reader->at < reader->json.size ? reader->json.data[reader->at] : 0;
}

static bool take_byte(struct reader *reader, char byte)
{
    bool is_there = peek(reader) == (uint8_t)byte;
    reader->at += is_there;
    return is_there;
}

static void skip_spaces(struct reader *reader)
{
    for (uint8_t byte;
         (byte = peek(reader)) == ' ' || byte == '\n' || byte == '\r' || byte == '\t';)
        reader->at++;
}

static bool take_sign(struct reader *reader, char sign)
{
    skip_spaces(reader);
    return take_byte(reader, sign);
}

static bool take_word(struct reader *reader, struct bytes word)
{
    bool is_there = bytes_start_with(bytes_skip(reader->json, reader->at), word);
    reader->at += is_there ? word.size : 0;
    return is_there;
}

/* ---- strings ---- */

static bool take_code_unit(struct reader *reader, uint32_t *unit)
{
    *unit = 0;
    for (int i = 0; i < 4; i++, reader->at++) {
        int digit = hex_digit_value(peek(reader));
        if (digit < 0)
            return false;
        *unit = *unit << 4 | (uint32_t)digit;
    }
    return true;
}

static bool read_code_point(struct reader *reader)
{
    uint32_t code, low;
    if (!take_code_unit(reader, &code))
        return false;
    size_t after = reader->at;
    if (code >> 10 == 0xd800 >> 10 && take_word(reader, BYTES_LITERAL("\\u")) &&
        take_code_unit(reader, &low) && low >> 10 == 0xdc00 >> 10)
        code = 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff));
    else
        reader->at = after;
    uint8_t character[UTF8_SIZE_MAX];
    buf_append(reader->unescaped, bytes_of(character, utf8_encode(code, character)));
    return true;
}

static bool read_escape(struct reader *reader)
{
    static const char letters[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
    if (take_byte(reader, 'u'))
        return read_code_point(reader);
    const char *letter = memchr(letters, peek(reader), sizeof(letters) - 1);
    if (letter == NULL)
        return false;
    buf_append_u8(reader->unescaped, (uint8_t)meanings[letter - letters]);
    reader->at++;
    return true;
}

static struct bytes take_plain_bytes(struct reader *reader)
{
    size_t begin = reader->at;
    for (;; reader->at++) {
        reader->at = utf8_skip_plain_words(reader->json, reader->at);
        uint8_t byte = peek(reader);
        if (byte < ' ' || byte == '"' || byte == '\\')
            return bytes_of(reader->json.data + begin, reader->at - begin);
    }
}

/* Reads the rest after the first quote. A string without escapes is not copied. */
static bool read_string(struct reader *reader, struct bytes *string)
{
    *string = take_plain_bytes(reader);
    if (take_byte(reader, '"'))
        return true;
    size_t begin = reader->unescaped->size;
    buf_append(reader->unescaped, *string);
    while (!take_byte(reader, '"')) {
        if (!take_byte(reader, '\\') || !read_escape(reader))
            return false;
        buf_append(reader->unescaped, take_plain_bytes(reader));
    }
    *string = bytes_of(reader->unescaped->data + begin, reader->unescaped->size - begin);
    return true;
}

/* ---- values ---- */

static bool take_digits(struct reader *reader)
{
    size_t begin = reader->at;
    while (isdigit(peek(reader)))
        reader->at++;
    return reader->at > begin;
}

static bool take_number(struct reader *reader)
{
    (void)take_byte(reader, '-');
    if (!take_byte(reader, '0') && !take_digits(reader))
        return false;
    if (take_byte(reader, '.') && !take_digits(reader))
        return false;
    if (!take_byte(reader, 'e') && !take_byte(reader, 'E'))
        return true;
    (void)(take_byte(reader, '+') || take_byte(reader, '-'));
    return take_digits(reader);
}

static bool read_scalar(struct reader *reader, struct json_value *value)
{
    size_t begin = reader->at;
    if (take_byte(reader, '"')) {
        value->kind = JSON_STRING;
        return read_string(reader, &value->text);
    }
    if (take_word(reader, BYTES_LITERAL("null")))
        value->kind = JSON_NULL;
    else if (take_word(reader, BYTES_LITERAL("true")) || take_word(reader, BYTES_LITERAL("false")))
        value->kind = JSON_BOOLEAN;
    else if (take_number(reader))
        value->kind = JSON_NUMBER;
    else
        return false;
    value->text = bytes_of(reader->json.data + begin, reader->at - begin);
    return true;
}

static bool read_name(struct reader *reader, struct bytes *name)
{
    return take_sign(reader, '"') && read_string(reader, name) && take_sign(reader, ':');
}

static enum json_err read_value(struct reader *reader, uint32_t position, uint32_t depth)
{
    struct json_document *document = reader->document;
    bool is_object = take_sign(reader, '{');
    if (!is_object && !take_byte(reader, '['))
        return read_scalar(reader, &document->values[position]) ? JSON_OK : JSON_INVALID;
    if (depth == reader->limits.depth_max)
        return JSON_TOO_DEEP;
    document->values[position].kind = is_object ? JSON_OBJECT : JSON_ARRAY;
    char end = is_object ? '}' : ']';
    if (take_sign(reader, end))
        return JSON_OK;
    do {
        struct bytes name = {0};
        if (is_object && !read_name(reader, &name))
            return JSON_INVALID;
        if (document->count > reader->limits.values_max)
            return JSON_TOO_MANY_VALUES;
        enum json_err err =
            read_value(reader, json_document_add(document, position, name), depth + 1);
        if (err != JSON_OK)
            return err;
    } while (take_sign(reader, ','));
    return take_sign(reader, end) ? JSON_OK : JSON_INVALID;
}

enum json_err json_read(struct json_document *document, struct bytes json,
                        struct json_limits limits, struct buf *unescaped, size_t *end)
{
    struct reader reader = {
        .document = document, .json = json, .limits = limits, .unescaped = unescaped};
    json_document_reset(document);
    (void)buf_reserve(unescaped, json.size); /* No escape is shorter than what it stands for. */
    enum json_err err = json.size == 0 ? JSON_INVALID : read_value(&reader, 0, 0);
    if (err == JSON_OK)
        skip_spaces(&reader);
    *end = reader.at;
    return err == JSON_OK && reader.at < json.size ? JSON_INVALID : err;
}
