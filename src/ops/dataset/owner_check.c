/* An owner adds the hash of the name and the size of each of its keys to a sum, and the owned key
 * subtracts the same hash. The name chooses one of many sums, so the search needs only the keys of
 * one sum that is not 0. */
#include "ops/dataset/owner_check.h"

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "data/registry/services.h"

enum { SUM_COUNT = 4096 };

struct term {
    uint64_t hash;
    bool is_of_owner;
    uint8_t key_size, key[OWNER_CHECK_KEY_SIZE_MAX]; /* of the key that has added the term */
};

struct owner_check {
    int keyspace;
    uint64_t sums[SUM_COUNT];
    size_t searched;  /* an index of `sums`, or SUM_COUNT in the first pass */
    struct buf terms; /* of the searched sum: an array of struct term */
    struct buf owned;
};

struct owner_check *owner_check_new(int keyspace)
{
    struct owner_check *check = mem_zero(sizeof(*check));
    check->keyspace = keyspace;
    check->searched = SUM_COUNT;
    return check;
}

void owner_check_free(struct owner_check *check)
{
    if (check == NULL)
        return;
    buf_free(&check->terms);
    buf_free(&check->owned);
    mem_free(check);
}

static void add_term(struct owner_check *check, struct bytes key, bool is_of_owner,
                     struct bytes owned, uint64_t size)
{
    size_t index = hash_bytes(owned, 0) % SUM_COUNT;
    struct term term = {.hash = hash_bytes(owned, size), .is_of_owner = is_of_owner};
    check->sums[index] += is_of_owner ? term.hash : 0 - term.hash;
    if (index != check->searched)
        return;
    term.key_size = (uint8_t)(key.size < sizeof(term.key) ? key.size : sizeof(term.key));
    memcpy(term.key, key.data, term.key_size);
    buf_append(&check->terms, bytes_of(&term, sizeof(term)));
}

void owner_check_add(struct owner_check *check, struct bytes key, struct bytes string)
{
    if (service_is_key_owned(check->keyspace, key)) {
        add_term(check, key, false, key, string.size);
        return;
    }
    for (uint64_t position = 0, size;
         service_next_owned_key(check->keyspace, key, string, &position, &check->owned, &size);) {
        add_term(check, key, true, buf_bytes(&check->owned), size);
        buf_clear(&check->owned);
    }
}

bool owner_check_begin_search(struct owner_check *check)
{
    check->searched = 0;
    while (check->searched < SUM_COUNT && check->sums[check->searched] == 0)
        check->searched++;
    return check->searched < SUM_COUNT;
}

/* Returns whether more terms with this hash have the side of this term than the other side. */
static bool is_surplus(const struct term *term, const struct term *all, size_t count)
{
    int64_t surplus = 0;
    for (size_t i = 0; i < count; i++) {
        if (all[i].hash == term->hash)
            surplus += all[i].is_of_owner == term->is_of_owner ? 1 : -1;
    }
    return surplus > 0;
}

/* A key with another size has two surplus terms. That of its owner describes the fault. */
struct owner_fault owner_check_find_fault(const struct owner_check *check)
{
    const struct term *all = (const void *)check->terms.data, *found = NULL;
    size_t count = check->terms.size / sizeof(*all);
    for (size_t i = 0; i < count && (found == NULL || !found->is_of_owner); i++) {
        if (is_surplus(&all[i], all, count))
            found = &all[i];
    }
    ASSERT(found != NULL);
    return (struct owner_fault){found->is_of_owner, bytes_of(found->key, found->key_size)};
}
