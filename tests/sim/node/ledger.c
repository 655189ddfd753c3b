#include "ledger.h"

#include "base/util/hash.h"
#include "base/util/mem.h"
#include "cluster.h"

/* The clocks of two leaders differ by less than this, because none of them jumps. */
enum { CLOCKS_DIFFER_US = 400000 };

void ledger_fini(struct ledger *ledger)
{
    mem_free(ledger->deliveries);
}

int ledger_add_message(struct ledger *ledger, enum ledger_queue queue, int group)
{
    ASSERT(ledger->message_count < LEDGER_MESSAGES_MAX);
    ledger->messages[ledger->message_count] =
        (struct ledger_message){.queue = queue, .group = group};
    return ledger->message_count++;
}

void ledger_note_id(struct ledger *ledger, struct cluster *cluster, int number, struct bytes id)
{
    struct ledger_message *message = &ledger->messages[number];
    uint64_t hash = id.size == 0 ? message->id : hash_bytes(id, 0) | 1;
    if (message->id != 0 && message->id != hash)
        cluster_violation(cluster, "L8: message %d has two ids, so it was stored twice", number);
    message->id = hash;
    message->is_refused |= id.size == 0;
    if (message->is_refused && message->id != 0)
        cluster_violation(cluster, "L8: message %d is stored, but its send has failed", number);
}

/* ---- deliveries ---- */

static void note_gone(struct ledger_message *message, enum ledger_queue queue, uint64_t now_us)
{
    if (message->gone_us[queue] == 0)
        message->gone_us[queue] = now_us;
}

static void check_place(const struct ledger_message *message, struct cluster *cluster,
                        const struct ledger_delivery *delivery)
{
    uint64_t gone_us = message->gone_us[delivery->queue];
    bool may_be_dead =
        message->queue == LEDGER_STANDARD && delivery->receipts > LEDGER_RECEIPTS_MAX;
    if (delivery->queue == LEDGER_DEAD ? !may_be_dead : delivery->queue != message->queue)
        cluster_violation(cluster, "message %d is in the wrong queue", delivery->message);
    if (gone_us != 0 && gone_us < delivery->asked_us)
        cluster_violation(cluster, "message %d is delivered after it was deleted or moved",
                          delivery->message);
}

/* Replies may arrive in any order, but the receive counts show the order of the deliveries. */
static void check_timeouts(const struct ledger *ledger, struct cluster *cluster,
                           const struct ledger_delivery *delivery)
{
    for (size_t i = 0; i < ledger->delivery_count; i++) {
        const struct ledger_delivery *other = &ledger->deliveries[i];
        if (other->message != delivery->message)
            continue;
        const struct ledger_delivery *first =
            other->receipts < delivery->receipts ? other : delivery;
        const struct ledger_delivery *second = first == other ? delivery : other;
        if (first->receipts == second->receipts)
            cluster_violation(cluster, "two receives have the same receipt of message %d",
                              delivery->message);
        if (second->replied_us + CLOCKS_DIFFER_US < first->hidden_until_us)
            cluster_violation(cluster, "message %d is delivered within its visibility timeout",
                              delivery->message);
    }
}

static void check_group_order(const struct ledger *ledger, struct cluster *cluster,
                              const struct ledger_delivery *delivery)
{
    for (int i = 0; i < delivery->message; i++) {
        const struct ledger_message *earlier = &ledger->messages[i];
        if (earlier->queue == LEDGER_FIFO && earlier->id != 0 &&
            earlier->group == ledger->messages[delivery->message].group && earlier->deletes == 0 &&
            earlier->last_call != delivery->call)
            cluster_violation(cluster, "message %d overtakes message %d of its group",
                              delivery->message, i);
    }
}

size_t ledger_add_delivery(struct ledger *ledger, struct cluster *cluster,
                           struct ledger_delivery delivery)
{
    struct ledger_message *message = &ledger->messages[delivery.message];
    check_place(message, cluster, &delivery);
    check_timeouts(ledger, cluster, &delivery);
    if (delivery.queue == LEDGER_FIFO)
        check_group_order(ledger, cluster, &delivery);
    if (delivery.queue == LEDGER_DEAD)
        note_gone(message, LEDGER_STANDARD, cluster->now_us);
    message->last_call = delivery.call;
    ledger->deliveries =
        mem_realloc(ledger->deliveries, (ledger->delivery_count + 1) * sizeof(delivery));
    ledger->deliveries[ledger->delivery_count] = delivery;
    return ledger->delivery_count++;
}

void ledger_release(struct ledger *ledger, size_t delivery)
{
    ledger->deliveries[delivery].hidden_until_us = 0;
}

/* ---- deletes ---- */

void ledger_begin_delete(struct ledger *ledger, size_t delivery)
{
    ledger->messages[ledger->deliveries[delivery].message].deletes++;
}

/* A late delete also succeeds if the message has moved to the dead-letter queue. */
void ledger_end_delete(struct ledger *ledger, struct cluster *cluster, size_t number,
                       bool has_succeeded)
{
    const struct ledger_delivery *delivery = &ledger->deliveries[number];
    struct ledger_message *message = &ledger->messages[delivery->message];
    bool is_in_time = cluster->now_us + CLOCKS_DIFFER_US < delivery->hidden_until_us;
    if (!has_succeeded && (is_in_time || delivery->queue != LEDGER_FIFO))
        cluster_violation(cluster, "a valid handle does not delete message %d", delivery->message);
    if (has_succeeded)
        note_gone(message, delivery->queue, cluster->now_us);
    else
        message->deletes--;
    if (is_in_time)
        note_gone(message, LEDGER_DEAD, cluster->now_us);
}

void ledger_check_end(const struct ledger *ledger, struct cluster *cluster)
{
    for (int i = 0; i < ledger->message_count; i++) {
        if (!ledger->messages[i].is_refused && ledger->messages[i].deletes == 0)
            cluster_violation(cluster, "message %d is lost", i);
    }
}
