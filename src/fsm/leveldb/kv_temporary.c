#include "fsm/leveldb/kv_temporary.h"

#include <pthread.h>

#include "base/codec/rows.h"
#include "base/util/list.h"
#include "base/util/mem.h"

/* A row. Several lists may contain it. */
struct kept_row {
    uint32_t refs;
    struct bytes key, value; /* both point to bytes after the struct */
};

/* All rows of a database at one moment, sorted by key. A list never changes. */
struct row_list {
    uint32_t refs;
    size_t count;
    struct kept_row *rows[];
};

struct database {
    struct list link; /* in temporary_env.databases */
    char *path;
    struct row_list *rows;
};

struct temporary_env {
    struct kv_env env;
    struct list databases;
    /* Protects the reference counts and database.rows, because several threads use a database. */
    pthread_mutex_t lock;
};

struct temporary_kv {
    struct kv kv;
    struct temporary_env *env;
    struct database *database;
};

struct kv_batch {
    struct buf changes; /* in the format of base/codec/rows.h */
};

/* A snapshot is a reference to a list. The struct has no other content. */
struct kv_snapshot {
    struct row_list *rows;
};

struct kv_iterator {
    struct temporary_env *env;
    struct row_list *rows;
    size_t at;
};

/* ---- lists of rows ---- */

static struct kept_row *row_new(struct bytes key, struct bytes value)
{
    struct kept_row *row = mem_alloc(sizeof(*row) + key.size + value.size);
    uint8_t *bytes = (uint8_t *)(row + 1);
    memcpy(bytes, key.data, key.size);
    if (value.size > 0)
        memcpy(bytes + key.size, value.data, value.size);
    *row = (struct kept_row){1, bytes_of(bytes, key.size), bytes_of(bytes + key.size, value.size)};
    return row;
}

static void row_release(struct kept_row *row)
{
    ASSERT(row->refs > 0);
    if (--row->refs == 0)
        mem_free(row);
}

static struct row_list *row_list_new(size_t count_max)
{
    struct row_list *list = mem_zero(sizeof(*list) + count_max * sizeof(struct kept_row *));
    list->refs = 1;
    return list;
}

static void row_list_release(struct row_list *list)
{
    ASSERT(list->refs > 0);
    if (--list->refs > 0)
        return;
    for (size_t i = 0; i < list->count; i++)
        row_release(list->rows[i]);
    mem_free(list);
}

