#include "base/json/json_writer.h"

#include "base/util/utf8.h"

static void append_escape(struct buf *out, uint8_t byte)
{
    static const char *const escapes[128] = {
        ['\b'] = "\\b", ['\t'] = "\\t", ['\n'] = "\\n", ['\f'] = "\\f",
        ['\r'] = "\\r", ['"'] = "\\\"", ['\\'] = "\\\\"};
    if (byte >= 0x80)
        buf_append_string(out, UTF8_REPLACEMENT);
    else if (escapes[byte] != NULL)
        buf_append_string(out, escapes[byte]);
    else
        buf_printf(out, "\\u%04x", byte);
}

void json_append_escaped(struct buf *out, struct bytes text)
{
    size_t copied = 0;
    for (size_t at = 0; (at = utf8_skip_plain_words(text, at)) < text.size;) {
        uint8_t byte = text.data[at];
        size_t size = byte >= 0x80 ? utf8_character_size(bytes_skip(text, at))
                                   : byte >= ' ' && byte != '"' && byte != '\\';
        if (size > 0) {
            at += size;
            continue;
        }
        buf_append(out, bytes_of(text.data + copied, at - copied));
        append_escape(out, byte);
        copied = ++at;
    }
    if (copied < text.size)
        buf_append(out, bytes_skip(text, copied));
}

static void append_string(struct buf *out, struct bytes text)
{
    buf_append_u8(out, '"');
    json_append_escaped(out, text);
    buf_append_u8(out, '"');
}

static void append_children(struct buf *out, const struct json_document *document,
                            const struct json_value *parent)
{
    bool is_object = parent->kind == JSON_OBJECT;
    buf_append_u8(out, is_object ? '{' : '[');
    for (const struct json_value *child = json_first_child(document, parent); child != NULL;
         child = json_next_sibling(document, child)) {
        if (is_object)
            json_append_member(out, document, child);
        else
            json_append_value(out, document, child);
        if (child->next != 0)
            buf_append_u8(out, ',');
    }
    buf_append_u8(out, is_object ? '}' : ']');
}

void json_append_value(struct buf *out, const struct json_document *document,
                       const struct json_value *value)
{
    if (value->kind == JSON_OBJECT || value->kind == JSON_ARRAY)
        append_children(out, document, value);
    else if (value->kind == JSON_STRING)
        append_string(out, value->text);
    else
        buf_append(out, value->text);
}

void json_append_member(struct buf *out, const struct json_document *document,
                        const struct json_value *member)
{
    append_string(out, member->name);
    buf_append_u8(out, ':');
    json_append_value(out, document, member);
}
