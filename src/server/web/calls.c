/* /resp, /metrics and /login. A call is a request whose commands run as a batch
 * (server/resp/batch.h). The batch of /metrics is an INFO without any section, so the rules for
 * INFO decide who gets them. The batch of /login has only its AUTH. */
#include "base/metrics/prometheus.h"
#include "base/resp/resp_reader.h"
#include "base/util/mem.h"
#include "server/resp/batch.h"
#include "server/server.h"
#include "server/session/session.h"
#include "server/web/access.h"
#include "server/web/internal.h"

#define RESP_TYPE "application/x-resp"

enum web_call_kind { WEB_CALL_RESP, WEB_CALL_METRICS, WEB_CALL_LOGIN };

struct web_call {
    struct web *web;
    struct http_connection *connection;
    enum web_call_kind kind;
    bool is_from_browser;
    bool lacks_body; /* Only the login is tried, so that ACL LOG shows its failure. */
    struct buf credentials, commands;
    struct bytes user, password; /* of the login; may point into `credentials` */
    struct batch *batch;
};

static void free_call(struct web_call *call)
{
    call->web->call_count--;
    buf_free(&call->credentials);
    buf_free(&call->commands);
    mem_free(call);
}

static const struct sessions *sessions_of(const struct web *web)
{
    return server_sessions(web->node.server);
}

/* ---- responses ---- */

/* A browser gets no challenge. It would store the password, and send it by itself to all paths,
 * also to /resp after the user has logged out of the page. */
static struct http_response refusal(const struct web_call *call, int status)
{
    bool has_challenge = status == 401 && call->kind == WEB_CALL_METRICS && !call->is_from_browser;
    return (struct http_response){.status = status,
                                  .headers = has_challenge ? WEB_NO_STORE
                                                 "WWW-Authenticate: Basic realm=\"Quoin\"\r\n"
                                                           : WEB_NO_STORE};
}

static int status_of_error(struct bytes reply)
{
    if (resp_has_error_code(reply, "WRONGPASS") || resp_has_error_code(reply, "NOAUTH"))
        return 401;
    return resp_has_error_code(reply, "CLUSTERDOWN") ? 503 : 403;
}

/* The error for a command that rename-command has removed repeats its arguments, which may be a
 * password. */
static void respond_with_error(const struct web_call *call, struct bytes reply)
{
    struct http_response response = refusal(call, status_of_error(reply));
    struct bytes error = resp_error_text(reply);
    if (error.size == 0 || bytes_start_with(error, BYTES_LITERAL("ERR unknown command")))
        http_respond_text(call->connection, response,
                          "This request needs AUTH or INFO, which rename-command has removed.");
    else
        http_respond_text(call->connection, response, "%.*s", (int)error.size,
                          (const char *)error.data);
}

static bool may_see(const void *context, struct bytes name)
{
    const struct user *user = context;
    return user != NULL && acl_user_permits_reading(&user->permissions, name);
}

static void respond_with_token(const struct web_call *call)
{
    char token[WEB_TOKEN_SIZE];
    web_tokens_issue(&call->web->tokens, call->user, call->password,
                     sessions_of(call->web)->now.boot_us, token);
    http_respond_text(call->connection,
                      (struct http_response){.status = 200, .headers = WEB_NO_STORE}, "%.*s",
                      WEB_TOKEN_SIZE, token);
}

static void respond_with_answer(const struct web_call *call, struct buf *replies)
{
    struct http_response response = {.status = 200, .type = RESP_TYPE, .headers = WEB_NO_STORE};
    if (call->kind == WEB_CALL_RESP) {
        http_respond(call->connection, response, replies);
    } else if (call->kind == WEB_CALL_LOGIN && call->web->node.server != NULL) {
        respond_with_token(call);
    } else if (replies->size == 0 || call->web->node.server == NULL) {
        http_respond_text(call->connection, refusal(call, 503), "This node is stopping.");
    } else if (resp_is_error(buf_bytes(replies))) {
        respond_with_error(call, buf_bytes(replies));
    } else {
        buf_clear(replies);
        const struct user *user = users_find(&sessions_of(call->web)->users, call->user);
        prometheus_write(call->web->node.metrics, &(struct metric_audience){may_see, user},
                         replies);
        response.type = PROMETHEUS_CONTENT_TYPE;
        http_respond(call->connection, response, replies);
    }
}

