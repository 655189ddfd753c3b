/* The slots and locks of the keys of all services (data/value/registry.h). `keyspace` is the number
 * of the keyspace of a service. */
#pragma once

#include "base/codec/slot.h"
#include "data/value/index_rows.h"

/* Returns the part of the key that names its lock (struct service_keys). */
struct bytes service_subject_of_key(int keyspace, struct bytes key);

/* Returns 0 for all keys unless the rules spread the services. */
uint16_t service_slot_of_key(const struct slot_rules *rules, int keyspace, struct bytes key);

bool service_is_key_transient(int keyspace, struct bytes key);

const char *service_unit_name(int keyspace);
bool service_is_key_unit(int keyspace, struct bytes key);

bool service_is_key_owned(int keyspace, struct bytes key);
bool service_next_owned_key(int keyspace, struct bytes key, struct bytes string, uint64_t *position,
                            struct buf *owned, uint64_t *size);

/* Returns NULL if the keyspace has no indexes. It may also be a database, or that of the tokens. */
index_rows_fn *service_index_rows(int keyspace);
