#include "server/aws/text.h"

#include <ctype.h>

#include "base/codec/hex.h"
#include "base/util/utf8.h"

bool aws_is_in_list(struct bytes word, const char *list)
{
    for (struct bytes rest = bytes_of_string(list); rest.size > 0;) {
        if (bytes_equal(bytes_take_until(&rest, ' '), word))
            return true;
    }
    return false;
}

/* ---- forms ---- */

static bool decode_part(struct bytes *part, uint8_t plus, struct buf *text)
{
    if (part->size == 0 || (memchr(part->data, '%', part->size) == NULL &&
                            memchr(part->data, '+', part->size) == NULL))
        return true;
    ASSERT(part->size <= text->capacity - text->size);
    uint8_t *begin = text->data + text->size, *out = begin;
    for (size_t at = 0; at < part->size; at++) {
        uint8_t byte = part->data[at];
        if (byte != '%') {
            *out++ = byte == '+' ? plus : byte;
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

bool aws_take_parameter(struct bytes *form, struct buf *text, struct aws_parameter *parameter)
{
    parameter->value = bytes_take_until(form, '&');
    parameter->name = bytes_take_until(&parameter->value, '=');
    return decode_part(&parameter->name, ' ', text) && decode_part(&parameter->value, ' ', text);
}

void aws_append_url_encoded(struct buf *out, struct bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (isalnum(byte) || byte == '-' || byte == '.' || byte == '_' || byte == '~')
            buf_append_u8(out, byte);
        else
            buf_printf(out, "%%%02X", byte);
    }
}

void aws_append_path_encoded(struct buf *out, struct bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] == '/')
            buf_append_u8(out, '/');
        else
            aws_append_url_encoded(out, bytes_of(text.data + i, 1));
    }
}

bool aws_append_path_decoded(struct buf *out, struct bytes path)
{
    size_t begin = out->size;
    (void)buf_reserve(out, path.size + 1);
    if (!decode_part(&path, '+', out))
        return false;
    if (out->size == begin)
        buf_append(out, path);
    return true;
}

/* ---- XML ---- */

/* A parser of XML would replace a literal CR by LF. */
void aws_append_xml_text(struct buf *out, struct bytes text)
{
    static const char *const escapes[128] = {
        ['\r'] = "&#xD;", ['"'] = "&quot;", ['&'] = "&amp;", ['<'] = "&lt;", ['>'] = "&gt;"};
    size_t copied = 0;
    for (size_t at = 0; (at = utf8_skip_plain_words(text, at)) < text.size;) {
        const char *escape = text.data[at] < 0x80 ? escapes[text.data[at]] : NULL;
        size_t size = escape == NULL ? utf8_xml_character_size(bytes_skip(text, at)) : 0;
        if (size > 0) {
            at += size;
            continue;
        }
        buf_append(out, bytes_of(text.data + copied, at - copied));
        buf_append_string(out, escape != NULL ? escape : UTF8_REPLACEMENT);
        copied = ++at;
    }
    if (copied < text.size)
        buf_append(out, bytes_skip(text, copied));
}
