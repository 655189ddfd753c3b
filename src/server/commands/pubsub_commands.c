/* The commands of pub/sub. A subscription is created at once, but becomes active when the reply is
 * complete, so that no message arrives before the reply. */
#include "server/commands/pubsub_commands.h"

#include "base/codec/slot.h"
#include "base/util/glob.h"
#include "commands/core/call.h"
#include "commands/core/command_rows.h"
#include "commands/core/help.h"
#include "exec/state/settings.h"
#include "server/request/finish.h"
#include "server/request/requests.h"

/* ---- SUBSCRIBE and UNSUBSCRIBE ---- */

/* Activates the subscriptions that the request has created. */
static void activate_subscriptions(struct session *session, enum topic_kind kind)
{
    const struct topics *topics = &pubsub_of(session)->topics;
    for (int i = 1; i < session->request->argc; i++) {
        struct subscription *own = subscriber_find_subscription(
            topics, session_find_or_add_subscriber(session), kind, session->request->argv[i]);
        if (own != NULL)
            subscription_activate(own);
    }
}

static void complete_subscribe(struct session *session)
{
    activate_subscriptions(session, TOPIC_CHANNEL);
    session_finish_delayed_reply(session);
}

static void complete_psubscribe(struct session *session)
{
    activate_subscriptions(session, TOPIC_PATTERN);
    session_finish_delayed_reply(session);
}

static void complete_ssubscribe(struct session *session)
{
    activate_subscriptions(session, TOPIC_SHARD_CHANNEL);
    session_finish_delayed_reply(session);
}

static bool check_budget(struct call *c)
{
    enum { SUBSCRIPTION_SIZE = 256, NAME_COPIES = 2 }; /* with the confirmation */
    uint64_t size = 0, max = exec_request_memory_max(c->session->sessions->exec);
    for (int i = 1; i < c->argc; i++)
        size += SUBSCRIPTION_SIZE + NAME_COPIES * c->argv[i].size;
    if (max == 0 || size <= max)
        return true;
    call_error(c, CALL_NO_MEMORY);
    return false;
}

/* Creates the subscriptions and writes the reply. The reply is sent when the other nodes have
 * received the subscriptions. Inside a transaction, no command can wait, so the subscriptions are
 * active immediately. */
static void subscribe(struct call *c, enum topic_kind kind)
{
    static confirmation_fn *const ends[TOPIC_KINDS] = {
        [TOPIC_CHANNEL] = complete_subscribe,
        [TOPIC_PATTERN] = complete_psubscribe,
        [TOPIC_SHARD_CHANNEL] = complete_ssubscribe,
    };
    struct session *session = c->session;
    if (!session_can_stream(session)) {
        call_error(c, SESSION_NO_STREAMS);
        return;
    }
    if (!check_budget(c))
        return;
    struct topics *topics = &pubsub_of(session)->topics;
    bool is_new = false;
    for (int i = 1; i < c->argc; i++) {
        struct subscription *own =
            topics_subscribe(topics, session_find_or_add_subscriber(session), kind, c->argv[i]);
        own->creator = session->login.user;
        is_new |= !own->is_active;
        if (c->in_transaction)
            subscription_activate(own);
        pubsub_reply_subscription(&c->reply, c->session, true, kind, &c->argv[i]);
    }
    if (c->in_transaction)
        return;
    session_make_reply_push(session);
    if (!is_new || !pubsub_wait_for_nodes(pubsub_of(session), session, ends[kind]))
        activate_subscriptions(session, kind);
}

static void unsubscribe_one(struct call *c, enum topic_kind kind, struct bytes name)
{
    struct topics *topics = &pubsub_of(c->session)->topics;
    struct subscription *own = subscriber_find_subscription(
        topics, session_find_or_add_subscriber(c->session), kind, name);
    if (own != NULL)
        topics_unsubscribe(topics, own);
    pubsub_reply_subscription(&c->reply, c->session, false, kind, &name);
}

static void unsubscribe_all(struct call *c, enum topic_kind kind)
{
    struct topics *topics = &pubsub_of(c->session)->topics;
    struct list *own = &session_find_or_add_subscriber(c->session)->topics[kind];
    if (list_is_empty(own))
        pubsub_reply_subscription(&c->reply, c->session, false, kind, NULL);
    struct buf name = {0};
    while (!list_is_empty(own)) {
        struct subscription *first = CONTAINER_OF(own->next, struct subscription, by_subscriber);
        buf_clear(&name); /* the topic may be freed with its last subscription */
        buf_append(&name, topic_name(first->topic));
        topics_unsubscribe(topics, first);
        struct bytes bytes = buf_bytes(&name);
        pubsub_reply_subscription(&c->reply, c->session, false, kind, &bytes);
    }
    buf_free(&name);
}

