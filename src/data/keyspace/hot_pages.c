/* Connects paged values with hot memory: accounts for their pages, writes the rows of their page
 * indexes to the open entry, and finds the values that should be converted (hot_index.c). */
#include "data/keyspace/hot_pages.h"

#include "base/util/endian.h"
#include "data/keyspace/hot_internal.h"
#include "data/registry/types.h"

enum {
    /* This many bytes of one value are dropped before the values are compared again. */
    DROPPED_AT_ONCE = 32 << 10,
    DROP_MISSES_MAX = 16, /* values in a row whose pages must stay */
    ROW_OVERHEAD = 24,    /* bytes that each element counts in the recorded size */
};

static void handle_fault(struct pager *pager, struct paged *paged, struct page_read **reads,
                         size_t count)
{
    const struct page_user *user = &CONTAINER_OF(pager, struct hot_pages, pager)->user;
    ASSERT(pager->is_running);
    user->fault(user->context, paged, reads, count);
}

static void handle_damage(struct pager *pager, struct paged *paged)
{
    (void)paged;
    const struct page_user *user = &CONTAINER_OF(pager, struct hot_pages, pager)->user;
    ASSERT(pager->is_running);
    user->report_damage(user->context);
}

struct hot_pages *hot_pages_new(void)
{
    struct hot_pages *pages = mem_zero(sizeof(*pages));
    pages->policy.string_min = pages->policy.string_loaded_max = UINT64_MAX;
    pager_init(&pages->pager, handle_fault, handle_damage);
    return pages;
}

void hot_pages_free(struct hot_pages *pages)
{
    candidates_clear(&pages->candidates);
    mem_free(pages);
}

/* ---- the values in memory ---- */

static struct paged *paged_of_value(const struct value *value)
{
    return type_of(value->type)->paged->paged_of(value);
}

struct paged *hot_paged_of(const struct object *object)
{
    if (object->encoding == ENCODING_RAW)
        return string_raw_pages(object_tail_pointer(object));
    return object_is_paged(object) ? paged_of_value(object_tail_pointer(object)) : NULL;
}

static void add_paged(struct hot *hot, struct keyspace *keyspace, struct paged *paged)
{
    if (keyspace->paged == NULL)
        keyspace->paged = paged_values_new();
    paged_attach(paged, &hot->pages->pager);
    paged_values_add(keyspace->paged, paged);
}

void hot_add_paged_value(struct hot *hot, struct keyspace *keyspace, const struct value *value)
{
    add_paged(hot, keyspace, paged_of_value(value));
}

void hot_remove_paged_value(struct keyspace *keyspace, const struct value *value)
{
    paged_values_remove(keyspace->paged, paged_of_value(value));
}

void hot_measure_paged_value(struct keyspace *keyspace, const struct value *value)
{
    paged_values_measure(keyspace->paged, paged_of_value(value));
}

struct keyspace *hot_find_keyspace_of_paged(const struct hot *hot, const struct paged *paged)
{
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        if (paged_values_has(hot->databases[i]->paged, paged))
            return hot->databases[i];
    }
    UNREACHABLE();
}

struct paged_totals hot_paged_totals(const struct hot *hot)
{
    struct paged_totals sum = {0};
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        struct paged_totals totals = paged_values_totals(hot->databases[i]->paged);
        sum.values += totals.values;
        sum.memory += totals.memory;
    }
    return sum;
}

/* ---- rows ---- */

struct value *hot_decode_paged_value(const struct hot *hot, const struct head *head)
{
    const struct paged_type *type = type_of(head->type)->paged;
    struct fields roots = fields_of(head->roots);
    struct paged *paged =
        type == NULL ? NULL : paged_decode(type, head->object_id, head->index_id, &roots);
    struct value *value = paged != NULL && fields_are_complete(&roots)
                              ? value_decode(head->type, head->object_id, head->inlined, &hot->env)
                              : NULL;
    if (value != NULL)
        return type->adopt(value, paged, &hot->env);
    paged_free(paged);
    return NULL;
}

void hot_append_page_rows(struct hot *hot, struct value *value, struct buf *rows)
{
    if (value->object_id != 0) {
        paged_write_changes(paged_of_value(value), hot->open_index, rows);
        return;
    }
    value_set_object_id(value, hot_new_object_id(hot));
    paged_write_all(paged_of_value(value), value->object_id, hot_new_object_id(hot),
                    hot->open_index, rows);
}

uint64_t hot_paged_value_size(const struct value *value)
{
    const struct paged *paged = paged_of_value(value);
    return paged_size(paged, PAGED_ELEMENTS) + paged_count(paged, PAGED_ELEMENTS) * ROW_OVERHEAD;
}

/* ---- pages ---- */

void hot_begin_page_use(struct hot *hot, struct page_user user)
{
    ASSERT(!hot->pages->pager.is_running);
    hot->pages->user = user;
    pager_begin_command(&hot->pages->pager, hot->clock);
}

void hot_end_page_use(struct hot *hot)
{
    ASSERT(hot->pages->edit == NULL);
    pager_end_command(&hot->pages->pager);
}

void hot_fail_page_use(struct hot *hot)
{
    pager_fail(&hot->pages->pager);
}

/* Accounts for pages that were installed or dropped. If a suspended command is editing the value,
 * hot_edit_end must not count them again. */
