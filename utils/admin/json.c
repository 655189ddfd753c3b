#include "json.h"

#include <inttypes.h>

#include "base/json/json_writer.h"

static void put_string(FILE *to, struct bytes text)
{
    struct buf string = {0};
    buf_append_u8(&string, '"');
    json_append_escaped(&string, text);
    buf_append_u8(&string, '"');
    (void)fwrite(string.data, 1, string.size, to);
    buf_free(&string);
}

/* Writes a comma if one is needed, and then the name of the next member. */
static void put_name(struct json *json, const char *name)
{
    if (json->needs_comma)
        (void)fputc(',', json->to);
    json->needs_comma = true;
    if (name == NULL)
        return;
    put_string(json->to, bytes_of_string(name));
    (void)fputc(':', json->to);
}

void json_begin(struct json *json, const char *name, char bracket)
{
    put_name(json, name);
    (void)fputc(bracket, json->to);
    json->needs_comma = false;
    json->depth++;
}

void json_end(struct json *json, char bracket)
{
    (void)fputc(bracket, json->to);
    json->needs_comma = --json->depth > 0;
    if (json->depth > 0)
        return;
    (void)fputc('\n', json->to);
    (void)fflush(json->to);
}

void json_number(struct json *json, const char *name, uint64_t value)
{
    put_name(json, name);
    (void)fprintf(json->to, "%" PRIu64, value);
}

void json_boolean(struct json *json, const char *name, bool value)
{
    put_name(json, name);
    (void)fputs(value ? "true" : "false", json->to);
}

void json_text(struct json *json, const char *name, struct bytes value)
{
    put_name(json, name);
    put_string(json->to, value);
}

void json_string(struct json *json, const char *name, const char *value)
{
    json_text(json, name, bytes_of_string(value));
}

void json_hex(struct json *json, const char *name, uint64_t value)
{
    put_name(json, name);
    (void)fprintf(json->to, "\"%016" PRIx64 "\"", value);
}
