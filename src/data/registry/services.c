#include "data/registry/services.h"

#include "base/util/assert.h"
#include "data/value/keyspaces.h"

#define DECLARATION(keyspace, keys, service) extern const struct service_keys keys;
#define ENTRY(keyspace, keys, service)       [SERVICE_INDEX(keyspace)] = &(keys),

DATA_SERVICES(DECLARATION)

static const struct service_keys *keys_of(int keyspace)
{
    static const struct service_keys *const KEYS[SERVICE_COUNT] = {DATA_SERVICES(ENTRY)};
    ASSERT(keyspace_is_of_service(keyspace) && keyspace < KEYSPACE_MAX);
    return KEYS[SERVICE_INDEX(keyspace)];
}

struct bytes service_subject_of_key(int keyspace, struct bytes key)
{
    return keys_of(keyspace)->subject_of_key(key);
}

uint16_t service_slot_of_key(const struct slot_rules *rules, int keyspace, struct bytes key)
{
    const struct service_keys *keys = keys_of(keyspace);
    return slot_spreads_services(rules) ? keys->slot_of_subject(keys->subject_of_key(key)) : 0;
}

bool service_is_key_transient(int keyspace, struct bytes key)
{
    const struct service_keys *keys = keys_of(keyspace);
    return keys->is_transient != NULL && keys->is_transient(key);
}

const char *service_unit_name(int keyspace)
{
    return keys_of(keyspace)->unit_name;
}

bool service_is_key_unit(int keyspace, struct bytes key)
{
    return keys_of(keyspace)->is_unit(key);
}

bool service_is_key_owned(int keyspace, struct bytes key)
{
    const struct service_keys *keys = keys_of(keyspace);
    return keys->is_owned != NULL && keys->is_owned(key);
}

bool service_next_owned_key(int keyspace, struct bytes key, struct bytes string, uint64_t *position,
                            struct buf *owned, uint64_t *size)
{
    const struct service_keys *keys = keys_of(keyspace);
    return keys->next_owned_key != NULL && keys->next_owned_key(key, string, position, owned, size);
}

index_rows_fn *service_index_rows(int keyspace)
{
    return keyspace_is_of_service(keyspace) ? keys_of(keyspace)->index_rows : NULL;
}
