#include "client.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/resp/resp_reader.h"
#include "base/util/mem.h"
#include "base/util/number.h"
#include "wire.h"

enum { DEPTH_MAX = 16, REPLY_LINE_MAX = 64 << 10 };

const struct tool_option client_options[] = {
    {"-u", "URL", "redis[s]://[[USER:]PASSWORD@]HOST[:PORT]; default: 127.0.0.1:6379", false},
    {"-h", "HOST", "this and the next five options replace a part of the URL", false},
    {"-p", "PORT", "the port", false},
    {"-a", "PASSWORD", "the password", false},
    {"--pass", "PASSWORD", "the same as -a", false},
    {"--user", "USER", "the user", false},
    {"--tls", NULL, "use TLS, like rediss://", false},
    {0},
};

const struct tool_option client_link_options[] = {
    {"--timeout", "SECONDS", "give up after so long without a response; default: 30", false},
    {"--cacert", "FILE", "the authority of the server's certificate; default: the system's", false},
    {"--cacertdir", "DIR", "a directory of such authorities", false},
    {"--cert", "FILE", "the certificate of this client", false},
    {"--key", "FILE", "the private key of this certificate", false},
    {"--sni", "NAME", "the name in the server's certificate; default: HOST", false},
    {"--insecure", NULL, "do not verify the server's certificate", false},
    {0},
};

struct client {
    struct url url;
    struct wire wire;
    const char *password_variable; /* of client_new_for_url; NULL otherwise */
    char address[MEMBERS_HOST_MAX + 16];
    struct buf input; /* begins with the last reply, to which `reply` points */
    size_t reply_size;
    struct client_reply reply;
};

/* ---- replies ---- */

/* Receives until the value at offset *at is complete, and advances *at to its end. */
static bool receive_value(struct client *client, size_t *at, int depth, struct buf *error)
{
    struct bytes rest = buf_bytes_from(&client->input, *at);
    while (resp_is_incomplete(rest) &&
           (rest.size <= REPLY_LINE_MAX || memchr(rest.data, '\r', REPLY_LINE_MAX) != NULL)) {
        if (!wire_receive(&client->wire, &client->input, error))
            return false;
        rest = buf_bytes_from(&client->input, *at);
    }
    struct resp_item item;
    if (!resp_read(&rest, &item) || item.type > RESP_ARRAY || depth == DEPTH_MAX) {
        buf_printf(error, "the reply is not in the Redis protocol; %s",
                   client->url.has_tls ? "give the tls-port"
                                       : "check the port, and see rediss:// for TLS");
        return false;
    }
    *at = client->input.size - rest.size;
    for (int64_t i = 0; item.type == RESP_ARRAY && i < item.number; i++) {
        if (!receive_value(client, at, depth + 1, error))
            return false;
    }
    return true;
}

/* Removes a value from *rest, which receive_value has checked. */
static void decode_value(struct bytes *rest, struct client_reply *out)
{
    struct resp_item item;
    bool is_read = resp_read(rest, &item);
    ASSERT(is_read);
    if (item.type == RESP_INTEGER)
        *out = (struct client_reply){.type = CLIENT_INTEGER, .integer = item.number};
    else if (item.type == RESP_NULL || item.type == RESP_NULL_ARRAY)
        *out = (struct client_reply){.type = CLIENT_NULL};
    else if (item.type == RESP_ARRAY)
        *out = (struct client_reply){.type = CLIENT_ARRAY, .count = (size_t)item.number};
    else
        *out = (struct client_reply){.type = item.type == RESP_ERROR ? CLIENT_ERROR : CLIENT_STRING,
                                     .text = item.text};
    if (out->count > 0)
        out->elements = mem_alloc(out->count * sizeof(*out->elements));
    for (size_t i = 0; i < out->count; i++)
        decode_value(rest, &out->elements[i]);
}

static void free_value(struct client_reply *value)
{
    for (size_t i = 0; i < value->count; i++)
        free_value(&value->elements[i]);
    mem_free(value->elements);
    *value = (struct client_reply){.type = CLIENT_NULL};
}

static bool receive_reply(struct client *client, struct buf *error)
{
    size_t end = 0;
    if (client->reply_size > 0)
        buf_consume(&client->input, client->reply_size);
    client->reply_size = 0;
    if (!receive_value(client, &end, 0, error))
        return false;
    struct bytes input = buf_bytes(&client->input);
    decode_value(&input, &client->reply);
    client->reply_size = end;
    return true;
}

