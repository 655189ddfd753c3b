#include "server/pubsub/exchange.h"

#include "base/codec/fields.h"
#include "base/util/assert.h"
#include "base/util/mem.h"

enum record {
    /* The sender has no subscriber counts of the receiver, and requests all of them. */
    RECORD_REPORT = 1,
    RECORD_COUNT = 2,
    RECORD_MESSAGE = 3,
    RECORD_FOR_LOG = 4,
};

#define CAUSAL_MAX_US (UINT64_C(1) << 62) /* Later times of the log must not overflow. */

static size_t find_link(const struct pubsub_exchange *exchange, uint64_t node)
{
    size_t at = 0;
    while (at < exchange->link_count && exchange->links[at]->node != node)
        at++;
    return at;
}

static void remove_link(struct pubsub_exchange *exchange, size_t at)
{
    ASSERT(at < exchange->link_count);
    struct exchange_link *link = exchange->links[at];
    exchange->links[at] = exchange->links[--exchange->link_count];
    batch_queue_fini(&link->queue);
    mem_free(link);
}

void exchange_fini(struct pubsub_exchange *exchange)
{
    while (exchange->link_count > 0)
        remove_link(exchange, 0);
}

/* ---- sending ---- */

/* Returns the open batch, to which the caller then adds a record. */
static struct buf *get_send_queue(const struct pubsub_exchange *exchange,
                                  struct exchange_link *link)
{
    if (link->queue.open.size == 0)
        link->epochs[link->queue.sent % COUNT_OF(link->epochs)] = exchange->epoch;
    if (batch_queue_is_idle(&link->queue))
        link->waiting_since_us = exchange->now_us;
    return batch_queue_open(&link->queue);
}

static void queue_subscriber_count(const struct pubsub_exchange *exchange,
                                   struct exchange_link *link, const struct topic *topic)
{
    struct buf *out = get_send_queue(exchange, link);
    put_u8(out, RECORD_COUNT);
    put_u8(out, topic->kind);
    put_u32(out, topic->count);
    put_sized(out, topic_name(topic));
}

/* The two nodes of a new link request all subscriber counts from each other. */
static void add_link(struct pubsub_exchange *exchange, uint64_t node)
{
    ASSERT(exchange->link_count < RPC_NODES_MAX);
    struct exchange_link *link = mem_zero(sizeof(*link));
    link->node = node;
    batch_queue_init(&link->queue, (struct batch_window){EXCHANGE_BATCHES_MAX, SIZE_MAX});
    exchange->links[exchange->link_count++] = link;
    put_u8(get_send_queue(exchange, link), RECORD_REPORT);
}

static void queue_all_subscriber_counts(struct pubsub_exchange *exchange, uint64_t node)
{
    size_t to = find_link(exchange, node);
    if (to == exchange->link_count)
        return;
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        struct list *at, *after;
        LIST_FOR_EACH(at, after, &exchange->topics->all[kind]) {
            const struct topic *topic = CONTAINER_OF(at, struct topic, link);
            if (topic->count > 0)
                queue_subscriber_count(exchange, exchange->links[to], topic);
        }
    }
}

/* Returns the batch that ends with the record, or NULL if the message was dropped. */
static struct buf *queue_message(struct pubsub_exchange *exchange, uint64_t node,
                                 enum record record, enum topic_kind kind, struct bytes channel,
                                 struct bytes message)
{
    size_t at = find_link(exchange, node);
    if (at == exchange->link_count)
        return NULL;
    struct exchange_link *link = exchange->links[at];
    size_t size = channel.size + message.size;
    if (link->queue.open.size > 0 && link->queue.open.size + size > EXCHANGE_QUEUE_MAX) {
        exchange->dropped++;
        return NULL;
    }
    struct buf *out = get_send_queue(exchange, link);
    put_u8(out, (uint8_t)record);
    put_u8(out, (uint8_t)kind);
    put_sized(out, channel);
    put_sized(out, message);
    link->message_epoch = exchange->epoch;
    exchange->sent++;
    return out;
}

void exchange_queue_message(struct pubsub_exchange *exchange, uint64_t node, enum topic_kind kind,
                            struct bytes channel, struct bytes message)
{
    (void)queue_message(exchange, node, RECORD_MESSAGE, kind, channel, message);
}

void exchange_queue_for_log(struct pubsub_exchange *exchange, uint64_t node, uint64_t causal_us,
                            enum topic_kind kind, struct bytes channel, struct bytes message)
{
    struct buf *out = queue_message(exchange, node, RECORD_FOR_LOG, kind, channel, message);
    if (out != NULL)
        put_u64(out, causal_us);
}

void exchange_flush(struct pubsub_exchange *exchange)
{
    for (struct topic *topic; (topic = topics_pop_changed(exchange->topics)) != NULL;) {
        for (size_t i = 0; i < exchange->link_count; i++)
            queue_subscriber_count(exchange, exchange->links[i], topic);
        topics_delete_if_unused(exchange->topics, topic);
    }
    for (size_t i = 0; i < exchange->link_count; i++)
        (void)batch_queue_send(&exchange->links[i]->queue, exchange->rpc, exchange->links[i]->node,
                               RPC_PUBSUB);
    exchange->epoch++;
}

