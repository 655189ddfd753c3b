#include "base/net/tls_context.h"

#include <openssl/dh.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "base/util/words.h"

#define SESSION_CONTEXT "quoin"

/* ---- errors ---- */

/* Appends the reason of the first error that OpenSSL has reported since the last call. The first
 * error is the cause: "No such file or directory" is more helpful than "cannot load the file". */
static void append_openssl_reason(struct buf *error)
{
    unsigned long code = ERR_get_error();
    const char *reason =
        ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code)) : ERR_reason_error_string(code);
    buf_append_string(error, reason == NULL ? "unknown error of OpenSSL" : reason);
    if (ERR_GET_LIB(code) == ERR_LIB_PEM && ERR_GET_REASON(code) == PEM_R_NO_START_LINE)
        buf_append_string(error, "; expected PEM of this kind. Are the files swapped?");
    ERR_clear_error();
}

/* Appends "tls-cert-file 'node.crt': No such file or directory". Returns false. */
static bool refuse_value(struct buf *error, const char *directive, const char *value)
{
    buf_printf(error, "%s '%s': ", directive, value);
    append_openssl_reason(error);
    return false;
}

/* ---- files ---- */

static bool is_configured(const char *text)
{
    return text != NULL && text[0] != 0;
}

/* OpenSSL calls this function when it reads an encrypted key. Without this function, OpenSSL would
 * ask for the password on the terminal. */
static int copy_key_password(char *out, int size, int is_writing, void *context)
{
    const char *password = context;
    (void)is_writing;
    if (!is_configured(password) || strlen(password) > (size_t)size)
        return -1;
    memcpy(out, password, strlen(password));
    return (int)strlen(password);
}

static bool load_own_certificate(SSL_CTX *context, const struct tls_files *files, struct buf *error)
{
    if (!is_configured(files->cert_file) || !is_configured(files->key_file)) {
        buf_append_string(error, "TLS needs a certificate and its key: set tls-cert-file and "
                                 "tls-key-file");
        return false;
    }
    if (SSL_CTX_use_certificate_chain_file(context, files->cert_file) != 1)
        return refuse_value(error, "tls-cert-file", files->cert_file);
    SSL_CTX_set_default_passwd_cb(context, copy_key_password);
    SSL_CTX_set_default_passwd_cb_userdata(context, (void *)(uintptr_t)files->key_file_pass);
    bool is_loaded = SSL_CTX_use_PrivateKey_file(context, files->key_file, SSL_FILETYPE_PEM) == 1 &&
                     SSL_CTX_check_private_key(context) == 1;
    SSL_CTX_set_default_passwd_cb_userdata(context, NULL); /* the password is only borrowed */
    return is_loaded || refuse_value(error, "tls-key-file", files->key_file);
}

static bool load_authorities(SSL_CTX *context, const struct tls_files *files, struct buf *error)
{
    if (is_configured(files->ca_cert_file) &&
        SSL_CTX_load_verify_file(context, files->ca_cert_file) != 1)
        return refuse_value(error, "tls-ca-cert-file", files->ca_cert_file);
    if (is_configured(files->ca_cert_dir) &&
        SSL_CTX_load_verify_dir(context, files->ca_cert_dir) != 1)
        return refuse_value(error, "tls-ca-cert-dir", files->ca_cert_dir);
    return true;
}

static bool has_authority(const struct tls_files *files)
{
    return is_configured(files->ca_cert_file) || is_configured(files->ca_cert_dir);
}

/* ---- validity ---- */

static int64_t seconds_of(const ASN1_TIME *time)
{
    struct tm parts;
    return ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : 0;
}

/* The caller judges the times. Without them, OpenSSL might choose an expired twin of an authority.
 */
static int accept_any_time(int is_valid, X509_STORE_CTX *check)
{
    int code = X509_STORE_CTX_get_error(check);
    return is_valid || code == X509_V_ERR_CERT_HAS_EXPIRED || code == X509_V_ERR_CERT_NOT_YET_VALID;
}

