#include "data/keyspace/records.h"

#include "base/codec/row_key.h"
#include "base/util/assert.h"
#include "base/util/endian.h"
#include "base/util/hash.h"
#include "base/util/mem.h"

/*   M "r" kind:u8 digest:16 -> name_size:le32 name data
 *
 * A name may be too long for the key of an M row, so the key has a digest of the name: two XXH3
 * hashes with fixed seeds. Long names of elements use the same digest. */
enum { PREFIX = 'r', VALUE_HEAD_SIZE = 4 };

struct records {
    struct hash_index by_key;
    struct list all; /* every struct record, in the order of creation */
    /* Each struct record that an applied entry has changed and that records_take_next_change has
     * not returned yet. */
    struct list changed;
    struct record *taken; /* the record that the last records_take_next_change returned, or NULL */
    uint64_t applied_index;
    struct buf open_rows; /* rows of the open entry */
    uint64_t library_version, library_index;
    enum upstream_mode upstream_mode;
};

struct records *records_new(void)
{
    struct records *records = mem_zero(sizeof(*records));
    list_init(&records->all);
    list_init(&records->changed);
    return records;
}

static void record_free(struct records *records, struct record *record)
{
    ASSERT(!list_is_empty(&record->link));
    hash_index_remove(&records->by_key, &record->by_key);
    list_remove(&record->link);
    list_remove(&record->changed_link);
    buf_free(&record->name);
    buf_free(&record->data);
    buf_free(&record->newest);
    mem_free(record);
}

void records_free(struct records *records)
{
    if (records == NULL)
        return;
    while (!list_is_empty(&records->all))
        record_free(records, CONTAINER_OF(records->all.next, struct record, link));
    ASSERT(list_is_empty(&records->changed));
    hash_index_fini(&records->by_key);
    buf_free(&records->open_rows);
    mem_free(records);
}

/* ---- finding ---- */

static struct record_key compute_key(uint8_t kind, struct bytes name)
{
    struct record_key key = {{PREFIX, kind}};
    put_le64(key.bytes + 2, hash_bytes(name, 1));
    put_le64(key.bytes + 10, hash_bytes(name, 2));
    return key;
}

static uint64_t hash_record_key(const struct record_key *key)
{
    ASSERT(key->bytes[0] == PREFIX);
    return get_le64(key->bytes + 2) + key->bytes[1];
}

static struct record *find_record(const struct records *records, const struct record_key *key)
{
    struct hash_node *node = hash_index_find(&records->by_key, hash_record_key(key));
    for (; node != NULL; node = hash_index_find_next(&records->by_key, node)) {
        struct record *record = CONTAINER_OF(node, struct record, by_key);
        if (memcmp(&record->key, key, sizeof(*key)) == 0)
            return record;
    }
    return NULL;
}

static struct record *find_or_add_record(struct records *records, const struct record_key *key,
                                         struct bytes name)
{
    struct record *record = find_record(records, key);
    if (record != NULL)
        return record;
    record = mem_zero(sizeof(*record));
    record->key = *key;
    buf_append(&record->name, name);
    list_init(&record->link);
    list_init(&record->changed_link);
    list_push_back(&records->all, &record->link);
    hash_index_add(&records->by_key, &record->by_key, hash_record_key(key));
    return record;
}

static bool exists_in_newest_state(const struct record *record)
{
    return record->newest_index != 0 ? record->newest_exists : record->exists;
}

enum record_kind record_kind(const struct record *record)
{
    return (enum record_kind)record->key.bytes[1];
}

struct bytes record_newest_data(const struct record *record)
{
    ASSERT(exists_in_newest_state(record));
    return buf_bytes(record->newest_index != 0 ? &record->newest : &record->data);
}

bool records_find(const struct records *records, enum record_kind kind, struct bytes name,
                  struct bytes *data)
{
    struct record_key key = compute_key((uint8_t)kind, name);
    const struct record *record = find_record(records, &key);
    if (record == NULL || !exists_in_newest_state(record))
        return false;
    *data = record_newest_data(record);
    return true;
}

bool records_find_applied(const struct records *records, enum record_kind kind, struct bytes name,
                          struct bytes *data)
{
    struct record_key key = compute_key((uint8_t)kind, name);
    const struct record *record = find_record(records, &key);
    if (record == NULL || !record->exists)
        return false;
    *data = buf_bytes(&record->data);
    return true;
}

const struct record *records_next(const struct records *records, enum record_kind kind,
                                  const struct record *record)
{
    ASSERT(record == NULL || record_kind(record) == kind);
    const struct list *at = record == NULL ? records->all.next : record->link.next;
    for (; at != &records->all; at = at->next) {
        const struct record *next = CONTAINER_OF(at, struct record, link);
        if (record_kind(next) == kind && exists_in_newest_state(next))
            return next;
    }
    return NULL;
}

