#include "exec/participant/staging.h"

#include "base/codec/row_key.h"
#include "base/util/endian.h"
#include "base/util/mutants.h"
#include "data/keyspace/cache_unfinished.h"
#include "exec/participant/participant.h"
#include "exec/state/open_entry.h"

/* An entry with several rows stays below the lowest entry-max. */
enum { ENTRY_SIZE = EXEC_ENTRY_CLOSE_SIZE / 2 };

/* Between these two calls, changes go to an open entry that has nothing else. */
static void begin_own_entries(struct exec_shard *es)
{
    (void)cache_end_holding(es->cache);
    open_entry_close(es);
    open_entry_begin(es);
}

static void end_own_entries(struct participant *participant)
{
    struct exec_shard *es = shard_of_participant(participant);
    open_entry_close(es);
    open_entry_begin(es);
    cache_begin_holding(es->cache, &participant->held);
}

/* Returns the id that this shard uses instead of source_id; 0: the value has too many objects. */
static uint64_t find_or_begin_object(struct participant *participant, uint64_t source_id)
{
    struct staging *staging = &participant->staging;
    for (size_t i = 0; i < COUNT_OF(staging->objects) && source_id != 0; i++) {
        struct staged_object *object = &staging->objects[i];
        if (object->source_id == 0) {
            *object = (struct staged_object){source_id,
                                             unfinished_begin(shard_of_participant(participant))};
            id_list_add(&staging->claims, object->id);
        }
        if (object->source_id == source_id)
            return object->id;
    }
    return 0;
}

/* `out` is memory for the row with its new id. */
static bool add_row(struct participant *participant, const struct row *row, struct buf *out)
{
    struct exec_shard *es = shard_of_participant(participant);
    size_t size = ROWS_HEADER_SIZE + row->key.size + row->value.size;
    struct row_key key;
    if (!row_key_decode(row->key, &key) || key.kind != ROW_KIND_ELEMENT)
        return false;
    uint64_t id = find_or_begin_object(participant, key.object);
    if (id == 0)
        return false;
    if (es->cache->open_size + size > ENTRY_SIZE) {
        open_entry_close(es);
        open_entry_begin(es);
    }
    buf_clear(out);
    rows_append(out, row->op, row->key, row->value);
    put_be64(out->data + ROWS_HEADER_SIZE + ROW_KEY_E_SIZE - sizeof(id), id);
    cache_add_rows(es->cache, buf_bytes(out));
    participant->staging.index = es->cache->open_index;
    return true;
}

bool staging_add_rows(struct participant *participant, struct bytes rows)
{
    struct buf memory = {0};
    struct row row;
    enum rows_err err;
    begin_own_entries(shard_of_participant(participant));
    while ((err = rows_next(&rows, &row)) == ROWS_OK && add_row(participant, &row, &memory))
        continue;
    end_own_entries(participant);
    buf_free(&memory);
    return err == ROWS_END;
}

static bool has_only_objects_of(const struct staging *staging, const struct head *head)
{
    for (size_t i = 0; i < COUNT_OF(staging->objects); i++) {
        uint64_t id = staging->objects[i].source_id;
        if (id != 0 && id != head->object_id && id != head->index_id)
            return false;
    }
    return head->object_id == 0 || head->object_id != head->index_id;
}

/* An object without rows, such as that of an empty stream, begins only now. */
bool staging_end_value(struct participant *participant, struct head *head)
{
    struct staging *staging = &participant->staging;
    struct exec_shard *es = shard_of_participant(participant);
    if (!has_only_objects_of(staging, head) || staging_is_unapplied(participant))
        return false;
    begin_own_entries(es);
    head->object_id = find_or_begin_object(participant, head->object_id);
    head->index_id = find_or_begin_object(participant, head->index_id);
    end_own_entries(participant);
    for (size_t i = 0; i < COUNT_OF(staging->objects); i++)
        staging->objects[i] = (struct staged_object){0};
    return true;
}

bool staging_is_unapplied(const struct participant *participant)
{
    return participant->staging.index > shard_of_participant(participant)->cache->released &&
           !NODE_MUTANT(txn_staging_is_not_awaited);
}

void staging_restore(struct participant *participant, struct bytes rows)
{
    struct row row;
    staging_fini(participant);
    while (rows_next(&rows, &row) == ROWS_OK) {
        uint64_t id = unfinished_id_of_row(row.key);
        if (id == 0)
            continue;
        unfinished_claim(shard_of_participant(participant), id);
        id_list_add(&participant->staging.claims, id);
    }
}

void staging_fini(struct participant *participant)
{
    struct id_list *claims = &participant->staging.claims;
    for (size_t i = 0; i < claims->count; i++)
        unfinished_release(shard_of_participant(participant), claims->ids[i]);
    id_list_clear(claims);
    participant->staging = (struct staging){0};
}
