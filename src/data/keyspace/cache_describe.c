/* The commands of the C row. See cache_describe.h. Each description begins with
 * cache_begin_description or begin_without_key, and ends with count_in_entry. */
#include "data/keyspace/cache_describe.h"

#include "base/codec/change_writer.h"
#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "data/keyspace/cache_held.h"
#include "data/keyspace/change_cost.h"
#include "data/rdb/value.h"
#include "data/registry/types.h"
#include "data/string/hyperloglog.h"

_Static_assert((int)CHANGE_DATABASE_MAX == (int)DATABASE_MAX, "a change names its database");

struct cache_changes {
    struct change_writer writer;
    bool is_incomplete; /* a change has no command, so the entry must not get a C row */
};

struct cache_changes *cache_changes_new(void)
{
    return mem_zero(sizeof(struct cache_changes));
}

void cache_changes_free(struct cache_changes *changes)
{
    if (changes == NULL)
        return;
    change_writer_fini(&changes->writer);
    mem_free(changes);
}

void cache_set_change_stream(struct object_cache *cache, bool is_on)
{
    if (is_on == cache_has_change_stream(cache))
        return;
    ASSERT(!is_on || !cache->is_open);
    cache_changes_free(cache->changes);
    cache->changes = is_on ? cache_changes_new() : NULL;
}

struct change_writer *cache_begin_description(struct object_cache *cache,
                                              const struct keyspace *keyspace, struct bytes key)
{
    ASSERT(cache->is_open);
    change_writer_select(&cache->changes->writer, keyspace->database, key);
    return &cache->changes->writer;
}

static struct change_writer *begin_without_key(struct object_cache *cache, int database,
                                               enum change_kind kind, const char *name)
{
    struct change_writer *writer =
        cache_begin_description(cache, cache_keyspace(cache, database), bytes_of(NULL, 0));
    change_begin_kind(writer, kind, name);
    return writer;
}

void cache_limit_descriptions(struct object_cache *cache, uint64_t cost_max)
{
    cache->changes->writer.names_size_max = cost_max / (1 + CHANGE_COST_OF_NAME_BYTE);
}

/* With too many names, a description costs more than its request may, so a task is undone. Changes
 * that remain make their entry a gap. Only the size tells this apart from the part of the entry
 * before a savepoint, or outside of a participant. */
static void count_in_entry(struct object_cache *cache)
{
    struct change_writer *writer = &cache->changes->writer;
    cache->change_cost += CHANGE_COST_OF_NAME_BYTE * writer->names_size;
    if (!change_writer_has_too_many_names(writer)) {
        cache->open_size += writer->bytes.size - writer->selected_at;
        cache->change_cost += writer->bytes.size - writer->selected_at;
        return;
    }
    cache->change_cost += writer->names_size;
    change_writer_truncate(writer, writer->selected_at);
    if (cache_has_savepoint(cache) || cache_is_holding(cache))
        cache->open_size += CHANGES_SIZE_MAX + 1;
    else
        cache->changes->is_incomplete = true;
}

/* ---- keys ---- */

void cache_describe_string(struct object_cache *cache, const struct keyspace *keyspace,
                           struct bytes key, struct bytes value, int64_t expire_ms)
{
    struct change_writer *writer = cache_begin_description(cache, keyspace, key);
    change_begin(writer, "SET");
    change_add(writer, value);
    if (expire_ms != 0) {
        change_add_word(writer, "PXAT");
        change_add_int(writer, expire_ms);
    }
    count_in_entry(cache);
}

void cache_describe_int(struct object_cache *cache, const struct keyspace *keyspace,
                        const struct object *object, int64_t value)
{
    char text[NUMBER_INTEGER_SIZE_MAX];
    cache_describe_string(cache, keyspace, object_key(object),
                          bytes_of(text, number_format_i64(text, value)), object_expire_ms(object));
}

