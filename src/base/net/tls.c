#include "base/net/tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdio.h>

#include "base/net/tls_context.h"
#include "base/util/mem.h"

#define EXPORT_LABEL "EXPORTER-quoin-peer"

enum { REASON_SIZE = 160 };

struct tls {
    SSL_CTX *context;
};

struct tls_session {
    SSL *ssl;
    /* After a fatal error, OpenSSL does not allow to send the final message. */
    bool has_failed;
    char reason[REASON_SIZE];
};

/* Takes ownership of the context. Returns NULL if the context is NULL. */
static struct tls *create_tls_from_context(SSL_CTX *context)
{
    if (context == NULL)
        return NULL;
    struct tls *tls = mem_zero(sizeof(*tls));
    tls->context = context;
    return tls;
}

struct tls *tls_new_for_nodes(const struct tls_files *files, struct buf *error)
{
    return create_tls_from_context(tls_context_new_for_nodes(files, error));
}

struct tls *tls_new_for_clients(const struct tls_options *options, struct buf *error)
{
    return create_tls_from_context(tls_context_new_for_clients(options, error));
}

struct tls *tls_new_for_dialling(const struct tls_options *options, struct buf *error)
{
    return create_tls_from_context(tls_context_new_for_dialling(options, error));
}

void tls_free(struct tls *tls)
{
    if (tls == NULL)
        return;
    SSL_CTX_free(tls->context);
    mem_free(tls);
}

/* ---- moving bytes ---- */

static int limit_to_int(size_t size)
{
    return size > INT32_MAX ? INT32_MAX : (int)size;
}

/* Converts the result of a failed SSL_read or SSL_write. own_direction is SSL_ERROR_WANT_READ or
 * SSL_ERROR_WANT_WRITE. Sets *needs_other to true if a read must wait until the socket is writable,
 * or a write until it is readable. */
static enum conn_err conn_error_from_ssl(struct conn *conn, int result, int own_direction,
                                         bool *needs_other)
{
    int error = SSL_get_error(conn->session->ssl, result);
    switch (error) {
    case SSL_ERROR_WANT_READ:
    case SSL_ERROR_WANT_WRITE:
        *needs_other = error != own_direction;
        return CONN_AGAIN;
    case SSL_ERROR_ZERO_RETURN:
        return CONN_ENDED;
    default:
        conn->session->has_failed = true;
        return CONN_BROKEN;
    }
}

/* One call of SSL_read returns at most one record. Large input consists of full records, so after a
 * full record there are probably more. After a shorter one, another call would usually only cost a
 * system call that finds no data. */
static enum conn_err tls_read(struct conn *conn, void *out, size_t size, size_t *got)
{
    ASSERT(size > 0);
    ERR_clear_error();
    *got = 0;
    conn->read_needs_write = false;
    int result;
    do {
        result = SSL_read(conn->session->ssl, (uint8_t *)out + *got, limit_to_int(size - *got));
        *got += result > 0 ? (size_t)result : 0;
    } while (result == SSL3_RT_MAX_PLAIN_LENGTH && *got < size);
    /* An error after a full record is reported by the next call again. */
    return *got > 0
               ? CONN_OK
               : conn_error_from_ssl(conn, result, SSL_ERROR_WANT_READ, &conn->read_needs_write);
}

static enum conn_err tls_write(struct conn *conn, const void *data, size_t size, size_t *put)
{
    ASSERT(size > 0);
    ERR_clear_error();
    conn->write_needs_read = false;
    int result = SSL_write(conn->session->ssl, data, limit_to_int(size));
    *put = result > 0 ? (size_t)result : 0;
    if (result > 0)
        return CONN_OK;
    enum conn_err err =
        conn_error_from_ssl(conn, result, SSL_ERROR_WANT_WRITE, &conn->write_needs_read);
    return err == CONN_AGAIN ? CONN_AGAIN : CONN_BROKEN;
}

/* Two kinds of input were already read from the socket, so the loop does not report them: the rest
 * of a record, and the final message of TLS, which tls_read may have received after the last
 * record. OpenSSL reads no further records in advance, because its read-ahead is disabled. */
