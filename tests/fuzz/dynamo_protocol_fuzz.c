/* Changes valid requests of DynamoDB, and passes them through the decoder, real shards and the
 * encoder. Each response is a JSON object in UTF-8. No request is the fault of the server, and a
 * refused one changes nothing. Then the encoder gets the input as a reply.
 *
 *   input   := shards:u8 request*
 *   request := sample:u8 (string:u8 other_sample:u8 other_string:u8){2} changes:u8 change{1}
 *
 * A string of the sample is replaced by one of another sample if the upper bit of `string` is set.
 * The change of a byte (changed_sample.h) happens only if `changes` is a multiple of four, because
 * it usually ends in the parser of JSON. */
#include "exec_box.h"

#include "base/json/json_parser.h"
#include "base/json/json_reader.h"
#include "base/util/utf8.h"
#include "changed_sample.h"
#include "server/dynamo/dynamo.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SWAPS = 2, SWAP_SIZE = 3, REQUEST_SIZE = 2 + SWAPS * SWAP_SIZE + SAMPLE_CHANGE_SIZE };
enum { REQUESTS_MAX = 6, SETUP_SAMPLES = 5 };

/* The apostrophes become quotation marks. @Name is the first such member of the responses. */
#define TABLE     "'TableName':'one',"
#define KEY(p, s) "{'p':{'S':'" p "'},'s':{'N':'" s "'}}"
#define SCHEMA(p, s)                                                                               \
    "'KeySchema':[{'AttributeName':'" p "','KeyType':'HASH'},"                                     \
    "{'AttributeName':'" s "','KeyType':'RANGE'}]"
#define DEFINE(name, kind) "{'AttributeName':'" name "','AttributeType':'" kind "'}"
#define VALUES             "'ExpressionAttributeValues':"
#define ARN                "'ResourceArn':'arn:aws:dynamodb:us-east-1:000000000000:table/one'"

