/* Two rules make the order of writes safe. A batch writes all of its values to one file and syncs
 * them before LevelDB gets the batch with the pointers. And only the newest file grows, after the
 * last byte that a V row of LevelDB covers, so the values of a failed batch are overwritten.
 *
 * A file that another database shares (op_clone) never changes. Its link count shows this, so no
 * record of the clone has to survive a crash.
 *
 * The V rows say which files exist and how long they are. They are in the same batches as the
 * pointers, so they always match them. Readers of this database never see V rows. */
#include "fsm/blob/kv_values.h"

#include "base/codec/fields.h"
#include "base/codec/row_key.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "base/util/steps.h"
#include "fsm/blob/kv_values_state.h"

enum {
    BLOCK_SIZE = 1 << 20,
    FILE_SIZE = 16 << 20,
    FILES_MAX = 768,
    /* A new file begins when the newest one has this part of all bytes, divided by files_max. The
     * older files are smaller, but a database has less than half of files_max files until the new
     * ones reach FILE_SIZE_MAX. */
    FILES_SHARE = 12,
    FILE_SIZE_MAX = 2047 << 20,
};

/* The key of the V row with the mark of the pointers. It sorts before the rows of the files. */
static const struct bytes mark_key = {(const uint8_t *)"V", 1};

struct values_env {
    struct kv_env env;
    struct disk *disk;
    struct kv_env *inner;
    struct kv_values_options options;
    struct value_positions *positions;
    _Atomic uint32_t database_count;
    _Atomic uint64_t opened; /* number of databases that were opened */
};

struct values_batch {
    struct values_kv *owner;
    struct kv_batch *inner;
    struct value_block block; /* the values that were not written yet */
    struct blob_file *file;   /* NULL: the batch has no large values */
    uint64_t end;             /* offset of the next block */
    uint64_t count;           /* number of values in the file */
    /* The changes of K rows for the cache of positions (struct value_position). They are not
     * recorded if the cache was not enabled when the batch began. */
    struct buf changes;
    bool records_changes;
    enum kv_err err;
    struct buf error;
};

struct values_snapshot {
    struct value_pin pin;
    uint64_t version; /* see struct values_kv */
    struct kv_snapshot *inner;
};

struct values_iterator {
    struct values_kv *owner;
    struct value_pin pin;
    struct kv_iterator *inner;
    uint64_t version;     /* of the snapshot; see struct values_kv */
    struct buf positions; /* found positions that are not in the cache yet */
    struct buf value;     /* the current value, if it comes from a blob file */
    struct read_ahead ahead;
    bool has_value;
    enum kv_err err;
    struct buf error;
};

/* The interface has opaque types, which this file and the other database define differently. */
static struct values_batch *batch_of(struct kv_batch *batch)
{
    return (struct values_batch *)(void *)batch;
}

static const struct values_snapshot *snapshot_of(const struct kv_snapshot *snapshot)
{
    return (const struct values_snapshot *)(const void *)snapshot;
}

static struct values_iterator *iterator_of(struct kv_iterator *iterator)
{
    return (struct values_iterator *)(void *)iterator;
}

static struct values_env *env_of(struct kv_env *env)
{
    return CONTAINER_OF(env, struct values_env, env);
}

struct bytes values_key(uint32_t number, uint8_t out[VALUES_KEY_SIZE])
{
    out[0] = ROW_KIND_VALUES;
    put_be32(out + 1, number);
    return bytes_of(out, VALUES_KEY_SIZE);
}

/* ---- batches ---- */

static struct kv_batch *op_batch_new(struct kv *kv)
{
    struct values_batch *batch = mem_zero(sizeof(*batch));
    batch->owner = kv_of(kv);
    batch->inner = batch->owner->inner->ops->batch_new(batch->owner->inner);
    batch->records_changes = value_positions_is_enabled(batch->owner->positions);
    return (struct kv_batch *)(void *)batch;
}

static void op_batch_free(struct kv_batch *base)
{
    struct values_batch *batch = batch_of(base);
    batch->owner->inner->ops->batch_free(batch->inner);
    value_block_free(&batch->block);
    buf_free(&batch->changes);
    buf_free(&batch->error);
    mem_free(batch);
}

