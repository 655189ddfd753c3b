/* Both buffers of the state have only valid values: the rows of entries and those of LevelDB pass
 * the same check, split_state_refuses_row. */
#include "fsm/store/split_state.h"

#include "base/codec/fields.h"
#include "fsm/store/meta.h"

struct split_state split_state_of(uint32_t shard, uint32_t shared_ksid)
{
    return (struct split_state){.shard = shard, .own.shared_ksid = shared_ksid};
}

void split_state_clear(struct split_state *state)
{
    buf_free(&state->slots);
    buf_free(&state->pending);
    buf_free(&state->replaced);
    *state = split_state_of(state->shard, state->own.shared_ksid);
}

bool split_state_refuses_row(const struct row *row, uint32_t shard)
{
    if (row->op == ROW_DELETE)
        return false;
    if (bytes_equal(row->key, SPLIT_SLOTS_KEY))
        return !own_slots_set_table(&(struct own_slots){0}, row->value, shard);
    return bytes_equal(row->key, SPLIT_PENDING_KEY) &&
           !pending_split_decode(row->value, &(struct pending_split){0});
}

static struct own_slots own_slots_of_table(const struct split_state *state, struct bytes table)
{
    struct own_slots own = {.shared_ksid = state->own.shared_ksid};
    bool is_valid = table.size == 0 || own_slots_set_table(&own, table, state->shard);
    ASSERT(is_valid);
    return own;
}

static enum store_err read_row(const struct split_state *state, struct kv *kv, const char *path,
                               struct bytes key, struct buf *value, struct buf *error)
{
    bool is_found = false;
    enum kv_err err = kv->ops->get(kv, NULL, key, value, &is_found, error);
    struct row row = {.op = ROW_PUT, .key = key, .value = buf_bytes(value)};
    if (err != KV_OK || !is_found || !split_state_refuses_row(&row, state->shard))
        return store_err_from_kv(err);
    buf_printf(error, "%s: the row M %.*s is not valid for shard %u", path, (int)key.size - 1,
               (const char *)key.data + 1, state->shard);
    return STORE_DAMAGED;
}

enum store_err split_state_read(struct split_state *state, struct kv *kv, const char *path,
                                struct buf *error)
{
    ASSERT(state->slots.size == 0 && state->pending.size == 0);
    enum store_err err = read_row(state, kv, path, SPLIT_SLOTS_KEY, &state->slots, error);
    if (err == STORE_OK)
        err = read_row(state, kv, path, SPLIT_PENDING_KEY, &state->pending, error);
    if (err == STORE_OK)
        state->own = own_slots_of_table(state, buf_bytes(&state->slots));
    else
        split_state_clear(state);
    return err;
}

static void replace_slots(struct split_state *state, uint64_t index, struct bytes table)
{
    put_u64(&state->replaced, index);
    put_sized(&state->replaced, buf_bytes(&state->slots));
    buf_clear(&state->slots);
    buf_append(&state->slots, table);
    state->own = own_slots_of_table(state, table);
}

/* The value of a delete is empty. */
void split_state_apply(struct split_state *state, const struct entry *entry)
{
    struct row row;
    for (struct bytes rest = entry_rows(entry); rows_next(&rest, &row) == ROWS_OK;) {
        if (!split_state_has_key(row.key) || split_state_refuses_row(&row, state->shard))
            continue;
        if (bytes_equal(row.key, SPLIT_SLOTS_KEY)) {
            replace_slots(state, entry->index, row.value);
        } else {
            buf_clear(&state->pending);
            buf_append(&state->pending, row.value);
        }
    }
}

static struct bytes find_table_at(const struct split_state *state, uint64_t index)
{
    for (struct fields changes = fields_of(buf_bytes(&state->replaced)); changes.rest.size > 0;) {
        uint64_t replaced_at = read_u64(&changes);
        struct bytes table = read_sized(&changes);
        if (replaced_at > index)
            return table;
    }
    return buf_bytes(&state->slots);
}

struct own_slots split_state_slots_at(const struct split_state *state, uint64_t index)
{
    return own_slots_of_table(state, find_table_at(state, index));
}
