/* Turns keys, tokens and records into rows of the new shards. A row that must be unique is added as
 * ROW_PUT_NEW, so that the sorter reports a second one. */
#include "base/endian.h"
#include "builder/state.h"
#include "codec/row_key.h"
#include "keyspace/head_row.h"
#include "keyspace/hot.h"
#include "keyspace/records.h"
#include "keyspace/slot.h"
#include "placement/router.h"

static bool begin_in_shards(struct builder *builder, struct bytes key, uint32_t first_shard,
                            uint32_t last_shard, bool has_elements)
{
    builder->current =
        (struct builder_key){.first_shard = first_shard,
                             .last_shard = last_shard,
                             .object_id = has_elements ? ++builder->object_count : 0};
    return key.size <= ROW_KEY_NAME_MAX ||
           builder_fail(builder, "a key has %zu bytes, which is too long", key.size);
}

bool builder_begin_key(struct builder *builder, struct bytes key, bool has_elements)
{
    uint16_t slot = slot_of_key(key);
    uint32_t shard = router_shard_of_slot(builder->options.shards, slot);
    bool is_ok = begin_in_shards(builder, key, shard, shard, has_elements);
    builder->current.slot = slot;
    return is_ok;
}

/* Adds the K row and the T row of a key or token to one shard. */
static bool put_key_rows(struct builder *builder, uint32_t shard, uint32_t ksid, struct bytes key,
                         struct bytes head, int64_t due_ms)
{
    bool is_token = ksid == HOT_TOKENS_ID;
    uint16_t slot =
        is_token ? router_first_slot(builder->options.shards, shard) : builder->current.slot;
    uint64_t hash = key_order(builder->identity.seed, slot, key) & ROW_KEY_HASH_MAX;
    row_key_append_key(builder_begin_row(builder, shard), ksid, slot, hash, key);
    bool is_ok = builder_put_row(builder, is_token ? ROW_PUT : ROW_PUT_NEW, head);
    if (!is_ok || due_ms == 0)
        return is_ok;
    row_key_append_expiry(builder_begin_row(builder, shard), (uint64_t)due_ms, ksid, slot, key);
    return builder_put_row(builder, ROW_PUT, bytes_of(NULL, 0));
}

bool builder_put_head(struct builder *builder, int database, struct bytes key, struct bytes head,
                      int64_t due_ms)
{
    ASSERT(database >= 0 && database < HOT_DATABASES);
    builder->key_count++;
    return put_key_rows(builder, builder->current.first_shard, builder_ksid(database), key, head,
                        due_ms);
}

static bool decode_head(struct builder *builder, struct bytes value, struct head *head)
{
    return head_row_decode(value, head) || builder_fail(builder, "the row of a key is damaged");
}

/* Returns the value of a K row with the object id of the current key. */
static struct bytes replace_object_id(struct builder *builder, struct bytes value,
                                      const struct head *head)
{
    if (head->object_id == 0)
        return value;
    size_t offset = head->expire_ms != 0 ? 10 : 2; /* after the type, the flags and the expiry */
    buf_clear(&builder->head);
    buf_append(&builder->head, value);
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

bool builder_add_element(struct builder *builder, struct bytes element, struct bytes value)
{
    const struct builder_key *current = &builder->current;
    if (builder_error(builder) != NULL)
        return false;
    ASSERT(current->object_id != 0);
    if (element.size > ROW_KEY_NAME_MAX)
        return builder_fail(builder, "the row of an element is damaged");
    bool is_ok = true;
    for (uint32_t shard = current->first_shard; is_ok && shard <= current->last_shard; shard++) {
        row_key_append_element(builder_begin_row(builder, shard), current->object_id, element);
        is_ok = builder_put_row(builder, ROW_PUT_NEW, value);
    }
    return is_ok;
}

/* If a token replaces an equal one of another old shard, the E rows of that one are never deleted.
 * Only replies of several kilobytes have such rows. */
bool builder_add_token(struct builder *builder, uint32_t shard, uint32_t shard_count,
                       struct bytes token, struct bytes value)
{
    uint32_t shards = builder->options.shards;
    uint32_t end_slot =
        shard + 1 == shard_count ? SLOT_COUNT : router_first_slot(shard_count, shard + 1);
    uint32_t first = router_shard_of_slot(shards, router_first_slot(shard_count, shard));
    uint32_t last = router_shard_of_slot(shards, (uint16_t)(end_slot - 1));
    struct head head;
    bool is_ok = decode_head(builder, value, &head) &&
                 begin_in_shards(builder, token, first, last, head.object_id != 0);
    for (uint32_t to = first; is_ok && to <= last; to++)
        is_ok = put_key_rows(builder, to, HOT_TOKENS_ID, token,
                             replace_object_id(builder, value, &head), head.expire_ms);
    return is_ok;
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