/* PFCOUNT on the consumer stores its result in the header of a HyperLogLog. So each change of the
 * registers also writes the byte that marks this result as outdated, even if it has not changed
 * here. */
static void write_hyperloglog_flag(struct change_writer *writer, struct bytes value)
{
    change_begin(writer, "SETRANGE");
    change_add_int(writer, HLL_HEADER_SIZE - 1);
    change_add(writer, bytes_of(value.data + HLL_HEADER_SIZE - 1, 1));
}

void cache_describe_string_part(struct object_cache *cache, const struct keyspace *keyspace,
                                const struct object *object, size_t offset, struct bytes bytes)
{
    struct change_writer *writer = cache_begin_description(cache, keyspace, object_key(object));
    char scratch[STRING_INT_TEXT_MAX];
    /* The commands of HyperLogLogs load their strings, so a paged string needs no flag. */
    if (object->state == OBJECT_LOADED && offset >= HLL_HEADER_SIZE &&
        hll_is_valid(string_value(object, scratch)))
        write_hyperloglog_flag(writer, string_value(object, scratch));
    bool is_at_end = offset == string_size(object);
    change_begin(writer, is_at_end ? "APPEND" : "SETRANGE");
    if (!is_at_end)
        change_add_int(writer, (int64_t)offset);
    change_add(writer, bytes);
    count_in_entry(cache);
}

static void write_expiry(struct change_writer *writer, int64_t expire_ms)
{
    change_begin(writer, expire_ms == 0 ? "PERSIST" : "PEXPIREAT");
    if (expire_ms != 0)
        change_add_int(writer, expire_ms);
}

void cache_describe_expiry(struct object_cache *cache, const struct keyspace *keyspace,
                           const struct object *object, int64_t expire_ms)
{
    write_expiry(cache_begin_description(cache, keyspace, object_key(object)), expire_ms);
    count_in_entry(cache);
}

void cache_describe_deletion(struct object_cache *cache, const struct keyspace *keyspace,
                             const struct object *object)
{
    change_begin(cache_begin_description(cache, keyspace, object_key(object)), "DEL");
    count_in_entry(cache);
}

void cache_describe_rename(struct object_cache *cache, const struct keyspace *keyspace,
                           struct bytes from, struct bytes to)
{
    struct change_writer *writer =
        begin_without_key(cache, keyspace->database, CHANGE_TWO_KEYS, "RENAME");
    change_add(writer, from);
    change_add(writer, to);
    count_in_entry(cache);
}

/* ---- values that are not strings ---- */

static void write_restore(struct change_writer *writer, const struct value *value)
{
    struct buf payload = {0};
    rdb_write_payload(&(struct rdb_source){.value = value}, &payload);
    change_begin(writer, "RESTORE");
    change_add_int(writer, 0);
    change_add(writer, buf_bytes(&payload));
    buf_free(&payload);
}

void cache_describe_value(struct object_cache *cache, const struct keyspace *keyspace,
                          struct bytes key, const struct object *old, const struct value *value,
                          int64_t expire_ms)
{
    struct change_writer *writer = cache_begin_description(cache, keyspace, key);
    const struct type *type = type_of(value->type);
    if (old != NULL && object_is_present(old))
        change_begin(writer, "DEL");
    if (type->describe != NULL)
        type->describe(value, writer);
    else
        write_restore(writer, value);
    if (expire_ms != 0)
        write_expiry(writer, expire_ms);
    count_in_entry(cache);
}

void cache_describe_end_of_edit(struct object_cache *cache, const struct edit *edit,
                                bool has_changed)
{
    struct change_writer *writer = edit->changes;
    bool exists = !value_must_be_deleted(edit->value);
    if (!has_changed || (edit->object == NULL && !exists)) {
        change_writer_truncate(writer, writer->selected_at);
        return;
    }
    /* LMOVE may move the only element of a list to the same list. The consumer deletes the key with
     * its expiry after the first of the two commands. */
    if (edit->was_empty && exists && edit->object != NULL && edit->object->has_expire)
        write_expiry(writer, object_expire_ms(edit->object));
    count_in_entry(cache);
}

