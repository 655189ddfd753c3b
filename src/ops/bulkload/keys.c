/* Turns keys, tokens and the catalog into rows of the new shards. A row that must be unique is
 * added as ROW_PUT_NEW, so that the sorter reports a second one. */
#include "base/codec/row_key.h"
#include "base/codec/slot.h"
#include "base/util/endian.h"
#include "data/keyspace/cache.h"
#include "data/keyspace/definitions.h"
#include "data/keyspace/head_row.h"
#include "data/paged/paged.h"
#include "data/registry/types.h"
#include "data/string/string.h"
#include "ops/bulkload/page_index.h"
#include "ops/bulkload/state.h"

static bool begin_in_shard(struct bulk_loader *loader, struct bytes key, uint32_t shard,
                           uint16_t slot, bool has_elements)
{
    ASSERT(loader->service_key.keyspace == 0 || bulk_loader_error(loader) != NULL);
    loader->tokens.takes_elements = false;
    buf_clear(&loader->current_name);
    buf_append(&loader->current_name, key);
    loader->current =
        (struct bulk_loader_key){.shard = shard,
                                 .slot = slot,
                                 .object_id = has_elements ? ++loader->object_counts[shard] : 0};
    return key.size <= ROW_KEY_NAME_MAX ||
           bulk_loader_fail(loader, "a key has %zu bytes, which is too long", key.size);
}

bool bulk_loader_begin_key(struct bulk_loader *loader, struct bytes key, bool has_elements)
{
    uint16_t slot = slot_of_key(&loader->options.slot_rules, key);
    uint32_t shard = slot_map_shard_of_slot(&loader->slot_map, slot);
    return begin_in_shard(loader, key, shard, slot, has_elements);
}

/* Adds the K row and the T row of the current key or token. */
static bool put_key_rows(struct bulk_loader *loader, uint32_t ksid, struct bytes key,
                         struct bytes head, int64_t due_ms)
{
    uint32_t shard = loader->current.shard;
    uint16_t slot = loader->current.slot;
    uint64_t hash = key_order(loader->identity.seed, slot, key) & ROW_KEY_HASH_MAX;
    row_key_append_key(bulk_loader_begin_row(loader, shard), ksid, slot, hash, key);
    bool is_ok = bulk_loader_put_row(loader, ROW_PUT_NEW, head);
    if (!is_ok || due_ms == 0)
        return is_ok;
    row_key_append_expiry(bulk_loader_begin_row(loader, shard), (uint64_t)due_ms, ksid, slot, key);
    return bulk_loader_put_row(loader, ROW_PUT, bytes_of(NULL, 0));
}

bool bulk_loader_put_head(struct bulk_loader *loader, int database, struct bytes key,
                          struct bytes head, int64_t due_ms)
{
    ASSERT(database >= 0 && database < DATABASE_MAX);
    loader->key_count += bulk_layout_has_shard(loader->layout, loader->current.shard);
    return put_key_rows(loader, keyspace_initial_id(database), key, head, due_ms);
}

static bool decode_head(struct bulk_loader *loader, struct bytes key, struct bytes value,
                        struct head *head)
{
    return head_row_decode(value, head) || bulk_loader_fail_damaged(loader, key);
}

/* Returns the value of a K row with the object id of the current key, and without its page index,
 * whose rows are not copied. */
static struct bytes replace_object_id(struct bulk_loader *loader, struct bytes value,
                                      const struct head *head)
{
    if (head->object_id == 0)
        return value;
    size_t offset = head->expire_ms != 0 ? 10 : 2; /* after the type, the flags and the expiry */
    buf_clear(&loader->head);
    head_row_append_without_index(&loader->head, value, head);
    put_le64(loader->head.data + offset, loader->current.object_id);
    return buf_bytes(&loader->head);
}

bool bulk_loader_add_key(struct bulk_loader *loader, int database, struct bytes key,
                         struct bytes value)
{
    struct head head;
    return decode_head(loader, key, value, &head) &&
           bulk_loader_begin_key(loader, key, head.object_id != 0) &&
           bulk_loader_put_head(loader, database, key, replace_object_id(loader, value, &head),
                                head_row_earliest_expiry_ms(value));
}

bool bulk_loader_add_service_key(struct bulk_loader *loader, int keyspace, struct bytes key,
                                 struct bytes value)
{
    struct head head;
    uint16_t slot = service_slot_of_key(&loader->options.slot_rules, keyspace, key);
    uint32_t shard = slot_map_shard_of_slot(&loader->slot_map, slot);
    if (bulk_loader_error(loader) != NULL || !decode_head(loader, key, value, &head) ||
        !begin_in_shard(loader, key, shard, slot, head.object_id != 0))
        return false;
    loader->unit_counts[SERVICE_INDEX(keyspace)] +=
        service_is_key_unit(keyspace, key) && bulk_layout_has_shard(loader->layout, shard);
    struct bulk_loader_service_key *added = &loader->service_key;
    added->keyspace = keyspace;
    buf_append(&added->head, replace_object_id(loader, value, &head));
    if (head.object_id != 0 && type_is_always_paged(head.type))
        added->index = page_index_new(loader, head.type);
    if (head.object_id != 0 && head.type == TYPE_STRING && service_index_rows(keyspace) != NULL)
        added->chunks = string_raw_new_zeros(head.size);
    return true;
}

/* L17. The key also gets its rows in an index that is still being filled, unless its K row says
 * that it has no rows at all. */
