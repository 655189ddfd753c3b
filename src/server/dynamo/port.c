/* The command takes the body of a request as it is, and replies that of the response. So the port
 * only adds the route and the token, and gives each error its status. */
#include <stdio.h>
#include <zlib.h>

#include "base/resp/resp_reader.h"
#include "base/util/number.h"
#include "commands/dynamo/response.h"
#include "commands/dynamo/route.h"
#include "data/table/terms.h"
#include "exec/background/service_job.h"
#include "exec/state/state.h"
#include "server/dynamo/dynamo.h"

#define JSON_TYPE "application/x-amz-json-1.0"

/* The correction that is no route: no shard has the token. */
#define SEARCH_HAS_ENDED BYTES_LITERAL("ended")

/* ---- requests ---- */

static const struct dynamo_action *find_action(const struct http_request *request,
                                               struct buf *error)
{
    struct bytes name = http_request_header(request, "x-amz-target");
    (void)bytes_take_until(&name, '.');
    const struct dynamo_action *action = dynamo_find_action(name);
    if (strcmp(request->method, "POST") != 0)
        (void)aws_refuse(error, "InvalidAction", "The method must be POST.");
    else if (action != NULL)
        return action;
    else if (dynamo_is_unsupported_action(name))
        (void)aws_refuse(error, "InvalidAction", "This server does not support %.*s.",
                         AWS_SHOW(name));
    else
        (void)aws_refuse(error, "InvalidAction", "The action '%.*s' is not known.", AWS_SHOW(name));
    return NULL;
}

/* Reads a failure that is an array (commands/dynamo/actions.h). */
static bool read_failure(struct bytes reply, struct bytes *name, struct bytes *json)
{
    size_t count;
    return resp_read_head(&reply, RESP_ARRAY, &count) && count == 2 &&
           resp_read_bulk(&reply, name) && resp_read_bulk(&reply, json) && json->size > 2 &&
           json->data[0] == '{';
}

static void append_route(struct aws_call *call, const struct aws_additions *additions,
                         const struct json_document *document)
{
    const struct definitions definitions =
        service_applied_definitions(additions->exec, &dynamo_service);
    bool has_searched = bytes_equal(additions->correction, SEARCH_HAS_ENDED);
    if (additions->correction.size > 0 && !has_searched)
        buf_append(&call->text, additions->correction);
    else
        route_append(&call->text, call->action, document, &definitions, additions->invocation);
    if (has_searched) {
        uint16_t slot = table_slot_of_key(buf_bytes(&call->text));
        buf_clear(&call->text);
        table_append_note(&call->text, NOTE_SEARCHED, slot, (struct bytes){0});
    }
}

/* Leaves the route in call->text. */
static bool find_route(struct aws_call *call, struct bytes body,
                       const struct aws_additions *additions, struct json_document *document,
                       struct buf *error)
{
    struct dynamo_failure failure;
    struct buf unescaped = {0};
    bool is_valid = dynamo_read_body(document, body, &unescaped, &failure);
    if (is_valid)
        append_route(call, additions, document);
    buf_free(&unescaped);
    return is_valid || aws_refuse(error, failure.code, "%s", failure.message);
}

/* Counts the members ReturnValues and ReturnValuesOnConditionCheckFailure, at any depth. */
static size_t count_returned_items(const struct json_document *document)
{
    size_t count = 0;
    for (size_t i = 0; i < document->count; i++) {
        const struct json_value *value = &document->values[i];
        count += bytes_start_with(value->name, BYTES_LITERAL("ReturnValues")) &&
                 !bytes_equal(value->text, BYTES_LITERAL("NONE"));
    }
    return count;
}

