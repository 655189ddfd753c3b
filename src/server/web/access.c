#include "server/web/access.h"

#include "base/net/tls.h"
#include "server/access/protected_mode.h"

static bool is_origin(struct bytes origin, struct bytes scheme, struct bytes host)
{
    return bytes_start_with(origin, scheme) &&
           bytes_equal_nocase(bytes_of(origin.data + scheme.size, origin.size - scheme.size), host);
}

/* Browsers send Origin with every POST. A proxy may have removed TLS, so "https" always fits. */
static bool has_own_origin(const struct config *config, const struct http_request *request)
{
    struct bytes origin = http_request_header(request, "origin");
    return origin.data == NULL || is_origin(origin, BYTES_LITERAL("https://"), request->host) ||
           (!config->http_tls && is_origin(origin, BYTES_LITERAL("http://"), request->host));
}

const char *web_find_prohibition(const struct sessions *sessions, const struct conn *socket,
                                 const struct http_request *request, bool only_reads)
{
    const struct config *config = sessions->config;
    if (config->port == 0 && !config->http_tls)
        return "This server has no port without TLS for its clients (port 0), so plain HTTP serves "
               "no commands and no metrics. Set http-tls yes.";
    if (config->http_tls && config->tls_auth_clients == CONFIG_AUTH_CLIENTS_YES &&
        !tls_has_peer_certificate(socket))
        return "The client has no certificate, but tls-auth-clients requires one.";
    if (protected_mode_refuses(sessions, socket->is_loopback))
        return "This server is in protected mode: the user 'default' needs no password, so only "
               "clients on the same machine are served. Set a password with requirepass.";
    if (!has_own_origin(config, request))
        return "The request comes from another site: its headers Origin and Host differ.";
    bool needs_own_host = !only_reads || users_is_login_optional(&sessions->users);
    if (needs_own_host &&
        !http_request_has_own_host(request, config->http_hosts.items, config->http_hosts.count))
        return "This host name might belong to another site. Use a numeric address or localhost, "
               "or add the name to the directive http-hosts.";
    return NULL;
}