static void finish_call(void *context, enum batch_result result, struct buf *replies)
{
    struct web_call *call = context;
    switch (result) {
    case BATCH_ANSWERED:
        http_note_login(call->connection);
        if (call->lacks_body)
            http_respond_text(call->connection, refusal(call, 503),
                              "The users have just changed. Nothing was executed.");
        else
            respond_with_answer(call, replies);
        break;
    case BATCH_LOGIN_FAILED:
        respond_with_error(call, buf_bytes(replies));
        break;
    case BATCH_TOO_LARGE:
        http_respond_text(call->connection, refusal(call, 507),
                          "The replies are larger than %d MiB or client-output-buffer-limit. Some "
                          "or all commands may have been executed.",
                          WEB_REPLIES_MAX >> 20);
        break;
    case BATCH_CLOSED:
        http_respond_text(call->connection, refusal(call, 503),
                          "The session was closed, for example by CLIENT KILL or because this node "
                          "stops. Some or all commands may have been executed.");
        break;
    }
    free_call(call);
}

/* ---- requests ---- */

/* Returns the token of the scheme Bearer (RFC 6750). For another scheme, `data` is NULL. */
static struct bytes token_of(struct bytes header)
{
    struct bytes scheme = BYTES_LITERAL("Bearer ");
    if (header.size < scheme.size ||
        !bytes_equal_nocase(bytes_of(header.data, scheme.size), scheme))
        return (struct bytes){0};
    return http_trim_spaces(bytes_of(header.data + scheme.size, header.size - scheme.size));
}

/* Like http_decode_basic, but also for a token. */
static bool decode_login(const struct web *web, struct bytes header, struct buf *decoded,
                         struct bytes *user, struct bytes *password)
{
    struct bytes token = token_of(header);
    if (token.data == NULL)
        return http_decode_basic(header, decoded, user, password);
    return web_tokens_resolve(&web->tokens, token, sessions_of(web)->now.boot_us, decoded, user,
                              password);
}

/* The functions below respond if they return false. */
static bool refuse(const struct web_call *call, int status, const char *text)
{
    http_respond_text(call->connection, refusal(call, status), "%s", text);
    return false;
}

static bool admit(const struct web_call *call, const struct http_request *request)
{
    const struct web *web = call->web;
    if (web->node.server == NULL) {
        http_respond_text(call->connection, refusal(call, 503), "This node %s.", web->start_phase);
        return false;
    }
    const char *prohibition =
        web_find_prohibition(sessions_of(web), http_connection_socket(call->connection), request,
                             call->kind == WEB_CALL_METRICS);
    if (prohibition != NULL)
        return refuse(call, 403, prohibition);
    if (call->kind == WEB_CALL_RESP && !http_request_has_type(request, RESP_TYPE))
        return refuse(call, 415, "The Content-Type of the request must be " RESP_TYPE ".");
    if (web->node.is_stopping(web->node.context))
        return refuse(call, 503, "This node is stopping.");
    return web->call_count <= WEB_CALLS_MAX ||
           refuse(call, 503, "Too many HTTP requests are waiting for their commands.");
}

static bool read_login(struct web_call *call, const struct http_request *request,
                       struct batch_options *options)
{
    struct bytes header = http_request_header(request, "authorization");
    call->is_from_browser =
        bytes_start_with(http_request_header(request, "user-agent"), BYTES_LITERAL("Mozilla/"));
    options->has_login = header.data != NULL;
    bool has_token = token_of(header).data != NULL;
    /* A token that could get its own successor would never expire. */
    if (call->kind == WEB_CALL_LOGIN && (!options->has_login || has_token))
        return refuse(call, 401, "Send a user and a password, with the scheme Basic.");
    if (!options->has_login)
        return users_is_login_optional(&sessions_of(call->web)->users) ||
               refuse(call, 401, "This server needs a login.");
    if (!decode_login(call->web, header, &call->credentials, &options->user, &options->password))
        return refuse(call, 401,
                      has_token ? "The token has ended, or is from another node. Log in again."
                                : "The header Authorization is not valid for the scheme Basic.");
    if (options->user.size == 0)
        options->user = BYTES_LITERAL("default");
    return true;
}

