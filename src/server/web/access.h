/* Decides whether an HTTP request may get a session. These are the rules of the ports for the Redis
 * protocol, and the defences against other sites in the same browser:
 *
 *   - Cross-site request forgery: the header Origin must name this server.
 *   - DNS rebinding: a site can point its own name to this server, and then has the same origin. So
 *     the header Host must have a name that only the operator controls. */
#pragma once

#include "base/http/request.h"
#include "base/net/conn.h"

struct sessions;

/* Returns NULL, or a sentence that explains why the request is forbidden. With only_reads, any
 * Host is accepted while a login is needed: a foreign site has no password. */
const char *web_find_prohibition(const struct sessions *sessions, const struct conn *socket,
                                 const struct http_request *request, bool only_reads);
