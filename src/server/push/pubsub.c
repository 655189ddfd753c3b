/* Delivers published messages. Each message is formatted once per protocol version, and copied to
 * the output of each subscriber.
 *
 * SUBSCRIBE replies only after the other nodes have received the subscription. From then on, the
 * client gets every message that any node publishes. UNSUBSCRIBE waits in the same way. */
#include "server/push/pubsub.h"

#include "base/glob.h"
#include "base/mem.h"
#include "base/mutants.h"
#include "server/session/session.h"
#include "server/request/run.h"
#include "server/state.h"

enum {
    /* If another node does not answer, a subscription is delayed by at most this time. The new
     * subscriber may then miss messages of that node until the link to it is closed. */
    CONFIRM_MAX_US = 1000 * 1000,
};

struct confirmation {
    /* The epoch (pubsub/exchange.h) that all nodes must receive. */
    uint64_t epoch;
    confirmation_fn *complete;
};

/* ---- delivery on this node ---- */

/* A message. Its text for RESP2 and for RESP3 is created when the first subscriber needs it. */
struct item {
    const char *kind;     /* "message", "pmessage" or "smessage" */
    struct bytes pattern; /* the matching pattern, for "pmessage" */
    struct bytes channel;
    struct bytes message;
    struct buf forms[2];
};

static struct bytes format_message(struct item *item, uint8_t protocol)
{
    struct buf *out = &item->forms[protocol == 3];
    if (out->size > 0)
        return buf_bytes(out);
    struct reply reply = {.out = out, .protocol = protocol};
    bool has_pattern = strcmp(item->kind, "pmessage") == 0;
    reply_push(&reply, has_pattern ? 4 : 3);
    reply_bulk_string(&reply, item->kind);
    if (has_pattern)
        reply_bulk(&reply, item->pattern);
    reply_bulk(&reply, item->channel);
    reply_bulk(&reply, item->message);
    return buf_bytes(out);
}

static void deliver_to_subscribers(const struct topic *topic, struct item *item)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &topic->subscribers)
    {
        const struct subscription *own = CONTAINER_OF(at, struct subscription, by_topic);
        struct session *session = own->subscriber->owner;
        if (!own->is_active || session->is_closing || session->is_closing_soon)
            continue;
        output_push(&session->output, format_message(item, session->protocol), NULL);
        /* The front end checks the output of a client that it will write to in this turn. So this
         * is done here only for the first message, and if the unsent messages are large. */
        if (list_is_empty(&session->write_link) ||
            output_unsent_size(&session->output) > OUTPUT_KEPT_MAX)
            session_handle_output_change(session);
    }
    buf_free(&item->forms[0]);
    buf_free(&item->forms[1]);
}

/* ---- finding receivers ---- */

struct receivers {
    int64_t count;
    uint64_t nodes[RPC_NODES_MAX]; /* ids of other nodes that have a subscriber */
    size_t node_count;
};

static void add_receiving_node(struct receivers *receivers, uint64_t node)
{
    for (size_t i = 0; i < receivers->node_count; i++) {
        if (receivers->nodes[i] == node)
            return;
    }
    ASSERT(receivers->node_count < RPC_NODES_MAX);
    receivers->nodes[receivers->node_count++] = node;
}

static void add_topic_subscribers(struct receivers *receivers, const struct topic *topic)
{
    receivers->count += topic->active_count;
    for (uint32_t i = 0; i < topic->remote_count; i++) {
        receivers->count += topic->remotes[i].count;
        add_receiving_node(receivers, topic->remotes[i].node);
    }
}

/* Finds all receivers of a message and counts them. If `delivers` is true, also sends the message
 * to the receivers on this node. */
static void find_receivers(struct server *server, enum topic_kind kind, struct bytes channel,
                           struct bytes message, struct receivers *receivers, bool delivers)
{
    const struct topics *topics = &server->pubsub.topics;
    const struct topic *topic = topics_find(topics, kind, channel);
    struct item item = {.kind = kind == TOPIC_SHARD_CHANNEL ? "smessage" : "message",
                        .channel = channel,
                        .message = message};
    if (topic != NULL) {
        add_topic_subscribers(receivers, topic);
        if (delivers)
            deliver_to_subscribers(topic, &item);
    }
    if (kind != TOPIC_CHANNEL)
        return;
    item.kind = "pmessage";
    const struct list *all = &topics->all[TOPIC_PATTERN];
    for (const struct list *at = all->next; at != all; at = at->next) {
        const struct topic *pattern = CONTAINER_OF(at, struct topic, link);
        if (!glob_match(topic_name(pattern), channel, false))
            continue;
        add_topic_subscribers(receivers, pattern);
        item.pattern = topic_name(pattern);
        if (delivers)
            deliver_to_subscribers(pattern, &item);
    }
}

int64_t pubsub_publish(struct server *server, enum topic_kind kind, struct bytes channel,
                       struct bytes message)
{
    struct receivers receivers = {0};
    find_receivers(server, kind, channel, message, &receivers, true);
    for (size_t i = 0; i < receivers.node_count; i++)
        exchange_queue_message(&server->pubsub.exchange, receivers.nodes[i], kind, channel,
                               message);
    return receivers.count;
}