/* Escapes and short values can make the JSON of items some times larger than these sizes. */
static void estimate_response(struct aws_call *call, const struct json_document *document)
{
    enum {
        ITEM_SIZE = 400 << 10,
        ITEMS_PAGE_SIZE = 4 << 20,
        REASONS_SIZE = 8 << 20,
        BATCH_SIZE = 24 << 20
    };
    const struct dynamo_action *action = call->action;
    if (!action->writes) {
        bool is_batch = action->route == ROUTE_OF_BATCH || action->route == ROUTE_OF_TRANSACTION;
        call->response_size = is_batch ? BATCH_SIZE : ITEMS_PAGE_SIZE;
        call->read_growth = 1;
    } else if (action->route > ROUTE_EMPTY) {
        size_t size = count_returned_items(document) * ITEM_SIZE;
        call->response_size = size < REASONS_SIZE ? size : REASONS_SIZE;
    }
}

static bool decode(struct aws_call *call, const struct http_request *request,
                   const struct aws_additions *additions, struct aws_document *document,
                   struct buf *error)
{
    const struct dynamo_action *action = call->action = find_action(request, error);
    struct bytes body = request->body;
    if (action == NULL)
        return false;
    call->takes_token = action->writes;
    /* Large pages wait in a queue, which the requests of former clients must not fill. */
    if (action->function == dynamo_query || action->function == dynamo_scan)
        call->hangup = AWS_HANGUP_CANCELS_IF_SLOW;
    if (action->route > ROUTE_EMPTY && !find_route(call, body, additions, &document->tree, error))
        return false;
    estimate_response(call, &document->tree);
    if (action->function == dynamo_describe_endpoints) {
        response_open(&call->text, NULL, '{');
        response_text(&call->text, "Address", request->host);
        response_close(&call->text, '}');
        body = buf_bytes(&call->text);
    }
    aws_call_add_command(call, additions, call->takes_token);
    aws_call_add(call, bytes_of_string(action->name));
    if (action->route != ROUTE_ABSENT) {
        aws_call_add(call, buf_bytes(&call->text));
        call->varying_argument = call->text.data;
    }
    aws_call_add(call, body);
    return true;
}

/* ---- corrections of the route ---- */

/* These errors are replied only after the shard has looked for the token. */
static bool is_write_refused(struct bytes reply)
{
    return resp_has_error_code(reply, "MISCONF") || resp_has_error_code(reply, "OOM") ||
           resp_has_error_code(reply, "NOREPLICAS") || resp_has_error_code(reply, "ONCEFULL");
}

/* The map is not older than the reply (L14), so no shard is left out. */
static void continue_search(const struct exec *exec, struct bytes route, struct buf *next)
{
    uint32_t slot = 0;
    if (table_key_is_note(route, NOTE_SEARCH)) {
        uint32_t shard = slot_map_shard_of_slot(exec->slot_map, table_slot_of_key(route));
        slot = slot_map_range(exec->slot_map, shard).last + 1u;
    }
    if (slot < SLOT_COUNT)
        table_append_note(next, NOTE_SEARCH, (uint16_t)slot, (struct bytes){0});
    else
        buf_append(next, SEARCH_HAS_ENDED);
}

static void find_correction(const struct aws_call *call, const struct exec *exec,
                            struct bytes reply, struct buf *next)
{
    const struct bytes wrong = BYTES_LITERAL("DYNAMO " DYNAMO_WRONG_ROUTE " "),
                       error = resp_error_text(reply);
    if (error.size == 0 || !call->takes_token || call->varying_argument == NULL)
        return;
    const struct bytes route = buf_bytes(&call->text);
    const struct definitions definitions = service_applied_definitions(exec, &dynamo_service);
    uint64_t slot;
    if (!bytes_start_with(error, wrong)) {
        if (is_write_refused(reply) && !route_is_certain(route, &definitions))
            continue_search(exec, route, next);
    } else if (number_parse_u64(bytes_skip(error, wrong.size), &slot)) {
        table_append_note(next,
                          table_key_is_note(route, NOTE_SEARCHED) ? NOTE_SEARCHED : NOTE_ROUTE,
                          (uint16_t)slot, (struct bytes){0});
    } else {
        continue_search(exec, route, next);
    }
}

/* ---- responses ---- */