/* clang-format off */
static const struct sample {
    const char *action, *body;
} SAMPLES[] = {
    {"CreateTable", "{" TABLE SCHEMA("p", "s") ",'BillingMode':'PAY_PER_REQUEST',"
     "'AttributeDefinitions':[" DEFINE("p", "S") "," DEFINE("s", "N") "," DEFINE("g", "B") "],"
     "'GlobalSecondaryIndexes':[{'IndexName':'wide'," SCHEMA("g", "s") ",'Projection':"
     "{'ProjectionType':'INCLUDE','NonKeyAttributes':['l']}}],"
     "'StreamSpecification':{'StreamEnabled':true,'StreamViewType':'NEW_AND_OLD_IMAGES'},"
     "'LocalSecondaryIndexes':[{'IndexName':'near'," SCHEMA("p", "g") ",'Projection':"
     "{'ProjectionType':'KEYS_ONLY'}}],'Tags':[{'Key':'k','Value':'v'}]}"},
    {"DescribeStream", "{'StreamArn':'@LatestStreamArn','Limit':1}"},
    {"GetShardIterator", "{'StreamArn':'@LatestStreamArn','ShardId':'@ShardId',"
     "'ShardIteratorType':'TRIM_HORIZON'}"},
    {"BatchWriteItem", "{'RequestItems':{'one':["
     "{'PutRequest':{'Item':{'p':{'S':'a'},'s':{'N':'1'},"
     "'g':{'B':'AP8='},'l':{'L':[{'NULL':true},{'M':{'x':{'BOOL':false}}}]},"
     "'n':{'NS':['1','-2e9']}}}},"
     "{'PutRequest':{'Item':" KEY("b", "0.5") "}},{'DeleteRequest':{'Key':" KEY("c", "3") "}}]},"
     "'ReturnItemCollectionMetrics':'SIZE','ReturnConsumedCapacity':'INDEXES'}"},
    {"GetRecords", "{'ShardIterator':'@ShardIterator','Limit':2}"},
    {"GetShardIterator", "{'StreamArn':'@LatestStreamArn','ShardId':'@ShardId',"
     "'ShardIteratorType':'AFTER_SEQUENCE_NUMBER','SequenceNumber':'@SequenceNumber'}"},
    {"PutItem", "{" TABLE "'Item':{'p':{'S':'\\u00e9'},'s':{'N':'9E125'},'g':{'B':'AA=='},"
     "'t':{'SS':['','x']},'b':{'BS':['AA==']}},'Expected':{'l':{'Exists':false}},"
     "'ReturnValues':'ALL_OLD'}"},
    {"UpdateItem", "{" TABLE "'Key':" KEY("a", "1") ",'ReturnValues':'UPDATED_NEW',"
     "'UpdateExpression':'SET #l[1].x = :v, t = if_not_exists(t, :v) + :v REMOVE g DELETE n :n',"
     "'ConditionExpression':'size(#l) >= :v','ReturnValuesOnConditionCheckFailure':'ALL_OLD',"
     "'ExpressionAttributeNames':{'#l':'l'}," VALUES "{':v':{'N':'2'},':n':{'NS':['1']}}}"},
    {"UpdateItem", "{" TABLE "'Key':" KEY("b", "5") ",'AttributeUpdates':{'t':{'Action':'ADD',"
     "'Value':{'N':'1'}},'g':{'Action':'DELETE'}},'ReturnItemCollectionMetrics':'SIZE'}"},
    {"GetItem", "{" TABLE "'Key':" KEY("a", "1") ",'ProjectionExpression':'l[1].x, n',"
     "'ConsistentRead':true,'ReturnConsumedCapacity':'TOTAL'}"},
    {"DeleteItem", "{" TABLE "'Key':" KEY("b", "0.5") ",'ReturnValues':'NONE'}"},
    {"Query", "{" TABLE "'KeyConditionExpression':'p = :p AND s BETWEEN :v AND :w','Limit':1,"
     "'FilterExpression':'NOT contains(n, :v)','ScanIndexForward':false,'ExclusiveStartKey':"
     KEY("a", "2") "," VALUES "{':p':{'S':'a'},':v':{'N':'0'},':w':{'N':'7'}}}"},
    {"Query", "{" TABLE "'IndexName':'wide','Select':'ALL_PROJECTED_ATTRIBUTES','KeyConditions':"
     "{'g':{'ComparisonOperator':'EQ','AttributeValueList':[{'B':'AP8='}]}}}"},
    {"Query", "{" TABLE "'IndexName':'near',"
     "'KeyConditionExpression':'p = :p AND begins_with(g, :g)',"
     "'Select':'ALL_ATTRIBUTES'," VALUES "{':p':{'S':'a'},':g':{'B':'AA=='}}}"},
    {"Scan", "{" TABLE "'Segment':1,'TotalSegments':2,'AttributesToGet':['l','p'],"
     "'ConditionalOperator':'OR',"
     "'ScanFilter':{'l':{'ComparisonOperator':'NOT_NULL'},'g':{'ComparisonOperator':'NULL'}}}"},
    {"BatchGetItem", "{'RequestItems':{'one':{'Keys':[" KEY("a", "1") "," KEY("b", "0.5") "]}}}"},
    {"TransactGetItems", "{'TransactItems':[{'Get':{" TABLE "'Key':" KEY("a", "1") "}},"
     "{'Get':{" TABLE "'Key':" KEY("b", "1") "}}]}"},
    {"TransactWriteItems", "{'ClientRequestToken':'token','TransactItems':["
     "{'Put':{" TABLE "'Item':" KEY("c", "1") "}},{'Delete':{" TABLE "'Key':" KEY("b", "0.5") "}},"
     "{'Update':{" TABLE "'Key':" KEY("d", "1") ",'UpdateExpression':'REMOVE t'}},"
     "{'ConditionCheck':{" TABLE "'Key':" KEY("a", "1") ","
     "'ConditionExpression':'attribute_exists(n)'}}]}"},
    {"UpdateTable", "{" TABLE "'AttributeDefinitions':[" DEFINE("t", "N") "," DEFINE("s", "N") "],"
     "'GlobalSecondaryIndexUpdates':[{'Create':{'IndexName':'two'," SCHEMA("t", "s") ","
     "'Projection':{'ProjectionType':'ALL'}}}]}"},
    {"UpdateTable", "{" TABLE "'GlobalSecondaryIndexUpdates':[{'Delete':{'IndexName':'wide'}}]}"},
    {"UpdateTimeToLive", "{" TABLE
     "'TimeToLiveSpecification':{'Enabled':true,'AttributeName':'t'}}"},
    {"TagResource", "{" ARN ",'Tags':[{'Key':'k','Value':''}]}"},
    {"UntagResource", "{" ARN ",'TagKeys':['k']}"},
    {"ListTables", "{'ExclusiveStartTableName':'any','Limit':1}"},
    {"ListStreams", "{" TABLE "'Limit':1,'ExclusiveStartStreamArn':"
     "'arn:aws:dynamodb:us-east-1:000000000000:table/one/stream/2015-05-11T21:21:33.291'}"},
    {"UpdateTable", "{" TABLE "'StreamSpecification':{'StreamEnabled':false}}"},
    {"DeleteTable", "{'TableName':'one'}"},
};

