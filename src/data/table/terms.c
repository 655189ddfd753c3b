#include "data/table/terms.h"

#include "base/codec/slot.h"
#include "base/util/crc16.h"
#include "base/util/endian.h"
#include "data/table/streams.h"
#include "data/value/keyspaces.h"

/* payload := size:le32 primary_at:le16 magnitude:u8 */
enum { PAYLOAD_SIZE = 7, MAGNITUDE_MAX = 31 };

enum key_fault index_check_key(const struct table_index *index, enum key_role role,
                               struct attribute attribute)
{
    if (attribute.kind == ATTRIBUTE_NONE)
        return KEY_IS_MISSING;
    if (attribute.kind != index->keys[role].kind)
        return KEY_HAS_OTHER_KIND;
    if (attribute.kind == ATTRIBUTE_N)
        return KEY_FITS;
    if (attribute.content.size == 0)
        return KEY_IS_EMPTY;
    size_t size_max = role == PARTITION_KEY ? PARTITION_KEY_SIZE_MAX : SORT_KEY_SIZE_MAX;
    return attribute.content.size > size_max ? KEY_IS_TOO_LONG : KEY_FITS;
}

/* ---- writing terms ---- */

void term_append_spread(struct buf *out, uint32_t spread)
{
    ASSERT(spread <= SLOT_COUNT);
    put_be16(buf_extend(out, SPREAD_SIZE), (uint16_t)spread);
}

void term_append_partition(struct buf *out, struct attribute partition_key)
{
    size_t begin = out->size;
    term_append_spread(out, 0);
    attribute_append_term(out, partition_key);
    put_be16(out->data + begin, crc16(buf_bytes_from(out, begin + SPREAD_SIZE)) % SLOT_COUNT);
}

void term_append_expiry(struct buf *out, int64_t seconds)
{
    ASSERT(seconds >= 0);
    put_be64(buf_extend(out, sizeof(seconds)), (uint64_t)seconds);
}

static bool append_expiry(const struct table_index *index, struct bytes item, struct buf *out)
{
    int64_t seconds;
    if (!attribute_to_integer(item_find(item, index->keys[0].name), &seconds) || seconds < 0)
        return false;
    term_append_expiry(out, seconds);
    return true;
}

/* Appends the part of a term that the keys of the index itself give. */
static bool append_keys(const struct table_index *index, struct bytes item, struct buf *out)
{
    if (index->kind == INDEX_EXPIRY)
        return append_expiry(index, item, out);
    struct attribute keys[KEY_ROLES] = {0};
    for (enum key_role role = 0; role < index_key_count(index); role++) {
        keys[role] = item_find(item, index->keys[role].name);
        if (index_check_key(index, role, keys[role]) != KEY_FITS)
            return false;
    }
    term_append_partition(out, keys[PARTITION_KEY]);
    if (keys[SORT_KEY].kind != ATTRIBUTE_NONE)
        attribute_append_term(out, keys[SORT_KEY]);
    return true;
}

bool table_append_term(const struct dynamo_table *table, const struct table_index *index,
                       struct bytes item, struct buf *out)
{
    size_t begin = out->size;
    if (append_keys(index, item, out) &&
        (index->kind == INDEX_PRIMARY || append_keys(&table->indexes[0], item, out)))
        return true;
    out->size = begin;
    return false;
}

/* ---- reading terms ---- */

static void add_to_item(struct buf *item, struct bytes name, struct attribute attribute)
{
    struct buf one = {0}, merged = {0};
    item_append(&one, name, attribute);
    item_merge(&merged, buf_bytes(item), buf_bytes(&one));
    buf_free(&one);
    buf_free(item);
    *item = merged;
}

static bool read_keys(const struct table_index *index, struct bytes *term, struct buf *item)
{
    struct buf content = {0};
    bool is_valid = term->size >= SPREAD_SIZE;
    if (is_valid)
        *term = bytes_skip(*term, SPREAD_SIZE);
    for (size_t role = 0; is_valid && role < index_key_count(index); role++) {
        const struct key_attribute *key = &index->keys[role];
        buf_clear(&content);
        is_valid = attribute_read_term(term, key->kind, &content);
        if (is_valid)
            add_to_item(item, key->name, (struct attribute){key->kind, buf_bytes(&content)});
    }
    buf_free(&content);
    return is_valid;
}

bool table_read_term(const struct dynamo_table *table, const struct table_index *index,
                     struct bytes term, struct buf *item)
{
    ASSERT(index->kind != INDEX_EXPIRY);
    struct buf keys = {0};
    bool is_valid = read_keys(index, &term, &keys) &&
                    (index->kind == INDEX_PRIMARY || read_keys(&table->indexes[0], &term, &keys)) &&
                    term.size == 0;
    buf_append(item, buf_bytes(&keys));
    buf_free(&keys);
    return is_valid;
}

/* ---- rows ---- */

