/* A watch is in by_key until its key changes for the first time. Afterwards it remains only in the
 * list of its connection, until the connection removes it. */
#include "data/keyspace/watch.h"

#include "base/util/assert.h"
#include "base/util/hash.h"
#include "base/util/hash_index.h"
#include "base/util/mem.h"
#include "data/value/keyspaces.h"

struct watch {
    struct hash_node by_key; /* removed when the key changes: one notification is enough */
    /* Hashed by key and connection, to find out whether the connection already watches the key. */
    struct hash_node by_owner;
    struct list in_set;    /* link in the list of all watches of the connection */
    struct list held_link; /* table->held */
    struct watch_table *table;
    bool *is_dirty;
    int database;
    bool was_expired;
    bool is_notified;
    /* Valid in table->held: whether the key has changed, and the earlier value of was_expired. */
    bool has_held_change, was_expired_before;
    size_t memory_sum; /* of this watch, and of the earlier ones of its connection */
    size_t key_size;
    uint8_t key[];
};

struct watch_table {
    struct hash_index by_key, by_owner;
    uint64_t hash_seed;
    bool is_holding;
    struct list held; /* the watches whose state has changed while is_holding is true */
};

struct watch_table *watch_table_new(uint64_t hash_seed)
{
    struct watch_table *table = mem_zero(sizeof(*table));
    table->hash_seed = hash_seed;
    list_init(&table->held);
    return table;
}

void watch_table_free(struct watch_table *table)
{
    ASSERT(table == NULL || watch_is_empty(table));
    if (table == NULL)
        return;
    hash_index_fini(&table->by_key);
    hash_index_fini(&table->by_owner);
    mem_free(table);
}

bool watch_is_empty(const struct watch_table *table)
{
    ASSERT(table->by_key.count <= table->by_owner.count);
    return table->by_key.count == 0;
}

static uint64_t hash_key(const struct watch_table *table, int database, struct bytes key)
{
    return hash_bytes(key, table->hash_seed + (uint64_t)database);
}

static bool watch_is_for_key(const struct watch *watch, int database, struct bytes key)
{
    return watch->database == database && bytes_equal(bytes_of(watch->key, watch->key_size), key);
}

void watch_add(struct watch_table *table, struct list *watches, bool *is_dirty, int database,
               struct bytes key, bool was_expired)
{
    ASSERT(is_dirty != NULL && database >= 0);
    uint64_t key_hash = hash_key(table, database, key);
    uint64_t owner_hash = hash_bytes(bytes_of(&is_dirty, sizeof(bool *)), key_hash);
    for (struct hash_node *at = hash_index_find(&table->by_owner, owner_hash); at != NULL;
         at = hash_index_find_next(&table->by_owner, at)) {
        const struct watch *known = CONTAINER_OF(at, struct watch, by_owner);
        if (known->is_dirty == is_dirty && watch_is_for_key(known, database, key))
            return;
    }
    struct watch *watch = mem_alloc(sizeof(*watch) + key.size + 1);
    *watch = (struct watch){.table = table,
                            .is_dirty = is_dirty,
                            .database = database,
                            .was_expired = was_expired,
                            .memory_sum = watch_memory(watches) + mem_size(watch),
                            .key_size = key.size};
    list_init(&watch->held_link);
    if (key.size > 0)
        memcpy(watch->key, key.data, key.size);
    hash_index_add(&table->by_key, &watch->by_key, key_hash);
    hash_index_add(&table->by_owner, &watch->by_owner, owner_hash);
    list_push_back(watches, &watch->in_set);
}

void watch_remove_all(struct list *watches)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, watches) {
        struct watch *watch = CONTAINER_OF(at, struct watch, in_set);
        if (!watch->is_notified)
            hash_index_remove(&watch->table->by_key, &watch->by_key);
        hash_index_remove(&watch->table->by_owner, &watch->by_owner);
        list_remove(&watch->in_set);
        list_remove(&watch->held_link);
        mem_free(watch);
    }
    ASSERT(list_is_empty(watches));
}

size_t watch_memory(const struct list *watches)
{
    return list_is_empty(watches) ? 0
                                  : CONTAINER_OF(watches->prev, struct watch, in_set)->memory_sum;
}

/* To be called before the state of a watch changes, so that the change can be undone. */
static void remember_state(struct watch *watch)
{
    if (!watch->table->is_holding || !list_is_empty(&watch->held_link))
        return;
    watch->has_held_change = false;
    watch->was_expired_before = watch->was_expired;
    list_push_back(&watch->table->held, &watch->held_link);
}

static void notify_connection(struct watch *watch)
{
    remember_state(watch);
    if (watch->table->is_holding)
        watch->has_held_change = true;
    else
        *watch->is_dirty = true;
}

