#include "server/request/redirect.h"

#include <stdio.h>

#include "base/codec/slot.h"
#include "commands/core/call.h"
#include "server/request/requests.h"

static bool uses_cluster_mode(const struct session *session)
{
    return session == NULL || session->sessions->config->cluster_enabled;
}

/* Returns true if the client is redirected by MOVED, which contains a slot, and false if by
 * REDIRECT. */
static bool uses_slots(const struct session *session)
{
    return uses_cluster_mode(session) || !session_has_option(session, SESSION_FOLLOWS_REDIRECTS);
}

/* Returns 0 if the leader has not reported a port for TLS. */
static uint16_t find_tls_port(const struct session *session, uint32_t shard)
{
    const struct requests *requests = requests_of(session);
    return requests->find_tls_port == NULL ? 0 : requests->find_tls_port(requests->context, shard);
}

static void write_redirect_to_leader(const struct exec_redirect *redirect,
                                     const struct session *session, struct reply *reply)
{
    bool has_tls = session != NULL && session->peer.has_tls;
    uint16_t port = has_tls ? find_tls_port(session, redirect->shard) : 0;
    if (has_tls && port == 0) {
        reply_error(reply, "CLUSTERDOWN The leader of slot %u has not reported a tls-port",
                    redirect->slot);
        return;
    }
    const char *colon = strrchr(redirect->leader, ':');
    char code[sizeof("MOVED 16383")] = "REDIRECT";
    if (uses_slots(session))
        (void)snprintf(code, sizeof(code), "MOVED %u", redirect->slot % SLOT_COUNT);
    if (port == 0 || colon == NULL)
        reply_error(reply, "%s %s", code, redirect->leader);
    else
        reply_error(reply, "%s %.*s:%u", code, (int)(colon - redirect->leader), redirect->leader,
                    port);
}

void redirect_write_error(const struct exec_redirect *redirect, const struct session *session,
                          struct reply *reply)
{
    switch (redirect->reason) {
    case EXEC_REDIRECT_LEADER:
        if (redirect->leader[0] != 0)
            write_redirect_to_leader(redirect, session, reply);
        else
            reply_error(reply, "CLUSTERDOWN The shard of slot %u has no leader", redirect->slot);
        return;
    case EXEC_REDIRECT_CROSS_SLOT:
        reply_error(reply, "%s", CALL_CROSS_SLOT);
        return;
    case EXEC_REDIRECT_NONE:
        break;
    }
    UNREACHABLE();
}
