/* Writes the error that redirects a client to another node, or the reason why no node can execute
 * the request (CLUSTERDOWN, CROSSSLOT). Redis Cluster clients are redirected by MOVED. Clients for
 * single servers do not support slots. After CLIENT CAPA redirect, they are redirected by REDIRECT,
 * as in Valkey 8 (valkey.io/commands/client-capa). */
#pragma once

#include "base/resp/resp_reply.h"
#include "exec/state/request.h"

struct session;

/* Writes the error for the redirect, whose reason must not be EXEC_REDIRECT_NONE. A client with TLS
 * is sent to the TLS port of the other node, if that port is known. client: NULL for a request
 * without a connection. */
void redirect_write_error(const struct exec_redirect *redirect, const struct session *session,
                          struct reply *reply);
