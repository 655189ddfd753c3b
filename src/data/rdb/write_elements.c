/* Writes lists, sets, sorted sets and hashes: their count, and then each element. */
#include "base/util/endian.h"
#include "data/hash/hash.h"
#include "data/list/list.h"
#include "data/paged/collections.h"
#include "data/rdb/encoder.h"
#include "data/rdb/rdb.h"
#include "data/registry/types.h"
#include "data/set/set.h"
#include "data/zset/zset.h"

static void put_element(struct rdb_writer *writer, struct bytes element, struct buf *out)
{
    writer->count++;
    rdb_put_text(&writer->style, element, out);
}

/* ---- lists ---- */

static uint8_t begin_list(struct rdb_writer *writer, struct buf *out)
{
    rdb_put_size(out, writer->value->count);
    return RDB_LIST;
}

static void put_list(struct rdb_writer *writer, struct buf *out)
{
    struct list_walk walk = list_walk_begin(writer->value, 0, false);
    walk.rows.is_transient = writer->style.is_transient;
    for (struct list_item item; list_next(&walk, &item);)
        put_element(writer, item.element, out);
}

static bool put_list_row(struct rdb_writer *writer, struct bytes element, struct bytes row,
                         struct buf *out)
{
    put_element(writer, row, out);
    return element.size == sizeof(uint64_t);
}

const struct rdb_encoder list_type_encoder = {begin_list, put_list, put_list_row, NULL};

/* ---- sets ---- */

static uint8_t begin_set(struct rdb_writer *writer, struct buf *out)
{
    rdb_put_size(out, writer->value->count);
    return RDB_SET;
}

static void put_set(struct rdb_writer *writer, struct buf *out)
{
    struct set_walk walk = set_walk_begin(writer->value);
    walk.rows.is_transient = writer->style.is_transient;
    for (struct set_item item; set_next(&walk, &item);)
        put_element(writer, item.member, out);
}

static bool put_set_row(struct rdb_writer *writer, struct bytes element, struct bytes row,
                        struct buf *out)
{
    uint8_t prefix;
    struct bytes member, rest;
    if (!value_decode_name(element, row, &prefix, &member, &rest) || prefix != 0 || rest.size != 0)
        return false;
    put_element(writer, member, out);
    return true;
}

const struct rdb_encoder set_type_encoder = {begin_set, put_set, put_set_row, NULL};

/* ---- sorted sets ---- */

static uint8_t begin_zset(struct rdb_writer *writer, struct buf *out)
{
    rdb_put_size(out, writer->value->count);
    return RDB_ZSET_2;
}

/* The row has the score in the same form as the format: the bits of the double, little-endian. */
static bool put_zset_row(struct rdb_writer *writer, struct bytes element, struct bytes row,
                         struct buf *out)
{
    uint8_t prefix;
    struct bytes member, rest;
    double score;
    if (!value_decode_name(element, row, &prefix, &member, &rest) || prefix != 0 ||
        !rdb_read_double(&rest, &score) || rest.size != 0)
        return false;
    put_element(writer, member, out);
    rdb_put_double(out, score);
    return true;
}

/* In the order of scores, a walk would keep the pages of long members. The format needs no order.
 */
static void put_paged_zset(struct rdb_writer *writer, struct buf *out)
{
    struct paged *pages = type_of(TYPE_ZSET)->paged->paged_of(writer->value);
    paged_verify_count(pages, PAGED_ELEMENTS, writer->value->count);
    struct paged_cursor cursor = paged_begin_walk(pages, PAGED_ELEMENTS, 0, false, true);
    for (struct paged_row row; paged_next(&cursor, &row);) {
        if (!put_zset_row(writer, row.key, row.value, out))
            paged_report_damage(pages);
    }
}

static void put_zset(struct rdb_writer *writer, struct buf *out)
{
    if (writer->style.is_transient && value_is_paged(writer->value)) {
        put_paged_zset(writer, out);
        return;
    }
    struct zset_walk walk = zset_walk_begin(writer->value, 0, writer->value->count, true);
    for (struct zset_item item; zset_next(&walk, &item);) {
        put_element(writer, item.member, out);
        rdb_put_double(out, item.score);
    }
}

const struct rdb_encoder zset_type_encoder = {begin_zset, put_zset, put_zset_row, NULL};

/* ---- hashes; hash.c describes the formats with TTLs ---- */

/* Returns a time before which no field expires, or 0 if no field has a TTL. A head has only a lower
 * bound, which remains for some time after the last TTL was removed. */
static int64_t earliest_expire_ms(const struct rdb_writer *writer)
{
    const struct value *hash = writer->value;
    int64_t earliest_ms = 0;
    if (hash->form == VALUE_FORM_HEAD || hash_type.due_ms(hash) == 0)
        return hash_type.due_ms(hash);
    struct hash_walk walk = hash_walk_begin(hash);
    walk.rows.is_transient = writer->style.is_transient;
    for (struct hash_item item; hash_next(&walk, &item);) {
        if (item.expire_ms != 0 && (earliest_ms == 0 || item.expire_ms < earliest_ms))
            earliest_ms = item.expire_ms;
    }
    return earliest_ms;
}

static uint8_t begin_hash(struct rdb_writer *writer, struct buf *out)
{
    uint8_t format = RDB_HASH;
    if (writer->style.field_ttl != RDB_FIELD_TTL_UNUSED)
        writer->earliest_ms = earliest_expire_ms(writer);
    if (writer->earliest_ms != 0)
        format = writer->style.field_ttl == RDB_FIELD_TTL_VALKEY ? RDB_HASH_VALKEY : RDB_HASH_DUE;
    if (format == RDB_HASH_DUE)
        put_le64(buf_extend(out, 8), (uint64_t)writer->earliest_ms);
    rdb_put_size(out, writer->value->count);
    return format;
}

static void put_field(struct rdb_writer *writer, const struct hash_item *item, struct buf *out)
{
    bool has_ttl = item->expire_ms != 0;
    if (writer->format == RDB_HASH_DUE)
        rdb_put_size(out, has_ttl ? (uint64_t)(item->expire_ms - writer->earliest_ms) + 1 : 0);
    put_element(writer, item->field, out);
    rdb_put_text(&writer->style, item->value, out);
    if (writer->format == RDB_HASH_VALKEY)
        put_le64(buf_extend(out, 8), has_ttl ? (uint64_t)item->expire_ms : UINT64_MAX);
}

static void put_hash(struct rdb_writer *writer, struct buf *out)
{
    struct hash_walk walk = hash_walk_begin(writer->value);
    walk.rows.is_transient = writer->style.is_transient;
    for (struct hash_item item; hash_next(&walk, &item);)
        put_field(writer, &item, out);
}

static bool put_hash_row(struct rdb_writer *writer, struct bytes element, struct bytes row,
                         struct buf *out)
{
    struct hash_item item;
    if (!hash_decode_row(element, row, &item) ||
        (item.expire_ms != 0 && (writer->earliest_ms == 0 || item.expire_ms < writer->earliest_ms)))
        return false;
    put_field(writer, &item, out);
    return true;
}

const struct rdb_encoder hash_type_encoder = {begin_hash, put_hash, put_hash_row, NULL};
