/* The commands of the C row. See hot_describe.h. Each description begins with
 * hot_begin_description or begin_without_key, and ends with count_in_entry. */
#include "data/keyspace/hot_describe.h"

#include "base/codec/change_writer.h"
#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "data/keyspace/hot_held.h"
#include "data/rdb/value.h"
#include "data/registry/types.h"
#include "data/string/hyperloglog.h"

_Static_assert((int)CHANGE_DATABASE_COUNT == (int)DATABASE_COUNT, "a change names its database");

struct hot_changes {
    struct change_writer writer;
    /* These bytes of the writer flush the databases 0 to flush_count - 1, in this order. */
    size_t flushes_from, flushes_to;
    int flush_count;
    bool is_incomplete; /* a change has no command, so the entry must not get a C row */
};

struct hot_changes *hot_changes_new(void)
{
    return mem_zero(sizeof(struct hot_changes));
}

void hot_changes_free(struct hot_changes *changes)
{
    if (changes == NULL)
        return;
    change_writer_fini(&changes->writer);
    mem_free(changes);
}

void hot_set_change_stream(struct hot *hot, bool is_on)
{
    if (is_on == hot_has_change_stream(hot))
        return;
    ASSERT(!is_on || (!hot->is_open && !hot->is_only_copy));
    hot_changes_free(hot->changes);
    hot->changes = is_on ? hot_changes_new() : NULL;
}

struct change_writer *hot_begin_description(struct hot *hot, const struct keyspace *keyspace,
                                            struct bytes key)
{
    ASSERT(hot->is_open);
    change_writer_select(&hot->changes->writer, keyspace->database, key);
    return &hot->changes->writer;
}

static struct change_writer *begin_without_key(struct hot *hot, int database, enum change_kind kind,
                                               const char *name)
{
    struct change_writer *writer =
        hot_begin_description(hot, hot->databases[database], bytes_of(NULL, 0));
    change_begin_kind(writer, kind, name);
    return writer;
}

static void count_in_entry(struct hot *hot)
{
    const struct change_writer *writer = &hot->changes->writer;
    hot->open_size += writer->bytes.size - writer->selected_at;
}

/* ---- keys ---- */

void hot_describe_string(struct hot *hot, const struct keyspace *keyspace, struct bytes key,
                         struct bytes value, int64_t expire_ms)
{
    struct change_writer *writer = hot_begin_description(hot, keyspace, key);
    change_begin(writer, "SET");
    change_add(writer, value);
    if (expire_ms != 0) {
        change_add_word(writer, "PXAT");
        change_add_int(writer, expire_ms);
    }
    count_in_entry(hot);
}

