/* The hash type: its three forms in memory, the expiry of fields, and its rows. See hash.h. */
#include "data/hash/hash.h"

#include "base/util/endian.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/number.h"
#include "data/containers/due_heap.h"
#include "data/containers/elements.h"
#include "data/containers/pack.h"
#include "data/hash/hash_changes.h"
#include "data/hash/hash_paged.h"
#include "data/hash/hash_rows.h"
#include "data/value/row_order.h"

enum {
    FORM_PACK = 1,     /* a pack with two entries for each field: name, value */
    FORM_PACK_DUE = 2, /* a pack with three entries for each field: name, value, expire_ms */
    FORM_TABLE = 3,
    INLINE_HEAD_SIZE = 3,
    HEAD_DUE_SIZE = 8,
    FLAG_HAS_ORDER = 1, /* the struct has the field insertion_order; only during a load */
};

struct hash_table {
    struct elements *elements;
    struct due_heap heap; /* the fields that expire; may contain outdated items */
};

struct hash {
    struct value value;
    union {
        struct pack *pack;
        struct hash_table *table;
        uint8_t *head_order; /* for VALUE_FORM_HEAD: insertion order from the K row; may be NULL */
    };
    int64_t due_ms;            /* no field expires before this time (Unix ms); 0: none expires */
    uint8_t insertion_order[]; /* exists only with FLAG_HAS_ORDER */
};

static struct hash *as_hash(const struct value *value)
{
    ASSERT(value->type == TYPE_HASH);
    return (struct hash *)(uintptr_t)value; // NOLINT: removes const, as in strchr
}

static struct hash *hash_new(uint8_t form, uint32_t count)
{
    struct hash *hash = mem_zero(sizeof(*hash));
    hash->value = (struct value){.count = count, .type = TYPE_HASH, .form = form};
    return hash;
}

static struct value *create(const struct type_env *env)
{
    (void)env;
    struct hash *hash = hash_new(FORM_PACK, 0);
    hash->pack = pack_new();
    return &hash->value;
}

static struct value *create_head(uint32_t count)
{
    return &hash_new(VALUE_FORM_HEAD, count)->value;
}

static bool is_packed(const struct hash *hash)
{
    return hash->value.form == FORM_PACK || hash->value.form == FORM_PACK_DUE;
}

bool hash_is_packed(const struct value *value)
{
    return is_packed(as_hash(value));
}

static uint32_t entries_per_field(const struct hash *hash)
{
    return hash->value.form == FORM_PACK_DUE ? 3 : 2;
}

static void free_table(struct hash_table *table)
{
    elements_free(table->elements);
    due_heap_free(&table->heap);
    mem_free(table);
}

static void free_hash(struct value *value)
{
    if (value_is_paged(value)) {
        hash_paged_free(value);
        return;
    }
    struct hash *hash = as_hash(value);
    if (is_packed(hash))
        pack_free(hash->pack);
    else if (hash->value.form == FORM_TABLE)
        free_table(hash->table);
    else
        mem_free(hash->head_order);
    mem_free(hash);
}

static size_t allocated_size(const struct value *value)
{
    if (value_is_paged(value))
        return hash_paged_memory(value);
    const struct hash *hash = as_hash(value);
    bool has_order = (value->flags & FLAG_HAS_ORDER) != 0;
    size_t size = has_order ? mem_size(hash) : mem_size_class(sizeof(*hash));
    if (is_packed(hash))
        return size + pack_memory(hash->pack);
    if (hash->value.form != FORM_TABLE)
        return size + mem_size(hash->head_order);
    return size + mem_size(hash->table) + elements_memory(hash->table->elements) +
           due_heap_memory(&hash->table->heap);
}

static const char *encoding_name(const struct value *value)
{
    const struct hash *hash = as_hash(value);
    if (hash->value.form == FORM_TABLE || value_is_paged(value))
        return "hashtable";
    return hash->value.form == FORM_PACK_DUE ? "listpackex" : "listpack";
}

/* ---- reading ---- */