uint64_t values_file_size_limit(struct values_kv *self)
{
    uint32_t files_max = self->options.files_max / *self->database_count;
    uint64_t share =
        blob_files_total_size(&self->files) / (files_max == 0 ? 1 : files_max) * FILES_SHARE;
    share = share < FILE_SIZE_MAX ? share : FILE_SIZE_MAX;
    return share > self->options.file_size ? share : self->options.file_size;
}

static void create_file(struct values_batch *batch)
{
    struct values_kv *self = batch->owner;
    batch->err = blob_files_create(&self->files, &batch->file, &batch->error);
    if (batch->err != KV_OK)
        return;
    batch->file->checked_at = self->reclaim.replaced + self->reclaim.deleted;
    batch->file->deleted_at = self->reclaim.deleted;
}

/* Returns the newest file, or NULL if it is full, its values are being moved, it is shared, or the
 * disk cannot continue it. */
static struct blob_file *find_growing_file(struct values_batch *batch)
{
    struct values_kv *self = batch->owner;
    struct blob_file *file = blob_files_last(&self->files);
    if (file == NULL || file->size >= values_file_size_limit(self) ||
        file->number == self->reclaim.file)
        return NULL;
    struct disk_file_facts facts;
    enum disk_err err = file->handle->ops->examine(file->handle, &facts);
    batch->err = blob_files_report(&self->files, err, "examine", &batch->error);
    if (err != DISK_OK || facts.link_count > 1)
        return NULL;
    return file->size == 0 || file->size >= facts.offset_min ? file : NULL;
}

/* Chooses the file for the values of the batch. After an error the batch has no file, so cut_values
 * cannot truncate a shared one. */
static void begin_values(struct values_batch *batch)
{
    ASSERT(batch->file == NULL && batch->err == KV_OK);
    batch->file = find_growing_file(batch);
    if (batch->file == NULL && batch->err == KV_OK)
        create_file(batch);
    if (batch->err != KV_OK)
        return;
    batch->end = batch->file->size;
    batch->count = batch->file->count;
}

static void write_block(struct values_batch *batch)
{
    ASSERT(batch->file != NULL && batch->err == KV_OK && batch->block.count > 0);
    value_block_finish(&batch->block);
    struct value_block *block = &batch->block;
    struct iovec parts[] = {{.iov_base = block->values.data, .iov_len = block->values.size},
                            {.iov_base = block->index.data, .iov_len = block->index.size}};
    struct disk_file *handle = batch->file->handle;
    enum disk_err err = DURABLE_STEP(
        values_written, handle->ops->write(handle, batch->end, parts, COUNT_OF(parts)));
    batch->err = blob_files_report(&batch->owner->files, err, "write", &batch->error);
    if (err == DISK_OK)
        handle->ops->write_back(handle, batch->end, value_block_size(block));
    batch->end += value_block_size(block);
    batch->count += block->count;
    value_block_clear(block);
}

/* Records the new position of a value for the cache. place NULL: the key has no large value any
 * more. Only K rows are read one by one. */
static void catalog_change(struct values_batch *batch, struct bytes key,
                           const struct value_place *place)
{
    if (!batch->records_changes || key.data[0] != ROW_KIND_KEY)
        return;
    struct value_position change = value_position_of(batch->owner->number, key, place);
    buf_append(&batch->changes, bytes_of(&change, sizeof(change)));
}

static void put_large_value(struct values_batch *batch, struct bytes key, struct bytes value)
{
    if (batch->file == NULL && batch->err == KV_OK)
        begin_values(batch);
    if (batch->err != KV_OK)
        return;
    struct value_place place = {.file = batch->file->number,
                                .size = (uint32_t)value.size,
                                .offset = batch->end + batch->block.values.size,
                                .checksum = value_checksum(value),
                                .is_plain = value_is_plain(value)};
    uint8_t pointer[VALUE_POINTER_SIZE];
    value_pointer_encode(pointer, batch->owner->mark, &place, value);
    value_block_add(&batch->block, key, value, place.checksum);
    catalog_change(batch, key, &place);
    batch->owner->inner->ops->batch_put(batch->inner, key, bytes_of(pointer, sizeof(pointer)));
    if (value_block_size(&batch->block) >= batch->owner->options.block_size)
        write_block(batch);
}