static bool tls_has_input(const struct conn *conn)
{
    const SSL *ssl = conn->session->ssl;
    return SSL_pending(ssl) > 0 || (SSL_get_shutdown(ssl) & SSL_RECEIVED_SHUTDOWN) != 0;
}

/* Sends the final message of TLS, so that the other end does not report a connection that was cut
 * off. If the socket is full, the message is not sent. */
static void tls_close(struct conn *conn)
{
    struct tls_session *session = conn->session;
    if (!session->has_failed && SSL_is_init_finished(session->ssl))
        (void)SSL_shutdown(session->ssl);
    SSL_free(session->ssl);
    ERR_clear_error();
    mem_free(session);
    conn->session = NULL;
}

static const struct conn_io tls_io = {
    .read = tls_read, .write = tls_write, .has_input = tls_has_input, .close = tls_close};

/* ---- sessions ---- */

void tls_begin(struct tls *tls, struct conn *conn, bool is_client)
{
    ASSERT(conn->session == NULL && conn->source.fd >= 0);
    struct tls_session *session = mem_zero(sizeof(*session));
    session->ssl = SSL_new(tls->context);
    ASSERT(session->ssl != NULL);
    int ok = SSL_set_fd(session->ssl, conn->source.fd);
    ASSERT(ok == 1);
    if (is_client)
        SSL_set_connect_state(session->ssl);
    else
        SSL_set_accept_state(session->ssl);
    conn->session = session;
    conn->io = &tls_io;
}

/* Returns whether the error of OpenSSL means that the connection has ended. */
static bool is_end_of_connection(unsigned long code)
{
    return code == 0 || ERR_SYSTEM_ERROR(code) ||
           ERR_GET_REASON(code) == SSL_R_UNEXPECTED_EOF_WHILE_READING;
}

static const char *failure_text(unsigned long code, long verified)
{
    if (verified != X509_V_OK)
        return X509_verify_cert_error_string(verified);
    if (is_end_of_connection(code))
        return "the other end closed the connection";
    int reason = ERR_GET_REASON(code);
    if (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_HTTP_REQUEST)
        return "wrong version number, or the other end does not use TLS";
    const char *text = ERR_reason_error_string(code);
    return text == NULL ? "unknown error of OpenSSL" : text;
}

/* Stores the reason, because the error queue of OpenSSL is cleared. */
static enum tls_err fail_handshake(struct tls_session *session)
{
    unsigned long code = ERR_peek_error();
    long verified = SSL_get_verify_result(session->ssl);
    (void)snprintf(session->reason, REASON_SIZE, "%s", failure_text(code, verified));
    ERR_clear_error();
    session->has_failed = true;
    return verified == X509_V_OK && is_end_of_connection(code) ? TLS_ENDED : TLS_FAILED;
}

enum tls_err tls_handshake(struct conn *conn)
{
    struct tls_session *session = conn->session;
    ERR_clear_error();
    int result = SSL_do_handshake(session->ssl);
    if (result == 1)
        return TLS_OK;
    int error = SSL_get_error(session->ssl, result);
    if (error == SSL_ERROR_WANT_READ)
        return TLS_WANTS_READ;
    if (error == SSL_ERROR_WANT_WRITE)
        return TLS_WANTS_WRITE;
    return fail_handshake(session);
}

void tls_append_reason(const struct conn *conn, struct buf *out)
{
    buf_append_string(out, conn->session->reason);
}

uint64_t tls_received_size(const struct conn *conn)
{
    return BIO_number_read(SSL_get_rbio(conn->session->ssl));
}

bool tls_has_sent(const struct conn *conn)
{
    return BIO_number_written(SSL_get_wbio(conn->session->ssl)) > 0;
}

bool tls_has_peer_certificate(const struct conn *conn)
{
    return conn->session != NULL && SSL_get0_peer_certificate(conn->session->ssl) != NULL &&
           SSL_get_verify_result(conn->session->ssl) == X509_V_OK;
}

void tls_export_keying_material(const struct conn *conn, uint8_t out[TLS_EXPORT_SIZE])
{
    int ok = SSL_export_keying_material(conn->session->ssl, out, TLS_EXPORT_SIZE, EXPORT_LABEL,
                                        strlen(EXPORT_LABEL), NULL, 0, 0);
    ASSERT(ok == 1);
}
