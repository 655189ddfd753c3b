/* The keys and the X rows have different orders. So the check compares a sum of the hashes of the
 * rows that the keys need with that of the rows that exist. */
#include "ops/dataset/index_check.h"

#include <inttypes.h>

#include "base/codec/hex.h"
#include "base/codec/row_key.h"
#include "base/util/endian.h"
#include "base/util/hash.h"
#include "data/keyspace/definitions.h"
#include "data/keyspace/head_row.h"
#include "data/registry/services.h"
#include "data/value/keyspaces.h"
#include "ops/dataset/owner_check.h"

enum { SHOWN_KEY_SIZE_MAX = 64 };

struct digest {
    uint64_t count, sum;
};

struct check {
    struct row_source *source;
    struct buf *problem;
    struct slot_range own;
    struct catalog *catalog;
    int keyspace;
    bool looks_up_all; /* in the second pass, which finds the key of a wrong row */
    struct digest needed, stored;
    struct owner_check *owners;
    struct index_rows rows;
    struct buf value;
};

static void add_to_digest(struct digest *digest, struct bytes key, struct bytes value)
{
    digest->count++;
    digest->sum += hash_bytes(value, hash_bytes(key, 0));
}

/* Returns false if the step has failed. */
static bool check_step(const struct check *check, enum row_step step)
{
    if (step == ROW_STEP_FAILED)
        buf_append_string(check->problem, row_source_error(check->source));
    return step != ROW_STEP_FAILED;
}

static enum row_step find_row(struct check *check, struct bytes key)
{
    buf_clear(&check->value);
    return row_source_find(check->source, key, &check->value);
}

/* Frees the prefix. */
static struct row_cursor *open_prefix(const struct check *check, struct buf *prefix)
{
    struct row_cursor *cursor = row_cursor_new(check->source);
    struct buf end = {0};
    buf_append(&end, buf_bytes(prefix));
    row_key_advance_past_prefix(&end);
    row_cursor_seek(cursor, buf_bytes(prefix), buf_bytes(&end));
    buf_free(&end);
    buf_free(prefix);
    return cursor;
}

static bool fail_key(const struct check *check, struct bytes key, const char *what)
{
    key.size = key.size < SHOWN_KEY_SIZE_MAX ? key.size : SHOWN_KEY_SIZE_MAX;
    buf_printf(check->problem, "%s of the key 0x", what);
    hex_format(key, buf_extend(check->problem, 2 * key.size));
    return false;
}

/* ---- slots and definitions ---- */

static bool read_own_slots(struct check *check, uint32_t shard)
{
    struct slot_table table;
    enum row_step step = find_row(check, SPLIT_SLOTS_KEY);
    check->own = (struct slot_range){0, SLOT_COUNT - 1};
    if (step == ROW_STEP_ROW && slot_table_decode(buf_bytes(&check->value), &table) &&
        shard < table.shard_count)
        check->own = table.ranges[shard];
    return check_step(check, step);
}

static bool read_definitions(struct check *check)
{
    struct buf from = {0}, to = {0};
    struct row_cursor *cursor = row_cursor_new(check->source);
    struct row row = {.op = ROW_PUT};
    enum row_step step;
    catalog_append_key_range(&from, &to);
    row_cursor_seek(cursor, buf_bytes(&from), buf_bytes(&to));
    while ((step = row_cursor_next(cursor, &row.key, &row.value)) == ROW_STEP_ROW) {
        if (catalog_is_key_of_kind(row.key, CATALOG_DEFINITION))
            (void)catalog_apply_row(check->catalog, 0, &row);
    }
    row_cursor_free(cursor);
    buf_free(&from);
    buf_free(&to);
    return check_step(check, step);
}

/* ---- the rows that the keys need ---- */

static bool read_chunks(const struct check *check, struct bytes key, uint64_t object_id,
                        struct string_raw *raw)
{
    struct buf prefix = {0};
    row_key_append_element_prefix(&prefix, object_id);
    struct row_cursor *cursor = open_prefix(check, &prefix);
    struct bytes row_key, chunk;
    enum row_step step;
    while ((step = row_cursor_next(cursor, &row_key, &chunk)) == ROW_STEP_ROW &&
           string_raw_load_chunk(raw, bytes_skip(row_key, ROW_KEY_E_SIZE), chunk))
        continue;
    row_cursor_free(cursor);
    return step == ROW_STEP_ROW ? fail_key(check, key, "a damaged chunk") : check_step(check, step);
}

static bool add_needed_row(struct check *check, struct bytes key, const struct row *row,
                           bool may_be_missing)
{
    if (may_be_missing || check->looks_up_all) {
        enum row_step step = find_row(check, row->key);
        if (step == ROW_STEP_FAILED || (step == ROW_STEP_END && may_be_missing))
            return check_step(check, step);
        if (step == ROW_STEP_END || !bytes_equal(buf_bytes(&check->value), row->value)) {
            buf_printf(check->problem, "index %" PRIu32 " ",
                       get_be32(row->key.data + ROW_KEY_X_PREFIX_SIZE - sizeof(uint32_t)));
            return fail_key(check, key,
                            step == ROW_STEP_END ? "lacks the row" : "has an outdated row");
        }
    }
    add_to_digest(&check->needed, row->key, row->value);
    return true;
}