/* Their responses together show everything that a request may have changed. */
static const struct sample OBSERVATIONS[] = {
    {"ListTables", "{}"}, {"DescribeTable", "{'TableName':'one'}"}, {"Scan", "{'TableName':'one'}"},
    {"DescribeTimeToLive", "{'TableName':'one'}"}, {"ListTagsOfResource", "{" ARN "}"},
};
/* clang-format on */

static void append_member(struct buf *body, struct bytes name, struct bytes responses)
{
    while (responses.size > 0 && !bytes_equal(bytes_take_until(&responses, '"'), name))
        continue;
    (void)bytes_take_until(&responses, '"');
    buf_append(body, bytes_take_until(&responses, '"'));
}

static struct buf body_of(const struct sample *sample, struct bytes responses)
{
    struct buf body = {0};
    for (struct bytes rest = bytes_of_string(sample->body); rest.size > 0;) {
        struct bytes part = bytes_take_until(&rest, '\'');
        if (bytes_start_with(part, BYTES_LITERAL("@")))
            append_member(&body, bytes_skip(part, 1), responses);
        else
            buf_append(&body, part);
        if (rest.size > 0)
            buf_append_u8(&body, '"');
    }
    return body;
}

/* Returns the text between two quotation marks. The count of `number` wraps around. */
static struct bytes find_string(struct bytes body, size_t number)
{
    struct bytes rest = body;
    for (size_t i = 0;;) {
        (void)bytes_take_until(&rest, '"');
        if (rest.size == 0)
            rest = body;
        else if (i++ == number)
            return bytes_take_until(&rest, '"');
        else
            (void)bytes_take_until(&rest, '"');
    }
}

static void swap_string(struct buf *body, const uint8_t *swap, struct bytes responses)
{
    struct buf other = body_of(&SAMPLES[swap[1] % COUNT_OF(SAMPLES)], responses), changed = {0};
    struct bytes old = find_string(buf_bytes(body), swap[0] & 127);
    size_t at = (size_t)(old.data - body->data);
    buf_append(&changed, bytes_of(body->data, at));
    buf_append(&changed, find_string(buf_bytes(&other), swap[2]));
    buf_append(&changed, bytes_skip(buf_bytes(body), at + old.size));
    buf_free(body);
    buf_free(&other);
    *body = changed;
}

/* Appends the body of the response to `out`, and returns the status. */
static int encode(const struct http_request *request, const void *action, struct bytes reply,
                  struct buf *out)
{
    struct aws_response response;
    aws_encode(&dynamo_aws_service, &(struct aws_recipient){.request = request, .action = action},
               reply, &response);
    buf_append(out, buf_bytes(&response.body));
    buf_free(&response.body);
    return response.status;
}

static void check_json(struct bytes text)
{
    struct json_document document = {0};
    struct buf unescaped = {0};
    size_t end;
    ASSERT(json_read(&document, text, (struct json_limits){UINT32_MAX, JSON_DEPTH_MAX}, &unescaped,
                     &end) == JSON_OK);
    ASSERT(document.values[0].kind == JSON_OBJECT);
    for (size_t size; text.size > 0; text = bytes_skip(text, size))
        ASSERT((size = utf8_character_size(text)) > 0);
    json_document_free(&document);
    buf_free(&unescaped);
}

static void execute(struct exec_box *box, const struct aws_call *call, struct buf *reply)
{
    struct box_client client;
    const struct command *container;
    box_client_init(&client);
    client.request.argv = aws_call_argv(call);
    client.request.argc = aws_call_argc(call);
    client.request.command =
        command_table_resolve(box->table, client.request.argv, client.request.argc, &container);
    box_begin(box);
    box_run(box, &client);
    box_end(box);
    box_wait(box, &client);
    buf_append(reply, buf_bytes(&client.out));
    box_client_fini(&client);
}

