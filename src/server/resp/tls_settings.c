#include "server/resp/tls_settings.h"

#include "server/resp/accept.h"
#include "server/session/session.h"

struct tls_files tls_settings_files(const struct config *config)
{
    return (struct tls_files){
        .cert_file = config->tls_cert_file,
        .key_file = config->tls_key_file,
        .key_file_pass = config->tls_key_file_pass,
        .ca_cert_file = config->tls_ca_cert_file,
        .ca_cert_dir = config->tls_ca_cert_dir,
    };
}

static enum tls_certificate certificate_mode_of(const struct config *config)
{
    switch ((enum config_auth_clients)config->tls_auth_clients) {
    case CONFIG_AUTH_CLIENTS_NO:
        return TLS_CERTIFICATE_IGNORED;
    case CONFIG_AUTH_CLIENTS_YES:
        return TLS_CERTIFICATE_REQUIRED;
    case CONFIG_AUTH_CLIENTS_OPTIONAL:
        return TLS_CERTIFICATE_OPTIONAL;
    }
    UNREACHABLE();
}

struct tls_options tls_settings_for_clients(const struct config *config)
{
    return (struct tls_options){
        .files = tls_settings_files(config),
        .client_certificates = certificate_mode_of(config),
        .protocols = config->tls_protocols,
        .ciphers = config->tls_ciphers,
        .ciphersuites = config->tls_ciphersuites,
        .prefers_own_ciphers = config->tls_prefer_server_ciphers,
        .dh_params_file = config->tls_dh_params_file,
        .caches_sessions = config->tls_session_caching,
        .session_cache_size = config->tls_session_cache_size,
        .session_timeout_s = config->tls_session_cache_timeout,
    };
}

struct tls *tls_settings_new_for_dialling(const struct config *config, struct buf *error)
{
    struct tls_options options = tls_settings_for_clients(config);
    return tls_new_for_dialling(&options, error);
}

bool tls_settings_load(struct acceptor *acceptor, bool with_links, struct buf *error)
{
    struct tls *tls = NULL;
    const struct config *config = acceptor->sessions->config;
    struct certificate_watch watch = certificate_watch_begin(config);
    if (config->tls_port != 0 || (config->sentinel_port != 0 && config->sentinel_tls)) {
        struct tls_options options = tls_settings_for_clients(config);
        tls = tls_new_for_clients(&options, error);
        if (tls == NULL)
            return false;
    }
    if (with_links && acceptor->owner->load_certificates != NULL &&
        !acceptor->owner->load_certificates(acceptor->owner->context, error)) {
        tls_free(tls);
        return false;
    }
    /* If tls-port is now 0, the old certificates are kept. They are needed again if the new ports
     * cannot be opened. */
    if (tls != NULL) {
        tls_free(acceptor->tls);
        acceptor->tls = tls;
    }
    acceptor->certificates = watch;
    return true;
}