/* True for the rows that scans and sweeps must read completely. */
static bool has_long_head(struct bytes key, struct bytes value)
{
    return key.data[0] == ROW_KIND_INDEX ||
           (key.data[0] == ROW_KIND_KEY && !row_value_has_short_head(value));
}

/* A small value is also stored in a blob file if it looks like a pointer. Otherwise a reader could
 * not distinguish them. */
static void op_batch_put(struct kv_batch *base, struct bytes key, struct bytes value)
{
    struct values_batch *batch = batch_of(base);
    struct values_kv *self = batch->owner;
    bool is_large = value_is_pointer(self->mark, value) ||
                    (value.size >= self->options.value_size_min && !has_long_head(key, value));
    /* Most small rows replace other small rows. */
    self->reclaim.replaced += is_large ? 8 : 1;
    if (is_large) {
        value_reclaim_note_size(&self->reclaim, value.size);
        put_large_value(batch, key, value);
        return;
    }
    catalog_change(batch, key, NULL);
    self->inner->ops->batch_put(batch->inner, key, value);
}

static void op_batch_delete(struct kv_batch *base, struct bytes key)
{
    struct values_batch *batch = batch_of(base);
    batch->owner->reclaim.deleted += 8;
    catalog_change(batch, key, NULL);
    batch->owner->inner->ops->batch_delete(batch->inner, key);
}

static enum kv_err sync_values(struct values_batch *batch)
{
    struct blob_files *files = &batch->owner->files;
    struct disk_file *handle = batch->file->handle;
    enum disk_err err = DURABLE_STEP(values_synced, handle->ops->sync(handle));
    if (err == DISK_OK && batch->file->size == 0)
        err = DURABLE_STEP(blob_file_named, files->disk->ops->sync_dir(files->disk, files->dir));
    return blob_files_report(files, err, "sync", &batch->error);
}

/* Deletes the values of a batch that LevelDB will not get. On a full disk, this space is needed. */
static void cut_values(const struct values_batch *batch)
{
    if (batch->file == NULL)
        return;
    struct disk_file *handle = batch->file->handle;
    (void)DURABLE_STEP(values_cut, handle->ops->allocate(handle, batch->file->size));
}

enum kv_err values_write_early(struct kv_batch *base)
{
    struct values_batch *batch = batch_of(base);
    if (batch->err == KV_OK && batch->block.count > 0)
        write_block(batch);
    if (batch->err == KV_FULL)
        cut_values(batch);
    return batch->err;
}

/* Adds the V row that covers the values of the batch. */
static void add_file_row(struct values_batch *batch)
{
    uint8_t key[VALUES_KEY_SIZE];
    struct buf row = {0};
    put_u64(&row, batch->end);
    put_u64(&row, batch->count);
    batch->owner->inner->ops->batch_put(batch->inner, values_key(batch->file->number, key),
                                        buf_bytes(&row));
    buf_free(&row);
}

static void add_mark_row(struct values_batch *batch)
{
    uint8_t mark[sizeof(uint64_t)];
    put_le64(mark, batch->owner->mark);
    batch->owner->inner->ops->batch_put(batch->inner, mark_key, bytes_of(mark, sizeof(mark)));
}

static enum kv_err finish_values(struct values_batch *batch)
{
    if (batch->err == KV_OK && batch->block.count > 0)
        write_block(batch);
    if (batch->err == KV_OK && !NODE_MUTANT(pointers_before_values))
        batch->err = sync_values(batch);
    if (batch->err != KV_OK)
        return batch->err;
    add_file_row(batch);
    blob_files_set_size(&batch->owner->files, batch->file, batch->end, batch->count);
    return KV_OK;
}

/* Updates the cache of positions. Only after that, the event loop releases the rows of the batch
 * from the row buffer, and may read their keys with values_get_now. */
static void apply_changes(const struct values_batch *batch)
{
    struct value_positions *positions = batch->owner->positions;
    if (NODE_MUTANT(positions_are_kept))
        return;
    if (batch->records_changes)
        value_positions_apply(positions, (const void *)batch->changes.data,
                              batch->changes.size / sizeof(struct value_position));
    else
        value_positions_clear(positions);
}