static void count_pages(struct hot *hot, struct keyspace *keyspace, const struct paged *paged,
                        size_t memory_before)
{
    size_t memory = paged_memory(paged);
    keyspace->memory = keyspace->memory + memory - memory_before;
    paged_values_measure(keyspace->paged, paged);
    struct edit *edit = hot->pages->edit;
    if (edit != NULL && value_is_paged(edit->value) && paged_of_value(edit->value) == paged)
        edit_note_resized_pages(edit, memory_before, memory);
}

bool hot_install_page(struct hot *hot, struct keyspace *keyspace, struct paged *paged,
                      const struct page_read *read, struct bytes rows)
{
    if (!paged_values_has(keyspace->paged, paged))
        return true;
    size_t before = paged_memory(paged);
    enum page_install result = paged_install(paged, read, rows);
    count_pages(hot, keyspace, paged, before);
    return result != PAGE_DAMAGED;
}

static uint64_t drop_pages_of_keyspace(struct hot *hot, struct keyspace *keyspace, uint64_t bytes)
{
    uint64_t dropped = 0;
    for (int misses = 0; dropped < bytes && misses < DROP_MISSES_MAX;) {
        struct paged *paged = paged_values_choose_oldest(keyspace->paged);
        if (paged == NULL)
            break;
        size_t before = paged_memory(paged);
        size_t wanted = bytes - dropped < DROPPED_AT_ONCE ? bytes - dropped : DROPPED_AT_ONCE;
        size_t freed = paged_drop_pages(paged, hot->released, wanted);
        count_pages(hot, keyspace, paged, before);
        dropped += freed;
        misses = freed == 0 ? misses + 1 : 0;
    }
    return dropped;
}

/* Each keyspace drops a part in proportion to its pages. */
uint64_t hot_drop_pages(struct hot *hot, uint64_t bytes)
{
    uint64_t memory = hot_paged_totals(hot).memory, dropped = 0;
    if (hot->is_only_copy || memory == 0 || bytes == 0)
        return 0;
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        struct keyspace *keyspace = hot->databases[i];
        double share = (double)paged_values_totals(keyspace->paged).memory / (double)memory;
        if (share > 0)
            dropped += drop_pages_of_keyspace(hot, keyspace, (uint64_t)((double)bytes * share) + 1);
    }
    return dropped;
}

/* ---- long strings ---- */

/* The server itself reads the strings of its own keyspaces, and always completely. */
bool hot_pages_string(const struct hot *hot, const struct keyspace *keyspace, uint64_t size)
{
    return size >= hot->pages->policy.string_min && !keyspace_is_internal(keyspace);
}

bool hot_may_page_string(const struct hot *hot, const struct keyspace *keyspace,
                         const struct object *object)
{
    if (object->state != OBJECT_HEAD || object->type != TYPE_STRING)
        return false;
    const struct string_raw *raw = object_tail_pointer(object);
    return string_raw_pages(raw) != NULL ||
           (raw->object_id != 0 && hot_pages_string(hot, keyspace, raw->size));
}

bool hot_is_string_too_long(const struct hot *hot, const struct keyspace *keyspace,
                            const struct object *object)
{
    return hot_may_page_string(hot, keyspace, object) &&
           string_size(object) > hot->pages->policy.string_loaded_max;
}

void hot_page_string(struct hot *hot, struct keyspace *keyspace, struct object *object)
{
    ASSERT(object->state == OBJECT_HEAD && object->encoding == ENCODING_RAW);
    struct string_raw *raw = object_tail_pointer(object);
    if (string_raw_pages(raw) != NULL)
        return;
    string_raw_add_pages(raw, &hot->pages->pager);
    keyspace->memory += paged_memory(string_raw_pages(raw));
    add_paged(hot, keyspace, string_raw_pages(raw));
}

/* ---- which values are converted ---- */

void hot_set_paging_policy(struct hot *hot, const struct paging_policy *policy)
{
    ASSERT(policy->kept_min <= policy->cold_min && policy->cold_min <= policy->hot_min);
    hot->pages->policy = *policy;
    pager_set_limits(&hot->pages->pager, policy->limits);
}

static bool may_convert(const struct hot *hot, uint8_t type)
{
    return hot->pages->policy.converts && !hot->is_replica && type != TYPE_STRING &&
           type_of(type)->paged != NULL;
}

bool hot_needs_index_first(const struct hot *hot, uint8_t type, uint64_t size)
{
    return may_convert(hot, type) &&
           (size >= hot->pages->policy.hot_min || type_is_always_paged(type));
}

bool hot_should_convert(const struct hot *hot, uint8_t type, uint64_t size, bool has_index)
{
    if (!may_convert(hot, type))
        return false;
    if (type_is_always_paged(type))
        return !has_index;
    return has_index ? size < hot->pages->policy.kept_min : size >= hot->pages->policy.cold_min;
}

bool hot_should_convert_object(const struct hot *hot, const struct object *object)
{
    if (object->encoding != ENCODING_VALUE)
        return false;
    const struct value *value = object_tail_pointer(object);
    return value->object_id != 0 && value->object_id != hot->pages->policy.refused_id &&
           hot_should_convert(hot, object->type, object_value_size(object), value_is_paged(value));
}

void hot_offer_for_conversion(struct hot *hot, const struct keyspace *keyspace,
                              const struct object *object)
{
    if (hot_should_convert_object(hot, object))
        (void)candidates_add(&hot->pages->candidates, keyspace->id, object->order,
                             object_key(object), false);
}

void hot_restore_unfinished_index(struct hot *hot, struct bytes value)
{
    hot->pages->unfinished_index_id = value.size == sizeof(uint64_t) ? get_le64(value.data) : 0;
}
