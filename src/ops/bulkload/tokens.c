/* Several old shards may have the same token, and a new shard keeps only the one that was added
 * last. The others must leave no E rows, because nothing would ever delete these. So the tokens are
 * sorted by themselves first, with each head directly before its elements:
 *
 *   key := shard:be16 name_size:be32 name ~number:be64 (HEAD | ELEMENT element) */
#include "base/codec/slot.h"
#include "base/util/endian.h"
#include "data/keyspace/head_row.h"
#include "ops/bulkload/state.h"

enum {
    HEAD,
    ELEMENT,
    NAME_OFFSET = BULK_LOADER_SHARD_SIZE + 4,
    NUMBER_SIZE = 8,
};

static bool fail_sorting(struct bulk_loader *loader)
{
    return bulk_loader_fail(loader, "%s", sorter_error(loader->tokens.sorter));
}

/* Adds a row of the last token for each of its shards. */
static bool add_row(struct bulk_loader *loader, uint8_t kind, struct bytes element,
                    struct bytes value)
{
    const struct bulk_loader_tokens *tokens = &loader->tokens;
    for (uint32_t shard = tokens->first_shard; shard <= tokens->last_shard; shard++) {
        struct buf *key = bulk_loader_begin_row(loader, shard);
        put_be32(buf_extend(key, 4), (uint32_t)tokens->name.size);
        buf_append(key, buf_bytes(&tokens->name));
        put_be64(buf_extend(key, NUMBER_SIZE), ~tokens->count);
        buf_append_u8(key, kind);
        buf_append(key, element);
        if (key->size > ROWS_KEY_MAX)
            return bulk_loader_fail_damaged(loader, buf_bytes(&tokens->name));
        if (!sorter_add(tokens->sorter, ROW_PUT_NEW, buf_bytes(key), value))
            return fail_sorting(loader);
    }
    return true;
}

bool bulk_loader_add_token(struct bulk_loader *loader, struct slot_range slots, struct bytes token,
                           struct bytes value)
{
    struct bulk_loader_tokens *tokens = &loader->tokens;
    struct head head;
    if (bulk_loader_error(loader) != NULL)
        return false;
    if (!head_row_decode(value, &head))
        return bulk_loader_fail_damaged(loader, token);
    if (tokens->sorter == NULL)
        tokens->sorter = bulk_loader_new_small_sorter(loader);
    tokens->first_shard = slot_map_shard_of_slot(&loader->slot_map, slots.first);
    tokens->last_shard = slot_map_shard_of_slot(&loader->slot_map, slots.last);
    tokens->takes_elements = head.object_id != 0;
    tokens->count++;
    loader->current = (struct bulk_loader_key){0};
    buf_clear(&tokens->name);
    buf_append(&tokens->name, token);
    return add_row(loader, HEAD, bytes_of(NULL, 0), value);
}

bool bulk_loader_add_token_element(struct bulk_loader *loader, struct bytes element,
                                   struct bytes value)
{
    return add_row(loader, ELEMENT, element, value);
}

static bool copy_newest_tokens(struct bulk_loader *loader, struct sorter_cursor *cursor)
{
    struct buf kept = {0}; /* the shard and the name of the last token that was kept */
    bool is_ok = true, is_kept = false;
    for (struct row row; is_ok && sorter_next(cursor, &row);) {
        struct bytes name =
            bytes_of(row.key.data + NAME_OFFSET, get_be32(row.key.data + BULK_LOADER_SHARD_SIZE));
        struct bytes prefix = bytes_of(row.key.data, NAME_OFFSET + name.size);
        size_t offset = prefix.size + NUMBER_SIZE + 1;
        if (row.key.data[offset - 1] == ELEMENT) {
            struct bytes element = bytes_of(row.key.data + offset, row.key.size - offset);
            is_ok = !is_kept || bulk_loader_add_element(loader, element, row.value);
            continue;
        }
        is_kept = !bytes_equal(prefix, buf_bytes(&kept));
        buf_clear(&kept);
        buf_append(&kept, prefix);
        is_ok = !is_kept || bulk_loader_put_token(loader, get_be16(row.key.data), name, row.value);
    }
    buf_free(&kept);
    return is_ok;
}

bool bulk_loader_choose_tokens(struct bulk_loader *loader)
{
    struct sorter *sorter = loader->tokens.sorter;
    if (sorter == NULL)
        return true;
    if (!sorter_finish(sorter, SORTER_SEQUENTIAL))
        return fail_sorting(loader);
    struct sorter_cursor *cursor = sorter_cursor_new(sorter);
    bool is_ok = copy_newest_tokens(loader, cursor);
    sorter_cursor_free(cursor);
    if (sorter_error(sorter) != NULL)
        is_ok = fail_sorting(loader);
    else if (sorter_repeated_key(sorter).size > 0)
        is_ok = bulk_loader_fail(loader, "a value has the same element twice");
    sorter_free(sorter);
    loader->tokens.sorter = NULL;
    return is_ok;
}
