/* Functions with which commands find and change keys. They maintain the gate of the reply and the
 * versions for WATCH, delete expired keys, and cache lookups. See call.h. */
#include "commands/core/call.h"

#include "commands/core/call_run.h"
#include "data/keyspace/cache_held.h"
#include "data/keyspace/cache_pages.h"
#include "data/keyspace/cache_relocation.h"
#include "data/keyspace/catalog.h"
#include "data/keyspace/change_cost.h"
#include "data/paged/chunks.h"
#include "data/registry/types.h"

enum {
    /* Maximum number of attempts to read a cold key, because a disk error may be temporary. */
    READS_MAX = 5,
};

/* ---- looking up keys ---- */

/* Makes the reply wait until the log entry with this index is applied. */
static void make_reply_wait_for(struct call *c, uint64_t index)
{
    if (index > c->shard.gate)
        c->shard.gate = index;
}

void call_wait_for_all_changes(struct call *c)
{
    make_reply_wait_for(c, cache_last_change_index(c->shard.cache));
}

void call_use_database(struct call *c, int database)
{
    ASSERT(database >= 0 && database < DATABASE_MAX);
    c->database = database;
    c->shard.keyspace = c->shard.cache == NULL ? NULL : call_choose_keyspace(c, c->shard.cache);
    call_clear_lookups(c); /* the same argument names another key in the new database */
}

/* Returns true if the key is an argument of the command. Only lookups of arguments are cached.
 * Cached keys are compared by address, and the buffer of a key that the command has composed may
 * contain another key later. */
static bool is_argument(const struct call *c, struct bytes key)
{
    for (int i = 1; i < c->argc && i <= CALL_REMEMBERED_ARGUMENTS; i++) {
        if (c->argv[i].data == key.data && c->argv[i].size == key.size)
            return true;
    }
    return false;
}

static void remember_lookup(struct call *c, struct bytes key, uint64_t order, bool has_value,
                            struct object *object)
{
    if (c->lookups.count == CALL_FOUND_MAX || !is_argument(c, key))
        return;
    c->lookups.found[c->lookups.count++] =
        (struct call_found){.key = key, .order = order, .has_value = has_value, .object = object};
}

static struct call_found *find_cached_lookup(struct call *c, struct bytes key, bool needs_value)
{
    for (int i = 0; i < c->lookups.count; i++) {
        struct call_found *found = &c->lookups.found[i];
        bool is_same = found->key.data == key.data && found->key.size == key.size;
        if (is_same && (found->has_value || !needs_value))
            return found;
    }
    return NULL;
}

static bool is_expired(const struct call *c, const struct object *object)
{
    return object_is_expired(object, c->expired_ms);
}

/* Returns whether only the commands of an upstream may delete expired keys and fields. */
static bool follows_upstream(const struct call *c)
{
    return catalog_upstream_mode(c->shard.cache->catalog) != UPSTREAM_OFF;
}

/* Deletes the key if it has expired, and returns its object or NULL. The deletion is a change of
 * this run, so the reply waits until it is committed. While CLIENT PAUSE, an upstream or a shared
 * lock forbids deletions, a read-only command treats the key as missing instead. */
static struct object *delete_if_expired(struct call *c, struct object *object)
{
    if (object == NULL || !object_is_present(object) || !is_expired(c, object))
        return object;
    if ((c->env->keeps_expired && (c->command->flags & CMD_WRITE) == 0) || follows_upstream(c) ||
        cache_keeps_expired(c->shard.cache)) {
        make_reply_wait_for(c,
                            cache_object_change_index(c->shard.cache, c->shard.keyspace, object));
        return NULL;
    }
    struct bytes key = object_key(object);
    c->env->notify(c, 'x', "expired", key);
    c->counts.expired_keys += !keyspace_is_internal(c->shard.keyspace);
    uint64_t order = object->order;
    uint8_t name[256];
    size_t name_size = key.size;
    struct buf long_name = {0};
    const uint8_t *name_data = name;
    if (name_size <= sizeof(name)) {
        memcpy(name, key.data, name_size);
    } else {
        buf_append(&long_name, key);
        name_data = long_name.data;
    }
    cache_delete_expired_key(c->shard.cache, c->shard.keyspace, object);
    (void)cache_take_change_cost(c->shard.cache); /* A request must not fail by an expiry. */
    object = table_find(&c->shard.keyspace->table, order, bytes_of(name_data, name_size));
    buf_free(&long_name);
    call_clear_lookups(c);
    return object;
}

