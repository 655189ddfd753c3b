/* The object LOCK is a lease: "SECONDS RANDOM". Its holder replaces it from time to time, on the
 * condition that it is unchanged. Another process takes it after it has seen no change for so many
 * seconds, so the clocks need not agree. */
#include "bucket.h"

#include <inttypes.h>
#include <unistd.h>

#include "base/os/clock.h"
#include "base/os/path.h"
#include "base/os/random.h"
#include "base/util/mem.h"
#include "base/util/number.h"
#include "objects.h"

enum { LEASE_TIMEOUTS = 2, RENEWALS_PER_LEASE = 6 };

/* An object that is replaced only if nobody else has changed it. */
struct guarded {
    char *path;
    char etag[FETCH_HEADER_SIZE]; /* "": it does not exist */
};

struct bucket {
    struct objects objects;
    struct guarded lock, manifest;
    uint64_t lease_s;
    uint64_t renewed_us; /* in microseconds since boot; 0: the lock is not held */
};

static enum disk_err read_guarded(struct bucket *bucket, struct guarded *object)
{
    enum disk_err err = objects_get(&bucket->objects, object->path);
    (void)snprintf(object->etag, sizeof(object->etag), "%s",
                   err == DISK_OK ? bucket->objects.fetch.etag : "");
    return err;
}

static enum disk_err write_guarded(struct bucket *bucket, struct guarded *object,
                                   struct bytes content)
{
    enum disk_err err = objects_put(&bucket->objects, object->path, content, object->etag);
    if (err == DISK_OK)
        memcpy(object->etag, bucket->objects.fetch.etag, sizeof(object->etag));
    return err;
}

/* ---- the lock ---- */

static bool write_lock(struct bucket *bucket)
{
    char text[48];
    uint64_t random, now_us = clock_boot_us();
    random_fill(&random, sizeof(random));
    (void)snprintf(text, sizeof(text), "%" PRIu64 " %016" PRIx64 "\n", bucket->lease_s, random);
    bucket->renewed_us =
        write_guarded(bucket, &bucket->lock, bytes_of_string(text)) == DISK_OK ? now_us : 0;
    return bucket->renewed_us != 0;
}

static bool is_lock_recent(const struct bucket *bucket)
{
    return clock_boot_us() - bucket->renewed_us < bucket->lease_s * 1000000 / RENEWALS_PER_LEASE;
}

/* Some servers accept a condition on an object that does not exist. That is the state after another
 * process has taken the lock and has released it, so the lock is read first. */
static bool keep_lock(struct bucket *bucket)
{
    if (bucket->renewed_us == 0 || is_lock_recent(bucket))
        return bucket->renewed_us != 0;
    bucket->renewed_us = 0;
    enum disk_err err = objects_get(&bucket->objects, bucket->lock.path);
    if (err == DISK_ABSENT) {
        buf_clear(&bucket->objects.reason);
        buf_append_string(&bucket->objects.reason, "another backup has used this prefix meanwhile");
    }
    return err == DISK_OK && write_lock(bucket);
}

bool bucket_lock(struct bucket *bucket, uint64_t pause_s)
{
    bucket->lease_s = ((uint64_t)bucket->objects.timeout_s + pause_s) * LEASE_TIMEOUTS;
    enum disk_err err = read_guarded(bucket, &bucket->lock);
    struct bytes text = buf_bytes(&bucket->objects.fetch.body);
    struct guarded seen = bucket->lock;
    uint64_t left_s = 0;
    if (err == DISK_OK && number_parse_u64(bytes_take_until(&text, ' '), &left_s))
        tool_note(bucket->objects.tool,
                  "%s: waiting up to %" PRIu64 " seconds, to see whether another backup still runs",
                  seen.path, left_s);
    for (; left_s > 0 && strcmp(seen.etag, bucket->lock.etag) == 0; left_s--) {
        (void)sleep(1);
        err = read_guarded(bucket, &seen);
    }
    if (err == DISK_ABSENT)
        bucket->lock = seen;
    return err != DISK_IO && write_lock(bucket);
}

/* ---- the storage ---- */

static enum disk_err read_file(void *context, const char *path, struct buf *out)
{
    struct bucket *bucket = context;
    enum disk_err err = strcmp(path, bucket->manifest.path) == 0
                            ? read_guarded(bucket, &bucket->manifest)
                            : objects_get(&bucket->objects, path);
    buf_clear(out);
    if (err == DISK_OK)
        buf_append(out, buf_bytes(&bucket->objects.fetch.body));
    return err;
}

/* A request may arrive after its lease has ended, so no write is without a condition. */
static enum disk_err replace_file(void *context, const char *dir, const char *path,
                                  struct bytes content)
{
    struct bucket *bucket = context;
    (void)dir;
    if (!keep_lock(bucket))
        return DISK_IO;
    if (strcmp(path, bucket->manifest.path) == 0)
        return write_guarded(bucket, &bucket->manifest, content);
    enum disk_err err = objects_put(&bucket->objects, path, content, "");
    if (err != DISK_EXISTS)
        return err;
    char etag[FETCH_HEADER_SIZE]; /* of a file that was never committed */
    memcpy(etag, bucket->objects.fetch.etag, sizeof(etag));
    return keep_lock(bucket) ? objects_put(&bucket->objects, path, content, etag) : DISK_IO;
}

static enum disk_err create_dir(void *context, const char *path)
{
    (void)context;
    (void)path;
    return DISK_OK; /* A bucket has no directories. */
}

static enum disk_err list_dir(void *context, const char *path, struct buf *names)
{
    return objects_list(&((struct bucket *)context)->objects, path, names);
}

static enum disk_err remove_file(void *context, const char *path)
{
    struct bucket *bucket = context;
    return keep_lock(bucket) ? objects_delete(&bucket->objects, path) : DISK_IO;
}

static const char *reason(void *context)
{
    return string_of(&((struct bucket *)context)->objects.reason);
}

struct backup_storage bucket_storage(struct bucket *bucket)
{
    static const struct backup_storage_ops ops = {
        read_file, replace_file, create_dir, list_dir, remove_file, reason, .may_act_late = true};
    return (struct backup_storage){&ops, bucket};
}

struct bucket *bucket_new(const struct tool *tool, const char *dir, uint64_t timeout_s)
{
    struct bucket *bucket = mem_zero(sizeof(*bucket));
    bucket->objects = (struct objects){.tool = tool, .timeout_s = (long)timeout_s};
    account_init(&bucket->objects.account);
    bucket->lock.path = path_new(dir, "LOCK");
    bucket->manifest.path = path_new(dir, "MANIFEST");
    return bucket;
}

void bucket_free(struct bucket *bucket)
{
    if (bucket == NULL)
        return;
    bucket->objects.has_contact = false; /* The lease also ends by itself. */
    (void)remove_file(bucket, bucket->lock.path);
    objects_fini(&bucket->objects);
    mem_free(bucket->lock.path);
    mem_free(bucket->manifest.path);
    mem_free(bucket);
}
