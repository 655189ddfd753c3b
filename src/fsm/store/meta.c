/* Reads and writes the M rows. Every flush writes them in the same atomic batch as the rows of the
 * shard. So the applied index in LevelDB always matches the other rows, whichever batch was the
 * last to become durable (L2). Values that are read come from the disk, so they are checked and
 * never asserted (L11). */
#include "fsm/store/meta.h"

#include <inttypes.h>

#include "base/codec/fields.h"
#include "base/codec/lineage.h"
#include "base/codec/row_key.h"
#include "base/util/version.h"

enum { IDENTITY_SIZE = 16, INSTALLED_SIZE = 9 };

/* The keys of the M rows, each with the kind byte M. */
static const struct bytes applied_key = {(const uint8_t *)"Mapplied", 8};
static const struct bytes identity_key = {(const uint8_t *)"Midentity", 9};
static const struct bytes members_key = {(const uint8_t *)"Mmembers", 8};
static const struct bytes installed_key = {(const uint8_t *)"Minstalled", 10};

void meta_free(struct meta *meta)
{
    buf_free(&meta->members);
    buf_free(&meta->lineage);
    *meta = (struct meta){0};
}

/* Reuses the buffers of `to`, because every flush calls this function. */
void meta_copy(struct meta *to, const struct meta *from)
{
    ASSERT(to != from);
    struct buf members = to->members, lineage = to->lineage;
    buf_clear(&members);
    buf_append(&members, buf_bytes(&from->members));
    buf_clear(&lineage);
    buf_append(&lineage, buf_bytes(&from->lineage));
    *to = *from;
    to->members = members;
    to->lineage = lineage;
}

struct store_meta meta_to_store_meta(const struct meta *meta)
{
    return (struct store_meta){.applied_index = meta->index,
                               .applied_term = meta->term,
                               .stamp_us = meta->stamp_us,
                               .installed_index = meta->installed,
                               .is_clone = meta->is_clone,
                               .members = buf_bytes(&meta->members),
                               .lineage = buf_bytes(&meta->lineage)};
}

bool meta_is_reserved_key(struct bytes key)
{
    ASSERT(key.size > 0);
    if (key.data[0] != ROW_KIND_META)
        return key.data[0] == ROW_KIND_VALUES;
    return bytes_equal(key, applied_key) || bytes_equal(key, identity_key) ||
           bytes_equal(key, members_key) || bytes_equal(key, installed_key);
}

void meta_put_position(struct kv *kv, struct kv_batch *batch, const struct meta *meta)
{
    struct buf applied = {0};
    put_u64(&applied, meta->index);
    put_u64(&applied, meta->term);
    put_u64(&applied, meta->stamp_us);
    buf_append(&applied, buf_bytes(&meta->lineage));
    kv->ops->batch_put(batch, applied_key, buf_bytes(&applied));
    kv->ops->batch_put(batch, members_key, buf_bytes(&meta->members));
    buf_free(&applied);
}

void meta_put_installed(struct kv *kv, struct kv_batch *batch, const struct meta *meta)
{
    uint8_t value[INSTALLED_SIZE];
    put_le64(value, meta->installed);
    value[8] = meta->is_clone;
    kv->ops->batch_put(batch, installed_key, bytes_of(value, sizeof(value)));
}

void meta_put_identity(struct kv *kv, struct kv_batch *batch, const struct meta_identity *identity)
{
    uint8_t value[IDENTITY_SIZE];
    put_le32(value, STORE_FORMAT);
    put_le32(value + 4, identity->shard);
    put_le64(value + 8, identity->identity);
    kv->ops->batch_put(batch, identity_key, bytes_of(value, sizeof(value)));
}

/* Converts an error of the database. KV_ABSENT becomes STORE_LOST: if CURRENT names a database that
 * does not exist, its rows are lost. */