static enum kv_err write_batch(struct values_kv *self, struct values_batch *batch,
                               struct buf *error)
{
    if ((batch->file != NULL || batch->err != KV_OK) && finish_values(batch) != KV_OK) {
        cut_values(batch);
        buf_append(error, buf_bytes(&batch->error));
        return batch->err;
    }
    if (!self->is_marked)
        add_mark_row(batch);
    enum kv_err err =
        DURABLE_STEP(batch_written, self->inner->ops->write(self->inner, batch->inner, error));
    if (err != KV_OK)
        return err;
    apply_changes(batch);
    self->is_marked = true;
    self->is_durable = true;
    return KV_OK;
}

static enum kv_err report_earlier_failure(const struct values_kv *self, struct buf *error)
{
    buf_printf(error, "%s: an earlier write has failed", self->files.dir);
    return self->write_err;
}

/* After a failed write, LevelDB would accept further batches, but could lose them (L2). A flush
 * that was already in the queue when values were moved would not notice this. So all later writes
 * fail until the database is opened again. */
static enum kv_err op_write(struct kv *kv, struct kv_batch *base, struct buf *error)
{
    struct values_kv *self = kv_of(kv);
    struct values_batch *batch = batch_of(base);
    ASSERT(batch->owner == self);
    if (self->write_err != KV_OK)
        return report_earlier_failure(self, error);
    self->version++;
    self->write_err = write_batch(self, batch, error);
    self->version += self->write_err == KV_OK;
    return self->write_err;
}

/* ---- reads ---- */

/* The pin comes first: a file that is retired before the snapshot exists is then not needed by the
 * snapshot, and a file that is retired later is kept. */
static struct kv_snapshot *op_snapshot_new(struct kv *kv)
{
    struct values_kv *self = kv_of(kv);
    struct values_snapshot *snapshot = mem_alloc(sizeof(*snapshot));
    blob_files_pin(&self->files, &snapshot->pin);
    snapshot->version = self->version;
    snapshot->inner = self->inner->ops->snapshot_new(self->inner);
    return (struct kv_snapshot *)(void *)snapshot;
}

static void op_snapshot_free(struct kv *kv, struct kv_snapshot *base)
{
    struct values_kv *self = kv_of(kv);
    struct values_snapshot *snapshot = (struct values_snapshot *)(void *)base;
    self->inner->ops->snapshot_free(self->inner, snapshot->inner);
    blob_files_unpin(&self->files, &snapshot->pin);
    mem_free(snapshot);
}

/* Replaces the pointer that follows the first `before` bytes by its value. Any other value stays.
 * Returns the position of the value in *place, or file 0. */
static enum kv_err replace_pointer(struct values_kv *self, struct buf *out, size_t before,
                                   struct value_place *place, struct buf *error)
{
    *place = (struct value_place){0};
    if (out->size != before + VALUE_POINTER_SIZE)
        return KV_OK;
    struct bytes stored = bytes_of(out->data + before, VALUE_POINTER_SIZE);
    if (!value_is_pointer(self->mark, stored))
        return KV_OK;
    *place = value_pointer_decode(stored);
    out->size = before;
    return blob_files_read(&self->files, place, out, error);
}

/* Remembers where a reader has found the value of a K row. */
static void remember_position(struct values_kv *self, uint64_t version, struct bytes key,
                              const struct value_place *place)
{
    struct value_position position = value_position_of(self->number, key, place);
    if (position.file != 0 && version % 2 == 0)
        value_positions_add(self->positions, &position, 1, &self->version, version);
}

/* Reads a value whose position is in the cache. Returns false if it is not, or may not match the
 * snapshot. Damage is found again, and reported, when the key is looked up in LevelDB. */
static bool read_known_value(struct values_kv *self, const struct values_snapshot *snapshot,
                             struct bytes key, struct buf *out)
{
    struct value_place place;
    struct buf error = {0};
    if (snapshot->version % 2 != 0 ||
        !value_positions_find(self->positions, self->number, key, &place) ||
        self->version != snapshot->version)
        return false;
    bool is_read = blob_files_read(&self->files, &place, out, &error) == KV_OK;
    buf_free(&error);
    return is_read;
}