/* Reads the field at position `at`, and sets *after to the position of the next field. */
static void read_packed_field(const struct hash *hash, pack_position at, struct hash_item *item,
                              pack_position *after)
{
    item->field = pack_get(hash->pack, at, item->field_scratch);
    at = pack_next(hash->pack, at);
    item->value = pack_get(hash->pack, at, item->value_scratch);
    item->expire_ms = 0;
    if (hash->value.form == FORM_PACK_DUE) {
        at = pack_next(hash->pack, at);
        bool is_number = pack_get_int(hash->pack, at, &item->expire_ms);
        ASSERT(is_number);
    }
    *after = pack_next(hash->pack, at);
}

static void read_table_field(const struct element *element, struct hash_item *item)
{
    item->field = element_key(element);
    item->value = element_value(element);
    item->expire_ms = element_expire_ms(element);
}

static pack_position find_in_pack(const struct hash *hash, struct bytes field)
{
    return pack_find(hash->pack, pack_first(hash->pack), field, entries_per_field(hash) - 1);
}

bool hash_get(const struct value *value, struct bytes field, struct hash_item *item)
{
    const struct hash *hash = as_hash(value);
    if (is_packed(hash)) {
        pack_position at = find_in_pack(hash, field), after;
        if (at == PACK_END)
            return false;
        read_packed_field(hash, at, item, &after);
        return true;
    }
    if (value_is_paged(value))
        return hash_paged_get(value, field, item);
    ASSERT(hash->value.form == FORM_TABLE);
    const struct element *element = elements_find(hash->table->elements, field);
    if (element == NULL)
        return false;
    read_table_field(element, item);
    return true;
}

static struct hash_walk begin_walk(const struct value *value, bool is_transient)
{
    struct hash_walk walk = {.value = value};
    if (value != NULL && value_is_paged(value))
        walk.rows = hash_paged_begin_walk(value, is_transient);
    return walk;
}

struct hash_walk hash_walk_begin(const struct value *value)
{
    return begin_walk(value, false);
}

/* In a pack, the cursor is the position of the next field plus 1. In a table, see elements_next. */
bool hash_next(struct hash_walk *walk, struct hash_item *item)
{
    const struct value *value = walk->value;
    uint64_t *cursor = &walk->at;
    if (value == NULL)
        return false;
    if (value_is_paged(value))
        return hash_paged_next(walk, item);
    ASSERT(value->form != VALUE_FORM_HEAD);
    const struct hash *hash = as_hash(value);
    if (!is_packed(hash)) {
        const struct element *element = elements_next(hash->table->elements, cursor);
        if (element != NULL)
            read_table_field(element, item);
        return element != NULL;
    }
    pack_position at = *cursor == 0 ? pack_first(hash->pack) : (pack_position)(*cursor - 1);
    if (at == PACK_END)
        return false;
    read_packed_field(hash, at, item, &at);
    *cursor = (uint64_t)at + 1;
    return true;
}

bool hash_sample(const struct value *value, uint64_t random, struct hash_item *item)
{
    const struct hash *hash = as_hash(value);
    ASSERT(value->count > 0);
    if (value_is_paged(value))
        return hash_paged_sample(value, random, item);
    if (!is_packed(hash)) {
        read_table_field(elements_sample(hash->table->elements, random), item);
        return true;
    }
    pack_position after;
    int64_t index = (int64_t)(random % value->count) * entries_per_field(hash);
    read_packed_field(hash, pack_at(hash->pack, index), item, &after);
    return true;
}

