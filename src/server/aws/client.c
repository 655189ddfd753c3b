/* The path of a request: HTTP -> the session of the connection -> login -> arguments -> reply ->
 * HTTP. The body is decoded only after the login, so a client without access cannot make the server
 * build a tree, and gets no other error than that of its login. */
#include "base/codec/hex.h"
#include "base/util/endian.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "exec/state/state.h"
#include "server/aws/internal.h"
#include "server/aws/routing.h"
#include "server/gateway/gateway_session.h"
#include "server/server.h"
#include "server/session/session.h"

enum { SENDER_MAX = 128, CORRECTIONS_MAX = 5, SLOW_REQUEST_US = 2 * 1000 * 1000 };

static const struct aws_service *service_of(const struct aws_client *client)
{
    return client->aws->services[client->service_index];
}

static const struct opened_service *opened_of(const struct aws_client *client)
{
    return &client->aws->opened[client->service_index];
}

static void free_if_ended(struct aws_client *client)
{
    if (client->connection != NULL || client->gateway_session != NULL)
        return;
    aws_signing_key_free(&client->signing_key);
    aws_signature_free(&client->signature);
    aws_call_free(&client->call);
    buf_free(&client->correction);
    buf_free(&client->signature_error);
    buf_free(&client->call_error);
    buf_free(&client->login_error);
    mem_free(client);
}

/* ---- responses ---- */

void aws_format_request_id(struct aws *aws, char out[static UUID_TEXT_SIZE + 1])
{
    uint8_t uuid[UUID_SIZE];
    put_le64(uuid, prng_next(&aws->prng));
    put_le64(uuid + 8, prng_next(&aws->prng));
    uuid_mark_random(uuid);
    uuid_format(uuid, out);
    out[UUID_TEXT_SIZE] = 0;
}

/* The connection may end, and with it the client. */
static void respond(struct aws_client *client, struct bytes reply)
{
    const struct http_request *request = client->request;
    struct aws_recipient recipient = {
        .request = request,
        .action = client->call.action,
        .has_tls = client->aws->config->aws_tls ||
                   bytes_is_word(http_request_header(request, "x-forwarded-proto"), "https"),
        .host = request->host.size > 0 ? request->host : BYTES_LITERAL("localhost")};
    struct aws_response response;
    aws_format_request_id(client->aws, recipient.request_id);
    aws_encode(service_of(client), &recipient, reply, &response);
    aws_client_end_request(client);
    http_respond(client->connection,
                 (struct http_response){response.status, response.type, response.headers},
                 &response.body);
}

bool aws_client_is_verified(const struct aws_client *client)
{
    return client->verified_s != 0;
}

void aws_client_end_request(struct aws_client *client)
{
    client->request = NULL;
    client->exchange = NULL;
    aws_call_clear(&client->call);
}

/* ---- requests ---- */

void aws_client_submit(struct aws_client *client, size_t size)
{
    const struct http_request *request = client->request;
    aws_call_clear(&client->call);
    gateway_session_submit(client->gateway_session, &opened_of(client)->command,
                           request->query.size + request->body.size + request->path.size + size);
}

static void handle_reply(void *owner, struct bytes reply)
{
    struct aws_client *client = owner;
    const struct aws_service *service = service_of(client);
    if (reply.size == 0) {
        client->has_large_reply = true;
        aws_client_submit(client, 0);
        return;
    }
    if (client->exchange != NULL) {
        service->exchanges->handle_reply(client->exchange, reply);
        return;
    }
    const struct exec *exec = server_sessions(client->aws->server)->exec;
    buf_clear(&client->correction);
    if (service->find_correction != NULL &&
        client->correction_count++ < CORRECTIONS_MAX + exec->shard_count)
        service->find_correction(&client->call, exec, reply, &client->correction);
    if (client->correction.size == 0)
        respond(client, reply);
    else
        aws_client_submit(client, 0);
}