static enum kv_err op_get(struct kv *kv, const struct kv_snapshot *snapshot, struct bytes key,
                          struct buf *out, bool *found, struct buf *error)
{
    struct values_kv *self = kv_of(kv);
    struct value_pin pin;
    struct value_place place = {0};
    size_t before = out->size;
    const struct kv_snapshot *inner = snapshot == NULL ? NULL : snapshot_of(snapshot)->inner;
    bool is_cached = snapshot != NULL && key.data[0] == ROW_KIND_KEY;
    if (is_cached && read_known_value(self, snapshot_of(snapshot), key, out)) {
        *found = true;
        return KV_OK;
    }
    if (snapshot == NULL)
        blob_files_pin(&self->files, &pin);
    enum kv_err err = self->inner->ops->get(self->inner, inner, key, out, found, error);
    if (err == KV_OK && *found)
        err = replace_pointer(self, out, before, &place, error);
    if (snapshot == NULL)
        blob_files_unpin(&self->files, &pin);
    if (err == KV_OK && is_cached && place.file != 0)
        remember_position(self, snapshot_of(snapshot)->version, key, &place);
    return err;
}

static struct kv_iterator *new_iterator(struct kv *kv, const struct kv_snapshot *snapshot,
                                        bool fills_cache)
{
    struct values_kv *self = kv_of(kv);
    struct values_iterator *iterator = mem_zero(sizeof(*iterator));
    iterator->owner = self;
    blob_files_pin(&self->files, &iterator->pin);
    iterator->version = snapshot == NULL ? 1 : snapshot_of(snapshot)->version;
    const struct kv_snapshot *inner = snapshot == NULL ? NULL : snapshot_of(snapshot)->inner;
    iterator->inner = fills_cache ? self->inner->ops->iterator_new(self->inner, inner)
                                  : kv_new_uncached_iterator(self->inner, inner);
    return (struct kv_iterator *)(void *)iterator;
}

static struct kv_iterator *op_iterator_new(struct kv *kv, const struct kv_snapshot *snapshot)
{
    return new_iterator(kv, snapshot, true);
}

static struct kv_iterator *op_uncached_iterator_new(struct kv *kv,
                                                    const struct kv_snapshot *snapshot)
{
    return new_iterator(kv, snapshot, false);
}

static void add_found_positions(struct values_iterator *iterator)
{
    struct values_kv *self = iterator->owner;
    value_positions_add(self->positions, (const void *)iterator->positions.data,
                        iterator->positions.size / sizeof(struct value_position), &self->version,
                        iterator->version);
    buf_clear(&iterator->positions);
}

/* Remembers the position of a value that a scan has found. After a start, the first scan of all
 * keys fills the cache. Many positions are added at once, because a reader on the event loop does
 * not wait for the cache. */
static void collect_position(struct values_iterator *iterator, struct bytes key,
                             struct bytes pointer)
{
    enum { COLLECTED_MAX = 64 * sizeof(struct value_position) };
    struct values_kv *self = iterator->owner;
    if (iterator->version % 2 != 0 || key.data[0] != ROW_KIND_KEY ||
        !value_positions_is_enabled(self->positions))
        return;
    struct value_place place = value_pointer_decode(pointer);
    struct value_position position = value_position_of(self->number, key, &place);
    if (position.file != 0)
        buf_append(&iterator->positions, bytes_of(&position, sizeof(position)));
    if (iterator->positions.size >= COLLECTED_MAX)
        add_found_positions(iterator);
}

static void op_iterator_free(struct kv_iterator *base)
{
    struct values_iterator *iterator = iterator_of(base);
    add_found_positions(iterator);
    buf_free(&iterator->positions);
    iterator->owner->inner->ops->iterator_free(iterator->inner);
    blob_files_unpin(&iterator->owner->files, &iterator->pin);
    buf_free(&iterator->value);
    buf_free(&iterator->ahead.bytes);
    buf_free(&iterator->error);
    mem_free(iterator);
}

/* Moves past the V rows, which only this file uses. */
static void skip_file_rows(struct values_iterator *iterator)
{
    struct bytes key;
    struct bytes value;
    const uint8_t after = ROW_KIND_VALUES + 1;
    const struct kv_ops *ops = iterator->owner->inner->ops;
    iterator->has_value = false;
    if (ops->head(iterator->inner, &key, &value) && key.size > 0 && key.data[0] == ROW_KIND_VALUES)
        ops->seek(iterator->inner, bytes_of(&after, 1));
}

static void op_seek(struct kv_iterator *base, struct bytes from)
{
    struct values_iterator *iterator = iterator_of(base);
    iterator->owner->inner->ops->seek(iterator->inner, from);
    skip_file_rows(iterator);
}

