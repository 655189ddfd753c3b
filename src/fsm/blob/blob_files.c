/* The array of files is sorted by number. Only one thread changes it, so this thread reads it
 * without the lock. */
#include "fsm/blob/blob_files.h"

#include <stdio.h>

#include "base/os/path.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "base/util/steps.h"

#define PREFIX "values-"

enum { DIGITS = 8, NAME_SIZE = sizeof(PREFIX) + DIGITS, NUMBER_MAX = 99999999 };

void blob_files_init(struct blob_files *files, struct disk *disk, const char *dir)
{
    *files = (struct blob_files){.disk = disk, .dir = mem_copy_string(dir), .epoch = 1};
    int err = pthread_mutex_init(&files->lock, NULL);
    ASSERT(err == 0);
    list_init(&files->pins);
}

void blob_files_fini(struct blob_files *files)
{
    ASSERT(list_is_empty(&files->pins));
    for (size_t i = 0; i < files->count; i++) {
        if (files->files[i].handle != NULL)
            files->files[i].handle->ops->close(files->files[i].handle);
    }
    int err = pthread_mutex_destroy(&files->lock);
    ASSERT(err == 0);
    mem_free(files->files);
    mem_free(files->dir);
}

bool blob_files_number_is_valid(uint32_t number)
{
    return number > 0 && number <= NUMBER_MAX;
}

static const char *make_numbered_path(struct buf *path, const char *dir, uint32_t number)
{
    char name[NAME_SIZE];
    ASSERT(blob_files_number_is_valid(number));
    int size = snprintf(name, sizeof(name), PREFIX "%08u", number);
    ASSERT(size == NAME_SIZE - 1);
    return path_join(path, dir, name);
}

/* Returns the number in the name of a blob file, or 0 for any other name. */
static uint32_t parse_name(const char *name)
{
    uint32_t number = 0;
    if (strlen(name) != NAME_SIZE - 1 || strncmp(name, PREFIX, strlen(PREFIX)) != 0)
        return 0;
    for (const char *digit = name + strlen(PREFIX); *digit != 0; digit++) {
        if (*digit < '0' || *digit > '9')
            return 0;
        number = number * 10 + (uint32_t)(*digit - '0');
    }
    return number;
}

enum kv_err blob_files_report(const struct blob_files *files, enum disk_err err, const char *action,
                              struct buf *error)
{
    if (err == DISK_OK)
        return KV_OK;
    buf_printf(error, "%s: cannot %s a value file: %s", files->dir, action, disk_err_text(err));
    return err == DISK_FULL ? KV_FULL : err == DISK_DAMAGED ? KV_DAMAGED : KV_IO;
}

/* Damage names its file, because the operator may have a copy. */
static enum kv_err report_read_error(const struct blob_files *files, uint32_t number,
                                     enum disk_err err, struct buf *error)
{
    if (err != DISK_DAMAGED)
        return blob_files_report(files, err, "read", error);
    buf_printf(error, "%s/" PREFIX "%08u: %s", files->dir, number, disk_err_text(err));
    return KV_DAMAGED;
}

/* Numbers only grow, but a start finds the files in any order. */
static struct blob_file *add_file(struct blob_files *files, struct blob_file file)
{
    pthread_mutex_lock(&files->lock);
    if (files->count == files->capacity) {
        files->capacity = files->capacity == 0 ? 16 : 2 * files->capacity;
        files->files = mem_realloc(files->files, files->capacity * sizeof(*files->files));
    }
    size_t at = files->count++;
    for (; at > 0 && files->files[at - 1].number > file.number; at--)
        files->files[at] = files->files[at - 1];
    ASSERT(at == 0 || files->files[at - 1].number < file.number);
    files->files[at] = file;
    pthread_mutex_unlock(&files->lock);
    files->last_number = file.number > files->last_number ? file.number : files->last_number;
    return &files->files[at];
}

