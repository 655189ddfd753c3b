/* The changes with which a value gets a page index or loses it. exec/paging/conversion.c decides
 * when they are made. See hot_pages.h. */
#include "base/codec/row_key.h"
#include "data/keyspace/hot_internal.h"
#include "data/registry/types.h"

/* Puts the M row with this id, or deletes the row if the id is 0. */
static void write_unfinished_index(struct hot *hot, uint64_t index_id)
{
    struct buf key = {0}, value = {0};
    ASSERT(hot->is_open && !hot_has_savepoint(hot));
    row_key_append_meta(&key, HOT_UNFINISHED_INDEX_NAME);
    if (index_id != 0)
        put_u64(&value, index_id);
    rows_append(&hot->open_rows, index_id != 0 ? ROW_PUT : ROW_DELETE, buf_bytes(&key),
                buf_bytes(&value));
    hot->open_size += ROWS_HEADER_SIZE + key.size + value.size;
    buf_free(&key);
    buf_free(&value);
}

uint64_t hot_begin_index(struct hot *hot)
{
    ASSERT(hot->pages->unfinished_index_id == 0);
    uint64_t index_id = hot_new_object_id(hot);
    write_unfinished_index(hot, index_id);
    return index_id;
}

void hot_discard_unfinished_index(struct hot *hot)
{
    hot_sweep_object(hot, hot->pages->unfinished_index_id);
    write_unfinished_index(hot, 0);
}

/* Replaces the value of an object by its head, or by a paged value if `paged` is not NULL. The
 * content stays the same, so no watch and no blocked request is notified. */
static void replace_value(struct hot *hot, struct keyspace *keyspace, struct object *object,
                          struct paged *paged)
{
    ASSERT(!hot_has_savepoint(hot) && object->encoding == ENCODING_VALUE);
    object = hot_record_change(hot, keyspace, object, hot_earliest_expiry_ms(object),
                               EDIT_SIGNALS_NOBODY);
    struct value *value = value_copy_head(object_tail_pointer(object), &hot->env);
    hot_value_free(hot, keyspace, object);
    if (paged != NULL) {
        value = type_of(object->type)->paged->adopt(value, paged, &hot->env);
        hot_add_paged_value(hot, keyspace, value);
    }
    keyspace->memory += value_memory(value);
    memcpy(object_tail(object), &value, sizeof(struct value *));
    object->encoding = ENCODING_VALUE;
    object->state = paged != NULL ? OBJECT_LOADED : OBJECT_HEAD;
}

void hot_finish_index(struct hot *hot, struct keyspace *keyspace, struct object *object,
                      struct paged *paged)
{
    ASSERT(!object_is_paged(object) && paged_index_id(paged) == hot->pages->unfinished_index_id);
    write_unfinished_index(hot, 0);
    replace_value(hot, keyspace, object, paged);
}

/* The next command must load the value, so the keyspace is not complete in memory. */
void hot_remove_index(struct hot *hot, struct keyspace *keyspace, struct object *object)
{
    hot_sweep_object(hot, paged_index_id(hot_paged_of(object)));
    replace_value(hot, keyspace, object, NULL);
    keyspace->is_complete = false;
}
