/* The row of S3 on aws-port: which requests it accepts, and how their actions begin. */
#include "base/util/mem.h"
#include "server/gateway/port.h"
#include "server/s3/actions.h"
#include "server/s3/errors.h"
#include "server/s3/s3.h"
#include "server/server.h"
#include "server/session/session.h"

/* XML may need six bytes for each byte of 1,000 keys. Downloads have transfers.h instead. */
enum { XML_GROWTH = 6, LISTING_SIZE = 8 << 20 };

static bool read_content(struct exchange *x)
{
    if (x->request.http->is_streamed)
        return exchange_fail(x, "MissingContentLength", "");
    if (!body_decode(&x->body, x->request.http->body, &x->content, &x->error))
        return false;
    if (x->content.size == 0 && x->body.framing == NULL && strcmp(x->action->method, "GET") == 0)
        return true;
    body_digest(&x->body, buf_bytes(&x->content));
    return body_finish(&x->body, &x->error);
}

static void begin_action(struct exchange *x, const struct aws_additions *additions)
{
    if (exchange_has_failed(x) || (x->action = s3_find_action(&x->request, &x->error)) == NULL)
        return;
    bool has_own_checksum = x->action->begin != s3_begin_completion;
    if (s3_check_headers(&x->request, exchange_is_encrypted(x), &x->error) &&
        body_begin(&x->body, &x->request, additions, has_own_checksum, &x->error) &&
        (x->action->takes_content || read_content(x)))
        (void)x->action->begin(x);
    ASSERT(x->has_command != exchange_has_failed(x));
}

static bool decode(void *exchange, struct aws_call *call, const struct aws_additions *additions,
                   struct buf *error)
{
    struct exchange *x = exchange;
    if (!x->has_begun)
        begin_action(x, additions);
    if (x->has_command && strcmp(x->action->method, "GET") == 0 &&
        x->action->begin != s3_begin_download) {
        call->response_size = LISTING_SIZE;
        call->read_growth = XML_GROWTH;
    }
    return exchange_make_call(x, call, additions, error);
}

/* ---- before the login ---- */

/* A page of another site can use this port without the permission of CORS in three ways:
 *
 *   - It shows an object, as it may show any public one. It cannot read the bytes.
 *   - It sends a POST without headers of its own. Such a request has Origin, and no Authorization.
 *   - Its site points its own name to this server. Host shows the name, and each method but GET and
 *     HEAD has Origin. */
static const char *refuse_browser(void *shared, const struct http_request *request)
{
    const struct config *config = ((const struct s3_port *)shared)->config;
    bool has_origin = http_request_header(request, "origin").data != NULL;
    if (has_origin && strcmp(request->method, "POST") == 0 &&
        http_request_header(request, "authorization").data == NULL)
        return "AWS AccessDenied A POST of a browser must be signed with a key of ACCESSKEY "
               "CREATE.";
    bool is_own =
        http_request_has_own_host(request, config->http_hosts.items, config->http_hosts.count) ||
        http_request_has_own_host(request, config->s3_domains.items, config->s3_domains.count) ||
        s3_bucket_of_host(request, &config->s3_domains).size > 0;
    if (!is_own && (has_origin || aws_is_in_list(bytes_of_string(request->method), "GET HEAD")))
        return "AWS AccessDenied This host name might belong to another site. Use a numeric "
               "address or a key of ACCESSKEY CREATE, or add the name to the directive s3-domains.";
    return NULL;
}

/* For the path "/bucket", boto3 signs "/bucket/", which names the same resource. */
static void append_version_2_text(void *shared, const struct http_request *http,
                                  bool is_second_form, struct buf *out)
{
    struct s3_request request = {0};
    struct buf error = {0};
    bool is_valid = s3_request_parse(&request, http,
                                     &((const struct s3_port *)shared)->config->s3_domains, &error);
    bool lacks_slash = request.key.size == 0 && http->path.data[http->path.size - 1] != '/';
    if (is_valid && (!is_second_form || lacks_slash))
        s3_append_version_2_text(&request, is_second_form, out);
    else if (!is_valid) /* No signature matches this. */
        buf_append(out, buf_bytes(&error));
    s3_request_free(&request);
    buf_free(&error);
}

/* The other bodies are XML, which is read as a whole. */
static bool streams_body(const struct http_request *head)
{
    for (struct bytes query = head->query; query.size > 0;) {
        struct bytes parameter = bytes_take_until(&query, '&');
        if (aws_is_in_list(bytes_take_until(&parameter, '='), "acl cors tagging"))
            return false;
    }
    return strcmp(head->method, "PUT") == 0 && (head->is_chunked || head->length > S3_INLINE_MAX);
}

/* ---- the row ---- */

static void *open_port(const struct gateway_context *context)
{
    struct s3_port *port = mem_alloc(sizeof(*port));
    exchange_init_port(port, context->config, server_sessions(context->server)->exec,
                       context->worker);
    return port;
}

static bool claims_unsigned(const struct http_request *request)
{
    return http_request_header(request, "x-amz-target").data == NULL;
}

static void encode_error(const struct aws_recipient *recipient, struct aws_error refusal,
                         struct aws_response *response)
{
    struct s3_error error =
        s3_describe_error(refusal, http_request_header(recipient->request, "authorization"));
    response->status = error.status;
    response->type = "application/xml";
    aws_response_add_header(response, "x-amz-request-id", recipient->request_id);
    xml_begin_document(&response->body, "Error");
    xml_put_text(&response->body, "Code", error.code);
    xml_put_text(&response->body, "Message", error.message);
    xml_put_string(&response->body, "RequestId", recipient->request_id);
    xml_close(&response->body, "Error");
}

static const struct aws_exchange_functions EXCHANGE_FUNCTIONS = {
    .open = open_port,
    .close = mem_free,
    .streams_body = streams_body,
    .refuse_browser = refuse_browser,
    .append_version_2_text = append_version_2_text,
    .begin = exchange_begin,
    .answer_without_login = exchange_answer_preflight,
    .decode = decode,
    .handle_reply = exchange_handle_reply,
    .abort = exchange_abort,
};

const struct aws_service s3_aws_service = {
    .name = "s3",
    .command = "s3",
    .error_prefix = "S3",
    .body_max = 4 << 20, /* of XML: 10,000 parts with their checksums, or 1,000 keys */
    .exchanges = &EXCHANGE_FUNCTIONS,
    .claims_unsigned = claims_unsigned,
    .encode_error = encode_error,
};