uint64_t hash_scan(const struct value *value, uint64_t cursor, uint64_t count,
                   void (*visit)(void *context, const struct hash_item *item), void *context)
{
    ASSERT(value->form != VALUE_FORM_HEAD);
    if (value_is_paged(value))
        return hash_paged_scan(value, cursor, count, visit, context);
    const struct hash *hash = as_hash(value);
    struct hash_item item;
    if (is_packed(hash)) {
        for (struct hash_walk walk = hash_walk_begin(value); hash_next(&walk, &item);)
            visit(context, &item);
        return 0;
    }
    struct buf found = {0};
    uint64_t next = elements_scan(hash->table->elements, cursor, count, &found);
    for (size_t at = 0; at < found.size; at += sizeof(struct element *)) {
        struct element *element;
        memcpy(&element, found.data + at, sizeof(struct element *));
        read_table_field(element, &item);
        visit(context, &item);
    }
    buf_free(&found);
    return next;
}

/* ---- expiry of fields ---- */

static void lower_due_ms(struct hash *hash, int64_t expire_ms)
{
    if (expire_ms != 0 && (hash->due_ms == 0 || expire_ms < hash->due_ms))
        hash->due_ms = expire_ms;
}

/* Returns the earliest expiry, or 0 if no field expires. The heap must have no outdated items. */
static int64_t find_earliest_expiry(const struct hash *hash)
{
    int64_t earliest = 0;
    struct hash_item item;
    if (!is_packed(hash))
        return due_heap_earliest_ms(&hash->table->heap);
    for (struct hash_walk walk = {.value = &hash->value};
         hash->value.form == FORM_PACK_DUE && hash_next(&walk, &item);) {
        if (item.expire_ms != 0 && (earliest == 0 || item.expire_ms < earliest))
            earliest = item.expire_ms;
    }
    return earliest;
}

/* Sets due_ms of a packed hash to its earliest expiry, which an inline value does not store. In a
 * table, due_ms may be too early until remove_expired_fields corrects it. */
static void recompute_due_ms(struct hash *hash)
{
    if (is_packed(hash))
        hash->due_ms = find_earliest_expiry(hash);
}

static void add_to_expiry_heap(struct hash_table *table, const struct element *element)
{
    if (!element->has_expire)
        return;
    due_heap_push(&table->heap, element_expire_ms(element), element_key(element));
}

static void rebuild_expiry_heap(struct hash_table *table)
{
    uint64_t cursor = 0;
    due_heap_free(&table->heap);
    for (const struct element *at; (at = elements_next(table->elements, &cursor)) != NULL;)
        add_to_expiry_heap(table, at);
}

static int64_t earliest_expiry_ms(const struct value *value)
{
    return value_is_paged(value) ? hash_paged_due_ms(value) : as_hash(value)->due_ms;
}

/* ---- conversion between forms ---- */

/* Returns a table with the fields of a packed hash, or NULL if a field occurs twice. */
static struct hash_table *copy_to_table(const struct hash *hash, const struct type_env *env)
{
    struct hash_table *table = mem_zero(sizeof(*table));
    table->elements = elements_new(env->hash_seed);
    struct hash_item item;
    for (struct hash_walk walk = hash_walk_begin(&hash->value); hash_next(&walk, &item);) {
        struct element *element = element_new(item.field, item.value, item.expire_ms);
        if (!elements_add(table->elements, element)) {
            element_free(element);
            free_table(table);
            return NULL;
        }
        add_to_expiry_heap(table, element);
    }
    return table;
}

static void replace_pack_by_table(struct hash *hash, struct hash_table *table)
{
    ASSERT(table != NULL);
    pack_free(hash->pack);
    hash->table = table;
    hash->value.form = FORM_TABLE;
}

static void convert_to_table(struct hash *hash, const struct type_env *env)
{
    replace_pack_by_table(hash, copy_to_table(hash, env));
}

static void convert_to_expiring_pack(struct hash *hash)
{
    struct pack *pack = pack_new();
    struct hash_item item;
    for (struct hash_walk walk = hash_walk_begin(&hash->value); hash_next(&walk, &item);) {
        pack = pack_append(pack, item.field);
        pack = pack_append(pack, item.value);
        pack = pack_append(pack, BYTES_LITERAL("0"));
    }
    pack_free(hash->pack);
    hash->pack = pack;
    hash->value.form = FORM_PACK_DUE;
}

