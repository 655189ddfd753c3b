/* Encrypted connections (OpenSSL). tls_begin replaces the functions behind conn_read and
 * conn_write.
 *
 * Nodes connect to each other with TLS 1.3. Both ends present a certificate and verify the other
 * one against the same authority. Names in certificates are not checked, because the handshake
 * between nodes proves their identities (base/net/PEER.md). For clients, the operator chooses the
 * protocols, and whether clients need a certificate. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/net/conn.h"
#include "base/util/assert.h"
#include "base/util/buf.h"

enum { TLS_EXPORT_SIZE = 32 };

enum tls_err {
    TLS_OK = 0,
    TLS_WANTS_READ, /* continue when the socket is readable */
    TLS_WANTS_WRITE,
    TLS_ENDED,  /* the connection has ended; close it, as after TLS_FAILED */
    TLS_FAILED, /* close the connection; tls_append_reason has the reason */
};

/* The files of this server, in the format PEM. NULL and "" mean that there is no such file. */
struct tls_files {
    const char *cert_file; /* the certificate, and the certificates that connect it to a root */
    const char *key_file;
    const char *key_file_pass; /* the password of key_file */
    /* The authorities that sign the certificates of the other end: a file, or a directory that was
     * prepared with `openssl rehash`. */
    const char *ca_cert_file;
    const char *ca_cert_dir;
};

enum tls_certificate {
    TLS_CERTIFICATE_REQUIRED,
    TLS_CERTIFICATE_OPTIONAL, /* verified if the client presents one */
    TLS_CERTIFICATE_IGNORED,
};

struct tls_options {
    struct tls_files files;
    enum tls_certificate client_certificates;
    const char *protocols;    /* such as "TLSv1.2 TLSv1.3", which is the default */
    const char *ciphers;      /* for TLS 1.2 and older; "": the defaults of OpenSSL */
    const char *ciphersuites; /* for TLS 1.3; "": the defaults of OpenSSL */
    bool prefers_own_ciphers; /* the order of this server decides, and not the client's order */
    const char *dh_params_file;
    bool caches_sessions;
    int64_t session_cache_size; /* number of sessions; 0: no limit */
    int64_t session_timeout_s;
};

struct tls; /* the certificates and settings of future sessions */

/* These functions read the files, and block on file I/O. On an error they return NULL and append
 * one line, without a line end, to `error`: the directive, the file, and the reason that OpenSSL
 * reports. */
MUST_USE struct tls *tls_new_for_nodes(const struct tls_files *files, struct buf *error);
MUST_USE struct tls *tls_new_for_clients(const struct tls_options *options, struct buf *error);
/* For connections to a Redis server, whose certificate must be signed by the authority. Uses only
 * the files, protocols and ciphers of the options. An own certificate is optional. */
MUST_USE struct tls *tls_new_for_dialling(const struct tls_options *options, struct buf *error);
void tls_free(struct tls *tls); /* NULL is legal; existing sessions are not affected */

/* When an own certificate and all its authorities are valid, in seconds since 1970. */
struct tls_validity {
    int64_t begin_s, end_s;
    int64_t lifetime_s;                /* of the certificate that ends first */
    bool is_trusted;                   /* An authority of the files has signed it. */
    bool suits_servers, suits_clients; /* by its key usage */
    bool has_names;                    /* in a subjectAltName */
};

/* Returns all zero if the files cannot be loaded. Blocks on file I/O. */
struct tls_validity tls_read_validity(const struct tls_files *files);

/* Starts TLS on a connected conn on which no byte has been sent or received. Next, call
 * tls_handshake until it returns TLS_OK, then use conn_read and conn_write. conn_close ends the
 * session. */
void tls_begin(struct tls *tls, struct conn *conn, bool is_client);
MUST_USE enum tls_err tls_handshake(struct conn *conn);
void tls_append_reason(const struct conn *conn,
                       struct buf *out); /* after TLS_ENDED or TLS_FAILED */

/* Return the bytes that the session has read from its socket, and whether it has written any. A
 * server first writes when it has the whole greeting of its client. */
uint64_t tls_received_size(const struct conn *conn);
bool tls_has_sent(const struct conn *conn);

/* Returns whether the other end has presented a certificate, which the handshake has verified. */
bool tls_has_peer_certificate(const struct conn *conn);

/* Writes a value that only the two ends of this session can compute (RFC 8446, 7.5). A proof that
 * includes this value is valid only for this session. */
void tls_export_keying_material(const struct conn *conn, uint8_t out[TLS_EXPORT_SIZE]);
