/* A registry of subscriptions. A topic is a channel, a pattern or a shard channel. For each topic,
 * the registry has the subscribers on this node and the number of subscribers on each other node.
 *
 * The registry sends nothing. If the number of local subscribers of a topic changes, the topic is
 * put on the list `changed`. The caller takes it from there and informs the other nodes. */
#pragma once

#include "base/util/bytes.h"
#include "base/util/hash_index.h"
#include "base/util/list.h"

enum topic_kind {
    TOPIC_CHANNEL,       /* SUBSCRIBE, PUBLISH */
    TOPIC_PATTERN,       /* PSUBSCRIBE: the name is a pattern for names of channels */
    TOPIC_SHARD_CHANNEL, /* SSUBSCRIBE, SPUBLISH */
    TOPIC_KINDS,
};

/* The number of subscribers that one topic has on another node. */
struct topic_remote {
    uint64_t node;
    uint32_t count; /* never 0 */
};

/* A topic exists while it has a subscriber on any node, and while it is on the list of changes. */
struct topic {
    struct hash_node by_name;
    struct list link;         /* on the list topics->all[kind] */
    struct list changed_link; /* on topics->changed */
    struct list subscribers;  /* list of struct subscription, oldest first */
    uint32_t count;           /* number of subscribers on this node, as reported to other nodes */
    uint32_t active_count;    /* number of subscribers on this node whose subscription is active */
    uint32_t remote_count;
    struct topic_remote *remotes;
    uint8_t kind; /* enum topic_kind */
    uint32_t name_size;
    uint8_t name[];
};

/* The subscription of one subscriber to one topic. Messages are delivered only after it was
 * activated, because a client must receive the confirmation of SUBSCRIBE before the first
 * message. */
struct subscription {
    struct list by_topic;      /* on topic->subscribers */
    struct list by_subscriber; /* on the list subscriber->topics[kind] */
    struct hash_node by_name;  /* in subscriber->by_name */
    struct topic *topic;
    struct subscriber *subscriber;
    const void *creator; /* a pointer for the caller: the user who has subscribed */
    bool is_active;
};

struct subscriber {
    void *owner; /* a pointer for the caller */
    struct hash_index by_name;
    struct list topics[TOPIC_KINDS]; /* list of struct subscription, oldest first */
    uint32_t counts[TOPIC_KINDS];    /* number of subscriptions, including inactive ones */
    size_t memory; /* of the subscriptions and their topics, even if others share these */
};

struct topics {
    struct hash_index by_name;
    struct list all[TOPIC_KINDS]; /* struct topic */
    struct list changed;          /* struct topic */
    size_t counts[TOPIC_KINDS];   /* number of topics with a subscriber on this node */
    uint64_t seed; /* seed of the hash function, which protects against chosen names */
};

void topics_init(struct topics *topics, uint64_t seed);
void topics_fini(struct topics *topics); /* REQUIRES: no subscription exists */

void subscriber_init(struct subscriber *subscriber, void *owner);
/* REQUIRES: the subscriber has no subscription. */
void subscriber_fini(struct subscriber *subscriber);

static inline struct bytes topic_name(const struct topic *topic)
{
    return bytes_of(topic->name, topic->name_size);
}

/* Returns the topic with this name, or NULL if it does not exist. */
struct topic *topics_find(const struct topics *topics, enum topic_kind kind, struct bytes name);

/* Returns the subscription of the subscriber to this topic. If there is none, creates an inactive
 * one. */
struct subscription *topics_subscribe(struct topics *topics, struct subscriber *subscriber,
                                      enum topic_kind kind, struct bytes name);

/* Returns the subscription to the topic with this name, or NULL if there is none. */
struct subscription *subscriber_find_subscription(const struct topics *topics,
                                                  const struct subscriber *subscriber,
                                                  enum topic_kind kind, struct bytes name);

/* Starts the delivery of messages to the subscriber. No effect if the subscription is already
 * active. */
void subscription_activate(struct subscription *subscription);

/* Deletes the subscription. Also deletes its topic if nothing else refers to it. */
void topics_unsubscribe(struct topics *topics, struct subscription *subscription);

/* Sets the number of subscribers that another node reports for the topic. */
void topics_set_remote_count(struct topics *topics, uint64_t node, enum topic_kind kind,
                             struct bytes name, uint32_t count);

/* Deletes all subscriber counts of another node. O(topics). */
void topics_delete_counts_of_node(struct topics *topics, uint64_t node);

/* Removes the first topic from the list of changes and returns it, or NULL if the list is empty.
 * After use, the caller must call topics_delete_if_unused, which deletes the topic if it has no
 * subscribers. */
struct topic *topics_pop_changed(struct topics *topics);
void topics_delete_if_unused(struct topics *topics, struct topic *topic);

/* Returns whether no client of any node has a subscription. */
bool topics_is_empty(const struct topics *topics);
