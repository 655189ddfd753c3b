/* Changes the definitions of a service in all shards, and makes them equal again after a recovery.
 *
 * Each change raises the *version* of the definitions, which is a definition itself. So the shards
 * have states of one history, and equal versions have equal definitions. */
#pragma once

#include "commands/service/operation.h"

/* For the row of the service. */
extern const struct service_operation service_define_order;
extern const struct service_operation service_version_query, service_definitions_query;

/* These functions append to a list of changes. Empty data delete the definition. */
void changes_put_named(struct buf *changes, struct bytes name, struct bytes data);
void changes_drop_index(struct buf *changes, uint32_t index);

/* Makes the changes in all shards, and frees the list. After a recovery, it replies an error until
 * service_reconcile has run. REQUIRES: the call runs in the first shard, as an action without a key
 * does. Only that shard has the mark of a recovery, and the version of another one may be old. */
void service_define(struct call *c, struct buf *changes);

/* ---- recoveries ----
 *
 * A recovery (ops/repair/) keeps each shard at another time, or leaves it empty. So the definitions
 * of the shards may differ afterwards (definitions_may_differ). */

struct reconciler {
    /* Appends a key of the service that has this slot. */
    void (*append_key_of_slot)(struct buf *key, uint16_t slot);
    /* Is called for each definition of an older shard that differs from the newest shard. It may
     * append changes, and may replace the content of `newest`. NULL there: the newest shard lacks
     * the definition, and the function must put or delete it. */
    void (*compare)(struct buf *changes, struct bytes name, struct bytes old, struct buf *newest);
    /* Is called when all queries have their answers, and may give orders. May be NULL. */
    void (*prepare)(struct call *c);
};

/* Gives all shards the newest definitions that any of them has. To be called by an order whose key
 * has the slot 0. It may be repeated. */
void service_reconcile(struct call *c, const struct reconciler *reconciler);
