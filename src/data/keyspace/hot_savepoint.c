/* A savepoint divides the open entry into the changes of earlier requests and those of one run.
 *
 * The changes of a run are undone by dropping its objects (L7), so the earlier changes must first
 * be applied, as a log entry of their own. Few runs are undone, and an entry for each run would be
 * expensive. So the open entry is divided only when this is necessary:
 *
 *     open_from         savepoint.from            tail
 *         | earlier changes   | changes of the run  |
 *
 * The rows of an entry are made from the objects when the entry closes. If the run changes an
 * object with an earlier change, that state would be lost. So the rows of the earlier change are
 * saved first, and the object moves to a new ring slot after the savepoint. */
#include "data/keyspace/hot_describe.h"
#include "data/keyspace/hot_internal.h"
#include "data/keyspace/records.h"

/* The state of an object at the savepoint, which its saved rows describe. */
struct saved_object {
    uint64_t position; /* the new ring slot of the object */
    uint64_t size;     /* hot_recorded_size */
    int64_t due_ms;    /* hot_earliest_expiry_ms */
    bool is_present;
};

bool hot_may_set_savepoint(const struct hot *hot)
{
    return !hot->map_changed && !records_has_changes(hot->records);
}

void hot_set_savepoint(struct hot *hot)
{
    ASSERT(hot->is_open && !hot->is_only_copy && hot_may_set_savepoint(hot));
    struct hot_savepoint *savepoint = &hot->savepoint;
    savepoint->from = hot->tail;
    savepoint->rows_size = hot->open_rows.size;
    savepoint->open_size = hot->open_size;
    savepoint->changes_size = hot_descriptions_size(hot);
    for (int i = 0; i < KEYSPACE_COUNT; i++)
        savepoint->counts[i] =
            (struct hot_counts){hot->databases[i]->keys, hot->databases[i]->expiring};
}

static void clear_buffer(struct buf *buffer)
{
    if (buffer->capacity > HOT_GARBAGE_SIZE)
        buf_free(buffer);
    buf_clear(buffer);
}

void hot_clear_savepoint(struct hot *hot)
{
    struct hot_savepoint *savepoint = &hot->savepoint;
    savepoint->from = 0;
    savepoint->rows_size = 0;
    if (savepoint->objects.size == 0)
        return;
    clear_buffer(&savepoint->objects);
    clear_buffer(&savepoint->rows);
    clear_buffer(&savepoint->key_rows);
}

bool hot_has_earlier_changes(const struct hot *hot)
{
    return hot->savepoint.from > hot->open_from || hot->savepoint.rows_size > 0;
}

/* Pipelined commands on one paged value save its rows again and again. They are written to the open
 * entry first, where they replace those of the previous savepoint. Such rows are before the present
 * savepoint, so they belong to the earlier changes if the entry is divided. */
static void save_page_rows(struct hot *hot, struct paged *paged)
{
    size_t before = hot->open_rows.size;
    paged_save_changes(paged, hot->open_index, &hot->open_rows);
    if (hot->open_rows.size > before)
        buf_append(&hot->savepoint.rows,
                   bytes_of(hot->open_rows.data + before, hot->open_rows.size - before));
}

/* Encoding element rows changes the value: it gets an object id, and its chunks count as written.
 * So these rows are also added to the open entry, which needs them if it is never divided. */
static void save_rows(struct hot *hot, struct hot_slot *slot)
{
    struct hot_savepoint *savepoint = &hot->savepoint;
    struct paged *paged = hot_paged_of(slot->object);
    if (paged != NULL)
        save_page_rows(hot, paged);
    size_t before = savepoint->rows.size;
    hot_append_element_rows(hot, slot, &savepoint->rows);
    if (savepoint->rows.size > before)
        buf_append(&hot->open_rows,
                   bytes_of(savepoint->rows.data + before, savepoint->rows.size - before));
    hot_append_expiry_rows(slot, &savepoint->rows);
    hot_append_key_row(slot, &savepoint->key_rows);
}