/* Does what server/aws/client.c does. */
static int serve(struct exec_box *box, const char *action, struct bytes body, struct buf *out)
{
    struct buf target = {0}, correction = {0}, reply = {0}, error = {0};
    buf_printf(&target, "%s.%s", dynamo_aws_service.target_prefix, action);
    const struct http_header header = {BYTES_LITERAL("X-Amz-Target"), buf_bytes(&target)};
    const struct http_request request = {
        .method = "POST", .headers = &header, .header_count = 1, .body = body};
    struct aws_additions additions = {.command = BYTES_LITERAL("dynamo"), .exec = box->exec};
    struct aws_call call = {0};
    struct aws_document document = {0};
    for (int attempts = 0; attempts == 0 || additions.correction.size > 0; attempts++) {
        ASSERT(attempts < 2);
        aws_call_clear(&call);
        buf_clear(&reply);
        if (dynamo_aws_service.decode(&call, &request, &additions, &document, &error))
            execute(box, &call, &reply);
        else
            reply_error(&(struct reply){.out = &reply, .protocol = 3}, "%.*s", (int)error.size,
                        (const char *)error.data);
        buf_clear(&correction);
        dynamo_aws_service.find_correction(&call, box->exec, buf_bytes(&reply), &correction);
        additions.correction = buf_bytes(&correction);
    }
    size_t begin = out->size;
    int status = encode(&request, call.action, buf_bytes(&reply), out);
    check_json(bytes_skip(buf_bytes(out), begin));
    ASSERT(status == 200 || status == 400);
    aws_call_free(&call);
    aws_document_free(&document);
    buf_free(&target);
    buf_free(&correction);
    buf_free(&error);
    buf_free(&reply);
    return status;
}

static struct buf observe(struct exec_box *box)
{
    struct buf out = {0};
    for (size_t i = 0; i < COUNT_OF(OBSERVATIONS); i++) {
        struct buf body = body_of(&OBSERVATIONS[i], (struct bytes){0});
        (void)serve(box, OBSERVATIONS[i].action, buf_bytes(&body), &out);
        buf_free(&body);
    }
    return out;
}

/* `seen` has the last observation, and gets the next one. Returns the status. */
static int run_request(struct exec_box *box, const uint8_t *request, struct buf *seen,
                       struct buf *responses)
{
    const struct sample *sample = &SAMPLES[request[0] % COUNT_OF(SAMPLES)];
    const uint8_t *changes = request + 1 + SWAPS * SWAP_SIZE;
    struct buf body = body_of(sample, buf_bytes(responses));
    for (const uint8_t *swap = request + 1; swap < changes; swap += SWAP_SIZE) {
        if (swap[0] >= 128)
            swap_string(&body, swap, buf_bytes(responses));
    }
    if (changes[0] % 4 == 0)
        apply_change(&body, changes + 1, "\"\\{}[]:,#()0.e-");
    int status = serve(box, sample->action, buf_bytes(&body), responses);
    struct buf now = observe(box);
    ASSERT(status == 200 || bytes_equal(buf_bytes(&now), buf_bytes(seen)));
    buf_free(seen);
    *seen = now;
    buf_free(&body);
    return status;
}

/* An input without a request checks that all samples are valid. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct exec_box box = {.has_small_log = true};
    struct buf seen = {0}, out = {0};
    box_init(&box, size == 0 ? 1 : 1 + data[0] % 2u);
    box_serve(&box);
    for (size_t i = 0; i < (size <= REQUEST_SIZE ? COUNT_OF(SAMPLES) : SETUP_SAMPLES); i++) {
        const uint8_t unchanged[REQUEST_SIZE] = {(uint8_t)i, [1 + SWAPS * SWAP_SIZE] = 1};
        ASSERT(run_request(&box, unchanged, &seen, &out) == 200);
    }
    for (size_t i = 0; i < REQUESTS_MAX && 1 + (i + 1) * REQUEST_SIZE <= size; i++)
        (void)run_request(&box, data + 1 + i * REQUEST_SIZE, &seen, &out);
    (void)encode(&(struct http_request){0}, NULL, bytes_of(data, size), &out);
    box_fini(&box);
    buf_free(&seen);
    buf_free(&out);
    return 0;
}
