/* Decodes bytes as a request in both protocols of SQS, and encodes bytes as a reply in both. A
 * refused request has an error of its own, and json-c can read all JSON that is accepted or
 * written. */
#include <json-c/json.h>

#include "changed_sample.h"
#include "server/sqs/decode.h"
#include "server/sqs/encode.h"
#include "server/sqs/errors.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char valid_json[] =
    "{\"Entries\":[{\"Id\":\"a\",\"MessageBody\":\"\\u00e9\\ud83d\\ude00\\n\",\"DelaySeconds\":5.0,"
    "\"MessageAttributes\":{\"n\":{\"DataType\":\"Binary\",\"BinaryValue\":\"A\\/8=\","
    "\"StringListValues\":[]}}}],\"x\":[true,null,-1e3,{}], "
    "\"QueueUrl\":\"http://h/000000000000/q\"}";

#define ENTRY "&SendMessageBatchRequestEntry.1."
static const char valid_form[] =
    ENTRY "MessageAttribute.1.Value.BinaryValue=A%2F8%3D" ENTRY "MessageAttribute.1.Name=n" ENTRY
          "MessageBody=%C3%A9%F0%9F%98%80%0A" ENTRY "Id=a" ENTRY "DelaySeconds=5" ENTRY
          "MessageAttribute.1.Value.DataType=Binary&x=+&QueueUrl=q&Action=SendMessageBatch";

static const char valid_arguments[] =
    "once|t|sqs|SendMessageBatch|q|SenderId|s|Entries|Id|a|MessageBody|"
    "\xc3\xa9\xf0\x9f\x98\x80\n|DelaySeconds|5|MessageAttributes|n|Binary||\x03\xff|";

static const char valid_reply[] =
    "%3\r\n$9\r\nQueueUrls\r\n*1\r\n$1\r\nq\r\n$6\r\nFailed\r\n*1\r\n%2\r\n$1\r\nb\r\n#t\r\n$"
    "1\r\nn\r\n:7\r\n"
    "$8\r\nMessages\r\n*1\r\n%2\r\n$4\r\nTags\r\n%1\r\n$1\r\n<\r\n$3\r\n\xc3\xa9\"\r\n"
    "$17\r\nMessageAttributes\r\n%1\r\n$1\r\na\r\n%1\r\n$11\r\nBinaryValue\r\n$2\r\nab\r\n";

static bool is_json_object(struct bytes text, int flags)
{
    struct json_tokener *tokener = json_tokener_new();
    json_tokener_set_flags(tokener, flags);
    struct json_object *object =
        json_tokener_parse_ex(tokener, (const char *)text.data, (int)text.size);
    bool is_object = json_object_is_type(object, json_type_object);
    (void)json_object_put(object);
    json_tokener_free(tokener);
    return is_object;
}

static void decode(struct bytes body, bool is_json, bool is_valid_sample)
{
    const struct http_header target = {BYTES_LITERAL("X-Amz-Target"),
                                       BYTES_LITERAL("AmazonSQS.SendMessageBatch")};
    const struct http_request request = {.method = "POST",
                                         .path = BYTES_LITERAL("/"),
                                         .headers = &target,
                                         .header_count = is_json,
                                         .body = body};
    const struct sqs_additions additions = {BYTES_LITERAL("once"), BYTES_LITERAL("sqs"),
                                            BYTES_LITERAL("s"), BYTES_LITERAL("t")};
    struct sqs_call call = {0};
    struct sqs_document document = {0};
    struct buf error = {0}, joined = {0};
    struct bytes message;
    if (sqs_decode(&call, &request, &additions, &document, &error)) {
        ASSERT(!is_json || is_json_object(body, 0));
        for (int i = 0; i < sqs_call_argc(&call); i++) {
            buf_append(&joined, sqs_call_argv(&call)[i]);
            buf_append_u8(&joined, '|');
        }
    } else {
        ASSERT(sqs_find_error(buf_bytes(&error), &message)->status < 500);
    }
    ASSERT(!is_valid_sample || bytes_equal(buf_bytes(&joined), BYTES_LITERAL(valid_arguments)));
    sqs_call_free(&call);
    sqs_document_free(&document);
    buf_free(&error);
    buf_free(&joined);
}

static void encode(struct bytes reply, bool is_json, bool is_valid_sample)
{
    const struct sqs_recipient recipient = {.is_json = is_json,
                                            .action =
                                                sqs_find_action(BYTES_LITERAL("ReceiveMessage")),
                                            .host = BYTES_LITERAL("<\"\xff")};
    struct sqs_response response;
    sqs_encode(&recipient, reply, &response);
    ASSERT(!is_valid_sample || response.status == 200);
    bool is_xml = strcmp(response.type, "text/xml") == 0;
    ASSERT(is_xml || is_json_object(buf_bytes(&response.body), JSON_TOKENER_VALIDATE_UTF8));
    for (size_t i = 0; i < response.body.size; i++) {
        uint8_t byte = response.body.data[i];
        ASSERT(byte < 0xf8 && (byte >= ' ' || byte == '\n' || byte == '\t'));
        response.body.data[i] = byte < 0x80 ? byte : 'x'; /* json-c 0.18 is strict only for ASCII */
    }
    ASSERT(is_xml || is_json_object(buf_bytes(&response.body), JSON_TOKENER_STRICT));
    buf_free(&response.body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = bytes_of(data, size);
    struct buf json = change_sample(valid_json, "\"\\{}[]:,u0.e-", input);
    struct buf form = change_sample(valid_form, "&=.%+12/", input);
    struct buf reply = change_sample(valid_reply, "\r\n$%*:#-019", input);
    for (int is_json = 0; is_json < 2; is_json++) {
        decode(buf_bytes(is_json ? &json : &form), is_json, size < SAMPLE_CHANGE_SIZE);
        decode(input, is_json, false);
        encode(buf_bytes(&reply), is_json, size < SAMPLE_CHANGE_SIZE);
        encode(input, is_json, false);
    }
    buf_free(&json);
    buf_free(&form);
    buf_free(&reply);
    return 0;
}
