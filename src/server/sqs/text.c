#include "server/sqs/text.h"

#include <ctype.h>

#include "base/util/endian.h"
#include "base/codec/hex.h"

#define REPLACEMENT "\xef\xbf\xbd"

struct bytes sqs_take_until(struct bytes *text, char separator)
{
    struct bytes taken = *text;
    const uint8_t *end = text->size == 0 ? NULL : memchr(text->data, separator, text->size);
    if (end == NULL) {
        text->size = 0;
        return taken;
    }
    taken.size = (size_t)(end - text->data);
    *text = bytes_of(end + 1, text->size - taken.size - 1);
    return taken;
}

#define EACH_BYTE(byte) (UINT64_C(0x0101010101010101) * (byte))

/* Sets the highest bit of the first byte that is below the limit, and of no earlier byte. */
static uint64_t mark_below(uint64_t word, uint8_t limit)
{
    return (word - EACH_BYTE(limit)) & ~word;
}

size_t sqs_skip_plain_words(struct bytes text, size_t at)
{
    for (; text.size - at >= sizeof(uint64_t); at += sizeof(uint64_t)) {
        uint64_t word = get_le64(text.data + at);
        /* The characters in each of the two pairs differ in one bit. */
        uint64_t marks = word | mark_below(word, ' ') | mark_below(word ^ EACH_BYTE('\\'), 1) |
                         mark_below((word | EACH_BYTE('"' ^ '&')) ^ EACH_BYTE('&'), 1) |
                         mark_below((word | EACH_BYTE('<' ^ '>')) ^ EACH_BYTE('>'), 1);
        if ((marks & EACH_BYTE(0x80)) != 0)
            return at + (size_t)__builtin_ctzll(marks & EACH_BYTE(0x80)) / 8;
    }
    return at;
}

/* ---- forms ---- */

static bool decode_part(struct bytes *part, struct buf *text)
{
    if (part->size == 0 || (memchr(part->data, '%', part->size) == NULL &&
                            memchr(part->data, '+', part->size) == NULL))
        return true;
    ASSERT(part->size <= text->capacity - text->size);
    uint8_t *begin = text->data + text->size, *out = begin;
    for (size_t at = 0; at < part->size; at++) {
        uint8_t byte = part->data[at];
        if (byte != '%') {
            *out++ = byte == '+' ? ' ' : byte;
            continue;
        }
        int high = at + 2 < part->size ? hex_digit_value(part->data[at + 1]) : -1;
        int low = high < 0 ? -1 : hex_digit_value(part->data[at + 2]);
        if (low < 0)
            return false;
        *out++ = (uint8_t)(high << 4 | low);
        at += 2;
    }
    *part = bytes_of(begin, (size_t)(out - begin));
    (void)buf_extend(text, part->size);
    return true;
}

bool sqs_take_parameter(struct bytes *form, struct buf *text, struct sqs_parameter *parameter)
{
    parameter->value = sqs_take_until(form, '&');
    parameter->name = sqs_take_until(&parameter->value, '=');
    return decode_part(&parameter->name, text) && decode_part(&parameter->value, text);
}

void sqs_append_url_encoded(struct buf *out, struct bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (isalnum(byte) || byte == '-' || byte == '.' || byte == '_' || byte == '~')
            buf_append_u8(out, byte);
        else
            buf_printf(out, "%%%02X", byte);
    }
}

/* ---- JSON and XML ---- */

/* Returns the size of the character of several bytes at this position, or 0 if it is not valid in
 * UTF-8 (RFC 3629) or in XML 1.0. */
static size_t wide_character_size(struct bytes text, size_t at)
{
    static const uint32_t smallest[] = {[2] = 0x80, [3] = 0x800, [4] = 0x10000};
    uint8_t first = text.data[at];
    size_t size = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
    if (first < 0xc0 || first >= 0xf8 || size > text.size - at)
        return 0;
    uint32_t code = first & (0x7fu >> size);
    for (size_t i = 1; i < size; i++) {
        if ((text.data[at + i] & 0xc0) != 0x80)
            return 0;
        code = code << 6 | (text.data[at + i] & 0x3fu);
    }
    bool is_excluded = (code >= 0xd800 && code <= 0xdfff) || code == 0xfffe || code == 0xffff;
    return code < smallest[size] || code > 0x10ffff || is_excluded ? 0 : size;
}

/* Copies the text. `escapes` has the replacements of ASCII characters. Other control characters are
 * in no valid message, name or tag. */
static void append_escaped(struct buf *out, struct bytes text,
                           const char *const escapes[static 128])
{
    size_t copied = 0;
    for (size_t at = 0; (at = sqs_skip_plain_words(text, at)) < text.size;) {
        uint8_t byte = text.data[at];
        size_t size =
            byte >= 0x80 ? wide_character_size(text, at) : byte >= ' ' && escapes[byte] == NULL;
        if (size > 0) {
            at += size;
            continue;
        }
        buf_append(out, bytes_of(text.data + copied, at - copied));
        buf_append_string(out, byte < 0x80 && escapes[byte] != NULL ? escapes[byte] : REPLACEMENT);
        copied = ++at;
    }
    if (copied < text.size)
        buf_append(out, bytes_of(text.data + copied, text.size - copied));
}

void sqs_append_json_text(struct buf *out, struct bytes text)
{
    static const char *const escapes[128] = {
        ['\t'] = "\\t", ['\n'] = "\\n", ['\r'] = "\\r", ['"'] = "\\\"", ['\\'] = "\\\\"};
    append_escaped(out, text, escapes);
}

/* A parser of XML would replace a literal CR by LF. */
void sqs_append_xml_text(struct buf *out, struct bytes text)
{
    static const char *const escapes[128] = {
        ['\t'] = "\t",   ['\n'] = "\n",  ['\r'] = "&#xD;", ['"'] = "&quot;",
        ['&'] = "&amp;", ['<'] = "&lt;", ['>'] = "&gt;"};
    append_escaped(out, text, escapes);
}