static bool has_expired_elements(const struct call *c, const struct object *object)
{
    return object->encoding == ENCODING_VALUE && object->state == OBJECT_LOADED &&
           value_has_expired_elements(object_tail_pointer(object), c->expired_ms);
}

/* Deletes the expired elements of a value before a command uses it. Returns the object, which may
 * have moved. Returns NULL if `object` is NULL. */
static struct object *delete_expired_elements(struct call *c, struct object *object)
{
    while (object != NULL && has_expired_elements(c, object) && !follows_upstream(c) &&
           !c->is_aborted) {
        if (cache_keeps_expired(c->shard.cache)) {
            cache_note_needed_change(c->shard.cache);
            c->is_aborted = true;
            return NULL;
        }
        struct bytes key = object_key(object);
        c->env->notify(c, 'h', "hexpired", key);
        uint64_t order = object->order;
        struct buf name = {0};
        buf_append(&name, key);
        uint32_t count =
            cache_expire_elements(c->shard.cache, c->shard.keyspace, object, c->now_ms);
        (void)cache_take_change_cost(c->shard.cache); /* as for an expired key */
        c->counts.expired_subkeys += keyspace_is_internal(c->shard.keyspace) ? 0 : count;
        c->changes += c->is_aborted; /* A page fault has failed, so the task must be undone. */
        object = table_find(&c->shard.keyspace->table, order, buf_bytes(&name));
        if (object == NULL || !object_is_present(object))
            c->env->notify(c, 'g', "del", buf_bytes(&name));
        buf_free(&name);
        call_clear_lookups(c);
    }
    return object;
}

/* Hides expired data from a command on a replica. Returns NULL if the key has expired, and
 * otherwise the object without its expired fields. The rows remain, because only the leader may
 * delete them (L10). The fields of a paged value are only hidden with uses_pages. */
static struct object *hide_expired(struct call *c, struct object *object, bool uses_pages)
{
    if (object == NULL || !object_is_present(object))
        return object;
    if (is_expired(c, object))
        return NULL;
    if (object->state != OBJECT_LOADED || object->encoding != ENCODING_VALUE)
        return object;
    bool may_hide = !object_is_paged(object) || uses_pages;
    if (may_hide && value_has_expired_elements(object_tail_pointer(object), c->now_ms))
        cache_hide_expired_elements(c->shard.cache, c->shard.keyspace, object, c->now_ms);
    return value_must_be_deleted(object_tail_pointer(object)) ? NULL : object;
}

static bool takes_string_parts(const struct call *c)
{
    return (c->command->runs & RUN_PARTS) != 0;
}

/* The commands of an upstream must not fail, so they load a string of any size. */
static bool is_string_too_long(const struct call *c, const struct object *object)
{
    return cache_is_string_too_long(c->shard.cache, c->shard.keyspace, object) &&
           !call_is_from_upstream(c);
}

/* Returns whether the object is the head of a string that is not loaded for this command. */
static bool stays_on_disk(const struct call *c, const struct object *object)
{
    return takes_string_parts(c) ? cache_may_page_string(c->shard.cache, c->shard.keyspace, object)
                                 : is_string_too_long(c, object);
}

static bool counts_as_use(const struct call *c)
{
    return !c->keeps_access && (c->command->runs & RUN_NO_TOUCH) == 0 &&
           (!c->shard.cache->policy.ignores_reads || (c->command->flags & CMD_WRITE) != 0);
}