static bool exceeds_pack_limit(struct bytes text, const struct type_env *env)
{
    return (int64_t)text.size > env->hash_max_listpack_value;
}

/* ---- changing ---- */

static struct bytes format_number(char *scratch, int64_t value)
{
    return bytes_of(scratch, number_format_i64(scratch, value));
}

/* Writes a field to the pack: replaces the field at `at`, or adds one if `at` is PACK_END. */
static void put_in_pack(struct hash *hash, pack_position at, struct bytes field, struct bytes value,
                        int64_t expire_ms)
{
    char scratch[HASH_SCRATCH];
    bool has_due = hash->value.form == FORM_PACK_DUE;
    if (at == PACK_END) {
        hash->pack = pack_append(hash->pack, field);
        hash->pack = pack_append(hash->pack, value);
        if (has_due)
            hash->pack = pack_append(hash->pack, format_number(scratch, expire_ms));
        return;
    }
    at = pack_next(hash->pack, at);
    hash->pack = pack_replace(hash->pack, at, value);
    if (has_due)
        hash->pack =
            pack_replace(hash->pack, pack_next(hash->pack, at), format_number(scratch, expire_ms));
}

static void put_in_table(struct hash *hash, struct element *old, struct bytes field,
                         struct bytes value, int64_t expire_ms)
{
    struct hash_table *table = hash->table;
    struct element *element = element_new(field, value, expire_ms);
    bool is_new_due = expire_ms != 0 && (old == NULL || element_expire_ms(old) != expire_ms);
    if (old == NULL)
        elements_insert(table->elements, element);
    else
        elements_replace(table->elements, old, element);
    if (is_new_due)
        add_to_expiry_heap(table, element);
    if (due_heap_count(&table->heap) > 2 * elements_count(table->elements) + 64)
        rebuild_expiry_heap(table);
}

/* Converts a packed hash to another form if this new or changed field needs it. */
static void convert_hash_for_field(struct hash *hash, struct bytes field, struct bytes value,
                                   int64_t expire_ms, bool is_new, const struct type_env *env)
{
    bool is_full = is_new && (int64_t)hash->value.count >= env->hash_max_listpack_entries;
    if (is_full || exceeds_pack_limit(field, env) || exceeds_pack_limit(value, env))
        convert_to_table(hash, env);
    else if (expire_ms != 0 && hash->value.form == FORM_PACK)
        convert_to_expiring_pack(hash);
}

bool hash_put(struct edit *edit, struct bytes field, struct bytes value, int64_t expire_ms)
{
    ASSERT(edit->value->form != VALUE_FORM_HEAD);
    ASSERT(expire_ms >= 0 || expire_ms == HASH_KEEP_EXPIRE);
    struct hash *hash = as_hash(edit->value);
    struct hash_item item = {0};
    bool is_new = !hash_get(edit->value, field, &item);
    if (expire_ms == HASH_KEEP_EXPIRE)
        expire_ms = item.expire_ms;
    if (edit->changes != NULL)
        hash_describe_put(edit, is_new ? NULL : &item, field, value, expire_ms);
    if (value_is_paged(edit->value))
        return hash_paged_put(edit, field, value, expire_ms);
    if (is_packed(hash))
        convert_hash_for_field(hash, field, value, expire_ms, is_new, edit->env);
    if (is_packed(hash))
        put_in_pack(hash, is_new ? PACK_END : find_in_pack(hash, field), field, value, expire_ms);
    else
        put_in_table(hash, is_new ? NULL : elements_find(hash->table->elements, field), field,
                     value, expire_ms);
    hash->value.count += is_new;
    lower_due_ms(hash, expire_ms);
    if (item.expire_ms != 0)
        recompute_due_ms(hash);
    hash_put_row(edit, field, value, expire_ms);
    return is_new;
}