static void deliver_message_from_node(void *ctx, enum topic_kind kind, struct bytes channel,
                                      struct bytes message)
{
    struct receivers receivers = {0};
    find_receivers(ctx, kind, channel, message, &receivers, true);
}

/* ---- messages that wait for a log entry ---- */

int64_t pubsub_publish_in_order(struct session *session, const struct exec_message *message,
                                bool in_transaction)
{
    struct server *server = session->server;
    enum topic_kind kind = (enum topic_kind)message->kind;
    if (!in_transaction)
        order_note_messages(session);
    if (!in_transaction &&
        (!output_is_gated(&session->output) || NODE_MUTANT(messages_overtake_writes)))
        return pubsub_publish(server, kind, message->channel, message->text);
    struct receivers receivers = {0};
    find_receivers(server, kind, message->channel, message->text, &receivers, false);
    /* Requests are not held for the order of messages while nobody has subscribed (order.h). So a
     * client that subscribes before the commit must not receive such a message. */
    if (receivers.count == 0)
        return 0;
    if (in_transaction)
        exec_store_message(&session->request, message);
    else
        exec_queue_message(server->exec, session->order.newest, message);
    return receivers.count;
}

void pubsub_publish_committed(void *context, const struct exec_message *message)
{
    (void)pubsub_publish(context, (enum topic_kind)message->kind, message->channel, message->text);
}

/* ---- requests that wait for other nodes ---- */

static bool cancel_confirmation(struct session *session, void *state)
{
    (void)session;
    mem_free(state);
    return true;
}

static void begin_confirmation(struct session *session, const struct wait_kind *kind,
                               struct confirmation confirmation)
{
    struct confirmation *copy = mem_alloc(sizeof(*copy));
    *copy = confirmation;
    session_wait(session, kind, copy, session->server->now.boot_us + CONFIRM_MAX_US);
}

static bool are_subscriptions_confirmed(struct session *session, void *state)
{
    const struct confirmation *confirmation = state;
    return exchange_epoch_is_confirmed(&session->server->pubsub.exchange, confirmation->epoch);
}

static void complete_subscriptions(struct session *session, void *state)
{
    const struct confirmation *confirmation = state;
    confirmation->complete(session);
    mem_free(state);
}

bool pubsub_wait_for_nodes(struct session *session, confirmation_fn *complete)
{
    static const struct wait_kind kind = {.is_over = are_subscriptions_confirmed,
                                          .resume = complete_subscriptions,
                                          .cancel = cancel_confirmation};
    const struct exchange *exchange = &session->server->pubsub.exchange;
    if (exchange_epoch_is_confirmed(exchange, exchange->epoch))
        return false;
    begin_confirmation(session, &kind,
                       (struct confirmation){.epoch = exchange->epoch, .complete = complete});
    return true;
}

/* ---- functions that are called once per turn ---- */

void pubsub_send_to_nodes(struct server *server)
{
    struct pubsub *pubsub = &server->pubsub;
    if (pubsub->exchange.link_count > 0 || !list_is_empty(&pubsub->topics.changed))
        exchange_flush(&pubsub->exchange);
}

void pubsub_handle_applied_entries(struct server *server)
{
    /* Send the messages of committed transactions and the keyspace events of this turn at once. */
    if (server->pubsub.exchange.link_count > 0)
        pubsub_send_to_nodes(server);
}

/* ---- subscriptions of a client ---- */

struct subscriber *pubsub_find_or_add_subscriber(struct session *session)
{
    if (session->subscriber == NULL) {
        session->subscriber = mem_alloc(sizeof(*session->subscriber));
        subscriber_init(session->subscriber, session);
    }
    return session->subscriber;
}

void pubsub_free_subscriber(struct session *session)
{
    if (session->subscriber == NULL)
        return;
    subscriber_fini(session->subscriber);
    mem_free(session->subscriber);
    session->subscriber = NULL;
}

bool pubsub_is_subscribed(const struct session *session)
{
    return session->subscriber != NULL && session->subscriber->by_name.count > 0;
}

uint32_t pubsub_subscription_count(const struct session *session, enum topic_kind kind)
{
    return session->subscriber == NULL ? 0 : session->subscriber->counts[kind];
}

size_t pubsub_memory(const struct session *session)
{
    size_t size = session->request.result.unpublished.capacity;
    if (session->subscriber != NULL)
        size += sizeof(*session->subscriber) +
                session->subscriber->by_name.count * sizeof(struct subscription);
    return size;
}

void pubsub_unsubscribe_all(struct session *session)
{
    struct topics *topics = &session->server->pubsub.topics;
    for (int kind = 0; kind < TOPIC_KINDS && session->subscriber != NULL; kind++) {
        struct list *own = &session->subscriber->topics[kind];
        while (!list_is_empty(own))
            topics_unsubscribe(topics, CONTAINER_OF(own->next, struct subscription, by_subscriber));
    }
}

/* ---- start and end of the server ---- */

void pubsub_init(struct server *server, struct rpc *rpc, uint64_t seed)
{
    struct pubsub *pubsub = &server->pubsub;
    topics_init(&pubsub->topics, seed);
    exchange_init(&pubsub->exchange, &pubsub->topics, rpc, deliver_message_from_node, server);
}

void pubsub_fini(struct server *server)
{
    struct pubsub *pubsub = &server->pubsub;
    exchange_fini(&pubsub->exchange);
    topics_fini(&pubsub->topics);
}