/* Finds the object of a key in memory and updates its access time. Returns false if the key is
 * cold. */
static bool find_in_memory(struct call *c, struct bytes key, bool needs_value, uint64_t order,
                           struct object **object)
{
    enum cache_need need = needs_value ? CACHE_VALUE : CACHE_HEAD;
    enum cache_found found =
        cache_find(c->shard.cache, c->shard.keyspace, order, key, need, object);
    /* A transaction has changed a key that this command has not declared, or the other way round.
     * Such a key is as unavailable as one of another shard. */
    if (*object != NULL && (*object)->is_unapplied &&
        !cache_may_use_unapplied_object(c->shard.cache, *object)) {
        c->is_aborted = c->wrong_shard = true;
        *object = NULL;
        return true;
    }
    if (*object != NULL && counts_as_use(c))
        cache_touch_object(c->shard.cache, *object, c->random ^ order << 16);
    return found != CACHE_COLD || (*object != NULL && stays_on_disk(c, *object));
}

bool call_find_in_memory(struct call *c, struct bytes key, bool needs_value, uint64_t *order,
                         struct object **object)
{
    struct call_found *known = find_cached_lookup(c, key, needs_value);
    if (known != NULL) {
        *order = known->order;
        *object = known->object;
        return true;
    }
    /* An empty key that a command has composed has no address, like a missing hashed_key. */
    bool is_hashed = key.data != NULL && c->lookups.hashed_key.data == key.data &&
                     c->lookups.hashed_key.size == key.size;
    *order =
        is_hashed
            ? c->lookups.hashed_order
            : cache_key_order(c->shard.cache,
                              keyspace_slot_of_key(c->shard.cache, c->shard.keyspace, key), key);
    if (!find_in_memory(c, key, needs_value, *order, object))
        return false;
    *object = c->is_replica ? hide_expired(c, *object, false) : delete_if_expired(c, *object);
    if (*object != NULL && !c->is_replica && has_expired_elements(c, *object) &&
        !object_is_paged(*object))
        *object = delete_expired_elements(c, *object);
    remember_lookup(c, key, *order, needs_value, *object);
    return true;
}

/* Returns true if the key belongs to this shard, and otherwise aborts the task. The router has
 * checked only the keys that the command declares. A script could use other keys and create a key
 * in the wrong shard, where no later request would find it. */
static bool check_key_is_in_shard(struct call *c, uint64_t order)
{
    uint64_t slot = order >> 48;
    if (slot >= c->shard.cache->first_slot && slot <= c->shard.cache->last_slot)
        return true;
    c->is_aborted = c->wrong_shard = true;
    return false;
}

/* Expired elements change the count of a value, and may delete its key. So a command that uses only
 * the head removes them too. A write does so only if this is cheap and it can still start again,
 * because DEL and SET must succeed however many elements have expired. */
static bool expires_elements_for_head(const struct call *c, const struct object *object)
{
    enum { CHEAP_COUNT_MAX = 1024 };
    const struct value *value = object_tail_pointer(object);
    if (command_is_service(c->command) || (c->changes > 0 && c->env->context == NULL))
        return false;
    return (c->command->flags & CMD_WRITE) == 0 || value->count <= CHEAP_COUNT_MAX;
}

/* Prepares a paged value for the command. A page fault inside an edit must suspend the command, so
 * a command that may edit the value needs a fiber. It has changed nothing yet, because this lookup
 * could still have ended with WRONGTYPE. */
static struct object *use_paged_value(struct call *c, struct object *object, bool needs_value)
{
    struct object_cache *cache = c->shard.cache;
    call_begin_page_use(c, cache);
    cache_offer_for_conversion(cache, c->shard.keyspace, object);
    bool has_expired = value_has_expired_elements(object_tail_pointer(object), c->expired_ms);
    if (!needs_value && !(has_expired && expires_elements_for_head(c, object)))
        return object;
    bool may_edit = has_expired || (c->command->flags & CMD_WRITE) != 0;
    if (may_edit && c->env->context == NULL && !cache->is_scratch) {
        ASSERT(c->changes == 0);
        call_fail_pages(c, CALL_PAGES_NEED_FIBER);
    } else if (has_expired) {
        call_clear_lookups(c);
        object = c->is_replica ? hide_expired(c, object, true) : delete_expired_elements(c, object);
    }
    return c->is_aborted ? NULL : object;
}