enum store_err store_err_from_kv(enum kv_err err)
{
    switch (err) {
    case KV_OK:
        return STORE_OK;
    case KV_ABSENT:
        return STORE_LOST;
    case KV_LOCKED:
        return STORE_LOCKED;
    case KV_DAMAGED:
        return STORE_DAMAGED;
    case KV_FULL:
        return STORE_FULL;
    case KV_IO:
        return STORE_IO;
    }
    UNREACHABLE();
}

static enum store_err read_row(struct kv *kv, const char *path, struct bytes key, struct buf *out,
                               struct buf *error)
{
    bool found = false;
    buf_clear(out);
    enum kv_err err = kv->ops->get(kv, NULL, key, out, &found, error);
    if (err != KV_OK)
        return store_err_from_kv(err);
    if (found)
        return STORE_OK;
    buf_printf(error, "%s: the row M %.*s is missing", path, (int)key.size - 1,
               (const char *)key.data + 1);
    return STORE_LOST;
}

/* Reads the row M installed. Only a generation that an install created has this row. */
static enum store_err read_installed_row(struct kv *kv, struct meta *out, struct buf *error)
{
    struct buf value = {0};
    bool found = false;
    enum kv_err err = kv->ops->get(kv, NULL, installed_key, &value, &found, error);
    bool is_valid = err == KV_OK && found && value.size == INSTALLED_SIZE;
    out->installed = is_valid ? get_le64(value.data) : 0;
    out->is_clone = is_valid && value.data[8] != 0;
    buf_free(&value);
    return err == KV_OK ? STORE_OK : store_err_from_kv(err);
}

/* Checks that the row M identity has the expected format, shard and cluster. The format is checked
 * first, because the rest of the row may differ in another one. */
static enum store_err check_identity(const char *path, struct bytes value,
                                     const struct meta_identity *own, struct buf *error)
{
    uint32_t format = value.size < 4 ? 0 : get_le32(value.data);
    if (format != 0 && format != STORE_FORMAT) {
        buf_printf(error, "%s: ", path);
        version_explain_other_format(error, format, STORE_FORMAT);
        return STORE_UNKNOWN_FORMAT;
    }
    if (format == 0 || value.size != IDENTITY_SIZE) {
        buf_printf(error, "%s: the row M identity is malformed", path);
        return STORE_LOST;
    }
    uint32_t shard = get_le32(value.data + 4);
    uint64_t identity = get_le64(value.data + 8);
    if (identity == own->identity && shard == own->shard)
        return STORE_OK;
    buf_printf(error,
               "%s: belongs to shard %u of cluster %016" PRIx64
               ", not to shard %u of cluster %016" PRIx64,
               path, shard, identity, own->shard, own->identity);
    return STORE_FOREIGN;
}

static enum store_err parse_applied_row(const char *path, struct bytes value, struct meta *out,
                                        struct buf *error)
{
    struct fields fields = fields_of(value);
    out->index = read_u64(&fields);
    out->term = read_u64(&fields);
    out->stamp_us = read_u64(&fields);
    if (fields.is_short || !lineage_is_valid(fields.rest)) {
        buf_printf(error, "%s: the row M applied cannot have %zu bytes", path, value.size);
        return STORE_LOST;
    }
    buf_clear(&out->lineage);
    buf_append(&out->lineage, fields.rest);
    return STORE_OK;
}

enum store_err meta_read(struct kv *kv, const char *path, const struct meta_identity *identity,
                         struct meta *out, struct buf *error)
{
    struct buf value = {0};
    enum store_err err = read_row(kv, path, identity_key, &value, error);
    if (err == STORE_OK)
        err = check_identity(path, buf_bytes(&value), identity, error);
    if (err == STORE_OK)
        err = read_row(kv, path, applied_key, &value, error);
    if (err == STORE_OK)
        err = parse_applied_row(path, buf_bytes(&value), out, error);
    if (err == STORE_OK)
        err = read_row(kv, path, members_key, &out->members, error);
    if (err == STORE_OK)
        err = read_installed_row(kv, out, error);
    buf_free(&value);
    return err;
}
