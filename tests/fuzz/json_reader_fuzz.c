/* Reads any bytes as JSON, and changes of a valid sample. The reader keeps its limits. What it has
 * accepted is written as valid JSON, which is read and written again without a change. */
#include "base/json/json_reader.h"
#include "base/json/json_writer.h"
#include "changed_sample.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char SAMPLE[] = "{\"a\\u0000\": [true, false, null, -0.5e+3, {}, [[10]]],\n"
                             "\"b\":\"\\ud83d\\ude00 \\n\\/ \xc3\xa9 plain words\",\"b\":{\"\":0}}";

/* Returns whether the JSON is valid. */
static bool rewrite(struct bytes json, struct buf *out)
{
    const struct json_limits limits = {.values_max = 14, .depth_max = 4};
    struct json_document document = {0};
    struct buf unescaped = {0};
    size_t end;
    const uint8_t *room = buf_reserve(&unescaped, json.size);
    bool is_valid = json_read(&document, json, limits, &unescaped, &end) == JSON_OK;
    ASSERT(is_valid ? end == json.size : end <= json.size);
    ASSERT(unescaped.data == room && document.count <= limits.values_max + 1);
    if (is_valid)
        json_append_value(out, &document, &document.values[0]);
    json_document_free(&document);
    buf_free(&unescaped);
    return is_valid;
}

static bool check(struct bytes json)
{
    struct buf first = {0}, second = {0};
    bool is_valid = rewrite(json, &first);
    ASSERT(rewrite(buf_bytes(&first), &second) == is_valid);
    ASSERT(bytes_equal(buf_bytes(&first), buf_bytes(&second)));
    buf_free(&first);
    buf_free(&second);
    return is_valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = bytes_of(data, size);
    struct buf changed = change_sample(SAMPLE, "\"\\{}[]:,u0.e-", input), string = {0};
    (void)check(input);
    ASSERT(check(buf_bytes(&changed)) || size >= SAMPLE_CHANGE_SIZE);
    buf_append_u8(&string, '"');
    json_append_escaped(&string, input);
    buf_append_u8(&string, '"');
    ASSERT(check(buf_bytes(&string)));
    buf_free(&changed);
    buf_free(&string);
    return 0;
}