enum kv_err blob_files_open(struct blob_files *files, uint32_t number, uint64_t size,
                            uint64_t count, struct buf *error)
{
    struct buf path = {0};
    struct blob_file file = {.number = number, .size = size, .count = count};
    const char *name = make_numbered_path(&path, files->dir, number);
    enum disk_err err = files->disk->ops->open_cached(files->disk, name, &file.handle);
    uint64_t found = 0;
    if (err == DISK_OK) {
        err = file.handle->ops->size(file.handle, &found);
        (void)add_file(files, file);
    }
    enum kv_err result = KV_OK;
    if (err == DISK_ABSENT || (err == DISK_OK && found < size)) {
        buf_printf(error, "%s has %llu bytes, but rows need %llu", name, (unsigned long long)found,
                   (unsigned long long)size);
        result = KV_DAMAGED;
    } else if (err != DISK_OK) {
        result = blob_files_report(files, err, "open", error);
    }
    buf_free(&path);
    return result;
}

enum kv_err blob_files_retire_leftovers(struct blob_files *files, struct buf *error)
{
    struct buf names = {0};
    enum disk_err err = files->disk->ops->list_dir(files->disk, files->dir, &names);
    for (const char *name = NULL; err == DISK_OK && (name = path_next_name(&names, name));) {
        uint32_t number = parse_name(name);
        if (number > 0 && blob_files_find(files, number) == NULL)
            (void)add_file(files, (struct blob_file){.number = number, .retired_at = 1});
    }
    buf_free(&names);
    return err == DISK_ABSENT ? KV_OK : blob_files_report(files, err, "list", error);
}

enum kv_err blob_files_create(struct blob_files *files, struct blob_file **out, struct buf *error)
{
    struct buf path = {0};
    struct blob_file file = {.number = files->last_number + 1};
    const char *name = make_numbered_path(&path, files->dir, file.number);
    enum disk_err err = files->disk->ops->open(files->disk, name, true, &file.handle);
    buf_free(&path);
    if (err != DISK_OK)
        return blob_files_report(files, err, "create", error);
    *out = add_file(files, file);
    return KV_OK;
}

enum kv_err blob_files_clone(const struct blob_files *files, const char *dir, struct buf *error)
{
    struct buf from = {0}, to = {0};
    enum disk_err err = DISK_OK;
    for (size_t i = 0; err == DISK_OK && i < files->count; i++) {
        const struct blob_file *file = &files->files[i];
        if (file->retired_at == 0 && file->size > 0)
            err = disk_link_or_copy_file(files->disk,
                                         make_numbered_path(&from, files->dir, file->number),
                                         make_numbered_path(&to, dir, file->number));
    }
    buf_free(&from);
    buf_free(&to);
    return blob_files_report(files, err, "clone", error);
}

