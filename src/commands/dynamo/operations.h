/* What a request does with keys, indexes and definitions, in whichever shard they are
 * (commands/service/operation.h). request.h explains the result false. */
#pragma once

#include "commands/dynamo/request.h"
#include "commands/service/operation.h"

/* For the row of the service; each ends with NULL. */
extern const struct service_operation dynamo_get_query, dynamo_range_query;
extern const struct service_operation dynamo_store_order, dynamo_index_order;

/* ---- keys ---- */

/* Appends the value of a key, or nothing if it is missing. No value is empty. */
MUST_USE bool dynamo_get(struct dynamo_request *r, struct bytes key, struct buf *value);

enum { LARGE_READ_SIZE = 256 << 10, ANY_ITEM_SIZE = 0 };

/* The same for the keys of items, whose values are checked. They are read in parallel. An item with
 * more than small_size_max bytes makes the request a large read (service_begin_large_read). */
MUST_USE bool dynamo_get_items(struct dynamo_request *r, const struct bytes *keys, size_t count,
                               uint32_t small_size_max, struct buf *items);

/* Why a key changes. */
enum change_cause { CAUSE_CLIENT, CAUSE_EXPIRY, CAUSE_TABLE_DELETION };

/* An empty value deletes the key. These functions must follow all queries of the request. */
void dynamo_store_item(struct dynamo_request *r, struct bytes key, struct bytes item,
                       enum change_cause cause);
void dynamo_store_note(struct dynamo_request *r, struct bytes key, struct bytes value,
                       int64_t expire_ms);
void dynamo_index_item(struct dynamo_request *r, struct bytes key, uint32_t index);

/* ---- indexes ---- */

/* Appends an answer of the shard that has this slot, or put_sized of an answer of each shard.
 *
 *   answer := is_complete:u8 last_slot:le16 rows       as service_read_index has them */
MUST_USE bool dynamo_read_range(struct dynamo_request *r, uint16_t slot,
                                const struct index_range *range, struct buf *answer);
MUST_USE bool dynamo_read_range_in_all_shards(struct dynamo_request *r,
                                              const struct index_range *range, struct buf *answers);

/* ---- definitions ----
 *
 * These functions append to a list of changes for service_define. */

/* Empty data delete the definition. */
void changes_put(struct buf *changes, struct definition_name name, struct bytes data);
void changes_put_table(struct buf *changes, const struct dynamo_table *table);