/* A transaction over several shards must know how long its view of the keys is valid
 * (exec/coordinator/clock.c). Services and upstreams do not use the time of the transaction. */
static void note_expiry(const struct call *c, const struct object *object)
{
    if (!cache_is_holding(c->shard.cache) || object == NULL || !object_is_present(object) ||
        command_is_service(c->command) || call_is_from_upstream(c))
        return;
    int64_t expire_ms = cache_earliest_expiry_ms(object);
    if (expire_ms > c->expired_ms)
        cache_note_expiry(c->shard.cache, expire_ms);
}

/* Looks up a key, and loads it first if it is cold. Returns its object, which may be that of a
 * deleted key (OBJECT_ABSENT). Returns NULL if there is no such key or the task was aborted. */
static struct object *find_object(struct call *c, struct bytes key, bool needs_value,
                                  uint64_t *order)
{
    struct object *object;
    int failures = 0;
    if (c->is_aborted)
        return NULL;
    while (!call_find_in_memory(c, key, needs_value, order, &object)) {
        call_clear_lookups(c);
        bool is_read = c->env->load_cold_key(c, *order, key, needs_value);
        c->is_aborted |= !is_read && ++failures == READS_MAX;
        if (c->is_aborted)
            return NULL;
    }
    if (!check_key_is_in_shard(c, *order))
        return NULL;
    if (object != NULL && object_is_paged(object))
        object = use_paged_value(c, object, needs_value);
    note_expiry(c, object);
    make_reply_wait_for(c, cache_object_change_index(c->shard.cache, c->shard.keyspace, object));
    return object;
}

static void count_result(struct call *c, bool exists)
{
    if (c->is_aborted || command_is_service(c->command))
        return;
    c->counts.hits += exists;
    c->counts.misses += !exists;
}

static void count_lookup(struct call *c, bool exists, struct bytes key)
{
    count_result(c, exists);
    if (!exists && !c->is_aborted && c->miss_count++ >= c->sent_miss_count)
        call_notify(c, 'm', "keymiss", key);
}

/* Returns true if a writing command has keys that it only reads, such as the source of COPY. Their
 * lookups count in keyspace_hits. Such a command looks for its target only with call_find_head. For
 * keys that are both read and changed (GETDEL), commands call call_count_read. */
static bool has_sources(const struct command *command)
{
    for (int i = 0; i < COMMAND_KEY_SPECS_MAX; i++) {
        const struct key_spec *spec = &command->key_specs[i];
        if (spec->begin == KEY_BEGIN_NONE)
            break;
        if ((spec->flags & KEY_RO) != 0)
            return true;
    }
    return false;
}

static struct object *find_existing_object(struct call *c, struct bytes key, bool needs_value)
{
    uint64_t order;
    struct object *object = find_object(c, key, needs_value, &order);
    return object != NULL && object_is_present(object) ? object : NULL;
}

static struct object *find_object_and_count_lookup(struct call *c, struct bytes key,
                                                   bool needs_value)
{
    struct object *object = find_existing_object(c, key, needs_value);
    if ((c->command->flags & CMD_READONLY) != 0 || has_sources(c->command))
        count_lookup(c, object != NULL, key);
    return object;
}

uint64_t call_count_elements(struct call *c, struct bytes key)
{
    const struct object *object = find_existing_object(c, key, true);
    if (object == NULL || object->type == TYPE_STRING)
        return 0;
    return ((const struct value *)object_tail_pointer(object))->count;
}