static struct bytes sender_of(struct bytes key_id)
{
    return key_id.size <= SENDER_MAX && bytes_are_visible_ascii(key_id) ? key_id
                                                                        : (struct bytes){0};
}

/* The SDK for PHP has its own name for this header. */
static struct bytes find_invocation_id(const struct http_request *request)
{
    struct bytes id = http_request_header(request, "amz-sdk-invocation-id");
    return id.size > 0 ? id : http_request_header(request, "aws-sdk-invocation-id");
}

/* The token identifies a call of an SDK with its retries. It depends on the key, so no other user
 * gets the reply. It depends on the arguments, so a client that reuses its id loses no write. */
static void compute_token(struct aws_client *client, struct bytes invocation)
{
    struct buf *source = &client->aws->token_source;
    const struct bytes *argv = aws_call_argv(&client->call);
    uint64_t hash = 0;
    uint8_t digest[HMAC_SIZE];
    for (int i = 0; i < aws_call_argc(&client->call) - client->call.varying_count; i++) {
        if (argv[i].data != (const uint8_t *)client->token &&
            argv[i].data != client->call.varying_argument)
            hash = hash_bytes(argv[i], hash + 1);
    }
    buf_clear(source);
    put_le64(buf_extend(source, sizeof(hash)), hash);
    buf_append(source, invocation);
    buf_append_u8(source, '\n'); /* which no header contains */
    buf_append(source, client->signature.key_id);
    aws_sha256(client->aws->verifier, buf_bytes(source), digest);
    hex_format(bytes_of(digest, AWS_TOKEN_SIZE / 2), client->token);
}

/* On failure sets call_error. */
static bool decode_request(struct aws_client *client)
{
    struct aws *aws = client->aws;
    const struct http_request *request = client->request;
    struct bytes invocation = find_invocation_id(request);
    struct aws_additions additions = {
        .once = aws->once_name,
        .command = opened_of(client)->command,
        .sender = sender_of(client->signature.key_id),
        .invocation = invocation,
        .trace_header = http_request_header(request, "x-amzn-trace-id"),
        .exec = server_sessions(aws->server)->exec,
        .correction = buf_bytes(&client->correction),
        .signature = client->verified_s != 0 ? &client->signature : NULL,
        .signing_key = &client->signing_key,
        .token = bytes_of(client->token, invocation.size > 0 ? AWS_TOKEN_SIZE : 0)};
    const struct aws_service *service = service_of(client);
    if (client->exchange != NULL ? !service->exchanges->decode(client->exchange, &client->call,
                                                               &additions, &client->call_error)
                                 : !service->decode(&client->call, request, &additions,
                                                    &aws->document, &client->call_error))
        return false;
    if (invocation.size > 0 && client->call.takes_token)
        compute_token(client, invocation);
    return true;
}

static void cancel_request(void *state)
{
    struct aws_client *client = state;
    gateway_session_close(client->gateway_session);
}

/* Nobody can tell a closed connection from one whose client has only ended its input. */
static void handle_hangup(void *state)
{
    struct aws_client *client = state;
    client->has_hung_up = true;
    if (client->call.hangup == AWS_HANGUP_CANCELS)
        cancel_request(client);
    else if (client->call.hangup == AWS_HANGUP_CANCELS_IF_SLOW)
        http_watch_timeout(client->connection, SLOW_REQUEST_US, cancel_request, client);
}

/* Returns false if the request has its response. */
static bool begin_exchange(struct aws_client *client,
                           const struct aws_exchange_functions *functions)
{
    struct aws_exchange_start start = {.client = client,
                                       .connection = client->connection,
                                       .request = client->request,
                                       .shared = opened_of(client)->shared};
    aws_format_request_id(client->aws, start.request_id);
    client->exchange = functions->begin(&start);
    return !functions->answer_without_login(client->exchange);
}