const struct record *records_next_applied(const struct records *records, enum record_kind kind,
                                          const struct record *record)
{
    const struct list *at = record == NULL ? records->all.next : record->link.next;
    for (; at != &records->all; at = at->next) {
        const struct record *next = CONTAINER_OF(at, struct record, link);
        if (record_kind(next) == kind && next->exists)
            return next;
    }
    return NULL;
}

uint64_t records_library_version(const struct records *records)
{
    return records->library_version;
}

uint64_t records_library_index(const struct records *records)
{
    return records->library_index;
}

enum upstream_mode records_upstream_mode(const struct records *records)
{
    return records->upstream_mode;
}

/* To be called after the newest data of a record have changed. */
static void update_upstream_mode(struct records *records, const struct record *record)
{
    struct upstream_position position = {0};
    if (record_kind(record) != RECORD_UPSTREAM_POSITION)
        return;
    if (exists_in_newest_state(record))
        (void)upstream_position_parse(record_newest_data(record), &position);
    records->upstream_mode = position.mode;
}

/* ---- the leader ---- */

/* Updates library_version and library_index if the record is a function library. `index` is the log
 * index of the open entry that changes the record, or 0 if an applied entry has changed it. */
static void count_library_change(struct records *records, const struct record *record,
                                 uint64_t index)
{
    if (record_kind(record) != RECORD_LIBRARY)
        return;
    records->library_version++;
    if (index != 0)
        records->library_index = index;
}

static void append_record_row(struct buf *rows, enum row_op op, const struct record_key *key,
                              struct bytes value)
{
    /* Other nodes ignore a put whose value is too short, so the record would be lost. */
    ASSERT(op == ROW_DELETE ? value.size == 0 : value.size >= VALUE_HEAD_SIZE);
    struct buf row_key = {0};
    row_key_append_meta(&row_key, bytes_of(key->bytes, sizeof(key->bytes)));
    rows_append(rows, op, buf_bytes(&row_key), value);
    buf_free(&row_key);
}

void records_append_put_row(struct buf *rows, enum record_kind kind, struct bytes name,
                            struct bytes data)
{
    struct record_key key = compute_key((uint8_t)kind, name);
    struct buf value = {0};
    put_le32(buf_extend(&value, VALUE_HEAD_SIZE), (uint32_t)name.size);
    buf_append(&value, name);
    buf_append(&value, data);
    append_record_row(rows, ROW_PUT, &key, buf_bytes(&value));
    buf_free(&value);
}

void records_put(struct records *records, uint64_t index, enum record_kind kind, struct bytes name,
                 struct bytes data)
{
    ASSERT(index > records->applied_index && name.size <= RECORD_NAME_MAX);
    struct record_key key = compute_key((uint8_t)kind, name);
    struct record *record = find_or_add_record(records, &key, name);
    ASSERT(record->newest_index <= index);
    records_append_put_row(&records->open_rows, kind, name, data);
    buf_clear(&record->newest);
    buf_append(&record->newest, data);
    record->newest_exists = true;
    record->newest_index = index;
    count_library_change(records, record, index);
    update_upstream_mode(records, record);
}

void records_delete(struct records *records, uint64_t index, enum record_kind kind,
                    struct bytes name)
{
    struct record_key key = compute_key((uint8_t)kind, name);
    struct record *record = find_record(records, &key);
    ASSERT(record != NULL && exists_in_newest_state(record));
    ASSERT(index > records->applied_index && index >= record->newest_index);
    append_record_row(&records->open_rows, ROW_DELETE, &key, bytes_of(NULL, 0));
    buf_clear(&record->newest);
    record->newest_exists = false;
    record->newest_index = index;
    count_library_change(records, record, index);
    update_upstream_mode(records, record);
}

bool records_has_changes(const struct records *records)
{
    return records->open_rows.size > 0;
}

void records_append_changes(struct records *records, struct buf *rows)
{
    buf_append(rows, buf_bytes(&records->open_rows));
    buf_free(&records->open_rows);
}

void records_drop_unapplied_changes(struct records *records)
{
    struct list *at, *after;
    buf_clear(&records->open_rows);
    records->library_version++;
    records->library_index = 0;
    LIST_FOR_EACH(at, after, &records->all) {
        struct record *record = CONTAINER_OF(at, struct record, link);
        buf_free(&record->newest);
        record->newest_index = 0;
        update_upstream_mode(records, record);
        if (!record->exists && list_is_empty(&record->changed_link)) {
            ASSERT(record != records->taken);
            record_free(records, record);
        }
    }
}