/* The last inline command needs no line end, which helps users of curl. */
static bool read_commands(struct web_call *call, const struct http_request *request)
{
    if (call->kind == WEB_CALL_LOGIN)
        return true;
    struct bytes body = call->kind == WEB_CALL_METRICS || call->lacks_body
                            ? BYTES_LITERAL("INFO none")
                            : request->body;
    buf_append(&call->commands, body);
    if (body.size > 0 && body.data[0] != '*' && body.data[body.size - 1] != '\n')
        buf_append_string(&call->commands, "\r\n");
    struct buf error = {0};
    bool is_valid = batch_check_commands(buf_bytes(&call->commands), &error);
    if (!is_valid)
        http_respond_text(call->connection, refusal(call, 400), "Nothing was executed: %.*s.",
                          (int)error.size, (const char *)error.data);
    buf_free(&error);
    return is_valid;
}

static void hang_up(void *state)
{
    const struct web_call *call = state;
    batch_hang_up(call->batch);
}

static void begin_call(struct web *web, struct http_connection *connection,
                       const struct http_request *request, enum web_call_kind kind)
{
    struct web_call *call = mem_alloc(sizeof(*call));
    *call = (struct web_call){
        .web = web, .connection = connection, .kind = kind, .lacks_body = request->lacks_body};
    web->call_count++;
    struct batch_options options = {.socket = http_connection_socket(connection),
                                    .is_unrecorded = kind != WEB_CALL_RESP,
                                    .replies_max = WEB_REPLIES_MAX,
                                    .done = finish_call,
                                    .context = call};
    if (!admit(call, request) || !read_login(call, request, &options) ||
        !read_commands(call, request)) {
        free_call(call);
        return;
    }
    call->user = options.has_login ? options.user : BYTES_LITERAL("default");
    call->password = options.password;
    options.commands = buf_bytes(&call->commands);
    call->batch = server_begin_batch(web->node.server, &options);
    http_watch_hangup(connection, hang_up, call);
}

bool web_screen_request(void *context, const struct http_request *head)
{
    const struct web *web = context;
    if (web->node.server == NULL)
        return false;
    const struct users *users = &sessions_of(web)->users;
    struct bytes header = http_request_header(head, "authorization"), name, password;
    if (users_is_login_optional(users))
        return true;
    struct buf credentials = {0};
    const struct user *user = NULL;
    if (header.data != NULL && decode_login(web, header, &credentials, &name, &password))
        user = name.size == 0 ? users->standard : users_find(users, name);
    bool is_valid = user != NULL && user->permissions.is_on &&
                    acl_user_has_password(&user->permissions, password);
    buf_free(&credentials);
    return is_valid;
}

void web_handle_resp(void *context, struct http_connection *connection,
                     const struct http_request *request)
{
    begin_call(context, connection, request, WEB_CALL_RESP);
}

void web_handle_metrics(void *context, struct http_connection *connection,
                        const struct http_request *request)
{
    begin_call(context, connection, request, WEB_CALL_METRICS);
}

void web_handle_login(void *context, struct http_connection *connection,
                      const struct http_request *request)
{
    begin_call(context, connection, request, WEB_CALL_LOGIN);
}

/* Whoever has a token may revoke it, also while the node cannot check logins. */
void web_handle_logout(void *context, struct http_connection *connection,
                       const struct http_request *request)
{
    struct web *web = context;
    struct bytes token = token_of(http_request_header(request, "authorization"));
    web_tokens_revoke(&web->tokens, token);
    struct http_response response = {.status = token.data != NULL ? 200 : 401,
                                     .headers = WEB_NO_STORE};
    http_respond_text(connection, response, "%s",
                      token.data != NULL ? "logged out"
                                         : "Send the token, with the scheme Bearer.");
}