void hash_add_new(struct edit *edit, struct bytes field, struct bytes value, int64_t expire_ms)
{
    ASSERT(edit->value->form != VALUE_FORM_HEAD && edit->changes == NULL && expire_ms >= 0);
    struct hash *hash = as_hash(edit->value);
    if (is_packed(hash))
        convert_hash_for_field(hash, field, value, expire_ms, true, edit->env);
    if (is_packed(hash))
        put_in_pack(hash, PACK_END, field, value, expire_ms);
    else
        put_in_table(hash, NULL, field, value, expire_ms);
    hash->value.count++;
    lower_due_ms(hash, expire_ms);
    hash_put_row(edit, field, value, expire_ms);
}

bool hash_fill(struct edit *edit, struct pack *pairs, size_t longest_size)
{
    struct hash *hash = as_hash(edit->value);
    ASSERT(hash->value.form == FORM_PACK && hash->value.count == 0);
    ASSERT(edit->rows == NULL && edit->changes == NULL);
    struct hash filled = {.value = hash->value, .pack = pairs};
    filled.value.count = pack_count(pairs) / 2;
    bool is_small = filled.value.count <= edit->env->hash_max_listpack_entries &&
                    (int64_t)longest_size <= edit->env->hash_max_listpack_value;
    struct hash_table *table = NULL;
    bool is_valid = pack_count(pairs) % 2 == 0;
    if (is_valid && is_small) {
        is_valid = pack_has_distinct_entries(pairs, 1);
    } else if (is_valid) {
        table = copy_to_table(&filled, edit->env);
        is_valid = table != NULL;
    }
    if (!is_valid) {
        pack_free(pairs);
        return false;
    }
    pack_free(hash->pack);
    *hash = filled;
    if (table != NULL)
        replace_pack_by_table(hash, table);
    return true;
}

void hash_reserve(struct edit *edit, uint64_t count)
{
    struct hash *hash = as_hash(edit->value);
    ASSERT(hash->value.count == 0);
    if (!is_packed(hash) || count <= (uint64_t)edit->env->hash_max_listpack_entries)
        return;
    convert_to_table(hash, edit->env);
    elements_reserve(hash->table->elements, count);
}

static void record_removal(struct edit *edit, struct bytes field)
{
    if (edit->changes != NULL)
        hash_describe_removal(edit, field);
    hash_delete_row(edit, field);
}

bool hash_remove(struct edit *edit, struct bytes field)
{
    ASSERT(edit->value->form != VALUE_FORM_HEAD);
    if (value_is_paged(edit->value))
        return hash_paged_remove(edit, field);
    struct hash *hash = as_hash(edit->value);
    if (is_packed(hash)) {
        pack_position at = find_in_pack(hash, field);
        if (at == PACK_END)
            return false;
        record_removal(edit, field);
        hash->pack = pack_remove(hash->pack, at, entries_per_field(hash));
        recompute_due_ms(hash);
    } else {
        struct element *element = elements_find(hash->table->elements, field);
        if (element == NULL)
            return false;
        /* The row is deleted first, because `field` may point into the removed element. */
        record_removal(edit, field);
        elements_remove(hash->table->elements, element);
        element_free(element);
    }
    hash->value.count--;
    return true;
}

/* ---- expiring ---- */

static uint32_t expire_packed_fields(struct edit *edit, int64_t now_ms)
{
    struct hash *hash = as_hash(edit->value);
    struct hash_item item;
    uint32_t removed = 0;
    for (pack_position at = pack_first(hash->pack); at != PACK_END;) {
        pack_position after;
        read_packed_field(hash, at, &item, &after);
        if (item.expire_ms == 0 || item.expire_ms > now_ms) {
            at = after;
            continue;
        }
        record_removal(edit, item.field);
        hash->pack = pack_remove(hash->pack, at, entries_per_field(hash));
        at = pack_at_or_end(hash->pack, at);
        removed++;
    }
    hash->value.count -= removed;
    recompute_due_ms(hash);
    return removed;
}

/* Removes the field that expires first. Returns false if the first item of the heap was outdated:
 * its field has another expiry now or does not exist. */