void call_count_read(struct call *c, bool exists)
{
    if ((c->command->flags & CMD_READONLY) == 0)
        count_lookup(c, exists, c->argv[1]);
}

struct object *call_find_without_event(struct call *c, struct bytes key)
{
    struct object *object =
        find_existing_object(c, key, call_needs_values(c->command, c->argv, c->argc));
    count_result(c, object != NULL);
    return object;
}

/* Prepares the head of a string for a command that needs its bytes. */
static struct object *use_long_string(struct call *c, struct object *object)
{
    if (!takes_string_parts(c)) {
        call_fail_pages(c, CALL_PAGES_TOO_MANY);
        return NULL;
    }
    call_begin_page_use(c, c->shard.cache);
    cache_page_string(c->shard.cache, c->shard.keyspace, object);
    return object;
}

static struct object *use_bytes(struct call *c, struct object *object)
{
    return object != NULL && object->state == OBJECT_HEAD ? use_long_string(c, object) : object;
}

struct object *call_find(struct call *c, struct bytes key)
{
    bool needs_value = call_needs_values(c->command, c->argv, c->argc);
    struct object *object = find_object_and_count_lookup(c, key, needs_value);
    return needs_value ? use_bytes(c, object) : object;
}

struct object *call_find_again(struct call *c, struct bytes key)
{
    return use_bytes(c, call_peek(c, key));
}

struct object *call_peek(struct call *c, struct bytes key)
{
    return find_existing_object(c, key, true);
}

struct object *call_find_head(struct call *c, struct bytes key)
{
    struct object *object = find_existing_object(c, key, false);
    if ((c->command->flags & CMD_READONLY) != 0)
        count_lookup(c, object != NULL, key);
    return object;
}

bool call_find_string(struct call *c, struct bytes key, struct object **object)
{
    *object = call_find(c, key);
    if (*object == NULL || (*object)->type == TYPE_STRING)
        return true;
    call_error_wrong_type(c);
    return false;
}

/* A fault after a change must suspend the command. */
bool call_expect_string_writes(struct call *c, const struct object *string)
{
    if (string != NULL && string->state == OBJECT_HEAD && c->env->context == NULL)
        call_fail_pages(c, CALL_PAGES_NEED_FIBER);
    return !c->is_aborted && call_expect_repeated_arguments(c, (uint64_t)c->argc);
}

bool call_find_value(struct call *c, struct bytes key, enum object_type type,
                     const struct value **value)
{
    const struct object *object =
        find_object_and_count_lookup(c, key, call_needs_values(c->command, c->argv, c->argc));
    *value = NULL;
    if (object == NULL)
        return true;
    if (object->type == (uint8_t)type) {
        *value = object_tail_pointer(object);
        return true;
    }
    call_error_wrong_type(c);
    return false;
}

/* ---- changing keys ---- */

/* Also the delete of an element needs disk space, because it is a row with the name. Both the cost
 * and the open entry give an upper bound for the bytes of the rows of this request. */
static bool exceeds_disk_room(const struct call *c)
{
    size_t max = c->env->change_size_max;
    return max != 0 && c->shard.cache->open_size > max && c->budget.used > max;
}

/* The command continues, because it may be in the middle of its changes. call_run fails it. */
static void charge_change(struct call *c)
{
    uint64_t cost = cache_take_change_cost(c->shard.cache);
    c->budget.used += c->shard.cache->is_scratch ? 0 : cost;
    if (c->env->change_size_max != 0)
        c->env->turn_cost += cost;
    if (c->env->context == NULL)
        return;
    c->budget.lacks_disk_room = exceeds_disk_room(c);
    c->budget.is_exceeded |= c->budget.lacks_disk_room || call_memory_left(c) == 0;
}

/* Called after each change of a key. Clears the cache of lookups, counts the change, and makes the
 * reply wait for the open entry. */
static void finish_change(struct call *c)
{
    ASSERT(!c->is_replica);
    call_clear_lookups(c);
    c->changes++;
    charge_change(c);
    make_reply_wait_for(c, c->shard.cache->open_index);
}