void watch_hold_notifications(struct watch_table *table)
{
    table->is_holding = true;
}

void watch_send_held_notifications(struct watch_table *table)
{
    table->is_holding = false;
    while (!list_is_empty(&table->held)) {
        struct watch *watch = CONTAINER_OF(table->held.next, struct watch, held_link);
        list_remove(&watch->held_link);
        *watch->is_dirty |= watch->has_held_change;
    }
}

void watch_drop_held_notifications(struct watch_table *table)
{
    table->is_holding = false;
    while (!list_is_empty(&table->held)) {
        struct watch *watch = CONTAINER_OF(table->held.next, struct watch, held_link);
        struct bytes key = bytes_of(watch->key, watch->key_size);
        list_remove(&watch->held_link);
        watch->was_expired = watch->was_expired_before;
        if (watch->is_notified)
            hash_index_add(&table->by_key, &watch->by_key, hash_key(table, watch->database, key));
        watch->is_notified = false;
    }
}

void watch_notify_all(struct watch_table *table)
{
    for (struct hash_node *at = NULL; (at = hash_index_next(&table->by_key, at)) != NULL;)
        *CONTAINER_OF(at, struct watch, by_key)->is_dirty = true;
    for (struct list *at = table->held.next; at != &table->held; at = at->next)
        *CONTAINER_OF(at, struct watch, held_link)->is_dirty = true;
}

/* Notifies the connections that watch a key, and removes their watches from by_key. So only the
 * first change of a key costs time, even if a thousand connections watch it. */
static void notify_watches(struct watch_table *table, int database, struct bytes key,
                           bool by_expiry)
{
    ASSERT(database >= 0);
    struct hash_node *after, *at = hash_index_find(&table->by_key, hash_key(table, database, key));
    for (; at != NULL; at = after) {
        struct watch *watch = CONTAINER_OF(at, struct watch, by_key);
        after = hash_index_find_next(&table->by_key, at);
        if (!watch_is_for_key(watch, database, key) || (by_expiry && watch->was_expired))
            continue;
        ASSERT(!watch->is_notified);
        notify_connection(watch);
        watch->is_notified = true;
        hash_index_remove(&table->by_key, at);
    }
}

void watch_notify_key(struct watch_table *table, int database, struct bytes key)
{
    notify_watches(table, database, key, false);
}

void watch_notify_expired_key(struct watch_table *table, int database, struct bytes key)
{
    notify_watches(table, database, key, true);
}

/* Notifies the watches of a database. Unlike in notify_watches, the watches stay in by_key. This is
 * harmless, because a second notification only sets is_dirty again. */
void watch_notify_database(struct watch_table *table, int database,
                           bool (*is_changed)(void *context, struct bytes key, bool *was_expired),
                           void *context)
{
    for (struct hash_node *at = NULL; (at = hash_index_next(&table->by_key, at)) != NULL;) {
        struct watch *watch = CONTAINER_OF(at, struct watch, by_key);
        struct bytes key = bytes_of(watch->key, watch->key_size);
        ASSERT(!watch->is_notified);
        if (watch->database != database && database != EVERY_DATABASE)
            continue;
        remember_state(watch);
        if (is_changed == NULL || is_changed(context, key, &watch->was_expired))
            notify_connection(watch);
    }
}

/* An expired key counts as changed only if it still existed when it was watched. */
bool watch_has_expired_key(struct list *watches,
                           bool (*is_expired)(void *context, int database, struct bytes key),
                           void *context)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, watches) {
        struct watch *watch = CONTAINER_OF(at, struct watch, in_set);
        ASSERT(watch->database >= 0);
        if (!watch->was_expired &&
            is_expired(context, watch->database, bytes_of(watch->key, watch->key_size)))
            return true;
    }
    return false;
}

bool watch_find_unchanged(const struct watch_table *table, int database, struct bytes key,
                          bool (*matches)(void *context, const bool *is_dirty), void *context,
                          bool *was_expired)
{
    struct hash_node *at = hash_index_find(&table->by_key, hash_key(table, database, key));
    for (; at != NULL; at = hash_index_find_next(&table->by_key, at)) {
        const struct watch *watch = CONTAINER_OF(at, struct watch, by_key);
        if (watch_is_for_key(watch, database, key) && matches(context, watch->is_dirty)) {
            *was_expired = watch->was_expired;
            return true;
        }
    }
    return false;
}

void watch_visit_keys(struct list *watches,
                      void (*visit)(void *context, int database, struct bytes key), void *context)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, watches) {
        struct watch *watch = CONTAINER_OF(at, struct watch, in_set);
        ASSERT(watch->database >= 0);
        visit(context, watch->database, bytes_of(watch->key, watch->key_size));
    }
}
