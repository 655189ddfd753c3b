#include "data/keyspace/paged_values.h"

#include "base/util/hash.h"
#include "base/util/hash_index.h"
#include "base/util/mem.h"
#include "data/paged/pager.h"

enum { COMPARED_VALUES = 5 };

struct member {
    struct hash_node by_address;
    struct list with_pages; /* in values->with_pages, while `memory` is not 0 */
    struct paged *paged;
    size_t memory; /* its part of values->memory */
};

struct paged_values {
    struct hash_index by_address;
    struct list with_pages;
    uint64_t memory;
};

struct paged_values *paged_values_new(void)
{
    struct paged_values *values = mem_zero(sizeof(*values));
    list_init(&values->with_pages);
    return values;
}

static uint64_t hash_of_address(const struct paged *paged)
{
    uintptr_t address = (uintptr_t)paged;
    return hash_bytes(bytes_of(&address, sizeof(address)), 0);
}

static struct member *find_member(const struct paged_values *values, const struct paged *paged)
{
    struct hash_node *at = hash_index_find(&values->by_address, hash_of_address(paged));
    while (at != NULL && CONTAINER_OF(at, struct member, by_address)->paged != paged)
        at = hash_index_find_next(&values->by_address, at);
    return at == NULL ? NULL : CONTAINER_OF(at, struct member, by_address);
}

static void remove_member(struct paged_values *values, struct member *member)
{
    ASSERT(member != NULL && member->memory <= values->memory);
    values->memory -= member->memory;
    hash_index_remove(&values->by_address, &member->by_address);
    list_remove(&member->with_pages);
    mem_free(member);
}

void paged_values_free(struct paged_values *values)
{
    if (values == NULL)
        return;
    struct list all;
    list_init(&all);
    struct hash_node *node = NULL;
    while ((node = hash_index_next(&values->by_address, node)) != NULL) {
        struct member *member = CONTAINER_OF(node, struct member, by_address);
        list_remove(&member->with_pages);
        list_push_back(&all, &member->with_pages);
    }
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &all) {
        remove_member(values, CONTAINER_OF(at, struct member, with_pages));
    }
    hash_index_fini(&values->by_address);
    mem_free(values);
}

void paged_values_add(struct paged_values *values, struct paged *paged)
{
    struct member *member = mem_zero(sizeof(*member));
    member->paged = paged;
    list_init(&member->with_pages);
    hash_index_add(&values->by_address, &member->by_address, hash_of_address(paged));
    paged_values_measure(values, paged);
}

void paged_values_remove(struct paged_values *values, const struct paged *paged)
{
    remove_member(values, find_member(values, paged));
}

bool paged_values_has(const struct paged_values *values, const struct paged *paged)
{
    return values != NULL && find_member(values, paged) != NULL;
}

void paged_values_measure(struct paged_values *values, const struct paged *paged)
{
    struct member *member = find_member(values, paged);
    ASSERT(member != NULL);
    size_t memory = paged_page_count(paged) == 0 ? 0 : paged_memory(paged);
    if (memory == 0)
        list_remove(&member->with_pages);
    else if (member->memory == 0)
        list_push_back(&values->with_pages, &member->with_pages);
    values->memory = values->memory - member->memory + memory;
    member->memory = memory;
}

struct paged_totals paged_values_totals(const struct paged_values *values)
{
    if (values == NULL)
        return (struct paged_totals){0};
    return (struct paged_totals){.values = values->by_address.count, .memory = values->memory};
}

struct paged *paged_values_choose_oldest(struct paged_values *values)
{
    struct paged *oldest = NULL;
    for (int i = 0; i < COMPARED_VALUES && !list_is_empty(&values->with_pages); i++) {
        struct member *member = CONTAINER_OF(values->with_pages.next, struct member, with_pages);
        list_remove(&member->with_pages);
        list_push_back(&values->with_pages, &member->with_pages);
        if (oldest == NULL || paged_oldest_use(member->paged) < paged_oldest_use(oldest))
            oldest = member->paged;
    }
    return oldest;
}