/* ---- databases and functions ---- */

static bool has_all_slots(const struct object_cache *cache)
{
    return cache->first_slot == 0 && cache->last_slot == ROW_KEY_SLOTS - 1;
}

void cache_describe_flush(struct object_cache *cache, int database)
{
    if (!cache_has_change_stream(cache))
        return;
    bool is_all = database == EVERY_DATABASE;
    struct change_writer *writer = begin_without_key(
        cache, is_all ? 0 : database, has_all_slots(cache) ? CHANGE_DATABASES : CHANGE_FLUSH_SLOTS,
        is_all ? "FLUSHALL" : "FLUSHDB");
    if (!has_all_slots(cache)) {
        change_add_int(writer, cache->first_slot);
        change_add_int(writer, cache->last_slot);
    }
    count_in_entry(cache);
}

/* No command swaps only the keys of some slots, so with several shards the entry is a gap. */
void cache_describe_swap(struct object_cache *cache, int a, int b)
{
    cache->changes->is_incomplete |= !has_all_slots(cache);
    struct change_writer *writer = begin_without_key(cache, 0, CHANGE_DATABASES, "SWAPDB");
    change_add_int(writer, a);
    change_add_int(writer, b);
    count_in_entry(cache);
}

void cache_describe_loaded_library(struct object_cache *cache, struct bytes code)
{
    if (!cache_has_change_stream(cache))
        return;
    struct change_writer *writer = begin_without_key(cache, 0, CHANGE_FUNCTIONS, "FUNCTION");
    change_add_word(writer, "LOAD");
    change_add_word(writer, "REPLACE");
    change_add(writer, code);
    count_in_entry(cache);
}

void cache_describe_deleted_library(struct object_cache *cache, struct bytes name)
{
    if (!cache_has_change_stream(cache))
        return;
    struct change_writer *writer = begin_without_key(cache, 0, CHANGE_FUNCTIONS, "FUNCTION");
    change_add_word(writer, "DELETE");
    change_add(writer, name);
    count_in_entry(cache);
}

/* ---- the row ---- */

size_t cache_descriptions_size(const struct object_cache *cache)
{
    return cache_has_change_stream(cache) ? cache->changes->writer.bytes.size : 0;
}

static void remove_descriptions(struct cache_changes *changes, size_t size)
{
    change_writer_consume(&changes->writer, size);
    changes->is_incomplete = false;
}

void cache_append_changes_row(struct object_cache *cache, struct buf *rows)
{
    struct bytes commands = buf_bytes(&cache->changes->writer.bytes);
    size_t entry_size = cache->open_size;
    if (cache_has_savepoint(cache)) {
        commands.size = cache->savepoint.changes_size;
        entry_size = cache->savepoint.open_size;
    }
    ASSERT(commands.size <= entry_size);
    if (entry_size <= CHANGES_SIZE_MAX && !cache->changes->is_incomplete)
        changes_append_row(rows, commands);
    remove_descriptions(cache->changes, commands.size);
}

void cache_drop_descriptions(struct object_cache *cache)
{
    if (cache_has_change_stream(cache))
        remove_descriptions(cache->changes, cache_descriptions_size(cache));
}

void cache_take_descriptions(struct object_cache *cache, struct buf *out)
{
    ASSERT(cache_is_holding(cache));
    if (cache_has_change_stream(cache))
        buf_append(out, buf_bytes(&cache->changes->writer.bytes));
    cache_drop_descriptions(cache);
}

void cache_add_descriptions(struct object_cache *cache, struct bytes commands)
{
    if (!cache_has_change_stream(cache))
        return;
    change_writer_append(
        cache_begin_description(cache, cache_keyspace(cache, 0), bytes_of(NULL, 0)), commands);
    count_in_entry(cache);
}