/* Returns true if an expiry is in the past, so that the key must be deleted. */
static bool is_expiry_past(const struct call *c, int64_t expire_ms)
{
    return expire_ms != CALL_NO_EXPIRE && expire_ms <= c->expired_ms;
}

static void note_types(struct call *c, const struct object *old, uint8_t new_type)
{
    c->old_type = old != NULL && object_is_present(old) ? old->type : (uint8_t)TYPE_NONE;
    c->new_type = new_type;
}

void call_notify_overwrite(struct call *c, struct bytes key)
{
    if (c->old_type == TYPE_NONE)
        return;
    call_notify(c, 'o', "overwritten", key);
    if (c->old_type != c->new_type)
        call_notify(c, 'c', "type_changed", key);
}

void call_set_string(struct call *c, struct bytes key, struct bytes value, int64_t expire_ms)
{
    ASSERT(expire_ms >= CALL_KEEP_EXPIRE);
    uint64_t order;
    struct object *object = find_object(c, key, false, &order);
    bool is_present = object != NULL && object_is_present(object);
    if (c->is_aborted)
        return;
    if (expire_ms == CALL_KEEP_EXPIRE)
        expire_ms = is_present ? object_expire_ms(object) : CALL_NO_EXPIRE;
    if (is_expiry_past(c, expire_ms)) {
        (void)call_delete(c, key);
        c->old_type = TYPE_NONE;
        return;
    }
    note_types(c, object, TYPE_STRING);
    object =
        cache_set_string(c->shard.cache, c->shard.keyspace, order, key, object, value, expire_ms);
    note_expiry(c, object);
    finish_change(c);
    if (!is_present)
        call_notify(c, 'n', "new", key);
}

void call_write_string(struct call *c, struct bytes key, size_t offset, struct bytes bytes)
{
    uint64_t order;
    struct object *object = use_bytes(c, find_object(c, key, true, &order));
    if (c->is_aborted || c->budget.is_exceeded) /* A command may write thousands of parts. */
        return;
    ASSERT(object != NULL && object_is_present(object));
    if (object->state == OBJECT_HEAD &&
        !chunks_prepare_write(cache_paged_of(object), offset, bytes.size))
        return;
    (void)cache_write_string(c->shard.cache, c->shard.keyspace, object, offset, bytes);
    finish_change(c);
}

void call_set_int(struct call *c, struct bytes key, int64_t value)
{
    uint64_t order;
    struct object *object = find_object(c, key, true, &order);
    if (c->is_aborted)
        return;
    ASSERT(object != NULL && object_is_present(object));
    (void)cache_set_int(c->shard.cache, c->shard.keyspace, object, value);
    finish_change(c);
}

static void limit_descriptions(const struct call *c)
{
    if (cache_has_change_stream(c->shard.cache))
        cache_limit_descriptions(c->shard.cache, c->env->limits.request_memory_max);
}

static bool describes_stored_names(const struct call *c, const struct object *object)
{
    if (!cache_has_change_stream(c->shard.cache) || object == NULL || !object_is_present(object))
        return false;
    const struct type *type = type_of(object->type);
    return type->has_named_parts != NULL && type->has_named_parts(object_tail_pointer(object));
}

bool call_edit_begin(struct call *c, struct bytes key, enum object_type type, struct edit *edit)
{
    uint64_t order;
    struct object *object = find_object(c, key, true, &order);
    if (c->is_aborted)
        return false;
    if (object != NULL && object_is_present(object) && object->type != (uint8_t)type) {
        call_error_wrong_type(c);
        return false;
    }
    if (!call_check_edit_size(c) ||
        (describes_stored_names(c, object) && !call_expect_repeated_names(c)))
        return false;
    limit_descriptions(c);
    cache_edit_begin(c->shard.cache, c->shard.keyspace, order, key, object, type, edit);
    return true;
}

