/* Fetches keys from memory before their requests are executed (server/resp/parse.h). */
#include "exec/state/state.h"
#include "keyspace/slot.h"
#include "placement/router.h"

/* Returns NULL while a helper thread uses the table. */
static const struct table *find_table(const struct exec *exec, int database, uint64_t order)
{
    ASSERT(database >= 0 && database < HOT_DATABASES);
    uint32_t shard = router_shard_of_slot(exec->shard_count, (uint16_t)(order >> 48));
    const struct hot *hot = exec->shards[shard].hot;
    return hot == NULL ? NULL : &hot->databases[database]->table;
}

void exec_prefetch_table(const struct exec *exec, int database, struct bytes key,
                         struct exec_hashed_key *hashed)
{
    hashed->order = key_order(exec->hash_seed, slot_of_key(key), key);
    hashed->key = key;
    const struct table *table = find_table(exec, database, hashed->order);
    if (table != NULL)
        table_prefetch(table, hashed->order);
}

void exec_prefetch_object(const struct exec *exec, int database,
                          const struct exec_hashed_key *hashed)
{
    ASSERT(hashed->key.data != NULL);
    const struct table *table = find_table(exec, database, hashed->order);
    if (table != NULL)
        table_prefetch_object(table, hashed->order);
}