const struct client_reply *client_field(const struct client_reply *map, const char *name)
{
    static const struct client_reply absent = {.type = CLIENT_NULL};
    for (size_t i = 0; i + 1 < map->count; i += 2) {
        if (bytes_equal(map->elements[i].text, bytes_of_string(name)))
            return &map->elements[i + 1];
    }
    return &absent;
}

/* ---- commands ---- */

void client_append_command(struct buf *out, const struct bytes *words, size_t count)
{
    buf_printf(out, "*%zu\r\n", count);
    for (size_t i = 0; i < count; i++) {
        buf_printf(out, "$%zu\r\n", words[i].size);
        buf_append(out, words[i]);
        buf_append_string(out, "\r\n");
    }
}

static void append_login_advice(const struct client *client, struct buf *error)
{
    bool is_missing = bytes_start_with(client->reply.text, BYTES_LITERAL("NOAUTH "));
    bool is_wrong = bytes_start_with(client->reply.text, BYTES_LITERAL("WRONGPASS "));
    if (client->password_variable != NULL && (is_missing || is_wrong))
        buf_printf(error, " Put the password into %s, or into the URL", client->password_variable);
    else if (is_missing)
        buf_append_string(error, " Put the password into REDISCLI_AUTH, or give -a");
    else if (is_wrong && client->url.user.size == 0)
        buf_append_string(error,
                          " For another user than default, give --user, or USER:@ in the URL");
}

enum client_err client_exchange(struct client *client, struct bytes commands,
                                const struct client_reply **reply, struct buf *error)
{
    size_t error_size = error->size;
    buf_printf(error, "%s: ", client->address);
    free_value(&client->reply);
    *reply = &client->reply;
    if (!wire_send(&client->wire, commands, error) || !receive_reply(client, error)) {
        wire_close(&client->wire);
        return CLIENT_BROKEN;
    }
    if (client->reply.type == CLIENT_ERROR) {
        buf_append(error, client->reply.text);
        append_login_advice(client, error);
        return CLIENT_REFUSED;
    }
    error->size = error_size;
    return CLIENT_OK;
}

enum client_err client_call(struct client *client, const struct bytes *words, size_t count,
                            const struct client_reply **reply, struct buf *error)
{
    struct buf command = {0};
    client_append_command(&command, words, count);
    enum client_err err = client_exchange(client, buf_bytes(&command), reply, error);
    buf_free(&command);
    return err;
}

enum client_err client_call_text(struct client *client, const struct client_reply **reply,
                                 struct buf *error, const char *format, ...)
{
    struct buf text = {0};
    size_t count = 0;
    va_list arguments;
    va_start(arguments, format);
    buf_vprintf(&text, format, arguments);
    va_end(arguments);
    struct bytes *words = mem_alloc((text.size / 2 + 1) * sizeof(*words));
    for (struct bytes rest = buf_bytes(&text); rest.size > 0;) {
        words[count] = bytes_take_until(&rest, ' ');
        count += words[count].size > 0;
    }
    enum client_err err = client_call(client, words, count, reply, error);
    mem_free(words);
    buf_free(&text);
    return err;
}

/* ---- the connection ---- */

static void replace_by_option(struct buf *part, const struct tool *tool, const char *name)
{
    if (tool_option(tool, name) == NULL)
        return;
    buf_clear(part);
    buf_append_string(part, tool_option(tool, name));
}

static bool replace_parts_of_url(struct url *url, const struct tool *tool, struct buf *error)
{
    const char *host = tool_option(tool, "-h"), *port = tool_option(tool, "-p");
    uint64_t number = url->port;
    if (port != NULL &&
        (!number_parse_u64(bytes_of_string(port), &number) || number == 0 || number > UINT16_MAX)) {
        buf_append_string(error,
                          "-p must be a port from 1 to 65535; the option for a password is -a");
        return false;
    }
    if (host != NULL && snprintf(url->host, sizeof(url->host), "%s", host) > MEMBERS_HOST_MAX) {
        buf_printf(error, "-h may have at most %d characters", MEMBERS_HOST_MAX);
        return false;
    }
    url->port = (uint16_t)number;
    url->has_tls |= tool_option(tool, "--tls") != NULL;
    replace_by_option(&url->user, tool, "--user");
    replace_by_option(&url->password, tool, "--pass");
    replace_by_option(&url->password, tool, "-a");
    return true;
}

static bool read_url(struct client *client, const char *option, const char *text, struct buf *error)
{
    if (url_parse(text, &client->url))
        return true;
    /* The text is not repeated, because it may contain a password. */
    buf_printf(error, "%s must have the form redis[s]://[[USER:]PASSWORD@]HOST[:PORT]", option);
    return false;
}

