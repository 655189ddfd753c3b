/* S rows: the log entry with the effect of a forwarded request also has a row with the number of
 * the request and its result (L8). S rows are the first rows of an entry. The shard keeps them as
 * receipts (base/codec/receipts.h).
 *
 *   key   := "S" origin:be64 incarnation:be64 number:be64
 *   value := flags:u8 database:le32 report reply */
#pragma once

#include "base/codec/receipts.h"
#include "base/util/assert.h"
#include "base/util/buf.h"
#include "router/forward/report.h"

enum {
    EFFECT_HAS_FAILED = 1, /* the reply is an error */
    /* The reply was too large for the entry, or shows changes of other shards. */
    EFFECT_LACKS_REPLY = RECEIPT_LACKS_REPLY,
    EFFECT_IS_NONE = 4, /* an earlier request of the same client, which has changed nothing */
    /* The request may have caused messages, keyspace events or catalog entries. The leader answers
     * when they have reached the other nodes. An origin that has only the receipt waits for the
     * entry. */
    EFFECT_AWAITS_ENTRY = 8,
    /* In spite of REPORT_FLAG_OWN_ENTRY, the entry may have changes that the request has not made,
     * such as the deletion of a key that it has found expired. */
    EFFECT_SHARES_ENTRY = 16,
    EFFECT_COMMANDS_MAX = 4 << 10, /* maximum bytes of report.commands in a row */
};

struct effect {
    uint64_t origin;      /* id of the node that the client is connected to */
    uint64_t incarnation; /* random number of its process */
    uint64_t number;
    uint8_t flags;
    uint32_t database; /* the selected database after the request */
    struct forward_report report;
    struct bytes reply;
};

/* Sets effect->report, without its positions. Its commands are left out if they exceed `room` or
 * EFFECT_COMMANDS_MAX. */
void effect_set_report(struct effect *effect, struct forward_report report, size_t room);

void effect_append_row(struct buf *rows, const struct effect *effect);

/* Removes the next S row with a result from *rows. Returns false if there is none, or it is
 * invalid. The reply and the report point into the rows. */
MUST_USE bool effect_next_row(struct bytes *rows, struct effect *out);

/* Decodes a receipt, except for out->origin. Returns false if it is invalid. */
MUST_USE bool effect_read_receipt(const struct receipt *receipt, struct effect *out);