/* Ends the subscriptions to the topics in the arguments; without arguments, all subscriptions of
 * this kind. The reply is sent when the other nodes have received this change. Afterwards, PUBLISH
 * does not count this client on any node. */
static void unsubscribe(struct call *c, enum topic_kind kind)
{
    uint64_t before = session_find_or_add_subscriber(c->session)->by_name.count;
    for (int i = 1; i < c->argc; i++)
        unsubscribe_one(c, kind, c->argv[i]);
    if (c->argc == 1)
        unsubscribe_all(c, kind);
    if (c->in_transaction)
        return;
    session_make_reply_push(c->session);
    if (session_find_or_add_subscriber(c->session)->by_name.count < before)
        (void)pubsub_wait_for_nodes(pubsub_of(c->session), c->session,
                                    session_finish_delayed_reply);
}

static void subscribe_channels(struct call *c)
{
    subscribe(c, TOPIC_CHANNEL);
}

static void subscribe_patterns(struct call *c)
{
    subscribe(c, TOPIC_PATTERN);
}

/* SSUBSCRIBE. Each node has all shards, so every node accepts every shard channel. In a cluster,
 * all channels of a command must be in the same slot. */
static void subscribe_shard_channels(struct call *c)
{
    if (c->in_transaction) {
        call_error(c, "ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");
        return;
    }
    for (int i = 2; i < c->argc && c->session->sessions->config->cluster_enabled; i++) {
        if (slot_of_key(NULL, c->argv[i]) != slot_of_key(NULL, c->argv[1])) {
            call_error(c, CALL_CROSS_SLOT);
            return;
        }
    }
    subscribe(c, TOPIC_SHARD_CHANNEL);
}

static void unsubscribe_channels(struct call *c)
{
    unsubscribe(c, TOPIC_CHANNEL);
}

static void unsubscribe_patterns(struct call *c)
{
    unsubscribe(c, TOPIC_PATTERN);
}

static void unsubscribe_shard_channels(struct call *c)
{
    unsubscribe(c, TOPIC_SHARD_CHANNEL);
}

void pubsub_reply_pong(struct call *c)
{
    reply_array(&c->reply, 2);
    reply_bulk_string(&c->reply, "pong");
    reply_bulk(&c->reply, c->argc == 2 ? c->argv[1] : BYTES_LITERAL(""));
}

/* ---- PUBLISH ---- */

static void publish(struct call *c, enum topic_kind kind)
{
    struct exec_message message = {(int)kind, c->argv[1], c->argv[2]};
    if (!c->in_transaction && pipeline_of(c->session)->order.has_failed_write)
        call_error(c, "TRYAGAIN An earlier request of this pipeline has failed for lack of a "
                      "leader; the message was not published");
    else
        reply_int(&c->reply, order_publish(c->session, &message, c->in_transaction));
}

static void publish_to_channel(struct call *c)
{
    publish(c, TOPIC_CHANNEL);
}

static void publish_to_shard_channel(struct call *c)
{
    publish(c, TOPIC_SHARD_CHANNEL);
}

/* ---- PUBSUB ---- */

/* Returns the number of subscribers that PUBSUB reports. With cluster-enabled, this is the number
 * on this node, because clients of the cluster protocol add up the numbers of all nodes. Otherwise
 * it is the total of all nodes. */
static int64_t subscriber_count(const struct pubsub *pubsub, const struct topic *topic)
{
    if (topic == NULL)
        return 0;
    int64_t count = topic->active_count;
    if (pubsub->sessions->config->cluster_enabled)
        return count;
    for (uint32_t i = 0; i < topic->remote_count; i++)
        count += topic->remotes[i].count;
    return count;
}

static void reply_channels(struct call *c, enum topic_kind kind)
{
    const struct pubsub *pubsub = pubsub_of(c->session);
    const struct list *all = &pubsub->topics.all[kind];
    size_t mark = reply_defer(&c->reply), count = 0;
    for (const struct list *at = all->next; at != all; at = at->next) {
        const struct topic *topic = CONTAINER_OF(at, struct topic, link);
        if (subscriber_count(pubsub, topic) == 0 ||
            (c->argc == 3 && !glob_match(c->argv[2], topic_name(topic), false)))
            continue;
        reply_bulk(&c->reply, topic_name(topic));
        count++;
    }
    reply_defer_array(&c->reply, mark, count);
}

/* Replies with names and numbers in one array. RESP3 has maps, but Redis does not use one here. */
static void reply_subscriber_counts(struct call *c, enum topic_kind kind)
{
    const struct pubsub *pubsub = pubsub_of(c->session);
    reply_array(&c->reply, 2 * ((size_t)c->argc - 2));
    for (int i = 2; i < c->argc; i++) {
        reply_bulk(&c->reply, c->argv[i]);
        reply_int(&c->reply,
                  subscriber_count(pubsub, topics_find(&pubsub->topics, kind, c->argv[i])));
    }
}

