#include "base/codec/txn_rows.h"

#include "base/codec/fields.h"
#include "base/codec/row_key.h"
#include "base/codec/rows.h"

void txn_row_key_append(struct buf *out, uint8_t kind, struct txn_id id)
{
    ASSERT(row_kind_is_of_transactions(kind));
    uint8_t *at = buf_extend(out, TXN_ROW_KEY_SIZE);
    at[0] = kind;
    put_be32(at + 1, id.shard);
    put_be64(at + 5, id.term);
    put_be64(at + 13, id.number);
}

bool txn_row_key_decode(struct bytes key, uint8_t kind, struct txn_id *id)
{
    if (key.size != TXN_ROW_KEY_SIZE || key.data[0] != kind)
        return false;
    *id = (struct txn_id){get_be32(key.data + 1), get_be64(key.data + 5), get_be64(key.data + 13)};
    return true;
}

void txn_lock_append(struct buf *out, struct txn_lock lock)
{
    ASSERT(lock.key.size <= UINT32_MAX);
    put_u16(out, lock.keyspace);
    put_u8(out, lock.is_exclusive);
    put_sized(out, lock.key);
}

bool txn_lock_next(struct bytes *rest, struct txn_lock *lock)
{
    struct fields fields = fields_of(*rest);
    lock->keyspace = read_u16(&fields);
    uint8_t is_exclusive = read_u8(&fields);
    lock->is_exclusive = is_exclusive == 1;
    lock->key = read_sized(&fields);
    return is_exclusive <= 1 && fields_take_rest(&fields, rest);
}

bool txn_count_locks(struct bytes locks, uint32_t *count)
{
    struct txn_lock lock;
    for (*count = 0; txn_lock_next(&locks, &lock);)
        ++*count;
    return locks.size == 0;
}

void txn_delta_append(struct buf *out, struct txn_delta delta)
{
    put_u32(out, delta.ksid);
    put_u64(out, (uint64_t)delta.keys);
    put_u64(out, (uint64_t)delta.expiring);
    put_u64(out, (uint64_t)delta.size);
}

bool txn_delta_next(struct bytes *rest, struct txn_delta *delta)
{
    struct fields fields = fields_of(*rest);
    delta->ksid = read_u32(&fields);
    delta->keys = (int64_t)read_u64(&fields);
    delta->expiring = (int64_t)read_u64(&fields);
    delta->size = (int64_t)read_u64(&fields);
    return fields_take_rest(&fields, rest);
}

void txn_prepared_append_row(struct buf *rows, struct txn_id id,
                             const struct txn_prepared *prepared)
{
    enum { FIXED_SIZE = 9 };
    uint32_t lock_count;
    bool has_valid_locks = txn_count_locks(prepared->locks, &lock_count);
    size_t size = FIXED_SIZE + prepared->locks.size + prepared->deltas.size + prepared->rows.size;
    ASSERT(has_valid_locks && prepared->deltas.size % TXN_DELTA_SIZE == 0 && size <= UINT32_MAX);
    struct buf key = {0};
    txn_row_key_append(&key, ROW_KIND_PREPARED, id);
    (void)rows_append_space(rows, ROW_PUT, buf_bytes(&key), size);
    buf_free(&key);
    rows->size -= size; /* The fields below fill this space. */
    put_u8(rows, prepared->is_whole);
    put_u32(rows, lock_count);
    buf_append(rows, prepared->locks);
    put_u32(rows, (uint32_t)(prepared->deltas.size / TXN_DELTA_SIZE));
    buf_append(rows, prepared->deltas);
    buf_append(rows, prepared->rows);
}

bool txn_prepared_decode(struct bytes value, struct txn_prepared *prepared)
{
    struct fields fields = fields_of(value);
    uint8_t is_whole = read_u8(&fields);
    uint32_t lock_count = read_u32(&fields);
    struct bytes rest = fields.rest;
    for (struct txn_lock lock; lock_count > 0; lock_count--) {
        if (!txn_lock_next(&rest, &lock))
            return false;
    }
    prepared->is_whole = is_whole == 1;
    prepared->locks = read_bytes(&fields, fields.rest.size - rest.size);
    prepared->deltas = read_bytes(&fields, (size_t)read_u32(&fields) * TXN_DELTA_SIZE);
    prepared->rows = rest = fields.rest;
    struct row row;
    enum rows_err err;
    while ((err = rows_next(&rest, &row)) == ROWS_OK)
        continue;
    return !fields.is_short && is_whole <= 1 && err == ROWS_END;
}

void txn_position_append(struct buf *out, struct txn_position position)
{
    put_u32(out, position.shard);
    put_u64(out, position.index);
}

bool txn_position_next(struct bytes *rest, struct txn_position *position)
{
    struct fields fields = fields_of(*rest);
    position->shard = read_u32(&fields);
    position->index = read_u64(&fields);
    return fields_take_rest(&fields, rest);
}

void txn_dependency_append(struct buf *out, struct txn_dependency dependency)
{
    if (dependency.run.last_index == 0)
        return;
    put_u32(out, dependency.shard);
    lineage_run_append(out, dependency.run);
}

bool txn_dependency_next(struct bytes *rest, struct txn_dependency *dependency)
{
    struct fields fields = fields_of(*rest);
    dependency->shard = read_u32(&fields);
    dependency->run = lineage_run_read(&fields);
    return fields_take_rest(&fields, rest);
}