static void read_password(struct client *client, const char *variable)
{
    const char *password = variable != NULL ? getenv(variable) : NULL;
    if (client->url.password.size == 0 && password != NULL)
        buf_append_string(&client->url.password, password);
}

static bool read_link_options(struct client *client, const struct tool *tool, struct buf *error)
{
    const char *timeout = tool_option(tool, "--timeout");
    uint64_t seconds = CLIENT_TIMEOUT_S;
    if (timeout != NULL && (!number_parse_u64(bytes_of_string(timeout), &seconds) || seconds == 0 ||
                            seconds > CLIENT_TIMEOUT_MAX_S)) {
        buf_printf(error, "--timeout must be a number from 1 to %d", CLIENT_TIMEOUT_MAX_S);
        return false;
    }
    client->wire.timeout_ms = (uint32_t)seconds * 1000;
    read_password(client, client->password_variable);
    read_password(client, "REDISCLI_AUTH");
    return !client->url.has_tls || wire_use_tls(&client->wire, tool, error);
}

bool client_has_certificate_options(const struct tool *tool)
{
    return tool_option(tool, "--cacert") != NULL || tool_option(tool, "--cert") != NULL ||
           tool_option(tool, "--cacertdir") != NULL;
}

static bool read_options(struct client *client, const struct tool *tool, struct buf *error)
{
    const char *url = tool_option(tool, "-u");
    if (!read_url(client, "-u", url != NULL ? url : "redis://127.0.0.1", error) ||
        !replace_parts_of_url(&client->url, tool, error) || !read_link_options(client, tool, error))
        return false;
    /* The user expects TLS, so the password must not be sent in plain text. */
    if (client->url.has_tls || !client_has_certificate_options(tool))
        return true;
    buf_append_string(error,
                      "certificates are used only with --tls, or if -u begins with rediss://");
    return false;
}

struct client *client_new(const struct tool *tool, struct buf *error)
{
    struct client *client = mem_zero(sizeof(*client));
    client->wire.fd = -1;
    if (read_options(client, tool, error))
        return client;
    client_free(client);
    return NULL;
}

struct client *client_new_for_url(const struct tool *tool, struct client_origin origin,
                                  struct buf *error)
{
    struct client *client = mem_zero(sizeof(*client));
    client->wire.fd = -1;
    client->password_variable = origin.password_variable;
    if (read_url(client, origin.option, origin.url, error) &&
        read_link_options(client, tool, error))
        return client;
    client_free(client);
    return NULL;
}

const struct url *client_url(const struct client *client)
{
    return &client->url;
}

void client_free(struct client *client)
{
    if (client == NULL)
        return;
    wire_fini(&client->wire);
    url_free(&client->url);
    free_value(&client->reply);
    buf_free(&client->input);
    mem_free(client);
}

static enum client_err log_in(struct client *client, struct buf *error)
{
    const struct url *url = &client->url;
    const struct client_reply *reply;
    if (url->user.size == 0 && url->password.size == 0)
        return CLIENT_OK;
    struct bytes words[] = {BYTES_LITERAL("AUTH"),
                            url->user.size > 0 ? buf_bytes(&url->user) : BYTES_LITERAL("default"),
                            buf_bytes(&url->password)};
    return client_call(client, words, COUNT_OF(words), &reply, error);
}

enum client_err client_connect(struct client *client, const char *address, struct buf *error)
{
    char host[MEMBERS_HOST_MAX + 1];
    uint16_t port = client->url.port;
    size_t error_size = error->size;
    memcpy(host, client->url.host, sizeof(host));
    wire_close(&client->wire);
    buf_clear(&client->input);
    client->reply_size = 0;
    if (address != NULL && !url_parse_address(bytes_of_string(address), host, &port)) {
        buf_printf(error, "'%s' is not of the form host:port", address);
        return CLIENT_BROKEN;
    }
    (void)snprintf(client->address, sizeof(client->address), "%s:%u", host, port);
    buf_printf(error, "%s: ", client->address);
    enum client_err err = CLIENT_BROKEN;
    if (wire_connect(&client->wire, host, port, error)) {
        error->size = error_size;
        err = log_in(client, error);
    }
    if (err != CLIENT_OK)
        wire_close(&client->wire);
    return err;
}

const char *client_address(const struct client *client)
{
    return client->address;
}

void client_set_timeout(struct client *client, uint32_t timeout_ms)
{
    wire_set_timeout(&client->wire, timeout_ms);
}