/* Returns the epoch of the oldest record that the node has not answered; UINT64_MAX: none. */
static uint64_t oldest_unanswered_epoch(const struct exchange_link *link)
{
    if (batch_queue_is_idle(&link->queue))
        return UINT64_MAX;
    return link->epochs[link->queue.confirmed % COUNT_OF(link->epochs)];
}

bool exchange_epoch_is_confirmed(const struct pubsub_exchange *exchange, uint64_t epoch)
{
    if (exchange->link_count > 0 && epoch >= exchange->epoch)
        return false;
    for (size_t i = 0; i < exchange->link_count; i++) {
        if (oldest_unanswered_epoch(exchange->links[i]) <= epoch)
            return false;
    }
    return true;
}

bool exchange_messages_have_arrived(const struct pubsub_exchange *exchange, uint64_t epoch)
{
    for (size_t i = 0; i < exchange->link_count; i++) {
        const struct exchange_link *link = exchange->links[i];
        uint64_t oldest = oldest_unanswered_epoch(link);
        if (oldest <= epoch && oldest <= link->message_epoch &&
            exchange->now_us - link->waiting_since_us < EXCHANGE_SILENCE_MAX_US)
            return false;
    }
    return true;
}

/* ---- receiving ---- */

static bool handle_subscriber_count(struct pubsub_exchange *exchange, uint64_t node,
                                    struct fields *fields)
{
    uint8_t kind = read_u8(fields);
    uint32_t count = read_u32(fields);
    struct bytes name = read_sized(fields);
    if (fields->is_short || kind >= TOPIC_KINDS)
        return false;
    topics_set_remote_count(exchange->topics, node, (enum topic_kind)kind, name, count);
    return true;
}

static bool handle_message(struct pubsub_exchange *exchange, enum record record,
                           struct fields *fields)
{
    uint8_t kind = read_u8(fields);
    struct bytes channel = read_sized(fields);
    struct bytes message = read_sized(fields);
    uint64_t causal_us = record == RECORD_FOR_LOG ? read_u64(fields) : 0;
    if (fields->is_short || causal_us > CAUSAL_MAX_US ||
        (kind != TOPIC_CHANNEL && kind != TOPIC_SHARD_CHANNEL))
        return false;
    exchange->received++;
    if (record == RECORD_MESSAGE)
        exchange->deliver(exchange->ctx, (enum topic_kind)kind, channel, message);
    else if (exchange->log != NULL)
        exchange->log(exchange->ctx, causal_us, (enum topic_kind)kind, channel, message);
    return true;
}

static bool handle_record(struct pubsub_exchange *exchange, uint64_t node, struct fields *fields)
{
    switch (read_u8(fields)) {
    case RECORD_REPORT:
        queue_all_subscriber_counts(exchange, node);
        return true;
    case RECORD_COUNT:
        return handle_subscriber_count(exchange, node, fields);
    case RECORD_MESSAGE:
        return handle_message(exchange, RECORD_MESSAGE, fields);
    case RECORD_FOR_LOG:
        return handle_message(exchange, RECORD_FOR_LOG, fields);
    default:
        return false;
    }
}

/* The rest of a malformed batch is ignored. */
static enum rpc_outcome handle_batch(void *ctx, const struct rpc_message *request,
                                     struct buf *answer)
{
    (void)answer;
    struct fields fields = fields_of(request->payload);
    while (fields.rest.size > 0) {
        if (!handle_record(ctx, request->node, &fields))
            return RPC_MALFORMED;
    }
    return RPC_ANSWERED;
}

static void handle_answer(void *ctx, const struct rpc_message *answer)
{
    struct pubsub_exchange *exchange = ctx;
    size_t at = find_link(exchange, answer->node);
    if (at < exchange->link_count &&
        batch_queue_confirm(&exchange->links[at]->queue, answer->id.size))
        exchange->links[at]->waiting_since_us = exchange->now_us;
}

static void handle_link(void *ctx, uint64_t node, bool is_up)
{
    struct pubsub_exchange *exchange = ctx;
    if (is_up) {
        add_link(exchange, node);
        return;
    }
    remove_link(exchange, find_link(exchange, node));
    topics_delete_counts_of_node(exchange->topics, node);
}

void exchange_init(struct pubsub_exchange *exchange, struct topics *topics, struct rpc *rpc,
                   exchange_deliver_fn *deliver, void *ctx)
{
    static const struct rpc_handler handler = {.name = "Pub/sub",
                                               .on_request = handle_batch,
                                               .on_answer = handle_answer,
                                               .on_link = handle_link};
    *exchange = (struct pubsub_exchange){
        .topics = topics, .rpc = rpc, .deliver = deliver, .ctx = ctx, .epoch = 1};
    rpc_register(rpc, RPC_PUBSUB, &handler, exchange);
}