static struct tls_validity validity_of(SSL_CTX *context)
{
    STACK_OF(X509) *chain = NULL;
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    (void)SSL_CTX_get0_chain_certs(context, &chain);
    int ok = X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context),
                                 SSL_CTX_get0_certificate(context), chain);
    ASSERT(ok == 1);
    X509_STORE_CTX_set_verify_cb(check, accept_any_time);
    struct tls_validity validity = {.is_trusted = X509_verify_cert(check) == 1};
    X509 *own = SSL_CTX_get0_certificate(context);
    validity.has_names = X509_get_ext_by_NID(own, NID_subject_alt_name, -1) >= 0;
    validity.suits_servers = X509_check_purpose(own, X509_PURPOSE_SSL_SERVER, 0) == 1;
    validity.suits_clients = X509_check_purpose(own, X509_PURPOSE_SSL_CLIENT, 0) == 1;
    chain = X509_STORE_CTX_get0_chain(check);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        int64_t begin_s = seconds_of(X509_get0_notBefore(sk_X509_value(chain, i)));
        int64_t end_s = seconds_of(X509_get0_notAfter(sk_X509_value(chain, i)));
        validity.begin_s = begin_s > validity.begin_s ? begin_s : validity.begin_s;
        if (i == 0 || end_s < validity.end_s) {
            validity.end_s = end_s;
            validity.lifetime_s = end_s - begin_s;
        }
    }
    X509_STORE_CTX_free(check);
    return validity;
}

struct tls_validity tls_read_validity(const struct tls_files *files)
{
    struct tls_validity validity = {0};
    struct buf error = {0};
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    ASSERT(context != NULL);
    if (load_own_certificate(context, files, &error) && load_authorities(context, files, &error))
        validity = validity_of(context);
    SSL_CTX_free(context);
    ERR_clear_error();
    buf_free(&error);
    return validity;
}

/* ---- contexts for nodes ---- */

SSL_CTX *tls_context_new_for_nodes(const struct tls_files *files, struct buf *error)
{
    if (!has_authority(files)) {
        buf_append_string(error, "tls-cluster needs the authority that has signed the nodes' "
                                 "certificates: set tls-ca-cert-file");
        return NULL;
    }
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    ASSERT(context != NULL);
    if (!load_own_certificate(context, files, error) || !load_authorities(context, files, error)) {
        SSL_CTX_free(context);
        return NULL;
    }
    long ok = SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
    ASSERT(ok == 1);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    /* Connections between nodes last for days, so session resumption would save nothing, and
     * tickets would only be extra bytes to read. */
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_num_tickets(context, 0);
    return context;
}

/* ---- contexts for clients ---- */

static const struct protocol {
    const char *name;
    int version;
    uint64_t disabled_by; /* the option of OpenSSL that disables the protocol */
} protocols[] = {
    {"TLSv1", TLS1_VERSION, SSL_OP_NO_TLSv1},
    {"TLSv1.1", TLS1_1_VERSION, SSL_OP_NO_TLSv1_1},
    {"TLSv1.2", TLS1_2_VERSION, SSL_OP_NO_TLSv1_2},
    {"TLSv1.3", TLS1_3_VERSION, SSL_OP_NO_TLSv1_3},
};

static const struct protocol *find_protocol(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(protocols); i++) {
        if (bytes_is_word(name, protocols[i].name))
            return &protocols[i];
    }
    return NULL;
}

/* Parses tls-protocols. Sets *disabled to the options that disable all protocols except the listed
 * ones. Returns false if the list is empty or has another word. */
static bool parse_protocols(const char *text, uint64_t *disabled)
{
    struct bytes rest = bytes_of_string(text);
    struct buf word = {0};
    enum words_err err;
    const struct protocol *protocol = NULL;
    *disabled = 0;
    for (size_t i = 0; i < COUNT_OF(protocols); i++)
        *disabled |= protocols[i].disabled_by;
    while ((err = words_next(&rest, &word)) == WORDS_OK) {
        protocol = find_protocol(buf_bytes(&word));
        if (protocol == NULL)
            break;
        *disabled &= ~protocol->disabled_by;
        buf_clear(&word);
    }
    buf_free(&word);
    return err == WORDS_END && protocol != NULL;
}

static bool set_protocols(SSL_CTX *context, const struct tls_options *options, struct buf *error)
{
    uint64_t disabled;
    const char *text = is_configured(options->protocols) ? options->protocols : "TLSv1.2 TLSv1.3";
    if (!parse_protocols(text, &disabled)) {
        buf_printf(error,
                   "tls-protocols '%s': expected one or several of TLSv1, TLSv1.1, TLSv1.2 "
                   "and TLSv1.3",
                   text);
        return false;
    }
    /* Sets the minimum version explicitly, because the system's configuration of OpenSSL may have a
     * higher one. */
    size_t first = 0;
    while ((protocols[first].disabled_by & disabled) != 0)
        first++;
    long ok = SSL_CTX_set_min_proto_version(context, protocols[first].version);
    ASSERT(ok == 1);
    (void)SSL_CTX_set_options(context, disabled);
    return true;
}