static bool add_rows_of_string(struct check *check, const struct row_key *key, struct bytes string)
{
    const struct definitions definitions =
        catalog_definitions(check->catalog, CATALOG_APPLIED, check->keyspace);
    owner_check_add(check->owners, key->name, string);
    index_rows_begin(&check->rows, key->ksid, key->slot);
    service_index_rows(check->keyspace)(&definitions, key->name, string, &check->rows);
    struct bytes rest = buf_bytes(&check->rows.puts);
    struct row row;
    for (size_t i = 0; rows_next(&rest, &row) == ROWS_OK; i++) {
        if (!add_needed_row(check, key->name, &row, (check->rows.filling >> i & 1) != 0))
            return false;
    }
    return true;
}

static bool add_rows_of_key(struct check *check, struct bytes row_key, struct bytes value)
{
    struct row_key key;
    struct head head;
    if (!row_key_decode(row_key, &key) || !head_row_decode(value, &head))
        return fail_key(check, row_key, "a damaged row");
    if (head.type != TYPE_STRING || !slot_range_has(check->own, key.slot))
        return true;
    if (head.object_id == 0)
        return add_rows_of_string(check, &key, head.inlined);
    struct string_raw *raw = string_raw_new_zeros(head.size);
    bool is_ok = read_chunks(check, key.name, head.object_id, raw) &&
                 add_rows_of_string(check, &key, bytes_of(raw->data, head.size));
    string_raw_free(raw);
    return is_ok;
}

static bool add_needed_rows(struct check *check)
{
    struct buf prefix = {0};
    row_key_append_key_prefix(&prefix, keyspace_initial_id(check->keyspace));
    struct row_cursor *cursor = open_prefix(check, &prefix);
    struct bytes key, value;
    enum row_step step;
    check->needed = (struct digest){0};
    while ((step = row_cursor_next(cursor, &key, &value)) == ROW_STEP_ROW &&
           add_rows_of_key(check, key, value))
        continue;
    row_cursor_free(cursor);
    return step != ROW_STEP_ROW && check_step(check, step);
}

/* ---- the rows that exist ---- */

static enum row_step find_sweep_row(struct check *check, const struct row_key *of_index)
{
    struct buf key = {0};
    row_key_append_sweep_index(&key, of_index->ksid, of_index->index);
    enum row_step step = find_row(check, buf_bytes(&key));
    buf_free(&key);
    return step;
}

/* A row with an invalid key belongs to no key, so it is counted. */
static bool add_stored_rows(struct check *check)
{
    struct buf prefix = {0};
    row_key_append_index_prefix(&prefix, keyspace_initial_id(check->keyspace), 0);
    prefix.size -= sizeof(uint32_t);
    struct row_cursor *cursor = open_prefix(check, &prefix);
    struct bytes key, value;
    struct row_key decoded;
    enum row_step step, sweep = ROW_STEP_END;
    int64_t index = -1;
    check->stored = (struct digest){0};
    while ((step = row_cursor_next(cursor, &key, &value)) == ROW_STEP_ROW) {
        bool is_valid = row_key_decode(key, &decoded);
        if (is_valid && decoded.index != index) {
            index = decoded.index;
            sweep = find_sweep_row(check, &decoded);
        }
        if (!is_valid || (sweep == ROW_STEP_END && slot_range_has(check->own, decoded.slot)))
            add_to_digest(&check->stored, key, value);
    }
    row_cursor_free(cursor);
    return check_step(check, sweep == ROW_STEP_FAILED ? sweep : step);
}

/* ---- comparing ---- */

static bool check_indexes(struct check *check)
{
    if (!add_needed_rows(check) || !add_stored_rows(check))
        return false;
    if (check->needed.count == check->stored.count && check->needed.sum == check->stored.sum)
        return true;
    check->looks_up_all = true;
    if (add_needed_rows(check))
        buf_printf(check->problem, "the indexes have %" PRIu64 " rows, but their keys %" PRIu64,
                   check->stored.count, check->needed.count);
    return false;
}

/* REQUIRES: add_needed_rows has run once. */
static bool check_owners(struct check *check)
{
    if (!owner_check_begin_search(check->owners))
        return true;
    if (!add_needed_rows(check))
        return false;
    const struct owner_fault fault = owner_check_find_fault(check->owners);
    return fail_key(check, fault.key,
                    fault.is_of_owner ? "missing, shared or resized data" : "nothing is the owner");
}

static bool check_keyspace(struct check *check)
{
    check->owners = owner_check_new(check->keyspace);
    bool is_ok = check_indexes(check) && check_owners(check);
    owner_check_free(check->owners);
    return is_ok;
}

bool index_check_shard(struct row_source *source, uint32_t shard, struct buf *problem)
{
    struct check check = {.source = source, .problem = problem, .catalog = catalog_new()};
    bool is_ok = read_own_slots(&check, shard) && read_definitions(&check);
    for (check.keyspace = KEYSPACE_TOKENS; is_ok && check.keyspace < KEYSPACE_MAX; check.keyspace++)
        is_ok = service_index_rows(check.keyspace) == NULL || check_keyspace(&check);
    catalog_free(check.catalog);
    index_rows_fini(&check.rows);
    buf_free(&check.value);
    return is_ok;
}