void hot_describe_int(struct hot *hot, const struct keyspace *keyspace, const struct object *object,
                      int64_t value)
{
    char text[NUMBER_INTEGER_SIZE_MAX];
    hot_describe_string(hot, keyspace, object_key(object),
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

void hot_describe_string_part(struct hot *hot, const struct keyspace *keyspace,
                              const struct object *object, size_t offset, struct bytes bytes)
{
    struct change_writer *writer = hot_begin_description(hot, keyspace, object_key(object));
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
    count_in_entry(hot);
}

static void write_expiry(struct change_writer *writer, int64_t expire_ms)
{
    change_begin(writer, expire_ms == 0 ? "PERSIST" : "PEXPIREAT");
    if (expire_ms != 0)
        change_add_int(writer, expire_ms);
}

void hot_describe_expiry(struct hot *hot, const struct keyspace *keyspace,
                         const struct object *object, int64_t expire_ms)
{
    write_expiry(hot_begin_description(hot, keyspace, object_key(object)), expire_ms);
    count_in_entry(hot);
}

void hot_describe_deletion(struct hot *hot, const struct keyspace *keyspace,
                           const struct object *object)
{
    change_begin(hot_begin_description(hot, keyspace, object_key(object)), "DEL");
    count_in_entry(hot);
}

void hot_describe_rename(struct hot *hot, const struct keyspace *keyspace,
                         const struct object *from, struct bytes to)
{
    struct change_writer *writer =
        begin_without_key(hot, keyspace->database, CHANGE_TWO_KEYS, "RENAME");
    change_add(writer, object_key(from));
    change_add(writer, to);
    count_in_entry(hot);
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

void hot_describe_value(struct hot *hot, const struct keyspace *keyspace, struct bytes key,
                        const struct object *old, const struct value *value, int64_t expire_ms)
{
    struct change_writer *writer = hot_begin_description(hot, keyspace, key);
    const struct type *type = type_of(value->type);
    if (old != NULL && object_is_present(old))
        change_begin(writer, "DEL");
    if (type->describe != NULL)
        type->describe(value, writer);
    else
        write_restore(writer, value);
    if (expire_ms != 0)
        write_expiry(writer, expire_ms);
    count_in_entry(hot);
}

void hot_describe_end_of_edit(struct hot *hot, const struct edit *edit, bool has_changed)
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
    count_in_entry(hot);
}

/* ---- databases and functions ---- */

static bool has_all_slots(const struct hot *hot)
{
    return hot->first_slot == 0 && hot->last_slot == ROW_KEY_SLOTS - 1;
}

static void describe_flush(struct hot *hot, int database, const char *name)
{
    struct change_writer *writer = begin_without_key(
        hot, database, has_all_slots(hot) ? CHANGE_DATABASES : CHANGE_FLUSH_SLOTS, name);
    if (!has_all_slots(hot)) {
        change_add_int(writer, hot->first_slot);
        change_add_int(writer, hot->last_slot);
    }
    count_in_entry(hot);
}

/* FLUSHALL flushes the databases one by one. Their commands are replaced by one, which also works
 * on a consumer with fewer databases. */
void hot_describe_flush(struct hot *hot, int database)
{
    struct hot_changes *changes = hot->changes;
    if (database != changes->flush_count || changes->flushes_to != changes->writer.bytes.size)
        changes->flush_count = 0;
    if (changes->flush_count == DATABASE_COUNT - 1) {
        change_writer_truncate(&changes->writer, changes->flushes_from);
        changes->flush_count = 0;
        describe_flush(hot, 0, "FLUSHALL");
        return;
    }
    describe_flush(hot, database, "FLUSHDB");
    if (database == 0)
        changes->flushes_from = changes->writer.selected_at;
    changes->flushes_to = changes->writer.bytes.size;
    changes->flush_count += database == changes->flush_count;
}

/* No command swaps only the keys of some slots, so with several shards the entry is a gap. */
void hot_describe_swap(struct hot *hot, int a, int b)
{
    hot->changes->is_incomplete |= !has_all_slots(hot);
    struct change_writer *writer = begin_without_key(hot, 0, CHANGE_DATABASES, "SWAPDB");
    change_add_int(writer, a);
    change_add_int(writer, b);
    count_in_entry(hot);
}

void hot_describe_loaded_library(struct hot *hot, struct bytes code)
{
    if (!hot_has_change_stream(hot))
        return;
    struct change_writer *writer = begin_without_key(hot, 0, CHANGE_FUNCTIONS, "FUNCTION");
    change_add_word(writer, "LOAD");
    change_add_word(writer, "REPLACE");
    change_add(writer, code);
    count_in_entry(hot);
}

void hot_describe_deleted_library(struct hot *hot, struct bytes name)
{
    if (!hot_has_change_stream(hot))
        return;
    struct change_writer *writer = begin_without_key(hot, 0, CHANGE_FUNCTIONS, "FUNCTION");
    change_add_word(writer, "DELETE");
    change_add(writer, name);
    count_in_entry(hot);
}

/* ---- the row ---- */

size_t hot_descriptions_size(const struct hot *hot)
{
    return hot_has_change_stream(hot) ? hot->changes->writer.bytes.size : 0;
}

static void remove_descriptions(struct hot_changes *changes, size_t size)
{
    change_writer_consume(&changes->writer, size);
    changes->flush_count = 0;
    changes->is_incomplete = false;
}

void hot_append_changes_row(struct hot *hot, struct buf *rows)
{
    struct bytes commands = buf_bytes(&hot->changes->writer.bytes);
    size_t entry_size = hot->open_size;
    if (hot_has_savepoint(hot)) {
        commands.size = hot->savepoint.changes_size;
        entry_size = hot->savepoint.open_size;
    }
    ASSERT(commands.size <= entry_size);
    if (entry_size <= CHANGES_SIZE_MAX && !hot->changes->is_incomplete)
        changes_append_row(rows, commands);
    remove_descriptions(hot->changes, commands.size);
}

void hot_drop_descriptions(struct hot *hot)
{
    if (hot_has_change_stream(hot))
        remove_descriptions(hot->changes, hot_descriptions_size(hot));
}

void hot_take_descriptions(struct hot *hot, struct buf *out)
{
    ASSERT(hot_is_holding(hot));
    if (hot_has_change_stream(hot))
        buf_append(out, buf_bytes(&hot->changes->writer.bytes));
    hot_drop_descriptions(hot);
}

void hot_add_descriptions(struct hot *hot, struct bytes commands)
{
    if (!hot_has_change_stream(hot))
        return;
    change_writer_append(hot_begin_description(hot, hot->databases[0], bytes_of(NULL, 0)),
                         commands);
    count_in_entry(hot);
}