void call_edit_end(struct call *c, struct bytes key, struct edit *edit, bool has_changed)
{
    struct object *object = edit->object;
    bool existed = object != NULL;
    if (cache_has_page_failure(c->shard.cache))
        has_changed = existed; /* The task must be undone. */
    if (!existed)
        object =
            table_find(&c->shard.keyspace->table, edit->order, key); /* a deleted key, or NULL */
    if (has_changed && c->env->change_size_max != 0 && c->env->context != NULL &&
        (c->command->runs & RUN_MAKES_ROOM) != 0 &&
        cache_edit_needs_rewrite(c->shard.cache, edit, c->env->change_size_max))
        object = cache_edit_end_with_rewrite(c->shard.cache, c->shard.keyspace, key, edit);
    else
        object = cache_edit_end(c->shard.cache, c->shard.keyspace, edit->order, key, object, edit,
                                has_changed);
    /* A key that did not exist before and does not exist now has no rows, so nothing has
     * changed. */
    bool exists = object != NULL && object_is_present(object);
    if (!has_changed || (!existed && !exists)) {
        call_clear_lookups(c);
        return;
    }
    note_expiry(c, object);
    finish_change(c);
    if (existed && object == NULL)
        call_notify(c, 'g', "del", key);
    if (!existed)
        call_notify(c, 'n', "new", key);
}

void call_set_value(struct call *c, struct bytes key, struct value *value, int64_t expire_ms)
{
    ASSERT(!value_must_be_deleted(value) && value->object_id == 0);
    uint64_t order;
    struct object *object = find_object(c, key, false, &order);
    bool is_present = object != NULL && object_is_present(object);
    if (expire_ms == CALL_KEEP_EXPIRE)
        expire_ms = is_present ? object_expire_ms(object) : CALL_NO_EXPIRE;
    if (c->is_aborted || is_expiry_past(c, expire_ms)) {
        value_free(value);
        (void)call_delete(c, key);
        c->old_type = TYPE_NONE;
        return;
    }
    note_types(c, object, value->type);
    limit_descriptions(c);
    object =
        cache_set_value(c->shard.cache, c->shard.keyspace, order, key, object, value, expire_ms);
    note_expiry(c, object);
    finish_change(c);
    if (!is_present)
        call_notify(c, 'n', "new", key);
}

bool call_delete(struct call *c, struct bytes key)
{
    uint64_t order;
    struct object *object = find_object(c, key, false, &order);
    if (c->is_aborted || object == NULL || !object_is_present(object))
        return false;
    cache_delete_key(c->shard.cache, c->shard.keyspace, object);
    finish_change(c);
    return true;
}

void call_set_expire(struct call *c, struct bytes key, int64_t expire_ms)
{
    ASSERT(expire_ms >= 0);
    uint64_t order;
    struct object *object = find_object(c, key, false, &order);
    if (c->is_aborted)
        return;
    ASSERT(object != NULL && object_is_present(object));
    if (is_expiry_past(c, expire_ms))
        cache_delete_key(c->shard.cache, c->shard.keyspace, object);
    else
        note_expiry(c, cache_set_expire(c->shard.cache, c->shard.keyspace, object, expire_ms));
    finish_change(c);
}

void call_rename(struct call *c, struct bytes from, struct bytes to)
{
    ASSERT(!bytes_equal(from, to));
    uint64_t from_order, to_order;
    note_types(c, find_object(c, to, false, &to_order), TYPE_NONE);
    (void)call_delete(c, to);
    /* `from` must be looked up first. Looking up `to` may suspend the task to load a cold key.
     * Meanwhile the object of a deleted key may be freed, but not the object of an existing key. */
    struct object *from_object = find_object(c, from, false, &from_order);
    struct object *to_object = find_object(c, to, false, &to_order);
    if (c->is_aborted)
        return;
    ASSERT(from_object != NULL && object_is_present(from_object) && from_object != to_object);
    c->new_type = from_object->type;
    cache_rename_key(c->shard.cache, c->shard.keyspace, from_object, to_order, to, to_object);
    finish_change(c);
    call_notify(c, 'n', "new", to);
}

