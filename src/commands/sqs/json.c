#include "commands/sqs/json.h"

#include "base/json/json_reader.h"
#include "commands/sqs/request.h"

enum { TEXT_SIZE_MAX = 64 << 10 /* with the white space */, DEPTH_MAX = 32 };

struct sqs_json sqs_json_read(struct bytes text)
{
    const struct json_limits limits = {.values_max = TEXT_SIZE_MAX, .depth_max = DEPTH_MAX};
    struct sqs_json json = {0};
    size_t end;
    if (text.size <= TEXT_SIZE_MAX && sqs_is_xml_text(text) &&
        json_read(&json.document, text, limits, &json.unescaped, &end) == JSON_OK &&
        json.document.values[0].kind == JSON_OBJECT)
        json.root = &json.document.values[0];
    return json;
}

void sqs_json_free(struct sqs_json *json)
{
    json_document_free(&json->document);
    buf_free(&json->unescaped);
}

struct bytes sqs_json_text(const struct json_value *value)
{
    return value != NULL && value->kind == JSON_STRING ? value->text : (struct bytes){0};
}