void hot_save_earlier_change(struct hot *hot, struct object *object)
{
    ASSERT(hot_is_in_open_entry(hot, object) &&
           hot_ring_position(hot, object) < hot->savepoint.from);
    struct hot_slot *slot = &hot->ring[object->ahead & hot->ring_mask];
    const struct saved_object saved = {.position = hot->tail,
                                       .size = hot_measure_object(object),
                                       .due_ms = hot_earliest_expiry_ms(object),
                                       .is_present = object_is_present(object)};
    save_rows(hot, slot);
    buf_append(&hot->savepoint.objects, bytes_of(&saved, sizeof(saved)));
    hot_append_slot(hot, *slot);
}

/* The saved rows become part of the log, so the slots now describe the changes since then. */
static void count_saved_objects_as_logged(struct hot *hot)
{
    const struct buf *objects = &hot->savepoint.objects;
    for (size_t at = 0; at < objects->size; at += sizeof(struct saved_object)) {
        struct saved_object saved;
        memcpy(&saved, objects->data + at, sizeof(saved));
        struct hot_slot *slot = &hot->ring[saved.position & hot->ring_mask];
        hot_record_size(slot, saved.size);
        slot->logged_size = saved.size;
        slot->logged_due_ms = saved.is_present ? saved.due_ms : 0;
        slot->object->is_logged = saved.is_present;
    }
}

static void swap_counts(struct hot *hot)
{
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        struct keyspace *keyspace = hot->databases[i];
        const struct hot_counts other = hot->savepoint.counts[i];
        hot->savepoint.counts[i] = (struct hot_counts){keyspace->keys, keyspace->expiring};
        keyspace->keys = other.keys;
        keyspace->expiring = other.expiring;
    }
}

/* Closes the entry as it was at the savepoint. Afterwards, open_rows has the rows of the run. */
static void close_entry_at_savepoint(struct hot *hot, struct buf *rows)
{
    struct hot_savepoint *savepoint = &hot->savepoint;
    struct buf later = {0};
    if (hot->open_rows.size > savepoint->rows_size)
        buf_append(&later, bytes_of(hot->open_rows.data + savepoint->rows_size,
                                    hot->open_rows.size - savepoint->rows_size));
    if (hot->pages->edit != NULL) /* A page fault suspends the run inside its edit. */
        edit_note_removed_rows(hot->pages->edit, savepoint->rows_size);
    hot->open_rows.size = savepoint->rows_size;
    buf_append(&hot->open_rows, buf_bytes(&savepoint->rows));
    uint64_t tail = hot->tail;
    hot->tail = savepoint->from;
    swap_counts(hot);
    hot_close_entry(hot, rows);
    buf_append(rows, buf_bytes(&savepoint->key_rows));
    swap_counts(hot);
    hot->tail = tail;
    buf_free(&hot->open_rows);
    hot->open_rows = later;
}

void hot_close_earlier_changes(struct hot *hot, struct buf *rows)
{
    ASSERT(hot->is_open && hot->savepoint.from >= hot->open_from && hot_may_set_savepoint(hot));
    bool counts_changed[KEYSPACE_COUNT];
    for (int i = 0; i < KEYSPACE_COUNT; i++)
        counts_changed[i] = hot->databases[i]->counts_changed;
    count_saved_objects_as_logged(hot);
    close_entry_at_savepoint(hot, rows);
    hot->is_open = true;
    hot->open_index++;
    hot->open_size -= hot->savepoint.open_size;
    for (uint64_t at = hot->open_from; at < hot->tail; at++)
        hot->ring[at & hot->ring_mask].index = hot->open_index;
    for (int i = 0; i < KEYSPACE_COUNT; i++)
        hot->databases[i]->counts_changed = counts_changed[i] && hot->tail > hot->open_from;
    hot_clear_savepoint(hot);
}
