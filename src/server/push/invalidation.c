#include "server/push/invalidation.h"

#include "base/util/mutants.h"
#include "server/push/tracking.h"

struct session *invalidation_find_receiver(const struct sessions *sessions, uint64_t id)
{
    struct session *session = session_find(sessions, id);
    if (session == NULL || session->is_closing || session->peer.side_port != NULL)
        return NULL;
    return session;
}

void invalidation_push(struct session *session, struct bytes message)
{
    if (session->tracking != NULL && session->tracking->has_read &&
        !NODE_MUTANT(invalidations_overtake_replies)) {
        buf_append(&session->tracking->held, message);
        return;
    }
    session_push_message(session, message, NULL);
}

/* Reports to the client that its option REDIRECT names a client that has disconnected. */
static void report_broken_redirect(struct session *session)
{
    ASSERT(session->tracking->redirect != 0);
    struct buf out = {0};
    struct reply reply = {.out = &out, .protocol = session->protocol};
    session->tracking->is_redirect_broken = true;
    if (session->protocol < 3)
        return;
    reply_push(&reply, 2);
    reply_bulk_string(&reply, "tracking-redir-broken");
    reply_int(&reply, (int64_t)session->tracking->redirect);
    invalidation_push(session, buf_bytes(&out));
    buf_free(&out);
}

bool invalidation_may_name_key(const struct session *session, struct bytes key)
{
    uint64_t redirect = session->tracking->redirect;
    const struct session *receiver =
        redirect == 0 ? NULL : invalidation_find_receiver(session->sessions, redirect);
    return users_may_read_key(session, key) &&
           (receiver == NULL || users_may_read_key(receiver, key));
}

/* A reply that waits for its commit may show one key of a transaction, and the message may name
 * another one (L15). The message cannot simply overtake the later replies, because it may also
 * invalidate their values. So it is sent twice. */
static void send_copy_before_gated_replies(struct session *session, struct bytes message)
{
    struct output *output = &session->output;
    if (output_separates_pushes(output) || (session->tracking->has_read && output_is_gated(output)))
        output_push_ahead(output, message);
}

void invalidation_send(struct session *session,
                       void (*write_keys)(struct reply *reply, const void *ctx), const void *ctx)
{
    struct session *receiver = session;
    if (session->tracking->redirect != 0) {
        receiver = invalidation_find_receiver(session->sessions, session->tracking->redirect);
        if (receiver == NULL) {
            report_broken_redirect(session);
            return;
        }
    }
    struct buf out = {0};
    struct reply reply = {.out = &out, .protocol = receiver->protocol};
    if (receiver->protocol == 3) {
        reply_push(&reply, 2);
        reply_bulk_string(&reply, "invalidate");
    } else if (session->tracking->redirect != 0 && session_is_subscribed(receiver)) {
        reply_push(&reply, 3);
        reply_bulk_string(&reply, "message");
        reply_bulk_string(&reply, "__redis__:invalidate");
    } else {
        return; /* The receiver uses RESP2 without subscriptions, so it cannot get messages. */
    }
    write_keys(&reply, ctx);
    /* In RESP2, a message before the reply to SUBSCRIBE would be taken for a reply. */
    if (receiver == session && session->protocol == 3)
        send_copy_before_gated_replies(session, buf_bytes(&out));
    invalidation_push(receiver, buf_bytes(&out));
    buf_free(&out);
}

void invalidation_write_key(struct reply *reply, const void *ctx)
{
    const struct bytes *key = ctx;
    reply_array(reply, 1);
    reply_bulk(reply, *key);
}

void invalidation_write_null(struct reply *reply, const void *ctx)
{
    (void)ctx;
    reply_null(reply);
}
