/* Loads the pages that a command will need, many at a time.
 *
 * An *expectation* is a key or rank. It is followed from the root as far as the pages are in
 * memory, and is kept if it ends at a missing page. Each round loads these pages, and follows the
 * expectations again. */
#include "base/util/mem.h"
#include "data/paged/derived.h"
#include "data/paged/descent.h"

enum {
    EXPECTATIONS_SIZE_MAX = 1024 * 1024, /* further pages are loaded by ordinary faults */
    ROUNDS_MAX = 16, /* The pager may drop a page before the next round pins it. */
};

enum expectation_kind {
    EXPECT_RANK,
    EXPECT_KEY,
    EXPECT_CHANGE, /* the key of an element row, and the pages that a change of this row needs */
};

/* In paged.expected, the key follows. */
struct expectation {
    uint64_t rank;
    uint64_t key_size;
    enum expectation_kind kind;
    int order;
};

struct batch {
    struct page_read *reads[PAGE_READS_MAX];
    size_t count;
};

static void follow(struct paged *paged, struct expectation expectation, struct bytes key,
                   struct batch *batch);

static void follow_key(struct paged *paged, int order, struct bytes key, struct batch *batch)
{
    follow(paged, (struct expectation){.kind = EXPECT_KEY, .order = order}, key, batch);
}

static void follow_derived(struct paged *paged, struct paged_row element, struct batch *batch)
{
    if (paged->type->order_count == 1)
        return;
    struct paged_derived derived;
    struct paged_row row;
    derived_init(&derived, paged->type);
    bool is_valid = derived_compute(&derived, paged->type, element);
    for (int order = 1; is_valid && order < paged->type->order_count; order++) {
        if (derived_row(&derived, order, &row))
            follow_key(paged, order, row.key, batch);
    }
    derived_fini(&derived);
}

static void follow_directory(struct paged *paged, uint64_t leaf_id, struct batch *batch)
{
    uint8_t key[sizeof(uint64_t)];
    put_be64(key, leaf_id);
    follow_key(paged, directory_order(paged), bytes_of(key, sizeof(key)), batch);
}

/* The directory changes if a leaf gets another first key, or is split. */
static void follow_change(struct paged *paged, const struct descent *path, struct batch *batch)
{
    if (path->is_found)
        follow_derived(paged, leaf_row(descent_leaf(path), path->at), batch);
    if (!paged->type->is_scanned)
        return;
    if (path->at == 0)
        follow_directory(paged, path->steps[0]->id, batch);
    if (!path->is_found && path->steps[0]->width >= limits_of(paged).rows_max)
        follow_directory(paged, paged->next_page_id, batch);
}

static void load_batch(struct paged *paged, struct batch *batch)
{
    size_t count = batch->count;
    batch->count = 0;
    if (count > 0)
        paged->pager->fault(paged->pager, paged, batch->reads, count);
}

static bool is_in_batch(const struct batch *batch, uint64_t ticket)
{
    for (size_t i = 0; i < batch->count; i++) {
        if (batch->reads[i]->ticket == ticket)
            return true;
    }
    return false;
}

static void add_to_batch(struct paged *paged, const struct descent *path, struct batch *batch)
{
    if (is_in_batch(batch, path->steps[path->level]->ticket))
        return;
    struct page_read *reads[PAGE_READS_MAX];
    size_t count = descent_new_reads(paged, path, reads);
    for (size_t i = 0; i < count; i++) {
        if (batch->count < PAGE_READS_MAX && !is_in_batch(batch, reads[i]->ticket))
            batch->reads[batch->count++] = reads[i];
        else
            mem_free(reads[i]); /* It was only read ahead. */
    }
    if (batch->count == PAGE_READS_MAX)
        load_batch(paged, batch);
}

static void forget_earlier_expectations(struct paged *paged)
{
    if (paged->expected_in_command != paged->pager->command)
        buf_free(&paged->expected);
    paged->expected_in_command = paged->pager->command;
}

/* Adds the missing page to the batch, unless that is NULL. */
static void follow(struct paged *paged, struct expectation expectation, struct bytes key,
                   struct batch *batch)
{
    if (paged->pager == NULL || expectation.rank >= paged_count(paged, expectation.order))
        return;
    struct descent path;
    descent_init(&path, expectation.order, DESCENT_PIN);
    if (expectation.kind == EXPECT_RANK ? descent_to_rank(paged, &path, expectation.rank)
                                        : descent_to_key(paged, &path, key)) {
        if (expectation.kind == EXPECT_CHANGE)
            follow_change(paged, &path, batch);
        return;
    }
    forget_earlier_expectations(paged);
    if (paged->expected.size >= EXPECTATIONS_SIZE_MAX)
        return;
    expectation.key_size = key.size;
    buf_append(&paged->expected, bytes_of(&expectation, sizeof(expectation)));
    buf_append(&paged->expected, key);
    if (batch != NULL)
        add_to_batch(paged, &path, batch);
}

void paged_expect_key(struct paged *paged, int order, struct bytes key)
{
    follow_key(paged, order, key, NULL);
}

void paged_expect_rank(struct paged *paged, int order, uint64_t rank)
{
    follow(paged, (struct expectation){.kind = EXPECT_RANK, .order = order, .rank = rank},
           bytes_of(NULL, 0), NULL);
}

void paged_expect_delete(struct paged *paged, struct bytes key)
{
    follow(paged, (struct expectation){.kind = EXPECT_CHANGE, .order = PAGED_ELEMENTS}, key, NULL);
}

void paged_expect_put(struct paged *paged, struct paged_row element)
{
    paged_expect_delete(paged, element.key);
    follow_derived(paged, element, NULL);
}

static void run_round(struct paged *paged)
{
    struct buf expectations = paged->expected;
    struct batch batch;
    batch.count = 0;
    paged->expected = (struct buf){0};
    for (size_t at = 0; at < expectations.size;) {
        struct expectation expectation;
        memcpy(&expectation, expectations.data + at, sizeof(expectation));
        at += sizeof(expectation);
        follow(paged, expectation, bytes_of(expectations.data + at, expectation.key_size), &batch);
        at += expectation.key_size;
    }
    buf_free(&expectations);
    load_batch(paged, &batch);
}

void paged_await_expected(struct paged *paged)
{
    if (paged->expected.size == 0)
        return;
    forget_earlier_expectations(paged);
    for (int round = 0; round < ROUNDS_MAX && paged->expected.size > 0; round++)
        run_round(paged);
    buf_free(&paged->expected);
}