static bool has_at_most_one_pattern(struct call *c)
{
    if (c->argc <= 3)
        return true;
    call_error(c,
               "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try PUBSUB HELP.",
               (int)c->argv[1].size, (const char *)c->argv[1].data);
    return false;
}

static void pubsub_channels(struct call *c)
{
    if (has_at_most_one_pattern(c))
        reply_channels(c, TOPIC_CHANNEL);
}

static void pubsub_shardchannels(struct call *c)
{
    if (has_at_most_one_pattern(c))
        reply_channels(c, TOPIC_SHARD_CHANNEL);
}

static void pubsub_numsub(struct call *c)
{
    reply_subscriber_counts(c, TOPIC_CHANNEL);
}

static void pubsub_shardnumsub(struct call *c)
{
    reply_subscriber_counts(c, TOPIC_SHARD_CHANNEL);
}

/* PUBSUB NUMPAT. As in Redis, returns the number of distinct patterns, not of their subscribers. */
static void pubsub_numpat(struct call *c)
{
    const struct pubsub *pubsub = pubsub_of(c->session);
    const struct list *all = &pubsub->topics.all[TOPIC_PATTERN];
    int64_t count = 0;
    for (const struct list *at = all->next; at != all; at = at->next)
        count += subscriber_count(pubsub, CONTAINER_OF(at, struct topic, link)) > 0;
    reply_int(&c->reply, count);
}

static void pubsub_help(struct call *c)
{
    static const char *const lines[] = {
        "CHANNELS [<pattern>]",
        "    Return the channels that have a subscriber and match the pattern.",
        "NUMPAT",
        "    Return the number of patterns that have a subscriber.",
        "NUMSUB [<channel> ...]",
        "    Return the number of subscribers of each channel; patterns do not count.",
        "SHARDCHANNELS [<pattern>]",
        "    Return the shard channels that have a subscriber and match the pattern.",
        "SHARDNUMSUB [<shardchannel> ...]",
        "    Return the number of subscribers of each shard channel.",
        NULL,
    };
    help_reply(c, "PUBSUB", lines);
}

/* ---- command table ---- */

#define SUBSCRIBES (CMD_PUBSUB | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE)
#define PUBLISHES  (CMD_PUBSUB | CMD_LOADING | CMD_STALE | CMD_FAST | CMD_MAY_REPLICATE)
#define REPORTS    (CMD_PUBSUB | CMD_LOADING | CMD_STALE)

static const struct command pubsub_subcommands[] = {
    {
        .name = "channels",
        .summary = "Lists the channels that have subscribers.",
        .complexity = "O(N) where N is the number of channels",
        .since = "2.8.0",
        .group = GROUP_PUBSUB,
        .arity = -2,
        .flags = REPORTS,
        .runs = RUN_LOCAL,
        .function = pubsub_channels,
        .syntax = "[pattern]",
    },
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "6.2.0",
        .group = GROUP_PUBSUB,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = pubsub_help,
        .acl_extra = "-@pubsub",
    },
    {
        .name = "numpat",
        .summary = "Counts the patterns that have subscribers.",
        .complexity = "O(N) where N is the number of patterns",
        .since = "2.8.0",
        .group = GROUP_PUBSUB,
        .arity = 2,
        .flags = REPORTS,
        .runs = RUN_LOCAL,
        .function = pubsub_numpat,
    },
    {
        .name = "numsub",
        .summary = "Counts the subscribers of channels.",
        .complexity = "O(N) where N is the number of channels asked for",
        .since = "2.8.0",
        .group = GROUP_PUBSUB,
        .arity = -2,
        .flags = REPORTS,
        .runs = RUN_LOCAL,
        .function = pubsub_numsub,
        .syntax = "[channel [channel ...]]",
    },
    {
        .name = "shardchannels",
        .summary = "Lists the shard channels that have subscribers.",
        .complexity = "O(N) where N is the number of shard channels",
        .since = "7.0.0",
        .group = GROUP_PUBSUB,
        .arity = -2,
        .flags = REPORTS,
        .runs = RUN_LOCAL,
        .function = pubsub_shardchannels,
        .syntax = "[pattern]",
    },
    {
        .name = "shardnumsub",
        .summary = "Counts the subscribers of shard channels.",
        .complexity = "O(N) where N is the number of shard channels asked for",
        .since = "7.0.0",
        .group = GROUP_PUBSUB,
        .arity = -2,
        .flags = REPORTS,
        .runs = RUN_LOCAL,
        .function = pubsub_shardnumsub,
        .syntax = "[shardchannel [shardchannel ...]]",
    },
    {0},
};

