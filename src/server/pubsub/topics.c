#include "server/pubsub/topics.h"

#include "base/util/assert.h"
#include "base/util/hash.h"
#include "base/util/mem.h"

/* ---- creating and freeing the registry ---- */

void topics_init(struct topics *topics, uint64_t seed)
{
    *topics = (struct topics){.seed = seed};
    for (int kind = 0; kind < TOPIC_KINDS; kind++)
        list_init(&topics->all[kind]);
    list_init(&topics->changed);
}

static void topic_free(struct topics *topics, struct topic *topic)
{
    ASSERT(list_is_empty(&topic->subscribers));
    hash_index_remove(&topics->by_name, &topic->by_name);
    list_remove(&topic->link);
    list_remove(&topic->changed_link);
    mem_free(topic->remotes);
    mem_free(topic);
}

void topics_fini(struct topics *topics)
{
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        ASSERT(topics->counts[kind] == 0);
        while (!list_is_empty(&topics->all[kind]))
            topic_free(topics, CONTAINER_OF(topics->all[kind].next, struct topic, link));
    }
    hash_index_fini(&topics->by_name);
}

void subscriber_init(struct subscriber *subscriber, void *owner)
{
    *subscriber = (struct subscriber){.owner = owner};
    for (int kind = 0; kind < TOPIC_KINDS; kind++)
        list_init(&subscriber->topics[kind]);
}

void subscriber_fini(struct subscriber *subscriber)
{
    for (int kind = 0; kind < TOPIC_KINDS; kind++)
        ASSERT(subscriber->counts[kind] == 0);
    hash_index_fini(&subscriber->by_name);
}

/* ---- finding, creating and deleting topics ---- */

static uint64_t hash_name(const struct topics *topics, enum topic_kind kind, struct bytes name)
{
    return hash_bytes(name, topics->seed + (uint64_t)kind);
}

static bool has_name(const struct topic *topic, enum topic_kind kind, struct bytes name)
{
    return topic->kind == kind && bytes_equal(topic_name(topic), name);
}

static struct topic *find_topic(const struct topics *topics, enum topic_kind kind,
                                struct bytes name, uint64_t hash)
{
    struct hash_node *node = hash_index_find(&topics->by_name, hash);
    for (; node != NULL; node = hash_index_find_next(&topics->by_name, node)) {
        struct topic *topic = CONTAINER_OF(node, struct topic, by_name);
        if (has_name(topic, kind, name))
            return topic;
    }
    return NULL;
}

struct topic *topics_find(const struct topics *topics, enum topic_kind kind, struct bytes name)
{
    return find_topic(topics, kind, name, hash_name(topics, kind, name));
}

static struct topic *find_or_add_topic(struct topics *topics, enum topic_kind kind,
                                       struct bytes name)
{
    uint64_t hash = hash_name(topics, kind, name);
    struct topic *topic = find_topic(topics, kind, name, hash);
    if (topic != NULL)
        return topic;
    ASSERT(name.size <= UINT32_MAX);
    topic = mem_zero(sizeof(*topic) + name.size);
    topic->kind = (uint8_t)kind;
    topic->name_size = (uint32_t)name.size;
    if (name.size > 0)
        memcpy(topic->name, name.data, name.size);
    list_init(&topic->subscribers);
    list_init(&topic->changed_link);
    list_init(&topic->link);
    list_push_back(&topics->all[kind], &topic->link);
    hash_index_add(&topics->by_name, &topic->by_name, hash);
    return topic;
}

void topics_delete_if_unused(struct topics *topics, struct topic *topic)
{
    if (list_is_empty(&topic->subscribers) && topic->remote_count == 0 &&
        list_is_empty(&topic->changed_link))
        topic_free(topics, topic);
}

static void mark_topic_changed(struct topics *topics, struct topic *topic)
{
    if (list_is_empty(&topic->changed_link))
        list_push_back(&topics->changed, &topic->changed_link);
}

bool topics_is_empty(const struct topics *topics)
{
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        if (!list_is_empty(&topics->all[kind]))
            return false;
    }
    return true;
}

struct topic *topics_pop_changed(struct topics *topics)
{
    if (list_is_empty(&topics->changed))
        return NULL;
    struct topic *topic = CONTAINER_OF(topics->changed.next, struct topic, changed_link);
    list_remove(&topic->changed_link);
    return topic;
}

/* ---- subscriptions of this node ---- */