bool call_take_value(struct call *c, struct bytes key, struct buf *head, struct buf *rows)
{
    uint64_t order;
    struct object *object = find_object(c, key, false, &order);
    if (c->is_aborted || object == NULL || !object_is_present(object))
        return false;
    cache_take_value(c->shard.cache, c->shard.keyspace, object, head, rows);
    finish_change(c);
    return true;
}

bool call_adopt_value(struct call *c, struct bytes key, struct bytes from, const struct head *head)
{
    struct cache_target target = {.keyspace = c->shard.keyspace, .key = key};
    target.object = find_object(c, key, false, &target.order);
    if (c->is_aborted || !cache_adopt_value(c->shard.cache, target, from, head))
        return false;
    finish_change(c);
    return true;
}

void call_note_change(struct call *c)
{
    finish_change(c);
}

void call_note_catalog_changes(struct call *c, size_t size)
{
    c->shard.cache->open_size += size;
    finish_change(c);
}

static bool put_catalog_entry(struct call *c, int kind, struct bytes name, struct bytes data)
{
    ASSERT((c->command->runs & RUN_CHANGES_CATALOG) != 0 && c->shard.cache->is_open);
    if (name.size > CATALOG_NAME_MAX) {
        call_error(c, "ERR the name is longer than %d bytes", CATALOG_NAME_MAX);
        return false;
    }
    if (!call_check_entry_size(c, name.size + data.size))
        return false;
    catalog_put(c->shard.cache->catalog, c->shard.cache->open_index, (enum catalog_kind)kind, name,
                data);
    call_note_catalog_changes(c, name.size + data.size);
    return true;
}

bool call_put_catalog_entry(struct call *c, int kind, struct bytes name, struct bytes data)
{
    ASSERT(kind != CATALOG_LIBRARY);
    return put_catalog_entry(c, kind, name, data);
}

bool call_put_library(struct call *c, struct bytes name, struct bytes data, struct bytes code)
{
    if (!put_catalog_entry(c, CATALOG_LIBRARY, name, data))
        return false;
    cache_describe_loaded_library(c->shard.cache, code);
    return true;
}

void call_delete_catalog_entry(struct call *c, int kind, struct bytes name)
{
    ASSERT((c->command->runs & RUN_CHANGES_CATALOG) != 0 && c->shard.cache->is_open);
    if (kind == CATALOG_LIBRARY)
        cache_describe_deleted_library(c->shard.cache, name);
    catalog_delete(c->shard.cache->catalog, c->shard.cache->open_index, (enum catalog_kind)kind,
                   name);
    call_note_catalog_changes(c, name.size);
}

bool call_permits_key(const struct call *c, const struct command *action, struct bytes name,
                      uint32_t key_flags)
{
    ASSERT(command_is_service(action) && !c->has_moved);
    return c->env->permits_key(c, action, name, key_flags);
}

bool call_check_further_key(struct call *c, struct bytes key)
{
    ASSERT(!c->has_moved); /* The locks belong to the event loop. */
    if (!c->is_aborted && !c->env->may_use_further_key(c, key))
        c->is_aborted = c->wrong_shard = true;
    return !c->is_aborted;
}

bool call_check_all_shards(struct call *c, bool changes)
{
    ASSERT(command_is_service(c->command) && !c->has_moved);
    call_clear_lookups(c);
    if (!c->is_aborted && !c->env->may_use_all_shards(c, changes))
        c->is_aborted = c->wrong_shard = true;
    return !c->is_aborted;
}

void call_count(struct call *c, enum command_counter counter)
{
    c->counts.of_commands[counter] += !c->is_aborted;
}

/* Commands report their events without checking whether the change was made. */
void call_notify(struct call *c, char event_class, const char *event, struct bytes key)
{
    if (!c->is_aborted)
        c->env->notify(c, event_class, event, key);
}