/* ---- all nodes ---- */

static void add_to_changed_records(struct records *records, struct record *record)
{
    ASSERT(record->newest_index == 0 || record->newest_index > records->applied_index);
    record->change_count = list_is_empty(&record->changed_link) ? 1 : record->change_count + 1;
    list_remove(&record->changed_link);
    list_push_back(&records->changed, &record->changed_link);
    count_library_change(records, record, 0);
    update_upstream_mode(records, record);
}

/* Call this when the entry at `index` is applied. On the leader, drops record->newest, unless a
 * later entry has changed the record again. */
static void drop_newest_data_if_applied(struct record *record, uint64_t index)
{
    ASSERT(record->newest_index != 0 || record->newest.size == 0);
    if (record->newest_index == 0 || record->newest_index > index)
        return;
    buf_free(&record->newest);
    record->newest_index = 0;
}

static void apply_record_delete(struct records *records, const struct record_key *key,
                                uint64_t index)
{
    struct record *record = find_record(records, key);
    if (record == NULL)
        return;
    drop_newest_data_if_applied(record, index);
    buf_free(&record->data);
    record->exists = false;
    add_to_changed_records(records, record);
}

/* Splits the value of a row into the name and the data of the record. Returns false if the row is
 * malformed: it came from a peer or a disk (L11). A record that does not fit its key could not be
 * deleted by its name. */
static bool parse_value(const struct record_key *key, struct bytes value, struct bytes *name,
                        struct bytes *data)
{
    uint32_t name_size = value.size < VALUE_HEAD_SIZE ? 0 : get_le32(value.data);
    if (value.size < VALUE_HEAD_SIZE || name_size > value.size - VALUE_HEAD_SIZE)
        return false;
    *name = bytes_of(value.data + VALUE_HEAD_SIZE, name_size);
    *data = bytes_of(name->data + name_size, value.size - VALUE_HEAD_SIZE - name_size);
    struct record_key expected = compute_key(key->bytes[1], *name);
    return memcmp(key, &expected, sizeof(expected)) == 0;
}

static bool parse_key(struct bytes row_key, struct record_key *key)
{
    if (row_key.size != 1 + sizeof(*key) || row_key.data[0] != ROW_KIND_META ||
        row_key.data[1] != PREFIX)
        return false;
    memcpy(key, row_key.data + 1, sizeof(*key));
    return true;
}

bool records_is_key_of_kind(struct bytes row_key, enum record_kind kind)
{
    struct record_key key;
    return parse_key(row_key, &key) && key.bytes[1] == kind;
}

bool records_decode_row(const struct row *row, enum record_kind *kind, struct bytes *name,
                        struct bytes *data)
{
    struct record_key key;
    if (!parse_key(row->key, &key))
        return false;
    *kind = (enum record_kind)key.bytes[1];
    return parse_value(&key, row->value, name, data);
}

bool records_apply_row(struct records *records, uint64_t index, const struct row *row)
{
    struct record_key key;
    if (!parse_key(row->key, &key))
        return false;
    records->applied_index = index;
    if (row->op == ROW_DELETE) {
        apply_record_delete(records, &key, index);
        return true;
    }
    struct bytes name, data;
    if (!parse_value(&key, row->value, &name, &data))
        return true;
    struct record *record = find_or_add_record(records, &key, name);
    drop_newest_data_if_applied(record, index);
    buf_clear(&record->data);
    buf_append(&record->data, data);
    record->exists = true;
    add_to_changed_records(records, record);
    return true;
}

void records_clear(struct records *records)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &records->all) {
        struct record *record = CONTAINER_OF(at, struct record, link);
        ASSERT(record->newest_index == 0);
        buf_free(&record->data);
        record->exists = false;
        add_to_changed_records(records, record);
    }
}

const struct record *records_take_next_change(struct records *records)
{
    if (records->taken != NULL && !exists_in_newest_state(records->taken) &&
        list_is_empty(&records->taken->changed_link) && records->taken->newest_index == 0)
        record_free(records, records->taken);
    records->taken = NULL;
    if (list_is_empty(&records->changed))
        return NULL;
    struct record *record = CONTAINER_OF(records->changed.next, struct record, changed_link);
    ASSERT(!list_is_empty(&record->link));
    list_remove(&record->changed_link);
    records->taken = record;
    return record;
}

void records_append_key_range(struct buf *from, struct buf *to)
{
    ASSERT(from->size == 0 && to->size == 0);
    static const uint8_t first = PREFIX, after = PREFIX + 1;
    row_key_append_meta(from, bytes_of(&first, 1));
    row_key_append_meta(to, bytes_of(&after, 1));
}