static void op_next(struct kv_iterator *base)
{
    struct values_iterator *iterator = iterator_of(base);
    iterator->owner->inner->ops->next(iterator->inner);
    skip_file_rows(iterator);
}

static void skip_file_rows_in_reverse(struct values_iterator *iterator)
{
    struct bytes key;
    struct bytes value;
    const uint8_t first = ROW_KIND_VALUES;
    const struct kv_ops *ops = iterator->owner->inner->ops;
    iterator->has_value = false;
    if (ops->head(iterator->inner, &key, &value) && key.size > 0 && key.data[0] == ROW_KIND_VALUES)
        ops->seek_before(iterator->inner, bytes_of(&first, 1));
}

static void op_seek_before(struct kv_iterator *base, struct bytes to)
{
    struct values_iterator *iterator = iterator_of(base);
    iterator->owner->inner->ops->seek_before(iterator->inner, to);
    skip_file_rows_in_reverse(iterator);
}

static void op_previous(struct kv_iterator *base)
{
    struct values_iterator *iterator = iterator_of(base);
    iterator->owner->inner->ops->previous(iterator->inner);
    skip_file_rows_in_reverse(iterator);
}

/* Reads the value of a pointer once for each position of the iterator. */
static bool load_value(struct values_iterator *iterator, struct bytes stored)
{
    struct value_place place = value_pointer_decode(stored);
    if (iterator->has_value)
        return true;
    buf_clear(&iterator->value);
    iterator->err = blob_files_read_next(&iterator->owner->files, &place, &iterator->ahead,
                                         &iterator->value, &iterator->error);
    iterator->has_value = iterator->err == KV_OK;
    return iterator->has_value;
}

static bool op_row(struct kv_iterator *base, struct bytes *key, struct bytes *value)
{
    struct values_iterator *iterator = iterator_of(base);
    if (iterator->err != KV_OK || !iterator->owner->inner->ops->row(iterator->inner, key, value))
        return false;
    if (!value_is_pointer(iterator->owner->mark, *value))
        return true;
    if (!load_value(iterator, *value))
        return false;
    *value = buf_bytes(&iterator->value);
    return true;
}

static bool op_head(struct kv_iterator *base, struct bytes *key, struct bytes *head)
{
    struct values_iterator *iterator = iterator_of(base);
    if (iterator->err != KV_OK || !iterator->owner->inner->ops->row(iterator->inner, key, head))
        return false;
    if (!value_is_pointer(iterator->owner->mark, *head))
        return true;
    collect_position(iterator, *key, *head);
    *head = value_pointer_head(*head);
    return true;
}

static uint64_t op_value_size(struct kv_iterator *base)
{
    const struct values_iterator *iterator = iterator_of(base);
    struct bytes key;
    struct bytes value;
    if (!iterator->owner->inner->ops->row(iterator->inner, &key, &value))
        return 0;
    return value_is_pointer(iterator->owner->mark, value) ? value_pointer_decode(value).size
                                                          : value.size;
}

static enum kv_err op_iterator_err(const struct kv_iterator *base, struct buf *error)
{
    const struct values_iterator *iterator = iterator_of((struct kv_iterator *)(size_t)base);
    if (iterator->err == KV_OK)
        return iterator->owner->inner->ops->iterator_err(iterator->inner, error);
    buf_append(error, buf_bytes(&iterator->error));
    return iterator->err;
}

static bool op_is_intact_before(const struct kv_iterator *base, struct bytes end)
{
    const struct values_iterator *iterator = iterator_of((struct kv_iterator *)(size_t)base);
    return iterator->err == KV_OK &&
           kv_is_intact_before(iterator->owner->inner->ops, iterator->inner, end);
}

/* ---- maintenance ---- */

/* After a failed write, the files may have a batch that the readers of this database lack. */
static enum kv_err op_clone(struct kv *kv, const char *path, struct buf *error)
{
    struct values_kv *self = kv_of(kv);
    if (self->write_err != KV_OK)
        return report_earlier_failure(self, error);
    enum kv_err err = self->inner->ops->clone(self->inner, path, error);
    return err == KV_OK ? blob_files_clone(&self->files, path, error) : err;
}

static void op_write_memtable(struct kv *kv)
{
    kv_of(kv)->inner->ops->write_memtable(kv_of(kv)->inner);
}