static bool expire_earliest_field(struct edit *edit)
{
    struct hash_table *table = as_hash(edit->value)->table;
    struct due_item due = due_heap_pop(&table->heap);
    struct element *element = elements_find(table->elements, due_item_name(&due));
    bool is_due = element != NULL && element_expire_ms(element) == due.due_ms;
    if (is_due) {
        elements_remove(table->elements, element);
        record_removal(edit, element_key(element));
        element_free(element);
        as_hash(edit->value)->value.count--;
    }
    due_item_free(&due);
    return is_due;
}

static uint32_t remove_expired_fields(struct edit *edit, int64_t now_ms)
{
    ASSERT(edit->value->form != VALUE_FORM_HEAD);
    if (value_is_paged(edit->value))
        return hash_paged_expire(edit, now_ms);
    struct hash *hash = as_hash(edit->value);
    if (is_packed(hash))
        return expire_packed_fields(edit, now_ms);
    struct due_heap *heap = &hash->table->heap;
    uint32_t removed = 0;
    for (int i = 0; i < HASH_EXPIRE_BATCH; i++) {
        int64_t next_ms = due_heap_earliest_ms(heap);
        if (next_ms == 0 || next_ms > now_ms)
            break;
        removed += expire_earliest_field(edit);
    }
    hash->due_ms = due_heap_earliest_ms(heap);
    return removed;
}

/* ---- K rows ---- */

static size_t inline_size(const struct value *value)
{
    const struct hash *hash = as_hash(value);
    return is_packed(hash) ? INLINE_HEAD_SIZE + pack_size(hash->pack) : SIZE_MAX;
}

static void encode_inline(const struct value *value, struct buf *out)
{
    const struct hash *hash = as_hash(value);
    ASSERT(value->count <= UINT16_MAX);
    buf_append_u8(out, (uint8_t)entries_per_field(hash));
    put_le16(buf_extend(out, 2), (uint16_t)value->count);
    buf_append(out, pack_bytes(hash->pack));
}

/* Returns true if the fields are distinct and the expiries are valid. */
static bool is_valid_pack(const struct hash *hash)
{
    bool has_times = hash->value.form == FORM_PACK_DUE;
    for (pack_position at = pack_first(hash->pack); has_times && at != PACK_END;
         at = pack_next(hash->pack, at)) {
        int64_t expire_ms;
        at = pack_next(hash->pack, pack_next(hash->pack, at));
        if (!pack_get_int(hash->pack, at, &expire_ms) || expire_ms < 0)
            return false;
    }
    return pack_has_distinct_entries(hash->pack, has_times ? 2 : 1);
}

static struct value *decode_inline(struct bytes bytes, const struct type_env *env)
{
    (void)env;
    if (bytes.size < INLINE_HEAD_SIZE || (bytes.data[0] != 2 && bytes.data[0] != 3))
        return NULL;
    uint32_t count = get_le16(bytes.data + 1), stride = bytes.data[0];
    struct bytes rest = bytes_of(bytes.data + INLINE_HEAD_SIZE, bytes.size - INLINE_HEAD_SIZE);
    struct pack *pack = count == 0 ? NULL : pack_from_bytes(rest, count * stride);
    if (pack == NULL)
        return NULL;
    struct hash *hash = hash_new(stride == 3 ? FORM_PACK_DUE : FORM_PACK, count);
    hash->pack = pack;
    if (is_valid_pack(hash)) {
        recompute_due_ms(hash);
        return &hash->value;
    }
    free_hash(&hash->value);
    return NULL;
}

static void encode_head(const struct value *value, struct buf *out)
{
    const struct hash *hash = as_hash(value);
    size_t begin = out->size;
    put_le64(buf_extend(out, HEAD_DUE_SIZE), (uint64_t)earliest_expiry_ms(value));
    if (is_packed(hash))
        row_order_append(hash->pack, entries_per_field(hash), out);
    else if (value->form == VALUE_FORM_HEAD && hash->head_order != NULL)
        buf_append(out, bytes_of(hash->head_order, value->count));
    if (earliest_expiry_ms(value) == 0 && out->size == begin + HEAD_DUE_SIZE)
        out->size = begin;
}