/* The namespaces of __type. */
#define OWN     "com.amazonaws.dynamodb.v20120810#"
#define COMMON  "com.amazon.coral.service#"
#define INVALID "com.amazon.coral.validate#ValidationException"

/* Any other name is an error of DynamoDB itself, with the status 400. SDKs repeat 500 and 503. */
static const struct error_kind {
    const char *name;
    int status;
    const char *type;
} ERRORS[] = {
    {"ValidationException", 400, INVALID},
    {"InvalidParameterValue", 400, INVALID},
    {"UnsupportedOperation", 400, INVALID},
    {"SerializationException", 400, COMMON "SerializationException"},
    {"InvalidAction", 400, COMMON "UnknownOperationException"},
    {"RequestEntityTooLarge", 413, COMMON "RequestEntityTooLargeException"},
    {"MalformedHttpRequest", 400, COMMON "MalformedHttpRequestException"},
    {"RequestHeaderSectionTooLarge", 431, COMMON "MalformedHttpRequestException"},
    {"RequestTimeout", 408, COMMON "RequestTimeoutException"},
    {"AccessDenied", 400, COMMON "AccessDeniedException"},
    {"IncompleteSignature", 400, COMMON "IncompleteSignatureException"},
    {"InvalidClientTokenId", 400, COMMON "UnrecognizedClientException"},
    {"SignatureDoesNotMatch", 400, COMMON "InvalidSignatureException"},
    {"InternalServerError", 500, OWN "InternalServerError"},
    {"InternalFailure", 500, OWN "InternalServerError"},
    {"Indeterminate", 500, OWN "InternalServerError"},
    {"ServiceUnavailable", 503, COMMON "ServiceUnavailableException"},
    {DYNAMO_WRONG_ROUTE, 503, COMMON "ServiceUnavailableException"},
};

static void begin_error(struct aws_response *response, struct bytes name)
{
    struct buf type = {0};
    response->status = 400;
    for (const struct error_kind *at = ERRORS; at < ERRORS + COUNT_OF(ERRORS); at++) {
        if (bytes_equal(name, bytes_of_string(at->name))) {
            response->status = at->status;
            buf_append_string(&type, at->type);
        }
    }
    if (type.size == 0)
        buf_printf(&type, OWN "%.*s", AWS_SHOW(name));
    response_open(&response->body, NULL, '{');
    response_text(&response->body, "__type", buf_bytes(&type));
    buf_free(&type);
}

static void end_response(struct aws_response *response)
{
    char checksum[sizeof("4294967295")];
    (void)snprintf(checksum, sizeof(checksum), "%lu",
                   crc32_z(0, response->body.data, response->body.size));
    aws_response_add_header(response, "x-amz-crc32", checksum);
    response->type = JSON_TYPE;
}

static bool encode(const struct aws_recipient *recipient, struct bytes reply,
                   struct aws_response *response)
{
    (void)recipient;
    struct bytes name, json;
    if (read_failure(reply, &name, &json)) {
        begin_error(response, name);
        buf_append_u8(&response->body, ',');
        json = bytes_skip(json, 1);
    } else if (!resp_read_bulk(&reply, &json)) {
        return false;
    }
    buf_append(&response->body, json);
    end_response(response);
    return true;
}

static void encode_error(const struct aws_recipient *recipient, struct aws_error error,
                         struct aws_response *response)
{
    (void)recipient;
    begin_error(response, error.name);
    response_text(&response->body, "message", error.message);
    response_close(&response->body, '}');
    end_response(response);
}

const struct aws_service dynamo_aws_service = {
    .name = "dynamodb",
    .target_prefix = "DynamoDB_20120810",
    .second_prefix = "DynamoDBStreams_20120810",
    .command = "dynamo",
    .error_prefix = "DYNAMO",
    .body_max = DYNAMO_BODY_MAX,
    .decode = decode,
    .find_correction = find_correction,
    .encode = encode,
    .encode_error = encode_error,
};
