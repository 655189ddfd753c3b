/* How an action or an operation uses the definitions and the indexes of its service in its own
 * shard (data/value/index_rows.h). The keyspace maintains the index rows by itself (L17). Each
 * function that returns false has aborted the call or replied an error; the caller then returns. */
#pragma once

#include "commands/core/call.h"
#include "data/value/index_rows.h"

/* ---- definitions ---- */

/* Returns the newest definitions. The reply waits until they are committed (L1). They do not change
 * while the request runs, except by the request itself. Their bytes are valid until the call is
 * suspended or changes a definition. */
struct definitions service_definitions(struct call *c);

/* Returns whether data of this size fit into DEFINITIONS_SIZE_MAX. The service checks this before
 * a put, and replies its own error. */
bool service_has_room_for_definition(const struct call *c, struct bytes name, size_t size);

/* Only for an order in all shards (service_order_all_shards), which must make the same changes in
 * each. The rows of existing keys do not change: see service_index_key and service_drop_index. */
MUST_USE bool service_put_definition(struct call *c, struct bytes name, struct bytes data);
void service_delete_definition(struct call *c, struct bytes name); /* It need not exist. */

/* The same order may delete all rows of an index, in O(1). No key may get a row in it again. */
void service_drop_index(struct call *c, uint32_t index);

/* ---- indexes ---- */

/* Puts the rows that the key has in this index. An index that is newer than a key is complete when
 * this was done for each such key. REQUIRES: the call may change the key, which need not exist. */
void service_index_key(struct call *c, struct bytes key, uint32_t index);

/* Appends the first rows of the range that this shard has, each as put_sized of its term and of its
 * payload. They show each write that was acknowledged before the request, and only committed ones.
 * Their keys are not locked, and so may have changed when the caller finds them. Unless
 * *is_complete is set, there is at least one row, and more may follow the last one; there may be
 * fewer than rows_max if they are large. Objects that the call has found are invalid afterwards.
 * Other requests may run meanwhile if the request is a single command that only reads, or the order
 * of a background job that has changed nothing yet. A transaction or script that has changed this
 * index gets an error. */
MUST_USE bool service_read_index(struct call *c, const struct index_range *range, struct buf *rows,
                                 bool *is_complete);

/* These functions return the slots of the call's shard. */
uint16_t service_first_slot(const struct call *c);
uint16_t service_last_slot(const struct call *c);

/* Loads those of the keys that are cold and in this shard, in parallel. This only saves time.
 * Objects that the call has found are invalid afterwards, and other requests may run meanwhile, as
 * in service_read_index. */
void service_load_keys(struct call *c, const struct bytes *keys, size_t count);

/* Removes a transient key (struct service_keys) from memory after the call has read it. Objects
 * that the call has found are invalid afterwards. */
void service_release_key(struct call *c, struct bytes key);