static bool put_index_rows(struct bulk_loader *loader)
{
    const struct bulk_loader_service_key *added = &loader->service_key;
    index_rows_fn *add_rows = service_index_rows(added->keyspace);
    struct head head;
    if (add_rows == NULL || !head_row_decode(buf_bytes(&added->head), &head) ||
        head.index_units == 0)
        return true;
    const struct definitions definitions =
        catalog_definitions(loader->definitions, CATALOG_APPLIED, added->keyspace);
    index_rows_begin(&loader->index_rows, keyspace_initial_id(added->keyspace),
                     loader->current.slot);
    add_rows(&definitions, buf_bytes(&loader->current_name),
             added->chunks == NULL ? head.inlined : bytes_of(added->chunks->data, head.size),
             &loader->index_rows);
    struct bytes rest = buf_bytes(&loader->index_rows.puts);
    for (struct row row; rows_next(&rest, &row) == ROWS_OK;) {
        buf_append(bulk_loader_begin_row(loader, loader->current.shard), row.key);
        if (!bulk_loader_put_row(loader, ROW_PUT, row.value))
            return false;
    }
    return true;
}

static bool put_service_key_rows(struct bulk_loader *loader)
{
    const struct bulk_loader_service_key *added = &loader->service_key;
    struct bytes head = buf_bytes(&added->head);
    if (added->index != NULL) {
        struct paged *paged = page_index_finish(added->index);
        if (paged == NULL)
            return false;
        buf_clear(&loader->head);
        head_row_append_with_index(&loader->head, head, paged);
        paged_free(paged);
        head = buf_bytes(&loader->head);
    }
    return put_key_rows(loader, keyspace_initial_id(added->keyspace),
                        buf_bytes(&loader->current_name), head, head_row_earliest_expiry_ms(head));
}

bool bulk_loader_end_service_key(struct bulk_loader *loader)
{
    bool is_ok =
        bulk_loader_error(loader) == NULL && put_service_key_rows(loader) && put_index_rows(loader);
    bulk_loader_drop_service_key(loader);
    return is_ok;
}

void bulk_loader_drop_service_key(struct bulk_loader *loader)
{
    buf_free(&loader->service_key.head);
    page_index_free(loader->service_key.index);
    string_raw_free(loader->service_key.chunks);
    loader->service_key = (struct bulk_loader_service_key){0};
}

bool bulk_loader_add_element(struct bulk_loader *loader, struct bytes element, struct bytes value)
{
    const struct bulk_loader_key *current = &loader->current;
    if (bulk_loader_error(loader) != NULL)
        return false;
    if (loader->tokens.takes_elements)
        return bulk_loader_add_token_element(loader, element, value);
    ASSERT(current->object_id != 0);
    struct string_raw *chunks = loader->service_key.chunks;
    if (element.size > ROW_KEY_NAME_MAX ||
        (chunks != NULL && !string_raw_load_chunk(chunks, element, value)))
        return bulk_loader_fail_damaged(loader, buf_bytes(&loader->current_name));
    struct page_index *index = loader->service_key.index;
    if (index != NULL && !page_index_add(index, element, value))
        return false;
    row_key_append_element(bulk_loader_begin_row(loader, current->shard), current->object_id,
                           element);
    return bulk_loader_put_row(loader, ROW_PUT_NEW, value);
}

bool bulk_loader_put_token(struct bulk_loader *loader, uint32_t shard, struct bytes token,
                           struct bytes value)
{
    struct head head;
    return decode_head(loader, token, value, &head) &&
           begin_in_shard(loader, token, shard, TOKEN_SLOT, head.object_id != 0) &&
           put_key_rows(loader, KEYSPACE_TOKENS_ID, token, replace_object_id(loader, value, &head),
                        head.expire_ms);
}

static bool add_catalog_entry(struct bulk_loader *loader, uint32_t shard_count, uint8_t kind,
                              struct bytes name, struct bytes data)
{
    if (name.size > CATALOG_NAME_MAX)
        return bulk_loader_fail(loader, "the name of a record has %zu bytes", name.size);
    struct catalog *catalog = catalog_new();
    buf_clear(&loader->rows);
    catalog_put(catalog, BULK_LOADER_INDEX, (enum catalog_kind)kind, name, data);
    catalog_append_changes(catalog, &loader->rows);
    catalog_free(catalog);
    struct bytes rows = buf_bytes(&loader->rows);
    struct row row;
    bool is_ok = rows_next(&rows, &row) == ROWS_OK;
    ASSERT(is_ok);
    if (kind == CATALOG_DEFINITION)
        (void)catalog_apply_row(loader->definitions, BULK_LOADER_INDEX, &row);
    for (uint32_t shard = 0; is_ok && shard < shard_count; shard++) {
        buf_append(bulk_loader_begin_row(loader, shard), row.key);
        is_ok = bulk_loader_put_row(loader, ROW_PUT, row.value);
    }
    return is_ok;
}

bool bulk_loader_add_catalog_entry(struct bulk_loader *loader, uint8_t kind, struct bytes name,
                                   struct bytes data)
{
    return add_catalog_entry(loader, 1, kind, name, data);
}

bool bulk_loader_add_catalog_entry_to_all_shards(struct bulk_loader *loader, uint8_t kind,
                                                 struct bytes name, struct bytes data)
{
    return add_catalog_entry(loader, loader->options.shards, kind, name, data);
}
