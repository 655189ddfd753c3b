/* Delivery of published messages to the subscribers on this node, and to other nodes that have
 * subscribers. The commands are in server/commands/pubsub_commands.c, the subscriptions in
 * pubsub/topics.h, and the protocol between nodes in pubsub/exchange.h. */
#pragma once

#include "pubsub/exchange.h"
#include "server/server.h"

struct call;

struct pubsub {
    struct topics topics;
    struct exchange exchange;
};

void pubsub_init(struct server *server, struct rpc *rpc, uint64_t seed);
void pubsub_fini(struct server *server);

/* Sends a message to all subscribers of the channel and of matching patterns. Returns the number of
 * receivers on all nodes. O(patterns). */
int64_t pubsub_publish(struct server *server, enum topic_kind kind, struct bytes channel,
                       struct bytes message);

/* Like pubsub_publish, for the client's PUBLISH or SPUBLISH. The message waits for the changes of
 * its transaction or script, and for the earlier writes of the client (L1). */
int64_t pubsub_publish_in_order(struct session *session, const struct exec_message *message,
                                bool in_transaction);

/* The function for exec_callbacks.message. `context` is the server. */
void pubsub_publish_committed(void *context, const struct exec_message *message);

/* pubsub_find_or_add_subscriber returns the struct with the client's subscriptions, and creates it
 * at the first call. pubsub_free_subscriber frees it; all subscriptions must have ended before. */
struct subscriber *pubsub_find_or_add_subscriber(struct session *session);
void pubsub_free_subscriber(struct session *session);

/* Ends all subscriptions of the client. */
void pubsub_unsubscribe_all(struct session *session);

/* Delays the completion of a request until the other nodes have received the changed subscriptions,
 * but for at most one second. Returns false if there is no node to wait for. Returns true if the
 * request must wait: `complete` is called later, and must complete it. */
typedef void confirmation_fn(struct session *session);
bool pubsub_wait_for_nodes(struct session *session, confirmation_fn *complete);

/* Both functions are called in each turn. pubsub_send_to_nodes sends the new messages and changed
 * subscriptions to the other nodes, after requests were executed. pubsub_handle_applied_entries
 * sends the events and messages of applied entries. */
void pubsub_send_to_nodes(struct server *server);
void pubsub_handle_applied_entries(struct server *server);

/* Returns whether the client has subscriptions. With RESP2, such a client may send only few
 * commands. */
bool pubsub_is_subscribed(const struct session *session);
/* Returns the client's number of subscriptions of this kind. */
uint32_t pubsub_subscription_count(const struct session *session, enum topic_kind kind);
/* Returns the memory of the client's subscriptions and stored messages in bytes. */
size_t pubsub_memory(const struct session *session);
