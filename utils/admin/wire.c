#include "wire.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <unistd.h>

enum { PIECE_SIZE = 256 << 10 };

static void append_system_error(struct buf *error)
{
    if (errno == EAGAIN || errno == EINPROGRESS)
        buf_append_string(error, "no response in time; see --timeout");
    else if (errno == ECONNREFUSED)
        buf_append_string(error, "Connection refused; check the address, and in the log of the "
                                 "server whether it is ready");
    else
        buf_append_string(error, errno == 0 ? "the server closed the connection" : strerror(errno));
}

/* Appends why the last call of the system or of OpenSSL has failed. Always returns false. */
static bool fail(const struct wire *wire, struct buf *error)
{
    bool is_reset = errno == ECONNRESET;
    unsigned long code = ERR_peek_error();
    long verified = wire->ssl != NULL ? SSL_get_verify_result(wire->ssl) : X509_V_OK;
    const char *reason = code == 0 ? NULL : ERR_reason_error_string(code);
    if (verified != X509_V_OK && SSL_get_verify_mode(wire->ssl) != SSL_VERIFY_NONE)
        buf_printf(error, "the certificate of the server was refused: %s; see --cacert and --sni",
                   X509_verify_cert_error_string(verified));
    else if (ERR_GET_REASON(code) == SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED)
        buf_append_string(error, "the server requires a certificate; see --cert and --key");
    else if (reason != NULL)
        buf_printf(error, "TLS: %s", reason);
    else
        append_system_error(error);
    if (wire->ssl == NULL && is_reset)
        buf_append_string(error, "; if this port has TLS, use rediss://");
    ERR_clear_error();
    return false;
}

static bool fail_to_read(const struct wire *wire, const char *path, struct buf *error)
{
    buf_printf(error, "%s: ", path);
    return fail(wire, error);
}

bool wire_use_tls(struct wire *wire, const struct tool *tool, struct buf *error)
{
    const char *file = tool_option(tool, "--cacert"), *dir = tool_option(tool, "--cacertdir");
    const char *certificate = tool_option(tool, "--cert"), *key = tool_option(tool, "--key");
    bool is_insecure = tool_option(tool, "--insecure") != NULL;
    SSL_CTX *context = wire->context = SSL_CTX_new(TLS_client_method());
    ASSERT(context != NULL);
    wire->server_name = tool_option(tool, "--sni");
    SSL_CTX_set_verify(context, is_insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
    if (file == NULL && dir == NULL)
        (void)SSL_CTX_set_default_verify_paths(context);
    else if (SSL_CTX_load_verify_locations(context, file, dir) != 1)
        return fail_to_read(wire, file != NULL ? file : dir, error);
    if (certificate == NULL)
        return true;
    if (SSL_CTX_use_certificate_chain_file(context, certificate) != 1)
        return fail_to_read(wire, certificate, error);
    key = key != NULL ? key : certificate;
    return SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) == 1 ||
           fail_to_read(wire, key, error);
}

void wire_fini(struct wire *wire)
{
    wire_close(wire);
    SSL_CTX_free(wire->context);
}

void wire_set_timeout(struct wire *wire, uint32_t timeout_ms)
{
    struct timeval time = {.tv_sec = timeout_ms / 1000, .tv_usec = timeout_ms % 1000 * 1000};
    wire->timeout_ms = timeout_ms;
    if (wire->fd < 0)
        return;
    (void)setsockopt(wire->fd, SOL_SOCKET, SO_RCVTIMEO, &time, sizeof(time));
    (void)setsockopt(wire->fd, SOL_SOCKET, SO_SNDTIMEO, &time, sizeof(time)); /* also for connect */
}

/* Leaves fd at -1, and the reason in errno, if this fails. */
static void connect_socket(struct wire *wire, const struct addrinfo *address)
{
    int on = 1;
    wire->fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (wire->fd < 0)
        return;
    wire_set_timeout(wire, wire->timeout_ms);
    (void)setsockopt(wire->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    if (connect(wire->fd, address->ai_addr, address->ai_addrlen) == 0)
        return;
    int reason = errno;
    wire_close(wire);
    errno = reason;
}

static bool begin_tls(struct wire *wire, const char *host, struct buf *error)
{
    const char *name = wire->server_name != NULL ? wire->server_name : host;
    wire->ssl = SSL_new(wire->context);
    ASSERT(wire->ssl != NULL);
    if (wire->server_name != NULL)
        (void)SSL_set_tlsext_host_name(wire->ssl, wire->server_name);
    errno = 0;
    return (SSL_set_fd(wire->ssl, wire->fd) == 1 && SSL_set1_host(wire->ssl, name) == 1 &&
            SSL_connect(wire->ssl) == 1) ||
           fail(wire, error);
}

bool wire_connect(struct wire *wire, const char *host, uint16_t port, struct buf *error)
{
    ASSERT(wire->fd < 0);
    struct addrinfo *found = NULL, wanted = {.ai_socktype = SOCK_STREAM};
    char service[8];
    (void)snprintf(service, sizeof(service), "%u", port);
    int result = getaddrinfo(host, service, &wanted, &found);
    if (result != 0) {
        buf_append_string(error, gai_strerror(result));
        return false;
    }
    for (const struct addrinfo *at = found; at != NULL && wire->fd < 0; at = at->ai_next)
        connect_socket(wire, at);
    if (wire->fd < 0)
        append_system_error(error);
    freeaddrinfo(found);
    return wire->fd >= 0 && (wire->context == NULL || begin_tls(wire, host, error));
}

void wire_close(struct wire *wire)
{
    SSL_free(wire->ssl);
    wire->ssl = NULL;
    if (wire->fd >= 0)
        (void)close(wire->fd);
    wire->fd = -1;
}

bool wire_send(struct wire *wire, struct bytes bytes, struct buf *error)
{
    for (size_t sent = 0; sent < bytes.size;) {
        size_t size = bytes.size - sent < PIECE_SIZE ? bytes.size - sent : PIECE_SIZE;
        errno = 0;
        ssize_t put = wire->ssl != NULL ? SSL_write(wire->ssl, bytes.data + sent, (int)size)
                                        : send(wire->fd, bytes.data + sent, size, MSG_NOSIGNAL);
        if (put <= 0 && errno != EINTR)
            return fail(wire, error);
        sent += put > 0 ? (size_t)put : 0;
    }
    return true;
}

bool wire_receive(struct wire *wire, struct buf *input, struct buf *error)
{
    uint8_t *room = buf_reserve(input, PIECE_SIZE);
    ssize_t got;
    do {
        errno = 0;
        got = wire->ssl != NULL ? SSL_read(wire->ssl, room, PIECE_SIZE)
                                : recv(wire->fd, room, PIECE_SIZE, 0);
    } while (got <= 0 && errno == EINTR);
    if (got <= 0)
        return fail(wire, error);
    input->size += (size_t)got;
    return true;
}