static bool decode_head(struct value *value, struct bytes bytes)
{
    struct hash *hash = as_hash(value);
    if (bytes.size == 0)
        return true;
    if (bytes.size < HEAD_DUE_SIZE)
        return false;
    struct bytes insertion_order = bytes_of(bytes.data + HEAD_DUE_SIZE, bytes.size - HEAD_DUE_SIZE);
    hash->due_ms = (int64_t)get_le64(bytes.data);
    if (hash->due_ms < 0 || (hash->due_ms == 0 && insertion_order.size == 0) ||
        !row_order_is_valid(insertion_order, value->count))
        return false;
    if (insertion_order.size > 0) {
        hash->head_order = mem_alloc(insertion_order.size);
        memcpy(hash->head_order, insertion_order.data, insertion_order.size);
    }
    return true;
}

/* ---- loading ---- */

/* Moves head_order to the end of the struct. The union will then contain the loaded fields. */
static struct hash *save_insertion_order(struct hash *hash)
{
    uint8_t *insertion_order = hash->head_order;
    if (insertion_order == NULL)
        return hash;
    hash = mem_realloc(hash, sizeof(*hash) + hash->value.count);
    memcpy(hash->insertion_order, insertion_order, hash->value.count);
    hash->value.flags |= FLAG_HAS_ORDER;
    mem_free(insertion_order);
    return hash;
}

static void begin_load(struct value **value, const struct type_env *env)
{
    ASSERT((*value)->form == VALUE_FORM_HEAD && (*value)->object_id != 0);
    struct hash *hash = save_insertion_order(as_hash(*value));
    *value = &hash->value;
    if ((int64_t)hash->value.count <= env->hash_max_listpack_entries) {
        hash->pack = pack_new();
        hash->value.form = FORM_PACK;
        return;
    }
    hash->table = mem_zero(sizeof(*hash->table));
    hash->table->elements = elements_new(env->hash_seed);
    hash->value.form = FORM_TABLE;
}

/* Returns the number of fields in memory. During a load, value.count is the expected number. */
static uint64_t loaded_count(const struct hash *hash)
{
    return is_packed(hash) ? pack_count(hash->pack) / entries_per_field(hash)
                           : elements_count(hash->table->elements);
}

static bool load_row(struct value **value, struct bytes element, struct bytes row_value,
                     const struct type_env *env)
{
    struct hash *hash = as_hash(*value);
    struct hash_item item;
    if (!hash_decode_row(element, row_value, &item) || loaded_count(hash) == hash->value.count)
        return false;
    bool is_small = is_packed(hash);
    if (is_small)
        convert_hash_for_field(hash, item.field, item.value, item.expire_ms, false, env);
    if (is_packed(hash)) {
        put_in_pack(hash, PACK_END, item.field, item.value, item.expire_ms);
        return true;
    }
    struct element *loaded = element_new(item.field, item.value, item.expire_ms);
    if (elements_should_reserve(elements_count(hash->table->elements), hash->value.count))
        elements_reserve(hash->table->elements, hash->value.count);
    if (item.expire_ms == 0)
        return elements_load(hash->table->elements, loaded);
    bool is_new = elements_add(hash->table->elements, loaded);
    if (is_new)
        add_to_expiry_heap(hash->table, loaded);
    else
        element_free(loaded);
    return is_new;
}

static struct hash *apply_insertion_order(struct hash *hash)
{
    if ((hash->value.flags & FLAG_HAS_ORDER) == 0)
        return hash;
    if (is_packed(hash))
        hash->pack = pack_reorder(hash->pack, entries_per_field(hash), hash->insertion_order);
    hash->value.flags &= (uint8_t)~FLAG_HAS_ORDER;
    return mem_realloc(hash, sizeof(*hash));
}

/* Ends a load. Returns false if the K row contradicts the fields, for example if its due_ms is
 * later than the earliest expiry. */
