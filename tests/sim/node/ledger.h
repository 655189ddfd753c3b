/* The record of all messages that the messengers (messenger.h) have sent, and its checks:
 *
 *   - A message has one id in all replies, so it is not stored twice (L8).
 *   - A message whose send has failed is never delivered.
 *   - No message is delivered again within its visibility timeout, or after its delete.
 *   - A message is in its queue or in the dead-letter queue, never in both.
 *   - A message of a FIFO group is delivered only after the earlier ones are deleted, or with them.
 *   - When the queues are empty, a consumer has deleted each acknowledged message. */
#pragma once

#include "base/util/bytes.h"

enum { LEDGER_MESSAGES_MAX = 1000, LEDGER_RECEIPTS_MAX = 2 /* maxReceiveCount */ };

/* Dead letters move from the standard queue to the last one. */
enum ledger_queue { LEDGER_STANDARD, LEDGER_FIFO, LEDGER_DEAD, LEDGER_QUEUES };

/* One message in the reply to a receive. */
struct ledger_delivery {
    int message;
    enum ledger_queue queue;
    uint64_t call;     /* identifies the receive */
    uint64_t receipts; /* ApproximateReceiveCount */
    uint64_t asked_us; /* when the attempt that got the reply was sent */
    uint64_t hidden_until_us;
    uint64_t replied_us;
};

struct ledger_message {
    enum ledger_queue queue;
    int group;
    uint64_t id; /* a hash of MessageId; 0: no reply has shown it */
    bool is_refused;
    int deletes; /* those that have succeeded or have no reply yet */
    uint64_t last_call;
    /* Since when it is known to have left each queue; 0: it may be there. */
    uint64_t gone_us[LEDGER_QUEUES];
};

struct ledger {
    struct ledger_message messages[LEDGER_MESSAGES_MAX];
    int message_count;
    struct ledger_delivery *deliveries;
    size_t delivery_count;
};

struct cluster;

void ledger_fini(struct ledger *ledger);

/* Returns the number of a new message. The messages of a group are sent one call after the
 * other. */
int ledger_add_message(struct ledger *ledger, enum ledger_queue queue, int group);
/* Records the id in any reply. An empty id means that the send has failed. */
void ledger_note_id(struct ledger *ledger, struct cluster *cluster, int message, struct bytes id);
/* Returns the number of the delivery, for the following functions. */
size_t ledger_add_delivery(struct ledger *ledger, struct cluster *cluster,
                           struct ledger_delivery delivery);
/* Call before the visibility timeout is set to 0. */
void ledger_release(struct ledger *ledger, size_t delivery);
void ledger_begin_delete(struct ledger *ledger, size_t delivery);
void ledger_end_delete(struct ledger *ledger, struct cluster *cluster, size_t delivery,
                       bool has_succeeded);
/* REQUIRES: all queues are empty, and all calls are answered. */
void ledger_check_end(const struct ledger *ledger, struct cluster *cluster);
