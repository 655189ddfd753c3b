/* Compares the intrusive hash table with an array. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/util/assert.h"
#include "base/util/hash_index.h"
#include "base/util/mem.h"
#include "base/util/prng.h"

enum { ITEMS = 3000, HASHES = 1000, STEPS = 100000 };

struct item {
    struct hash_node node;
    uint64_t added; /* 0: not in the table */
};

/* Returns one of few hashes, which also differ in their high bits. So some items have the same
 * hash, and others only share a bucket. */
static uint64_t draw_hash(struct prng *prng)
{
    return prng_below(prng, HASHES) * 0x100000001ULL;
}

static void check_hash(const struct hash_index *index, const struct item *items, uint64_t hash)
{
    uint64_t found = 0, expected = 0, last = 0;
    for (const struct hash_node *at = hash_index_find(index, hash); at != NULL;
         at = hash_index_find_next(index, at)) {
        const struct item *item = CONTAINER_OF(at, const struct item, node);
        assert_true(item->node.hash == hash && item->added > last);
        last = item->added;
        found++;
    }
    for (int i = 0; i < ITEMS; i++)
        expected += items[i].added != 0 && items[i].node.hash == hash;
    assert_int_equal(found, expected);
}

static void check_walk(const struct hash_index *index)
{
    uint64_t found = 0;
    for (const struct hash_node *at = NULL; (at = hash_index_next(index, at)) != NULL; found++)
        assert_true(CONTAINER_OF(at, const struct item, node)->added != 0);
    assert_int_equal(found, index->count);
    assert_true(index->bucket_count <= 2 * found + 2);
}

static void an_index_finds_what_was_added_in_order_while_it_grows_and_shrinks(void **state)
{
    (void)state;
    struct prng prng = prng_init(1);
    struct hash_index index = {0};
    struct item *items = mem_zero(ITEMS * sizeof(*items));
    assert_null(hash_index_find(&index, 0));
    assert_null(hash_index_next(&index, NULL));
    for (uint64_t step = 1; step <= STEPS; step++) {
        /* Fills the table, empties most of it, and repeats this. */
        struct item *item = &items[prng_below(&prng, ITEMS)];
        bool is_filling = step % 20000 < 10000;
        if (item->added == 0 && (is_filling || prng_chance(&prng, 50000))) {
            item->added = step;
            hash_index_add(&index, &item->node, draw_hash(&prng));
        } else if (item->added != 0 && (!is_filling || prng_chance(&prng, 50000))) {
            item->added = 0;
            hash_index_remove(&index, &item->node);
        }
        if (step % 16 == 0)
            check_hash(&index, items, draw_hash(&prng));
        if (step % 500 == 0)
            check_walk(&index);
    }
    for (int i = 0; i < ITEMS; i++) {
        if (items[i].added != 0)
            hash_index_remove(&index, &items[i].node);
    }
    assert_true(index.bucket_count <= 2);
    hash_index_fini(&index);
    mem_free(items);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_index_finds_what_was_added_in_order_while_it_grows_and_shrinks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