static struct subscription *find_subscription(const struct subscriber *subscriber,
                                              const struct topic *topic)
{
    struct hash_node *node = hash_index_find(&subscriber->by_name, topic->by_name.hash);
    for (; node != NULL; node = hash_index_find_next(&subscriber->by_name, node)) {
        struct subscription *own = CONTAINER_OF(node, struct subscription, by_name);
        if (own->topic == topic)
            return own;
    }
    return NULL;
}

struct subscription *subscriber_find_subscription(const struct topics *topics,
                                                  const struct subscriber *subscriber,
                                                  enum topic_kind kind, struct bytes name)
{
    const struct topic *topic = topics_find(topics, kind, name);
    return topic == NULL ? NULL : find_subscription(subscriber, topic);
}

static size_t subscription_memory(const struct subscription *subscription)
{
    return mem_size(subscription) + mem_size(subscription->topic);
}

struct subscription *topics_subscribe(struct topics *topics, struct subscriber *subscriber,
                                      enum topic_kind kind, struct bytes name)
{
    struct topic *topic = find_or_add_topic(topics, kind, name);
    struct subscription *own = find_subscription(subscriber, topic);
    if (own != NULL)
        return own;
    own = mem_zero(sizeof(*own));
    own->topic = topic;
    own->subscriber = subscriber;
    list_init(&own->by_topic);
    list_init(&own->by_subscriber);
    topics->counts[kind] += topic->count == 0;
    topic->count++;
    list_push_back(&topic->subscribers, &own->by_topic);
    list_push_back(&subscriber->topics[kind], &own->by_subscriber);
    hash_index_add(&subscriber->by_name, &own->by_name, topic->by_name.hash);
    subscriber->counts[kind]++;
    subscriber->memory += subscription_memory(own);
    mark_topic_changed(topics, topic);
    return own;
}

/* Sends no message to the other nodes. The subscription was reported to them when it was created,
 * and it is activated only after they have confirmed it. */
void subscription_activate(struct subscription *subscription)
{
    subscription->topic->active_count += !subscription->is_active;
    subscription->is_active = true;
}

void topics_unsubscribe(struct topics *topics, struct subscription *subscription)
{
    struct topic *topic = subscription->topic;
    struct subscriber *subscriber = subscription->subscriber;
    ASSERT(subscriber->counts[topic->kind] > 0 && topic->count > 0);
    ASSERT(topic->active_count >= subscription->is_active);
    subscriber->counts[topic->kind]--;
    subscriber->memory -= subscription_memory(subscription);
    topic->count--;
    topic->active_count -= subscription->is_active;
    hash_index_remove(&subscriber->by_name, &subscription->by_name);
    list_remove(&subscription->by_subscriber);
    list_remove(&subscription->by_topic);
    mem_free(subscription);
    topics->counts[topic->kind] -= topic->count == 0;
    mark_topic_changed(topics, topic);
}

/* ---- subscribers of other nodes ---- */

static struct topic_remote *find_remote_count(const struct topic *topic, uint64_t node)
{
    for (uint32_t i = 0; i < topic->remote_count; i++) {
        if (topic->remotes[i].node == node)
            return &topic->remotes[i];
    }
    return NULL;
}

static void remove_remote_count(struct topic *topic, struct topic_remote *remote)
{
    *remote = topic->remotes[--topic->remote_count];
}

void topics_set_remote_count(struct topics *topics, uint64_t node, enum topic_kind kind,
                             struct bytes name, uint32_t count)
{
    struct topic *topic =
        count == 0 ? topics_find(topics, kind, name) : find_or_add_topic(topics, kind, name);
    if (topic == NULL)
        return;
    struct topic_remote *remote = find_remote_count(topic, node);
    if (count == 0) {
        if (remote != NULL)
            remove_remote_count(topic, remote);
        topics_delete_if_unused(topics, topic);
        return;
    }
    if (remote == NULL) {
        size_t size = (topic->remote_count + 1) * sizeof(*topic->remotes);
        topic->remotes = mem_realloc(topic->remotes, size);
        remote = &topic->remotes[topic->remote_count++];
    }
    *remote = (struct topic_remote){.node = node, .count = count};
}

void topics_delete_counts_of_node(struct topics *topics, uint64_t node)
{
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        struct list *at, *after;
        LIST_FOR_EACH(at, after, &topics->all[kind]) {
            struct topic *topic = CONTAINER_OF(at, struct topic, link);
            struct topic_remote *remote = find_remote_count(topic, node);
            if (remote == NULL)
                continue;
            remove_remote_count(topic, remote);
            topics_delete_if_unused(topics, topic);
        }
    }
}
