#include "commands/sqs/json.h"

#include "base/util/assert.h"

static struct json_object *parse_object(struct bytes text, int flags)
{
    struct json_tokener *parser = json_tokener_new();
    ASSERT(parser != NULL);
    json_tokener_set_flags(parser, flags);
    struct json_object *value =
        json_tokener_parse_ex(parser, (const char *)text.data, (int)text.size);
    bool is_complete = json_tokener_get_parse_end(parser) == text.size;
    json_tokener_free(parser);
    if (is_complete && json_object_is_type(value, json_type_object))
        return value;
    json_object_put(value);
    return NULL;
}

/* The strict mode of json-c 0.18 takes each byte above 0x7f for a control character. So it gets a
 * copy in which letters replace these bytes. They are valid only inside of strings, too. */
static bool has_strict_syntax(struct bytes text)
{
    struct buf ascii = {0};
    for (size_t i = 0; i < text.size; i++)
        buf_append_u8(&ascii, text.data[i] < 0x80 ? text.data[i] : 'x');
    struct json_object *value = parse_object(buf_bytes(&ascii), JSON_TOKENER_STRICT);
    bool is_valid = value != NULL;
    json_object_put(value);
    buf_free(&ascii);
    return is_valid;
}

struct json_object *sqs_parse_json_object(struct bytes text)
{
    if (text.size == 0 || text.size > SQS_JSON_SIZE_MAX || !has_strict_syntax(text))
        return NULL;
    return parse_object(text, JSON_TOKENER_VALIDATE_UTF8);
}

void sqs_write_json(struct json_object *value, struct buf *out)
{
    const int flags = JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE;
    const char *text = json_object_to_json_string_ext(value, flags);
    ASSERT(text != NULL);
    buf_clear(out);
    buf_append_string(out, text);
}

struct bytes sqs_json_text(struct json_object *value)
{
    if (!json_object_is_type(value, json_type_string))
        return (struct bytes){0};
    return bytes_of(json_object_get_string(value), (size_t)json_object_get_string_len(value));
}
