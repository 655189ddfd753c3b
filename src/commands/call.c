/* Functions with which commands find and change keys. They maintain the gate of the reply and the
 * versions for WATCH, delete expired keys, and cache lookups. See call.h. */
#include "commands/call.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/number.h"
#include "keyspace/hot.h"
#include "keyspace/records.h"
#include "keyspace/slot.h"

enum {
    ERROR_SIZE_MAX = 512,
    /* Maximum number of attempts to read a cold key, because a disk error may be temporary. */
    READS_MAX = 5,
};

/* ---- errors ---- */

void call_error(struct call *c, const char *format, ...)
{
    char text[ERROR_SIZE_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    c->has_failed = true;
    reply_error(&c->reply, "%s", text);
}

void call_error_syntax(struct call *c)
{
    call_error(c, "ERR syntax error");
}

void call_error_wrong_type(struct call *c)
{
    call_error(c, "WRONGTYPE Operation against a key holding the wrong kind of value");
}

void call_error_not_integer(struct call *c)
{
    call_error(c, "ERR value is not an integer or out of range");
}

void call_error_not_float(struct call *c)
{
    call_error(c, "ERR value is not a valid float");
}

/* ---- arguments ---- */

bool call_parse_int(struct call *c, int position, int64_t *value)
{
    if (number_parse_i64(c->argv[position], value))
        return true;
    call_error_not_integer(c);
    return false;
}

bool call_parse_int_range(struct call *c, int position, int64_t min, int64_t max, int64_t *value,
                          const char *error)
{
    int64_t parsed;
    if (number_parse_i64(c->argv[position], &parsed) && parsed >= min && parsed <= max) {
        *value = parsed;
        return true;
    }
    if (error != NULL)
        call_error(c, "%s", error);
    else
        call_error_not_integer(c);
    return false;
}

bool call_check_timeout(struct call *c, int64_t timeout_ms)
{
    ASSERT(c->now_ms >= 0);
    if (timeout_ms < 0)
        call_error(c, "ERR timeout is negative");
    else if (timeout_ms > INT64_MAX - c->now_ms)
        call_error(c, "ERR timeout is out of range");
    else
        return true;
    return false;
}

bool call_parse_timeout_ms(struct call *c, int position, int64_t *timeout_ms)
{
    return call_parse_int_range(c, position, INT64_MIN, INT64_MAX, timeout_ms,
                                "ERR timeout is not an integer or out of range") &&
           call_check_timeout(c, *timeout_ms);
}

bool call_parse_float(struct call *c, int position, long double *value)
{
    if (number_parse_long_double(c->argv[position], value))
        return true;
    call_error_not_float(c);
    return false;
}

bool call_is_word(const struct call *c, int position, const char *word)
{
    return position < c->argc && bytes_is_word(c->argv[position], word);
}

/* ---- looking up keys ---- */

/* Makes the reply wait until the log entry with this index is applied. */
static void make_reply_wait_for(struct call *c, uint64_t index)
{
    if (index > c->gate)
        c->gate = index;
}

void call_wait_for_all_changes(struct call *c)
{
    make_reply_wait_for(c, hot_last_change_index(c->hot));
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

static void cache_lookup(struct call *c, struct bytes key, uint64_t order, bool has_value,
                         struct object *object)
{
    if (c->found_count == CALL_FOUND_MAX || !is_argument(c, key))
        return;
    c->found[c->found_count++] =
        (struct call_found){.key = key, .order = order, .has_value = has_value, .object = object};
}

/* Clears the cache of lookups. This is necessary after every change, because it may have moved any
 * object. */
static void clear_lookups(struct call *c)
{
    c->found_count = 0;
}

static struct call_found *find_cached_lookup(struct call *c, struct bytes key, bool needs_value)
{
    for (int i = 0; i < c->found_count; i++) {
        struct call_found *found = &c->found[i];
        bool is_same = found->key.data == key.data && found->key.size == key.size;
        if (is_same && (found->has_value || !needs_value))
            return found;
    }
    return NULL;
}

static bool is_expired(const struct call *c, const struct object *object)
{
    return object_is_expired(object, c->now_ms);
}

/* Deletes the key if it has expired, and returns its object or NULL. The deletion is a change of
 * this run, so the reply waits until it is committed. While CLIENT PAUSE forbids deletions, a
 * read-only command treats the key as missing instead. */
static struct object *delete_if_expired(struct call *c, struct object *object)
{
    if (object == NULL || !object_is_present(object) || !is_expired(c, object))
        return object;
    if (c->env->keeps_expired && (c->command->flags & CMD_WRITE) == 0) {
        make_reply_wait_for(c, hot_object_change_index(c->hot, c->keyspace, object));
        return NULL;
    }
    struct bytes key = object_key(object);
    c->env->notify(c, 'x', "expired", key);
    c->env->expired_keys++;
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
    hot_delete_expired_key(c->hot, c->keyspace, object);
    object = table_find(&c->keyspace->table, order, bytes_of(name_data, name_size));
    buf_free(&long_name);
    clear_lookups(c);
    return object;
}

/* Deletes the expired elements of a value before a command uses it. Returns the object, which may
 * have moved. Returns NULL if `object` is NULL. */
static struct object *delete_expired_elements(struct call *c, struct object *object)
{
    while (object != NULL && object->state == OBJECT_LOADED && object->encoding == ENCODING_VALUE) {
        int64_t due_ms = value_earliest_expiry_ms(object_tail_pointer(object));
        if (due_ms == 0 || due_ms > c->now_ms)
            break;
        struct bytes key = object_key(object);
        c->env->notify(c, 'h', "hexpired", key);
        uint64_t order = object->order;
        struct buf name = {0};
        buf_append(&name, key);
        c->env->expired_subkeys += hot_expire_elements(c->hot, c->keyspace, object, c->now_ms);
        object = table_find(&c->keyspace->table, order, buf_bytes(&name));
        if (object == NULL || !object_is_present(object))
            c->env->notify(c, 'g', "del", buf_bytes(&name));
        buf_free(&name);
        clear_lookups(c);
    }
    return object;
}

/* Hides expired data from a command on a replica. Returns NULL if the key has expired, and
 * otherwise the object without its expired fields. The rows remain, because only the leader may
 * delete them (L10). */
static struct object *hide_expired(struct call *c, struct object *object)
{
    if (object == NULL || !object_is_present(object))
        return object;
    if (is_expired(c, object))
        return NULL;
    if (object->state != OBJECT_LOADED || object->encoding != ENCODING_VALUE)
        return object;
    int64_t due_ms = value_earliest_expiry_ms(object_tail_pointer(object));
    if (due_ms != 0 && due_ms <= c->now_ms)
        hot_hide_expired_elements(c->hot, c->keyspace, object, c->now_ms);
    return value_must_be_deleted(object_tail_pointer(object)) ? NULL : object;
}

/* Finds the object of a key in memory and updates its access time. Returns false if the key is
 * cold. */
static bool find_in_memory(struct call *c, struct bytes key, bool needs_value, uint64_t order,
                           struct object **object)
{
    enum hot_need need = needs_value ? HOT_VALUE : HOT_HEAD;
    enum hot_found found = hot_find(c->hot, c->keyspace, order, key, need, object);
    if (*object != NULL && !c->keeps_access && (c->command->runs & RUN_NO_TOUCH) == 0)
        hot_touch_object(c->hot, *object, c->random ^ order << 16);
    return found != HOT_COLD;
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
    bool is_hashed = c->hashed_key.data == key.data && c->hashed_key.size == key.size;
    *order = is_hashed ? c->hashed_order : hot_key_order(c->hot, slot_of_key(key), key);
    if (!find_in_memory(c, key, needs_value, *order, object))
        return false;
    *object = c->is_replica ? hide_expired(c, *object)
                            : delete_expired_elements(c, delete_if_expired(c, *object));
    cache_lookup(c, key, *order, needs_value, *object);
    return true;
}

/* Returns true if the key belongs to this shard, and otherwise aborts the run. The router has
 * checked only the keys that the command declares. A script could use other keys and create a key
 * in the wrong shard, where no later request would find it. */
static bool check_key_is_in_shard(struct call *c, uint64_t order)
{
    uint64_t slot = order >> 48;
    if (slot >= c->hot->first_slot && slot <= c->hot->last_slot)
        return true;
    c->is_aborted = c->wrong_shard = true;
    return false;
}

/* Looks up a key, and loads it first if it is cold. Returns its object, which may be that of a
 * deleted key (OBJECT_ABSENT). Returns NULL if there is no such key or the run was aborted. */
static struct object *find_object(struct call *c, struct bytes key, bool needs_value,
                                  uint64_t *order)
{
    ASSERT(c->hot != NULL && c->keyspace != NULL);
    struct object *object;
    int failures = 0;
    if (c->is_aborted)
        return NULL;
    while (!call_find_in_memory(c, key, needs_value, order, &object)) {
        clear_lookups(c);
        bool is_read = c->env->load_cold_key(c, *order, key, needs_value);
        c->is_aborted |= !is_read && ++failures == READS_MAX;
        if (c->is_aborted)
            return NULL;
    }
    if (!check_key_is_in_shard(c, *order))
        return NULL;
    make_reply_wait_for(c, hot_object_change_index(c->hot, c->keyspace, object));
    return object;
}

static void count_result(const struct call *c, bool exists)
{
    if (c->is_aborted)
        return;
    c->env->keyspace_hits += exists;
    c->env->keyspace_misses += !exists;
}

static void count_lookup(struct call *c, bool exists, struct bytes key)
{
    count_result(c, exists);
    if (!exists)
        call_notify(c, 'm', "keymiss", key);
}

/* Returns true if a writing command only reads this key, so that its lookup counts in
 * keyspace_hits. For example, this is true for the source of COPY and false for its target. The key
 * specs contain this information. For keys that are both read and changed (GETDEL), commands call
 * call_count_read. */
static bool lookup_counts_as_read(const struct call *c, struct bytes key)
{
    bool has_sources = false;
    for (int i = 0; i < COMMAND_KEY_SPECS_MAX; i++) {
        const struct key_spec *spec = &c->command->key_specs[i];
        if (spec->begin == KEY_BEGIN_NONE)
            break;
        has_sources |= (spec->flags & KEY_RO) != 0;
        if ((spec->flags & KEY_OW) != 0 && spec->begin == KEY_BEGIN_INDEX &&
            c->argv[spec->begin_index].data == key.data)
            return false;
    }
    return has_sources;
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
    if ((c->command->flags & CMD_READONLY) != 0 || lookup_counts_as_read(c, key))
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

/* Returns true if the command may read parts of a string. A run that can be suspended
 * (env->context) always loads complete values. */
static bool may_read_string_parts(const struct call *c)
{
    return (c->command->runs & RUN_PARTS) != 0 && c->env->context == NULL;
}

struct object *call_find(struct call *c, struct bytes key)
{
    bool needs_value = call_needs_values(c->command, c->argv, c->argc) && !may_read_string_parts(c);
    return find_object_and_count_lookup(c, key, needs_value);
}

struct object *call_find_again(struct call *c, struct bytes key)
{
    return find_existing_object(c, key, true);
}

struct object *call_find_head(struct call *c, struct bytes key)
{
    return find_object_and_count_lookup(c, key, false);
}

bool call_find_string(struct call *c, struct bytes key, struct object **object)
{
    *object = call_find(c, key);
    if (*object == NULL || (*object)->type == TYPE_STRING)
        return true;
    call_error_wrong_type(c);
    return false;
}

bool call_read_string_part(struct call *c, struct object *string, size_t from, size_t to,
                           char *scratch, struct bytes *part)
{
    ASSERT(from <= to);
    struct bytes known = c->part.bytes;
    size_t known_from = c->part.from;
    if (string->state == OBJECT_LOADED) {
        known = string_value(string, scratch);
        known_from = 0;
    } else {
        const struct string_raw *head = object_tail_pointer(string);
        bool is_known = c->part.object_id == head->object_id && from >= known_from &&
                        to <= known_from + known.size;
        if (!is_known) {
            ASSERT(may_read_string_parts(c) && to <= head->size);
            c->env->keyspace_hits--; /* the command runs again and counts the lookup again */
            c->part_of = string;
            c->part_from = from;
            c->part_to = to;
            return false;
        }
    }
    *part = from == to ? bytes_of(NULL, 0) : bytes_of(known.data + (from - known_from), to - from);
    return true;
}

bool call_find_value(struct call *c, struct bytes key, enum object_type type,
                     const struct value **value)
{
    const struct object *object = call_find(c, key);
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

bool call_should_examine_keys(struct call *c, int first, int count, enum object_type type)
{
    c->awaited_type = (uint8_t)type;
    bool is_answered = !c->was_blocked;
    for (int i = first; i < first + count && !is_answered && !c->is_timed_out; i++) {
        const struct object *object = call_find(c, c->argv[i]);
        is_answered = object != NULL && object->type == (uint8_t)type;
    }
    return is_answered;
}

/* ---- limits ---- */

bool call_check_string_size(struct call *c, uint64_t size)
{
    if (size <= c->env->string_size_max && size <= OBJECT_STRING_MAX)
        return true;
    call_error(c, "ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    return false;
}

bool call_check_entry_size(struct call *c, size_t size)
{
    /* Each chunk of a string is a row of its own: 64 bytes are added for its header and its key.
     * open_size is the size of the earlier changes in the open entry, for example those of the same
     * transaction. */
    uint64_t rows = (uint64_t)size + (size / STRING_CHUNK_SIZE + 4) * 64;
    if (c->hot->open_size + rows <= c->entry_size_max)
        return true;
    c->fails_run = true;
    call_error(c, "ERR the change does not fit into one log entry (entry-max)");
    return false;
}

bool call_check_value_size(struct call *c, const struct value *value)
{
    return call_check_entry_size(c, value_rows_size(value));
}

bool call_check_edit_size(struct call *c)
{
    size_t size = 0;
    if (c->has_reserved)
        return true;
    if (!call_expect_work(c, (uint64_t)c->argc))
        return false;
    for (int i = 1; i < c->argc; i++)
        size += c->argv[i].size + VALUE_ROW_OVERHEAD;
    c->has_reserved = call_check_entry_size(c, size);
    return c->has_reserved;
}

/* ---- changing keys ---- */

/* Called after each change of a key. Clears the cache of lookups, counts the change, and makes the
 * reply wait for the open entry. */
static void finish_change(struct call *c)
{
    ASSERT(!c->is_replica);
    clear_lookups(c);
    c->changes++;
    make_reply_wait_for(c, c->hot->open_index);
}

/* Returns true if an expiry is in the past, so that the key must be deleted. */
static bool is_expiry_past(const struct call *c, int64_t expire_ms)
{
    return expire_ms != CALL_NO_EXPIRE && expire_ms <= c->now_ms;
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
        return;
    }
    (void)hot_set_string(c->hot, c->keyspace, order, key, object, value, expire_ms);
    finish_change(c);
    if (!is_present)
        call_notify(c, 'n', "new", key);
}

void call_write_string(struct call *c, struct bytes key, size_t offset, struct bytes bytes)
{
    ASSERT(offset <= OBJECT_STRING_MAX && bytes.size <= OBJECT_STRING_MAX - offset);
    uint64_t order;
    struct object *object = find_object(c, key, true, &order);
    if (c->is_aborted)
        return;
    ASSERT(object != NULL && object_is_present(object));
    (void)hot_write_string(c->hot, c->keyspace, object, offset, bytes);
    finish_change(c);
}

void call_set_int(struct call *c, struct bytes key, int64_t value)
{
    uint64_t order;
    struct object *object = find_object(c, key, true, &order);
    if (c->is_aborted)
        return;
    ASSERT(object != NULL && object_is_present(object));
    (void)hot_set_int(c->hot, c->keyspace, object, value);
    finish_change(c);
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
    if (!call_check_edit_size(c))
        return false;
    hot_edit_begin(c->hot, object, type, edit);
    edit->order = order;
    return true;
}

void call_edit_end(struct call *c, struct bytes key, struct edit *edit, bool has_changed)
{
    struct object *object = edit->object;
    bool existed = object != NULL;
    if (!existed)
        object = table_find(&c->keyspace->table, edit->order, key); /* a deleted key, or NULL */
    object = hot_edit_end(c->hot, c->keyspace, edit->order, key, object, edit, has_changed);
    /* A key that did not exist before and does not exist now has no rows, so nothing has
     * changed. */
    bool exists = object != NULL && object_is_present(object);
    if (!has_changed || (!existed && !exists)) {
        clear_lookups(c);
        return;
    }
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
        return;
    }
    (void)hot_set_value(c->hot, c->keyspace, order, key, object, value, expire_ms);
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
    hot_delete_key(c->hot, c->keyspace, object);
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
        hot_delete_key(c->hot, c->keyspace, object);
    else
        (void)hot_set_expire(c->hot, c->keyspace, object, expire_ms);
    finish_change(c);
}

void call_rename(struct call *c, struct bytes from, struct bytes to)
{
    ASSERT(!bytes_equal(from, to));
    uint64_t from_order, to_order;
    (void)call_delete(c, to);
    /* `from` must be looked up first. Looking up `to` may suspend the run to load a cold key.
     * Meanwhile the object of a deleted key may be freed, but not the object of an existing key. */
    struct object *from_object = find_object(c, from, false, &from_order);
    struct object *to_object = find_object(c, to, false, &to_order);
    if (c->is_aborted)
        return;
    ASSERT(from_object != NULL && object_is_present(from_object) && from_object != to_object);
    hot_rename_key(c->hot, c->keyspace, from_object, to_order, to, to_object);
    finish_change(c);
    call_notify(c, 'n', "new", to);
}

static void finish_record_change(struct call *c, size_t size)
{
    c->hot->open_size += size;
    finish_change(c);
}

bool call_put_record(struct call *c, int kind, struct bytes name, struct bytes data)
{
    ASSERT((c->command->runs & RUN_CHANGES_RECORDS) != 0 && c->hot->is_open);
    if (name.size > RECORD_NAME_MAX) {
        call_error(c, "ERR the name is longer than %d bytes", RECORD_NAME_MAX);
        return false;
    }
    if (!call_check_entry_size(c, name.size + data.size))
        return false;
    records_put(c->hot->records, c->hot->open_index, (enum record_kind)kind, name, data);
    finish_record_change(c, name.size + data.size);
    return true;
}

void call_delete_record(struct call *c, int kind, struct bytes name)
{
    ASSERT((c->command->runs & RUN_CHANGES_RECORDS) != 0 && c->hot->is_open);
    records_delete(c->hot->records, c->hot->open_index, (enum record_kind)kind, name);
    finish_record_change(c, name.size);
}

bool call_block(struct call *c, int64_t timeout_ms, struct bytes state)
{
    if (c->is_timed_out || c->in_transaction || c->block_state_out == NULL)
        return false;
    ASSERT(timeout_ms >= 0 && !c->has_failed);
    c->blocks = true;
    c->block_timeout_ms = timeout_ms;
    if (state.data != c->block_state_out->data || state.size == 0) {
        buf_clear(c->block_state_out);
        buf_append(c->block_state_out, state);
        c->has_new_state = state.size > 0;
    }
    return true;
}

void call_set_awaited_group(struct call *c, struct bytes group, bool claims)
{
    c->awaited_type = TYPE_STREAM;
    c->awaits_group = true;
    c->awaits_claims = claims;
    c->awaited_group = group;
}

bool call_run_offloaded(struct call *c, struct call_offload *offload)
{
    ASSERT((c->command->runs & RUN_SUSPENDS) != 0);
    return c->env->run_offloaded(c, offload);
}

/* Commands report their events without checking whether the change was made. */
void call_notify(struct call *c, char event_class, const char *event, struct bytes key)
{
    if (!c->is_aborted)
        c->env->notify(c, event_class, event, key);
}

int64_t call_expire_ms(const struct call *c, const struct object *object)
{
    (void)c;
    return object_expire_ms(object);
}

/* hot->clock and object->access are times in units of 2^16 µs (about 0.07 s). */
int64_t call_idle_seconds(const struct call *c, const struct object *object)
{
    uint32_t idle = use_idle(&c->hot->policy, c->hot->clock, object->access);
    return (int64_t)(((uint64_t)idle << 16) / 1000000);
}

bool call_counts_uses(const struct call *c)
{
    return use_is_counted(&c->hot->policy);
}

bool call_measures_idle_time(const struct call *c)
{
    return c->hot->policy.order != HOT_ORDER_FREQUENCY;
}

uint8_t call_use_counter(const struct call *c, const struct object *object)
{
    return use_counter(&c->hot->policy, c->hot->clock, object->access);
}

void call_set_use_counter(const struct call *c, struct object *object, int counter)
{
    ASSERT(counter >= -1 && counter <= UINT8_MAX);
    if (call_counts_uses(c))
        object->access = use_with_counter(&c->hot->policy, c->hot->clock,
                                          counter < 0 ? USE_COUNTER_FIRST : (uint8_t)counter);
}

void call_set_idle_seconds(const struct call *c, struct object *object, int64_t seconds)
{
    ASSERT(seconds >= 0);
    if (c->hot->policy.order == HOT_ORDER_FREQUENCY)
        return;
    const int64_t seconds_max = ((int64_t)UINT32_MAX << 16) / 1000000;
    uint64_t idle_us = (uint64_t)(seconds < seconds_max ? seconds : seconds_max) * 1000000;
    object->access = use_with_idle(&c->hot->policy, c->hot->clock, object->access,
                                   (uint32_t)((idle_us + UINT16_MAX) >> 16));
}

void call_run(struct call *c)
{
    ASSERT(c->command->function != NULL && !c->is_aborted);
    /* The offset at which the reply begins. It stays valid while the command is suspended; see
     * server/session/output.h. */
    size_t begin = c->reply.out->size;
    call_fetch_keys(c);
    c->command->function(c);
    if (c->has_moved)
        c->env->end_long_work(c);
    if (!c->is_aborted)
        return;
    c->is_aborted = false;
    c->fails_run = true;
    c->reply.out->size = begin;
    if (c->wrong_shard)
        call_error(c, CALL_CROSS_SLOT);
    else
        call_error(c, "IOERR a value could not be read from disk; see the log");
    c->wrong_shard = false;
}