void aws_handle_request(void *context, struct http_connection *connection,
                        const struct http_request *request)
{
    struct aws *aws = context;
    struct aws_client *client = http_connection_state(connection);
    client->request = request;
    client->has_hung_up = client->has_large_reply = false;
    client->correction_count = 0;
    client->verified_s = 0;
    buf_clear(&client->signature_error);
    buf_clear(&client->call_error);
    bool is_signed = aws_signature_parse(&client->signature, request, &client->signature_error);
    ASSERT(is_signed == (client->signature_error.size == 0));
    bool is_routed = aws_route(aws->services, request, client->signature.service,
                               &client->service_index, &client->call_error);
    ASSERT(is_routed == (client->call_error.size == 0));
    const struct aws_exchange_functions *exchanges = service_of(client)->exchanges;
    if (exchanges != NULL && !begin_exchange(client, exchanges))
        return;
    aws_client_submit(client, 0);
    http_watch_hangup(connection, handle_hangup, client);
}

/* ---- the session ---- */

static const char *log_in(void *owner, struct session *session)
{
    struct aws_client *client = owner;
    const char *error = aws_log_in(client, session);
    if (error == NULL)
        http_note_login(client->connection);
    return error;
}

static void resume_request(void *state)
{
    struct aws_client *client = state;
    gateway_session_resume(client->gateway_session);
}

/* Nobody knows the size of a reply in advance. If each read reserved its largest one, small reads
 * would wait behind large ones. */
static void reserve_memory(struct aws_client *client)
{
    struct aws_call *call = &client->call;
    if (call->read_growth > 0 && !client->has_large_reply) {
        size_t size = http_reserve_at_once(client->connection, call->response_size);
        gateway_session_limit_reply(client->gateway_session, size / call->read_growth);
    } else if (!http_reserve(client->connection, call->response_size, resume_request, client)) {
        gateway_session_suspend(client->gateway_session);
        call->hangup = AWS_HANGUP_CANCELS_IF_SLOW; /* Former clients must not fill the queue. */
    }
}

static const char *decode(void *owner, const struct bytes **argv, int *argc)
{
    struct aws_client *client = owner;
    if (client->call_error.size > 0 || !decode_request(client))
        return (const char *)client->call_error.data;
    *argv = aws_call_argv(&client->call);
    *argc = aws_call_argc(&client->call);
    if (client->call.response_size > 0)
        reserve_memory(client);
    if (client->has_hung_up) /* while the request waited for its login */
        handle_hangup(client);
    return NULL;
}

static void end_session(void *owner)
{
    struct aws_client *client = owner;
    bool has_request = client->request != NULL;
    client->gateway_session = NULL;
    if (client->connection == NULL) {
        free_if_ended(client);
        return;
    }
    const struct bytes error =
        BYTES_LITERAL("-AWS ServiceUnavailable The session was closed, for example because "
                      "this node stops. The request may have taken effect.\r\n");
    http_evict(client->connection); /* Without a request, this may free the client. */
    if (has_request && client->exchange != NULL)
        service_of(client)->exchanges->abort(client->exchange, error);
    else if (has_request)
        respond(client, error);
}

/* ---- the connection ---- */

static bool has_room(void *context)
{
    const struct aws *aws = context;
    return server_make_room_for_client(aws->server);
}

static void *open_client(void *context, struct http_connection *connection, bool has_tls)
{
    static const struct gateway_session_functions functions = {
        .log_in = log_in, .decode = decode, .reply = handle_reply, .closed = end_session};
    struct aws_client *client = mem_zero(sizeof(*client));
    client->aws = context;
    client->connection = connection;
    client->gateway_session =
        gateway_session_open(server_gateway_sessions(client->aws->server), &functions, client,
                             http_connection_socket(connection), has_tls);
    return client;
}

static void end_connection(void *state)
{
    struct aws_client *client = state;
    ASSERT(client->request == NULL);
    client->connection = NULL;
    if (client->gateway_session != NULL)
        gateway_session_close(client->gateway_session);
    free_if_ended(client);
}

const struct http_owner aws_connection_functions = {has_room, open_client, end_connection};