static bool finish_load(struct value **value, const struct type_env *env)
{
    (void)env;
    struct hash *hash = as_hash(*value);
    if (!is_packed(hash) && !elements_finish_load(hash->table->elements))
        return false;
    int64_t earliest = find_earliest_expiry(hash);
    bool is_known = earliest == 0 || (hash->due_ms != 0 && hash->due_ms <= earliest);
    if (!is_known || loaded_count(hash) != hash->value.count)
        return false;
    *value = &apply_insertion_order(hash)->value;
    return true;
}

static bool apply_row(struct edit *edit, struct bytes element, const struct bytes *row_value)
{
    struct hash_item item;
    if (row_value == NULL)
        return value_decode_deleted_name(element, &item.field) && hash_remove(edit, item.field);
    if (!hash_decode_row(element, *row_value, &item))
        return false;
    (void)hash_put(edit, item.field, item.value, item.expire_ms);
    return true;
}

/* ---- copy, digest, check ---- */

static struct value *copy(const struct value *value)
{
    if (value_is_paged(value))
        return hash_paged_copy(value);
    const struct hash *hash = as_hash(value);
    struct hash *twin = hash_new(value->form, value->count);
    twin->due_ms = hash->due_ms;
    if (is_packed(hash)) {
        twin->pack = pack_copy(hash->pack);
        recompute_due_ms(twin);
        return &twin->value;
    }
    twin->table = mem_zero(sizeof(*twin->table));
    twin->table->elements = elements_new_like(hash->table->elements);
    elements_reserve(twin->table->elements, value->count);
    struct hash_item item;
    for (struct hash_walk walk = hash_walk_begin(value); hash_next(&walk, &item);)
        put_in_table(twin, NULL, item.field, item.value, item.expire_ms);
    return &twin->value;
}

static uint64_t compute_digest(const struct value *value, enum digest_scope scope)
{
    struct hash_item item;
    uint64_t sum = 0;
    for (struct hash_walk walk = begin_walk(value, true); hash_next(&walk, &item);) {
        int64_t expiry = scope == DIGEST_EVERYTHING ? item.expire_ms : item.expire_ms != 0;
        sum += hash_bytes(item.field, hash_bytes(item.value, (uint64_t)expiry));
    }
    return sum;
}

static void check_invariants(const struct value *value)
{
    if (value_is_paged(value)) {
        hash_paged_check(value);
        return;
    }
    struct hash *hash = as_hash(value);
    ASSERT(loaded_count(hash) == value->count);
    if (is_packed(hash))
        ASSERT(is_valid_pack(hash));
    else
        elements_check(hash->table->elements);
    struct hash_item item;
    for (struct hash_walk walk = hash_walk_begin(value); hash_next(&walk, &item);)
        ASSERT(item.expire_ms == 0 || (hash->due_ms != 0 && hash->due_ms <= item.expire_ms));
}

static bool append_piece(struct edit *edit, const struct value *piece)
{
    struct hash_item item;
    for (struct hash_walk walk = hash_walk_begin(piece); hash_next(&walk, &item);)
        (void)hash_put(edit, item.field, item.value, item.expire_ms);
    return true;
}

const struct type hash_type = {
    .name = "hash",
    .content_offset = offsetof(struct hash, pack),
    .create = create,
    .free = free_hash,
    .memory = allocated_size,
    .copy = copy,
    .encoding = encoding_name,
    .inline_size = inline_size,
    .encode_inline = encode_inline,
    .decode_inline = decode_inline,
    .encode_head = encode_head,
    .decode_head = decode_head,
    .create_head = create_head,
    .emit = hash_append_rows,
    .describe = hash_describe,
    .append_piece = append_piece,
    .begin_load = begin_load,
    .load_row = load_row,
    .finish_load = finish_load,
    .apply_row = apply_row,
    .reserve = hash_reserve,
    .due_ms = earliest_expiry_ms,
    .expire = remove_expired_fields,
    .digest = compute_digest,
    .check = check_invariants,
    .paged = &hash_paged_type,
};