static bool op_open_tables(struct kv *kv)
{
    return kv_open_tables(kv_of(kv)->inner);
}

static void op_reclaim(struct kv *kv, struct bytes first, struct bytes last)
{
    kv_of(kv)->inner->ops->reclaim(kv_of(kv)->inner, first, last);
}

static enum kv_err op_reclaim_values(struct kv *kv, bool *more, struct buf *error)
{
    return value_reclaim_slice(kv_of(kv), more, error);
}

/* A vacuum may write, so its error has the consequences of that of op_write. */
static enum kv_err op_vacuum(struct kv *kv, struct kv_vacuum *vacuum, struct buf *error)
{
    struct values_kv *self = kv_of(kv);
    if (self->write_err != KV_OK)
        return report_earlier_failure(self, error);
    if (!kv_vacuum_is_running(vacuum))
        value_reclaim_begin_vacuum(self, vacuum->is_thorough);
    if (self->inner->ops->vacuum != NULL)
        self->write_err = self->inner->ops->vacuum(self->inner, vacuum, error);
    return self->write_err;
}

static uint64_t op_orphans_size(struct kv *kv)
{
    return kv_orphans_size(kv_of(kv)->inner);
}

static uint64_t op_merge_size(struct kv *kv)
{
    return kv_merge_size(kv_of(kv)->inner);
}

static uint64_t op_size(struct kv *kv)
{
    struct values_kv *self = kv_of(kv);
    return self->inner->ops->size(self->inner) + blob_files_total_size(&self->files);
}

static void op_close(struct kv *kv)
{
    struct values_kv *self = kv_of(kv);
    self->inner->ops->close(self->inner);
    value_positions_clear(self->positions);
    blob_files_fini(&self->files);
    mem_free(self);
}

static const struct kv_ops values_kv_ops = {
    .close = op_close,
    .batch_new = op_batch_new,
    .batch_free = op_batch_free,
    .batch_put = op_batch_put,
    .batch_delete = op_batch_delete,
    .write = op_write,
    .snapshot_new = op_snapshot_new,
    .snapshot_free = op_snapshot_free,
    .get = op_get,
    .get_now = values_get_now,
    .head_now = values_head_now,
    .prefetch = values_prefetch,
    .iterator_new = op_iterator_new,
    .uncached_iterator_new = op_uncached_iterator_new,
    .iterator_free = op_iterator_free,
    .seek = op_seek,
    .row = op_row,
    .head = op_head,
    .value_size = op_value_size,
    .next = op_next,
    .seek_before = op_seek_before,
    .previous = op_previous,
    .iterator_err = op_iterator_err,
    .is_intact_before = op_is_intact_before,
    .clone = op_clone,
    .write_memtable = op_write_memtable,
    .open_tables = op_open_tables,
    .reclaim = op_reclaim,
    .reclaim_values = op_reclaim_values,
    .vacuum = op_vacuum,
    .size = op_size,
    .merge_size = op_merge_size,
    .orphans_size = op_orphans_size,
};

/* ---- opening ---- */

/* Opens the file that a V row names. */
static enum kv_err open_file_of_row(struct values_kv *self, struct bytes key, struct bytes value,
                                    struct buf *error)
{
    struct fields fields = fields_of(value);
    uint64_t size = read_u64(&fields);
    uint64_t count = read_u64(&fields);
    uint32_t number = key.size == VALUES_KEY_SIZE ? get_be32(key.data + 1) : 0;
    if (fields.is_short || size == 0 || !blob_files_number_is_valid(number)) {
        buf_printf(error, "%s: the row of a value file is malformed", self->files.dir);
        return KV_DAMAGED;
    }
    return blob_files_open(&self->files, number, size, count, error);
}

/* Reads the mark of the pointers. A new database has none yet, so its mark is drawn now. */
static void read_mark(struct values_kv *self, struct kv_iterator *iterator, uint64_t seed)
{
    struct bytes key;
    struct bytes value;
    const struct kv_ops *ops = self->inner->ops;
    ops->seek(iterator, mark_key);
    self->is_marked = ops->row(iterator, &key, &value) && bytes_equal(key, mark_key) &&
                      value.size == sizeof(self->mark);
    if (self->is_marked)
        self->mark = get_le64(value.data);
    else
        /* No K row begins with such a byte, so none has the form of a pointer. */
        self->mark = hash_bytes(bytes_of_string(self->files.dir), seed) | 0x80;
}