static bool set_ciphers(SSL_CTX *context, const struct tls_options *options, struct buf *error)
{
    if (is_configured(options->ciphers) && SSL_CTX_set_cipher_list(context, options->ciphers) != 1)
        return refuse_value(error, "tls-ciphers", options->ciphers);
    if (is_configured(options->ciphersuites) &&
        SSL_CTX_set_ciphersuites(context, options->ciphersuites) != 1)
        return refuse_value(error, "tls-ciphersuites", options->ciphersuites);
    if (options->prefers_own_ciphers)
        (void)SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE);
    return true;
}

/* Loads the parameters for the key exchange DHE. Without a file, OpenSSL chooses parameters that
 * fit the size of the certificate's key. */
static bool set_dh_params(SSL_CTX *context, const struct tls_options *options, struct buf *error)
{
    if (!is_configured(options->dh_params_file)) {
        (void)SSL_CTX_set_dh_auto(context, 1);
        return true;
    }
    BIO *file = BIO_new_file(options->dh_params_file, "r");
    EVP_PKEY *params = file == NULL ? NULL : PEM_read_bio_Parameters(file, NULL);
    BIO_free(file);
    /* On success, the context owns the parameters. */
    if (params != NULL && SSL_CTX_set0_tmp_dh_pkey(context, params) == 1)
        return true;
    EVP_PKEY_free(params);
    return refuse_value(error, "tls-dh-params-file", options->dh_params_file);
}

static bool set_verification(SSL_CTX *context, const struct tls_options *options, struct buf *error)
{
    if (options->client_certificates == TLS_CERTIFICATE_IGNORED) {
        SSL_CTX_set_verify(context, SSL_VERIFY_NONE, NULL);
        return true;
    }
    if (!has_authority(&options->files)) {
        buf_append_string(error, "TLS needs the authority that has signed the certificates of "
                                 "clients: set tls-ca-cert-file, or set tls-auth-clients to no");
        return false;
    }
    bool is_required = options->client_certificates == TLS_CERTIFICATE_REQUIRED;
    SSL_CTX_set_verify(context,
                       SSL_VERIFY_PEER | (is_required ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0), NULL);
    return true;
}

/* Lets clients resume earlier sessions, which saves the expensive part of the handshake. Sessions
 * belong to this context, so they become invalid when the certificates are loaded again. */
static void set_session_caching(SSL_CTX *context, const struct tls_options *options)
{
    if (!options->caches_sessions) {
        SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
        (void)SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
        (void)SSL_CTX_set_num_tickets(context, 0);
        return;
    }
    /* OpenSSL resumes no sessions with client certificates unless they have a context name. */
    int ok = SSL_CTX_set_session_id_context(context, (const uint8_t *)SESSION_CONTEXT,
                                            sizeof(SESSION_CONTEXT) - 1);
    ASSERT(ok == 1);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_SERVER);
    (void)SSL_CTX_sess_set_cache_size(context, (long)options->session_cache_size);
    (void)SSL_CTX_set_timeout(context, (long)options->session_timeout_s);
}

static void set_common_options(SSL_CTX *context)
{
    /* Many clients are idle, so OpenSSL frees the buffers of a session while it does not use
     * them. */
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                  SSL_MODE_RELEASE_BUFFERS);
    /* Renegotiation would allow a client to repeat the expensive part of the handshake for ever.
     * Many clients close a connection without the final message of TLS. This counts as a normal
     * end, because an incomplete request is never executed. */
    (void)SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                                           SSL_OP_IGNORE_UNEXPECTED_EOF);
}

SSL_CTX *tls_context_new_for_clients(const struct tls_options *options, struct buf *error)
{
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    ASSERT(context != NULL);
    set_common_options(context);
    set_session_caching(context, options);
    if (set_protocols(context, options, error) && set_ciphers(context, options, error) &&
        set_dh_params(context, options, error) &&
        load_own_certificate(context, &options->files, error) &&
        load_authorities(context, &options->files, error) &&
        set_verification(context, options, error))
        return context;
    SSL_CTX_free(context);
    return NULL;
}

/* ---- contexts for connections to a master ---- */

SSL_CTX *tls_context_new_for_dialling(const struct tls_options *options, struct buf *error)
{
    const struct tls_files *files = &options->files;
    if (!has_authority(files)) {
        buf_append_string(error, "tls-replication needs the authority that has signed the "
                                 "certificate of the master: set tls-ca-cert-file");
        return NULL;
    }
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    ASSERT(context != NULL);
    set_common_options(context);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    if (set_protocols(context, options, error) && set_ciphers(context, options, error) &&
        (!is_configured(files->cert_file) || load_own_certificate(context, files, error)) &&
        load_authorities(context, files, error))
        return context;
    SSL_CTX_free(context);
    return NULL;
}
