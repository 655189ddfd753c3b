/* Turns keys, tokens and records into rows of the new shards. A row that must be unique is added as
 * ROW_PUT_NEW, so that the sorter reports a second one. */
#include "base/codec/row_key.h"
#include "base/codec/slot.h"
#include "base/util/endian.h"
#include "data/keyspace/head_row.h"
#include "data/keyspace/hot.h"
#include "data/keyspace/records.h"
#include "ops/bulkload/state.h"

static bool begin_in_shard(struct builder *builder, struct bytes key, uint32_t shard, uint16_t slot,
                           bool has_elements)
{
    builder->tokens.takes_elements = false;
    builder->current = (struct builder_key){
        .shard = shard, .slot = slot, .object_id = has_elements ? ++builder->object_count : 0};
    return key.size <= ROW_KEY_NAME_MAX ||
           builder_fail(builder, "a key has %zu bytes, which is too long", key.size);
}

bool builder_begin_key(struct builder *builder, struct bytes key, bool has_elements)
{
    uint16_t slot = slot_of_key(&builder->options.slot_rules, key);
    uint32_t shard = slot_map_shard_of_slot(&builder->slot_map, slot);
    return begin_in_shard(builder, key, shard, slot, has_elements);
}

/* Adds the K row and the T row of the current key or token. */
static bool put_key_rows(struct builder *builder, uint32_t ksid, struct bytes key,
                         struct bytes head, int64_t due_ms)
{
    uint32_t shard = builder->current.shard;
    uint16_t slot = builder->current.slot;
    uint64_t hash = key_order(builder->identity.seed, slot, key) & ROW_KEY_HASH_MAX;
    row_key_append_key(builder_begin_row(builder, shard), ksid, slot, hash, key);
    bool is_ok = builder_put_row(builder, ROW_PUT_NEW, head);
    if (!is_ok || due_ms == 0)
        return is_ok;
    row_key_append_expiry(builder_begin_row(builder, shard), (uint64_t)due_ms, ksid, slot, key);
    return builder_put_row(builder, ROW_PUT, bytes_of(NULL, 0));
}

bool builder_put_head(struct builder *builder, int database, struct bytes key, struct bytes head,
                      int64_t due_ms)
{
    ASSERT(database >= 0 && database < DATABASE_COUNT);
    builder->key_count++;
    return put_key_rows(builder, keyspace_initial_id(database), key, head, due_ms);
}

static bool decode_head(struct builder *builder, struct bytes value, struct head *head)
{
    return head_row_decode(value, head) || builder_fail(builder, "the row of a key is damaged");
}

/* Returns the value of a K row with the object id of the current key. A page index is not copied:
 * the server builds it again if the value needs one. */
static struct bytes replace_object_id(struct builder *builder, struct bytes value,
                                      const struct head *head)
{
    if (head->object_id == 0)
        return value;
    size_t offset = head->expire_ms != 0 ? 10 : 2; /* after the type, the flags and the expiry */
    buf_clear(&builder->head);
    head_row_append_without_index(&builder->head, value, head);
    put_le64(builder->head.data + offset, builder->current.object_id);
    return buf_bytes(&builder->head);
}

bool builder_add_key(struct builder *builder, int database, struct bytes key, struct bytes value)
{
    struct head head;
    return decode_head(builder, value, &head) &&
           builder_begin_key(builder, key, head.object_id != 0) &&
           builder_put_head(builder, database, key, replace_object_id(builder, value, &head),
                            head_row_earliest_expiry_ms(value));
}

bool builder_add_service_key(struct builder *builder, int keyspace, struct bytes key,
                             struct bytes value)
{
    struct head head;
    uint16_t slot = service_slot_of_key(&builder->options.slot_rules, keyspace, key);
    uint32_t shard = slot_map_shard_of_slot(&builder->slot_map, slot);
    return decode_head(builder, value, &head) &&
           begin_in_shard(builder, key, shard, slot, head.object_id != 0) &&
           put_key_rows(builder, keyspace_initial_id(keyspace), key,
                        replace_object_id(builder, value, &head),
                        head_row_earliest_expiry_ms(value));
}

bool builder_add_element(struct builder *builder, struct bytes element, struct bytes value)
{
    const struct builder_key *current = &builder->current;
    if (builder_error(builder) != NULL)
        return false;
    if (builder->tokens.takes_elements)
        return builder_add_token_element(builder, element, value);
    ASSERT(current->object_id != 0);
    if (element.size > ROW_KEY_NAME_MAX)
        return builder_fail(builder, "the row of an element is damaged");
    row_key_append_element(builder_begin_row(builder, current->shard), current->object_id, element);
    return builder_put_row(builder, ROW_PUT_NEW, value);
}

bool builder_put_token(struct builder *builder, uint32_t shard, struct bytes token,
                       struct bytes value)
{
    struct head head;
    uint16_t slot = slot_map_range(&builder->slot_map, shard).first;
    return decode_head(builder, value, &head) &&
           begin_in_shard(builder, token, shard, slot, head.object_id != 0) &&
           put_key_rows(builder, KEYSPACE_TOKENS_ID, token,
                        replace_object_id(builder, value, &head), head.expire_ms);
}

static bool add_record(struct builder *builder, uint32_t shard_count, uint8_t kind,
                       struct bytes name, struct bytes data)
{
    if (name.size > RECORD_NAME_MAX)
        return builder_fail(builder, "the name of a record has %zu bytes", name.size);
    struct records *records = records_new();
    buf_clear(&builder->rows);
    records_put(records, BUILDER_INDEX, (enum record_kind)kind, name, data);
    records_append_changes(records, &builder->rows);
    records_free(records);
    struct bytes rows = buf_bytes(&builder->rows);
    struct row row;
    bool is_ok = rows_next(&rows, &row) == ROWS_OK;
    ASSERT(is_ok);
    for (uint32_t shard = 0; is_ok && shard < shard_count; shard++) {
        buf_append(builder_begin_row(builder, shard), row.key);
        is_ok = builder_put_row(builder, ROW_PUT, row.value);
    }
    return is_ok;
}

bool builder_add_record(struct builder *builder, uint8_t kind, struct bytes name, struct bytes data)
{
    return add_record(builder, 1, kind, name, data);
}

bool builder_add_record_to_all_shards(struct builder *builder, uint8_t kind, struct bytes name,
                                      struct bytes data)
{
    return add_record(builder, builder->options.shards, kind, name, data);
}