/* Opens the files that the V rows name. */
static enum kv_err open_files(struct values_kv *self, uint64_t seed, struct buf *error)
{
    const struct kv_ops *ops = self->inner->ops;
    struct bytes key;
    struct bytes value;
    enum kv_err err = KV_OK;
    struct kv_iterator *iterator = ops->iterator_new(self->inner, NULL);
    read_mark(self, iterator, seed);
    if (self->is_marked)
        ops->next(iterator);
    while (err == KV_OK && ops->row(iterator, &key, &value) && key.data[0] == ROW_KIND_VALUES) {
        err = open_file_of_row(self, key, value, error);
        ops->next(iterator);
    }
    if (err == KV_OK)
        err = ops->iterator_err(iterator, error);
    ops->iterator_free(iterator);
    /* It is not known how many values an earlier process has replaced. So each file is examined
     * once. */
    self->reclaim.replaced = blob_files_total_count(&self->files);
    return err == KV_OK ? blob_files_retire_leftovers(&self->files, error) : err;
}

static enum kv_err env_open_database(struct kv_env *env, const char *path,
                                     const struct kv_options *options, struct kv **out,
                                     struct buf *error)
{
    struct values_env *own = env_of(env);
    struct kv *inner = NULL;
    enum kv_err err = own->inner->ops->open(own->inner, path, options, &inner, error);
    if (err != KV_OK)
        return err;
    struct values_kv *self = mem_zero(sizeof(*self));
    self->kv.ops = &values_kv_ops;
    self->inner = inner;
    self->options = own->options;
    self->database_count = &own->database_count;
    self->positions = own->positions;
    uint64_t opened = ++own->opened;
    self->number = hash_bytes(bytes_of(&opened, sizeof(opened)), own->options.seed);
    blob_files_init(&self->files, own->disk, path);
    err = open_files(self, own->options.seed, error);
    if (err == KV_OK)
        *out = &self->kv;
    else
        op_close(&self->kv);
    return err;
}

/* The blob files are deleted first, because the other database deletes the directory only if it is
 * empty. */
static enum kv_err env_destroy_database(struct kv_env *env, const char *path, struct buf *error)
{
    struct values_env *own = env_of(env);
    enum kv_err err = blob_files_destroy(own->disk, path, error);
    if (err != KV_OK)
        return err;
    return DURABLE_STEP(database_deleted, own->inner->ops->destroy(own->inner, path, error));
}

static const struct kv_env_ops values_env_ops = {
    .open = env_open_database,
    .destroy = env_destroy_database,
};

struct kv_env *kv_values_new(struct disk *disk, struct kv_env *inner,
                             const struct kv_values_options *options)
{
    struct values_env *env = mem_zero(sizeof(*env));
    env->env.ops = &values_env_ops;
    env->disk = disk;
    env->inner = inner;
    if (options != NULL)
        env->options = *options;
    if (env->options.value_size_min == 0)
        env->options.value_size_min = KV_LARGE_VALUE_MIN;
    if (env->options.file_size == 0)
        env->options.file_size = FILE_SIZE;
    if (env->options.block_size == 0)
        env->options.block_size = BLOCK_SIZE;
    if (env->options.files_max == 0)
        env->options.files_max = FILES_MAX;
    env->database_count = env->options.database_count == 0 ? 1 : env->options.database_count;
    ASSERT(env->options.value_size_min >= KV_HEAD_SIZE);
    env->positions = value_positions_new(env->options.positions_size_max);
    return &env->env;
}

void kv_values_set_database_count(struct kv_env *env, uint32_t count)
{
    ASSERT(count > 0);
    env_of(env)->database_count = count;
}

void kv_values_set_positions_size_max(struct kv_env *env, uint64_t size_max)
{
    value_positions_set_size_max(env_of(env)->positions, size_max);
}

uint64_t kv_values_positions_memory(struct kv_env *env)
{
    return value_positions_memory(env_of(env)->positions);
}

void kv_values_free(struct kv_env *env)
{
    if (env == NULL)
        return;
    value_positions_free(env_of(env)->positions);
    mem_free(env_of(env));
}
