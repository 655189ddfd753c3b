/* Tests that continuous writes do not exhaust the disk or the object ids. The log must stay small:
 * a shard that rarely flushes must not prevent the deletion of old log segments. Whole nodes run on
 * a simulated disk, and only the size of the rows starts a flush. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "exec/state/state.h"
#include "steps/box.h"

enum {
    FLUSH_BYTES = 256 << 10,
    ROUNDS = 6,
    ROUND_TICKS = 700, /* fewer ticks than requests that the writer can record */
    NEVER_MS = 1000000000,
    TAIL = 1 << 30,
    /* How far the log may exceed its target size: a segment for one large value, the older segments
     * until the next flush frees them, and the spare files. */
    SLACK = 2 << 20,
    LARGEST_VALUE_SIZE = 1300 * 1024, /* of steps/writer.c */
};

static void write_round(struct box *box, uint64_t *wal_max)
{
    for (int i = 0; i < ROUND_TICKS; i++) {
        writer_send(&box->writer);
        box_tick(box);
        uint64_t size = wal_size_bytes(box->machines[0].node->wal);
        *wal_max = size > *wal_max ? size : *wal_max;
    }
    for (int i = 0; i < 1000 && !writer_is_idle(&box->writer); i++)
        box_tick(box);
    assert_true(writer_is_idle(&box->writer));
    /* The next tick connects the writer again, and the writer reads all keys. */
    writer_disconnect(&box->writer);
}

/* Asserts that no shard needs old log segments. */
static void assert_nothing_old_is_pinned(const struct box *box, uint64_t aim)
{
    const struct node *node = box->machines[0].node;
    for (uint32_t id = 0; id < node->replicas.shard_count; id++)
        assert_true(wal_pinned_bytes(node->wal, id) <= aim + SLACK);
}

static void endless_writes(int machines, uint32_t shards)
{
    struct box *box = mem_zero(sizeof(*box));
    uint64_t wal_max = 0;
    box_init(box, machines);
    struct config *config = &box->machines[0].config;
    for (int i = 0; i < machines; i++) {
        box->machines[i].config.shards = shards;
        box->machines[i].config.flush_bytes = FLUSH_BYTES;
        box->machines[i].config.flush_age_ms = NEVER_MS;
        box->machines[i].config.log_tail = TAIL; /* has an effect only if there are followers */
    }
    uint64_t aim = 2 * config->flush_bytes + 4 * config->wal_segment_size; /* node/turn.c */
    for (int round = 0; round < ROUNDS; round++) {
        write_round(box, &wal_max);
        assert_nothing_old_is_pinned(box, aim);
    }
    struct wal_counters counters = wal_counters(box->machines[0].node->wal);
    printf("# %d nodes, %u shards: %llu bytes written, the log had %llu at most\n", machines,
           shards, (unsigned long long)counters.bytes, (unsigned long long)wal_max);
    assert_string_equal(box->broken, "");
    assert_true(counters.bytes > 4 * (aim + SLACK)); /* otherwise the test proves nothing */
    /* A transaction over several shards logs the large value twice: in its P row and its finish. */
    assert_true(wal_max <= aim + SLACK + (shards > 1 ? LARGEST_VALUE_SIZE : 0));
    box_fini(box);
    mem_free(box);
}

static void endless_writes_of_one_shard_leave_a_small_log(void **state)
{
    (void)state;
    endless_writes(1, 1);
}

static void endless_writes_of_some_of_many_shards_leave_a_small_log(void **state)
{
    (void)state;
    endless_writes(1, 64);
}

static void a_tail_for_slow_followers_leaves_a_small_log(void **state)
{
    (void)state;
    endless_writes(3, 1);
}

static uint64_t served_term(const struct box *box)
{
    return box_serves(box) ? shard_status(box_shard(box, 0)).term : 0;
}

static uint64_t wait_for_a_term_after(struct box *box, uint64_t term)
{
    for (int i = 0; i < 10000 && served_term(box) <= term; i++)
        box_tick(box);
    assert_true(served_term(box) > term);
    return served_term(box);
}

/* Object ids are numbered within a term. When a term has no ids left, the node must start a new
 * term. */
static void run_out_of_object_ids(bool has_links)
{
    struct box *box = mem_zero(sizeof(*box));
    box_init(box, 1);
    if (!has_links)
        box->machines[0].config.cluster_secret[0] = 0;
    uint64_t term = wait_for_a_term_after(box, 0);
    assert_int_equal(box->machines[0].node->peers != NULL, has_links);
    struct object_cache *cache = box->machines[0].node->exec->shards[0].cache;
    cache->last_object_id |= UINT64_C(1) << 39;
    (void)wait_for_a_term_after(box, term);
    assert_int_equal(cache->last_object_id % (UINT64_C(1) << 40), 0);
    box_fini(box);
    mem_free(box);
}

static void a_term_that_runs_out_of_object_ids_is_followed_by_another(void **state)
{
    (void)state;
    run_out_of_object_ids(true);
}

static void a_node_without_links_also_begins_another_term(void **state)
{
    (void)state;
    run_out_of_object_ids(false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(endless_writes_of_one_shard_leave_a_small_log),
        cmocka_unit_test(endless_writes_of_some_of_many_shards_leave_a_small_log),
        cmocka_unit_test(a_term_that_runs_out_of_object_ids_is_followed_by_another),
        cmocka_unit_test(a_node_without_links_also_begins_another_term),
        cmocka_unit_test(a_tail_for_slow_followers_leaves_a_small_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