/* Returns the position of the first file whose number is not lower. */
static size_t find_position(const struct blob_files *files, uint32_t number)
{
    size_t low = 0;
    size_t high = files->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (files->files[middle].number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct blob_file *blob_files_find(struct blob_files *files, uint32_t number)
{
    size_t at = find_position(files, number);
    bool exists = at < files->count && files->files[at].number == number;
    return exists && files->files[at].handle != NULL ? &files->files[at] : NULL;
}

struct blob_file *blob_files_last(struct blob_files *files)
{
    for (size_t at = files->count; at > 0; at--) {
        if (files->files[at - 1].retired_at == 0)
            return &files->files[at - 1];
    }
    return NULL;
}

void blob_files_set_size(struct blob_files *files, struct blob_file *file, uint64_t size,
                         uint64_t count)
{
    pthread_mutex_lock(&files->lock);
    file->size = size;
    file->count = count;
    pthread_mutex_unlock(&files->lock);
}

/* Returns the open file that contains the place, or NULL. The size of a value is compared with the
 * size of its file, because a damaged pointer must not make a reader allocate gigabytes (L11).
 * REQUIRES: the caller holds the lock. */
static const struct blob_file *find_file_of(struct blob_files *files,
                                            const struct value_place *place)
{
    const struct blob_file *file = blob_files_find(files, place->file);
    bool contains =
        file != NULL && place->size <= file->size && place->offset <= file->size - place->size;
    return contains ? file : NULL;
}

enum kv_err blob_files_read(struct blob_files *files, const struct value_place *place,
                            struct buf *out, struct buf *error)
{
    pthread_mutex_lock(&files->lock);
    const struct blob_file *file = find_file_of(files, place);
    struct disk_file *handle = file == NULL ? NULL : file->handle;
    pthread_mutex_unlock(&files->lock);
    size_t before = out->size;
    size_t got = 0;
    enum disk_err err = DISK_OK;
    if (handle != NULL) {
        uint8_t *value = buf_extend(out, place->size);
        err = handle->ops->read(handle, place->offset, value, place->size, &got);
        if (err == DISK_OK && got == place->size &&
            value_checksum(bytes_of(value, got)) == place->checksum)
            return KV_OK;
    }
    out->size = before;
    if (err != DISK_OK)
        return report_read_error(files, place->file, err, error);
    buf_printf(error, "%s/" PREFIX "%08u: the value at %llu is damaged", files->dir, place->file,
               (unsigned long long)place->offset);
    return KV_DAMAGED;
}

static bool is_read_ahead(const struct read_ahead *ahead, const struct value_place *place)
{
    return place->offset >= ahead->offset &&
           place->offset - ahead->offset + place->size <= ahead->bytes.size;
}

/* Leaves fewer bytes, or none, after an error. */
static void read_ahead(struct blob_files *files, const struct value_place *place,
                       struct read_ahead *ahead, uint64_t size)
{
    pthread_mutex_lock(&files->lock);
    const struct blob_file *file = find_file_of(files, place);
    struct disk_file *handle = file == NULL ? NULL : file->handle;
    if (file != NULL && size > file->size - place->offset)
        size = file->size - place->offset;
    pthread_mutex_unlock(&files->lock);
    size_t got = 0;
    buf_clear(&ahead->bytes);
    ahead->offset = place->offset;
    if (handle != NULL &&
        handle->ops->read(handle, place->offset, buf_reserve(&ahead->bytes, (size_t)size),
                          (size_t)size, &got) == DISK_OK)
        ahead->bytes.size = got;
}

/* A value that is not found intact is read alone, so that an error is its own. */
enum kv_err blob_files_read_next(struct blob_files *files, const struct value_place *place,
                                 struct read_ahead *ahead, struct buf *out, struct buf *error)
{
    enum { GAP_MAX = 256, READ_AHEAD_MAX = 64 << 10 };
    if (place->file != ahead->file || place->offset - ahead->run_end > GAP_MAX) {
        buf_clear(&ahead->bytes);
        ahead->file = place->file;
        ahead->run_begin = place->offset;
    }
    ahead->run_end = place->offset + place->size;
    uint64_t run_size = ahead->run_end - ahead->run_begin;
    uint64_t size = run_size < READ_AHEAD_MAX ? run_size : READ_AHEAD_MAX;
    if (!is_read_ahead(ahead, place) && size / 2 >= place->size)
        read_ahead(files, place, ahead, size);
    if (place->size > 0 && is_read_ahead(ahead, place)) {
        const struct bytes value =
            bytes_of(ahead->bytes.data + (place->offset - ahead->offset), place->size);
        if (value_checksum(value) == place->checksum) {
            buf_append(out, value);
            return KV_OK;
        }
    }
    return blob_files_read(files, place, out, error);
}

/* REQUIRES: the caller holds the lock. */
static void add_pin(struct blob_files *files, struct value_pin *pin)
{
    pin->epoch = files->epoch;
    list_push_back(&files->pins, &pin->node);
}

/* A pin keeps the file open, and not the lock: the kernel needs more than 10 µs to start a read of
 * the disk, and all reader threads would sleep meanwhile. */
enum kv_now blob_files_read_now(struct blob_files *files, const struct value_place *place,
                                struct buf *out)
{
    struct value_pin pin;
    pthread_mutex_lock(&files->lock);
    const struct blob_file *file = find_file_of(files, place);
    struct disk_file *handle = file != NULL && file->retired_at == 0 ? file->handle : NULL;
    if (handle != NULL)
        add_pin(files, &pin);
    pthread_mutex_unlock(&files->lock);
    if (handle == NULL)
        return KV_NOW_UNKNOWN;
    size_t before = out->size;
    uint8_t *value = buf_extend(out, place->size);
    bool is_read = handle->ops->read_now(handle, place->offset, value, place->size);
    blob_files_unpin(files, &pin);
    if (is_read && value_checksum(bytes_of(value, place->size)) == place->checksum)
        return KV_NOW_READ;
    out->size = before;
    return is_read ? KV_NOW_UNKNOWN : KV_NOW_ON_DISK;
}

void blob_files_pin(struct blob_files *files, struct value_pin *pin)
{
    pthread_mutex_lock(&files->lock);
    add_pin(files, pin);
    pthread_mutex_unlock(&files->lock);
}

void blob_files_unpin(struct blob_files *files, struct value_pin *pin)
{
    pthread_mutex_lock(&files->lock);
    list_remove(&pin->node);
    pthread_mutex_unlock(&files->lock);
}

void blob_files_retire(struct blob_files *files, struct blob_file *file)
{
    ASSERT(file->retired_at == 0);
    pthread_mutex_lock(&files->lock);
    file->retired_at = ++files->epoch;
    pthread_mutex_unlock(&files->lock);
}

/* Removes the first unneeded file from the array. The oldest pin is the first one. */
static bool take_unneeded_file(struct blob_files *files, struct blob_file *out)
{
    pthread_mutex_lock(&files->lock);
    uint64_t needed = UINT64_MAX;
    if (!list_is_empty(&files->pins) && !NODE_MUTANT(blob_files_ignore_readers))
        needed = CONTAINER_OF(files->pins.next, struct value_pin, node)->epoch;
    size_t at = 0;
    while (at < files->count &&
           (files->files[at].retired_at == 0 || files->files[at].retired_at > needed))
        at++;
    bool is_found = at < files->count;
    if (is_found) {
        *out = files->files[at];
        files->count--;
        memmove(&files->files[at], &files->files[at + 1],
                (files->count - at) * sizeof(*files->files));
    }
    pthread_mutex_unlock(&files->lock);
    return is_found;
}

bool blob_files_delete_retired(struct blob_files *files)
{
    struct blob_file file;
    bool is_left = false;
    struct buf path = {0};
    while (take_unneeded_file(files, &file)) {
        if (file.handle != NULL)
            file.handle->ops->close(file.handle);
        const char *name = make_numbered_path(&path, files->dir, file.number);
        (void)DURABLE_STEP(blob_file_deleted, files->disk->ops->remove(files->disk, name));
    }
    buf_free(&path);
    for (size_t i = 0; i < files->count; i++)
        is_left |= files->files[i].retired_at != 0;
    return is_left;
}

enum kv_err blob_files_destroy(struct disk *disk, const char *dir, struct buf *error)
{
    struct buf names = {0};
    struct buf path = {0};
    enum disk_err err = disk->ops->list_dir(disk, dir, &names);
    for (const char *name = NULL; err == DISK_OK && (name = path_next_name(&names, name));) {
        if (parse_name(name) > 0)
            err = DURABLE_STEP(blob_file_deleted,
                               disk->ops->remove(disk, path_join(&path, dir, name)));
    }
    buf_free(&names);
    buf_free(&path);
    if (err == DISK_OK || err == DISK_ABSENT)
        return KV_OK;
    buf_printf(error, "%s: cannot delete the value files: %s", dir, disk_err_text(err));
    return KV_IO;
}

uint64_t blob_files_total_size(struct blob_files *files)
{
    uint64_t size = 0;
    pthread_mutex_lock(&files->lock);
    for (size_t i = 0; i < files->count; i++)
        size += files->files[i].size;
    pthread_mutex_unlock(&files->lock);
    return size;
}

uint64_t blob_files_total_count(const struct blob_files *files)
{
    uint64_t count = 0;
    for (size_t i = 0; i < files->count; i++)
        count += files->files[i].count;
    return count;
}
