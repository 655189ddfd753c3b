/* Makes a document from JSON (RFC 8259). README.md explains why this is not json-c. Strings are not
 * checked for UTF-8: the command does this, and has the error of SQS for it. */
#include <ctype.h>

#include "base/codec/hex.h"
#include "server/sqs/document.h"
#include "server/sqs/errors.h"
#include "server/sqs/text.h"

struct reader {
    struct sqs_document *document;
    struct bytes json;
    size_t at;
    struct buf *text, *error;
};

static bool refuse(const struct reader *reader)
{
    return sqs_refuse(reader->error, "MalformedInput", "The body is not valid JSON at byte %zu.",
                      reader->at);
}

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
    bool is_there = bytes_start_with(
        bytes_of(reader->json.data + reader->at, reader->json.size - reader->at), word);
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

static void append_utf8(struct buf *text, uint32_t code)
{
    static const uint8_t marks[] = {0, 0xc0, 0xe0, 0xf0};
    unsigned more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
    buf_append_u8(text, (uint8_t)(marks[more] | code >> 6 * more));
    while (more-- > 0)
        buf_append_u8(text, (uint8_t)(0x80 | (code >> 6 * more & 0x3f)));
}

/* A surrogate without its partner becomes three bytes that are not valid UTF-8. */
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
    append_utf8(reader->text, code);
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
    buf_append_u8(reader->text, (uint8_t)meanings[letter - letters]);
    reader->at++;
    return true;
}

static struct bytes take_plain_bytes(struct reader *reader)
{
    size_t begin = reader->at;
    for (;; reader->at++) {
        reader->at = sqs_skip_plain_words(reader->json, reader->at);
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
    size_t begin = reader->text->size;
    buf_append(reader->text, *string);
    while (!take_byte(reader, '"')) {
        if (!take_byte(reader, '\\') || !read_escape(reader))
            return refuse(reader);
        buf_append(reader->text, take_plain_bytes(reader));
    }
    *string = bytes_of(reader->text->data + begin, reader->text->size - begin);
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

static bool read_scalar(struct reader *reader, struct sqs_item *value)
{
    size_t begin = reader->at;
    if (take_byte(reader, '"')) {
        value->kind = SQS_KIND_STRING;
        return read_string(reader, &value->text);
    }
    if (take_word(reader, BYTES_LITERAL("null")))
        value->kind = SQS_KIND_NULL;
    else if (take_word(reader, BYTES_LITERAL("true")) || take_word(reader, BYTES_LITERAL("false")))
        value->kind = SQS_KIND_BOOLEAN;
    else if (take_number(reader))
        value->kind = SQS_KIND_NUMBER;
    else
        return refuse(reader);
    value->text = bytes_of(reader->json.data + begin, reader->at - begin);
    return true;
}

static bool read_name(struct reader *reader, struct bytes *name)
{
    if (!take_sign(reader, '"'))
        return refuse(reader);
    return read_string(reader, name) && (take_sign(reader, ':') || refuse(reader));
}

static bool read_value(struct reader *reader, uint32_t position, int depth)
{
    bool is_object = take_sign(reader, '{');
    if (!is_object && !take_byte(reader, '['))
        return read_scalar(reader, &reader->document->values[position]);
    if (depth == SQS_DEPTH_MAX)
        return sqs_refuse(reader->error, "MalformedInput", "The body has more than %d levels.",
                          SQS_DEPTH_MAX);
    reader->document->values[position].kind = is_object ? SQS_KIND_OBJECT : SQS_KIND_ARRAY;
    char end = is_object ? '}' : ']';
    if (take_sign(reader, end))
        return true;
    do {
        struct bytes name = {0};
        if (is_object && !read_name(reader, &name))
            return false;
        uint32_t child = sqs_document_add(reader->document, position, name, reader->error);
        if (child == 0 || !read_value(reader, child, depth + 1))
            return false;
    } while (take_sign(reader, ','));
    return take_sign(reader, end) || refuse(reader);
}

/* An empty body counts as an empty object. */
bool sqs_read_json(struct sqs_document *document, struct bytes json, struct buf *text,
                   struct buf *error)
{
    struct reader reader = {.document = document, .json = json, .text = text, .error = error};
    sqs_document_reset(document);
    if (json.size == 0)
        return true;
    if (!read_value(&reader, 0, 0))
        return false;
    skip_spaces(&reader);
    return reader.at == json.size || refuse(&reader);
}