const struct command pubsub_commands[] = {
    {
        .name = "subscribe",
        .summary = "Receives the messages that are published to channels.",
        .complexity = "O(N) where N is the number of channels",
        .since = "2.0.0",
        .group = GROUP_PUBSUB,
        .arity = -2,
        .flags = SUBSCRIBES | CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .traits = TRAIT_WHILE_SUBSCRIBED | TRAIT_CHANNELS,
        .function = subscribe_channels,
        .syntax = "channel [channel ...]",
    },
    {
        .name = "unsubscribe",
        .summary = "Ends subscriptions to channels.",
        .complexity = "O(N) where N is the number of channels",
        .since = "2.0.0",
        .group = GROUP_PUBSUB,
        .arity = -1,
        .flags = SUBSCRIBES | CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .traits = TRAIT_WHILE_SUBSCRIBED | TRAIT_UNSUBSCRIBES,
        .function = unsubscribe_channels,
        .syntax = "[channel [channel ...]]",
    },
    {
        .name = "psubscribe",
        .summary = "Receives the messages of all channels whose names match patterns.",
        .complexity = "O(N) where N is the number of patterns",
        .since = "2.0.0",
        .group = GROUP_PUBSUB,
        .arity = -2,
        .flags = SUBSCRIBES | CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .traits = TRAIT_WHILE_SUBSCRIBED | TRAIT_CHANNEL_PATTERNS,
        .function = subscribe_patterns,
        .syntax = "pattern [pattern ...]",
    },
    {
        .name = "punsubscribe",
        .summary = "Ends subscriptions to patterns.",
        .complexity = "O(N) where N is the number of patterns",
        .since = "2.0.0",
        .group = GROUP_PUBSUB,
        .arity = -1,
        .flags = SUBSCRIBES | CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .traits = TRAIT_WHILE_SUBSCRIBED | TRAIT_UNSUBSCRIBES,
        .function = unsubscribe_patterns,
        .syntax = "[pattern [pattern ...]]",
    },
    {
        .name = "ssubscribe",
        .summary = "Receives the messages that are published to shard channels.",
        .complexity = "O(N) where N is the number of shard channels",
        .since = "7.0.0",
        .group = GROUP_PUBSUB,
        .arity = -2,
        .flags = SUBSCRIBES,
        .runs = RUN_LOCAL,
        .traits = TRAIT_WHILE_SUBSCRIBED | TRAIT_CHANNELS,
        .function = subscribe_shard_channels,
        .key_specs = {KEY_RANGE(1, -1, 1, KEY_NOT_KEY)},
        .syntax = "shardchannel [shardchannel ...]",
    },
    {
        .name = "sunsubscribe",
        .summary = "Ends subscriptions to shard channels.",
        .complexity = "O(N) where N is the number of shard channels",
        .since = "7.0.0",
        .group = GROUP_PUBSUB,
        .arity = -1,
        .flags = SUBSCRIBES,
        .runs = RUN_LOCAL,
        .traits = TRAIT_WHILE_SUBSCRIBED | TRAIT_UNSUBSCRIBES,
        .function = unsubscribe_shard_channels,
        .key_specs = {KEY_RANGE(1, -1, 1, KEY_NOT_KEY)},
        .syntax = "[shardchannel [shardchannel ...]]",
    },
    {
        .name = "publish",
        .summary = "Sends a message to the subscribers of a channel.",
        .complexity = "O(N+M) where N is the number of subscribers and M the number of patterns",
        .since = "2.0.0",
        .group = GROUP_PUBSUB,
        .arity = 3,
        .flags = PUBLISHES | CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .traits = TRAIT_ANY_NODE | TRAIT_CHANNEL,
        .function = publish_to_channel,
        .syntax = "channel message",
    },
    {
        .name = "spublish",
        .summary = "Sends a message to the subscribers of a shard channel.",
        .complexity = "O(N) where N is the number of subscribers",
        .since = "7.0.0",
        .group = GROUP_PUBSUB,
        .arity = 3,
        .flags = PUBLISHES,
        .runs = RUN_LOCAL,
        .traits = TRAIT_ANY_NODE | TRAIT_CHANNEL,
        .function = publish_to_shard_channel,
        .key_specs = {KEY_RANGE(1, 0, 1, KEY_NOT_KEY)},
        .syntax = "shardchannel message",
    },
    {
        .name = "pubsub",
        .summary = "A container: reports channels, patterns and subscribers.",
        .complexity = "Depends on the subcommand.",
        .since = "2.8.0",
        .group = GROUP_PUBSUB,
        .arity = -2,
        .subcommands = pubsub_subcommands,
    },
    {0},
};
