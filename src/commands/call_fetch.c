/* Fetches the keys of a command from memory before it runs. */
#include "commands/call.h"
#include "keyspace/hot.h"
#include "keyspace/slot.h"

void call_fetch_keys(const struct call *c)
{
    enum { KEYS_MAX = 32 };
    const struct key_spec *spec = &c->command->key_specs[0];
    /* The first key was fetched before (exec/state/prefetch.c). */
    if (spec->begin != KEY_BEGIN_INDEX || spec->find != KEY_FIND_RANGE || spec->last == 0 ||
        c->argc <= spec->begin_index + spec->step || c->keyspace == NULL)
        return;
    struct command_key keys[KEYS_MAX];
    uint64_t orders[KEYS_MAX];
    int count = command_find_keys(c->command, c->argv, c->argc, keys, KEYS_MAX);
    count = count < KEYS_MAX ? count : KEYS_MAX;
    for (int i = 0; i < count; i++) {
        struct bytes key = c->argv[keys[i].position];
        orders[i] = hot_key_order(c->hot, slot_of_key(key), key);
        table_prefetch(&c->keyspace->table, orders[i]);
    }
    for (int i = 0; i < count; i++)
        table_prefetch_object(&c->keyspace->table, orders[i]);
}