/* Returns the position of the first row whose key is `key` or higher. */
static size_t find_position(const struct row_list *list, struct bytes key)
{
    size_t low = 0, high = list->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (bytes_compare(list->rows[middle]->key, key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void apply_change(struct row_list *list, const struct row *change)
{
    size_t at = find_position(list, change->key);
    bool exists = at < list->count && bytes_equal(list->rows[at]->key, change->key);
    struct kept_row **place = &list->rows[at];
    size_t after = (list->count - at) * sizeof(struct kept_row *);
    if (exists)
        row_release(*place);
    if (change->op != ROW_DELETE) {
        if (!exists) {
            memmove(place + 1, place, after);
            list->count++;
        }
        *place = row_new(change->key, change->value);
    } else if (exists) {
        memmove(place, place + 1, after - sizeof(struct kept_row *));
        list->count--;
    }
}

/* Returns a copy of the list with all changes of the batch. */
static struct row_list *copy_with_changes(const struct row_list *old, struct bytes changes)
{
    struct row row;
    size_t count = 0;
    for (struct bytes rest = changes; rows_next(&rest, &row) == ROWS_OK;)
        count++;
    struct row_list *list = row_list_new(old->count + count);
    list->count = old->count;
    for (size_t i = 0; i < old->count; i++) {
        list->rows[i] = old->rows[i];
        list->rows[i]->refs++;
    }
    while (rows_next(&changes, &row) == ROWS_OK)
        apply_change(list, &row);
    return list;
}

/* ---- an open database ---- */

static struct temporary_kv *kv_of(struct kv *kv)
{
    return CONTAINER_OF(kv, struct temporary_kv, kv);
}

static struct row_list *retain_rows(struct temporary_kv *kv, const struct kv_snapshot *snapshot)
{
    (void)pthread_mutex_lock(&kv->env->lock);
    struct row_list *rows = snapshot != NULL ? snapshot->rows : kv->database->rows;
    rows->refs++;
    (void)pthread_mutex_unlock(&kv->env->lock);
    return rows;
}

static void release_rows(struct temporary_env *env, struct row_list *rows)
{
    (void)pthread_mutex_lock(&env->lock);
    row_list_release(rows);
    (void)pthread_mutex_unlock(&env->lock);
}

static void close_database(struct kv *kv)
{
    mem_free(kv_of(kv));
}

static struct kv_batch *batch_new(struct kv *kv)
{
    (void)kv;
    return mem_zero(sizeof(struct kv_batch));
}

static void batch_free(struct kv_batch *batch)
{
    buf_free(&batch->changes);
    mem_free(batch);
}

static void batch_put(struct kv_batch *batch, struct bytes key, struct bytes value)
{
    rows_append(&batch->changes, ROW_PUT, key, value);
}

static void batch_delete(struct kv_batch *batch, struct bytes key)
{
    rows_append(&batch->changes, ROW_DELETE, key, bytes_of(NULL, 0));
}

static enum kv_err write_batch(struct kv *kv, struct kv_batch *batch, struct buf *error)
{
    struct temporary_kv *here = kv_of(kv);
    (void)error;
    (void)pthread_mutex_lock(&here->env->lock);
    struct row_list *old = here->database->rows;
    here->database->rows = copy_with_changes(old, buf_bytes(&batch->changes));
    row_list_release(old);
    (void)pthread_mutex_unlock(&here->env->lock);
    return KV_OK;
}

static struct kv_snapshot *snapshot_new(struct kv *kv)
{
    struct kv_snapshot *snapshot = mem_alloc(sizeof(*snapshot));
    snapshot->rows = retain_rows(kv_of(kv), NULL);
    return snapshot;
}

static void snapshot_free(struct kv *kv, struct kv_snapshot *snapshot)
{
    release_rows(kv_of(kv)->env, snapshot->rows);
    mem_free(snapshot);
}

static enum kv_err get_value(struct kv *kv, const struct kv_snapshot *snapshot, struct bytes key,
                             struct buf *out, bool *found, struct buf *error)
{
    (void)error;
    struct row_list *rows = retain_rows(kv_of(kv), snapshot);
    size_t at = find_position(rows, key);
    *found = at < rows->count && bytes_equal(rows->rows[at]->key, key);
    if (*found)
        buf_append(out, rows->rows[at]->value);
    release_rows(kv_of(kv)->env, rows);
    return KV_OK;
}

static struct kv_iterator *iterator_new(struct kv *kv, const struct kv_snapshot *snapshot)
{
    struct kv_iterator *iterator = mem_alloc(sizeof(*iterator));
    *iterator = (struct kv_iterator){kv_of(kv)->env, retain_rows(kv_of(kv), snapshot), 0};
    return iterator;
}

static void iterator_free(struct kv_iterator *iterator)
{
    release_rows(iterator->env, iterator->rows);
    mem_free(iterator);
}

static void iterator_seek(struct kv_iterator *iterator, struct bytes from)
{
    iterator->at = find_position(iterator->rows, from);
}

static bool iterator_row(struct kv_iterator *iterator, struct bytes *key, struct bytes *value)
{
    if (iterator->at == iterator->rows->count)
        return false;
    *key = iterator->rows->rows[iterator->at]->key;
    *value = iterator->rows->rows[iterator->at]->value;
    return true;
}

static uint64_t iterator_value_size(struct kv_iterator *iterator)
{
    struct bytes key;
    struct bytes value;
    return iterator_row(iterator, &key, &value) ? value.size : 0;
}

static void iterator_next(struct kv_iterator *iterator)
{
    ASSERT(iterator->at < iterator->rows->count);
    iterator->at++;
}

static enum kv_err iterator_err(const struct kv_iterator *iterator, struct buf *error)
{
    (void)iterator;
    (void)error;
    return KV_OK;
}

static void write_memtable(struct kv *kv)
{
    (void)kv; /* there is no file to write to */
}

static void reclaim(struct kv *kv, struct bytes first, struct bytes last)
{
    (void)kv; /* deleted rows use no space */
    (void)first;
    (void)last;
}

static enum kv_err reclaim_values(struct kv *kv, bool *more, struct buf *error)
{
    (void)kv; /* there are no blob files */
    (void)error;
    *more = false;
    return KV_OK;
}

static uint64_t size_on_disk(struct kv *kv)
{
    (void)kv;
    return 0;
}

static const struct kv_ops temporary_ops = {
    .close = close_database,
    .batch_new = batch_new,
    .batch_free = batch_free,
    .batch_put = batch_put,
    .batch_delete = batch_delete,
    .write = write_batch,
    .snapshot_new = snapshot_new,
    .snapshot_free = snapshot_free,
    .get = get_value,
    .iterator_new = iterator_new,
    .iterator_free = iterator_free,
    .seek = iterator_seek,
    .row = iterator_row,
    .head = iterator_row,
    .value_size = iterator_value_size,
    .next = iterator_next,
    .iterator_err = iterator_err,
    .write_memtable = write_memtable,
    .reclaim = reclaim,
    .reclaim_values = reclaim_values,
    .size = size_on_disk,
};

/* ---- all databases ---- */

static struct temporary_env *env_of(struct kv_env *env)
{
    return CONTAINER_OF(env, struct temporary_env, env);
}

/* REQUIRES: the lock is held. */
static struct database *find_database(struct temporary_env *env, const char *path)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &env->databases) {
        struct database *database = CONTAINER_OF(at, struct database, link);
        if (strcmp(database->path, path) == 0)
            return database;
    }
    return NULL;
}

static struct database *database_new(struct temporary_env *env, const char *path)
{
    struct database *database = mem_zero(sizeof(*database));
    database->path = mem_copy_string(path);
    database->rows = row_list_new(0);
    list_push_back(&env->databases, &database->link);
    return database;
}

static void database_free(struct database *database)
{
    list_remove(&database->link);
    row_list_release(database->rows);
    mem_free(database->path);
    mem_free(database);
}

static enum kv_err open_database(struct kv_env *env, const char *path,
                                 const struct kv_options *options, struct kv **out,
                                 struct buf *error)
{
    (void)pthread_mutex_lock(&env_of(env)->lock);
    struct database *database = find_database(env_of(env), path);
    if (database == NULL && options->create)
        database = database_new(env_of(env), path);
    (void)pthread_mutex_unlock(&env_of(env)->lock);
    if (database == NULL) {
        buf_printf(error, "%s: there is no such database in memory", path);
        return KV_ABSENT;
    }
    struct temporary_kv *kv = mem_alloc(sizeof(*kv));
    *kv = (struct temporary_kv){{&temporary_ops}, env_of(env), database};
    *out = &kv->kv;
    return KV_OK;
}

static enum kv_err destroy_database(struct kv_env *env, const char *path, struct buf *error)
{
    (void)error;
    (void)pthread_mutex_lock(&env_of(env)->lock);
    struct database *database = find_database(env_of(env), path);
    if (database != NULL)
        database_free(database);
    (void)pthread_mutex_unlock(&env_of(env)->lock);
    return KV_OK;
}

static const struct kv_env_ops temporary_env_ops = {
    .open = open_database,
    .destroy = destroy_database,
};

struct kv_env *kv_temporary_new(void)
{
    struct temporary_env *env = mem_zero(sizeof(*env));
    env->env.ops = &temporary_env_ops;
    list_init(&env->databases);
    (void)pthread_mutex_init(&env->lock, NULL);
    return &env->env;
}

void kv_temporary_free(struct kv_env *env)
{
    if (env == NULL)
        return;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &env_of(env)->databases)
        database_free(CONTAINER_OF(at, struct database, link));
    (void)pthread_mutex_destroy(&env_of(env)->lock);
    mem_free(env_of(env));
}