/* The row has only the magnitude of the whole item, so that an attribute which the index does not
 * project seldom changes it. */
static void add_row(struct index_rows *rows, uint32_t index, struct bytes term, size_t primary_at,
                    size_t size, size_t whole_size)
{
    uint8_t payload[PAYLOAD_SIZE];
    put_le32(payload, (uint32_t)size);
    put_le16(payload + 4, (uint16_t)primary_at);
    payload[6] = (uint8_t)(64 - __builtin_clzll(whole_size | 1));
    index_rows_add(rows, index, term, bytes_of(payload, sizeof(payload)));
}

bool table_row_decode(struct table_row *row, struct bytes term, struct bytes payload)
{
    if (payload.size != PAYLOAD_SIZE || get_le16(payload.data + 4) >= term.size ||
        payload.data[6] > MAGNITUDE_MAX)
        return false;
    *row = (struct table_row){.term = term,
                              .primary_term = bytes_skip(term, get_le16(payload.data + 4)),
                              .size = get_le32(payload.data),
                              .item_size_max = (1u << payload.data[6]) - 1};
    return true;
}

static void add_rows_of_item(const struct definitions *definitions, struct bytes key,
                             struct bytes item, struct index_rows *rows)
{
    struct dynamo_table table;
    uint32_t id = table_id_of_key(key);
    if (id == 0 || key.size <= TABLE_ID_SIZE || key.size > INDEX_TERM_MAX / 2 ||
        !table_decode(&table, definitions_find_by_id(definitions, DEFINITION_TABLE, id)) ||
        !item_is_valid(item))
        return;
    struct bytes primary_term = bytes_skip(key, TABLE_ID_SIZE);
    size_t whole_size = item_size(item);
    add_row(rows, id, primary_term, 0, whole_size, whole_size);
    struct buf term = {0};
    for (const struct table_index *at = table.indexes + 1; at < table.indexes + table.index_count;
         at++) {
        buf_clear(&term);
        if (!append_keys(at, item, &term))
            continue;
        size_t primary_at = term.size;
        buf_append(&term, primary_term);
        add_row(rows, at->id, buf_bytes(&term), primary_at,
                at->projection == PROJECTION_ALL ? whole_size
                                                 : table_projected_size(&table, at, item),
                whole_size);
        if (at->is_filling)
            index_rows_note_filling(rows);
    }
    buf_free(&term);
}

static void add_rows_of_key(const struct definitions *definitions, struct bytes key,
                            struct bytes value, struct index_rows *rows)
{
    struct bytes term = record_term_of_key(key);
    struct stream_record record;
    if (term.size == 0) {
        add_rows_of_item(definitions, key, value, rows);
    } else if (term.size <= INDEX_TERM_MAX && record_decode(&record, value)) {
        size_t size = record_size(&record);
        add_row(rows, STREAM_INDEX, term, 0, size, size);
    }
}

/* ---- keys ---- */

void table_append_key(struct buf *out, uint32_t table, struct bytes primary_term)
{
    put_be32(buf_extend(out, TABLE_ID_SIZE), table);
    buf_append(out, primary_term);
}

uint32_t table_id_of_key(struct bytes key)
{
    return key.size < TABLE_ID_SIZE ? 0 : get_be32(key.data);
}

void table_append_note(struct buf *out, enum table_note note, uint16_t slot, struct bytes name)
{
    table_append_key(out, 0, (struct bytes){0});
    term_append_spread(out, slot % SLOT_COUNT);
    buf_append_u8(out, (uint8_t)note);
    buf_append(out, name);
}

bool table_key_is_note(struct bytes key, enum table_note note)
{
    return key.size > TABLE_ID_SIZE + SPREAD_SIZE && table_id_of_key(key) == 0 &&
           key.data[TABLE_ID_SIZE + SPREAD_SIZE] == note;
}

void table_append_note_of_table(struct buf *out, enum table_note note, uint32_t table)
{
    uint8_t id[TABLE_ID_SIZE];
    put_be32(id, table);
    table_append_note(out, note, 0, bytes_of(id, sizeof(id)));
}

/* Each item has a lock of its own, which also covers the records of its changes. */
static struct bytes subject_of_key(struct bytes key)
{
    struct bytes item_key = record_item_key_of_key(key);
    return item_key.size > 0 ? item_key : key;
}

uint16_t table_slot_of_key(struct bytes key)
{
    return key.size < TABLE_ID_SIZE + SPREAD_SIZE ? 0
                                                  : get_be16(key.data + TABLE_ID_SIZE) % SLOT_COUNT;
}

static bool is_item(struct bytes key)
{
    return table_id_of_key(key) != 0;
}

const struct service_keys table_keys = {
    .subject_of_key = subject_of_key,
    .slot_of_subject = table_slot_of_key,
    .index_rows = add_rows_of_key,
    .unit_name = "items",
    .is_unit = is_item,
};
