/* Builds directories on a simulated disk, and reads their rows with the code of the server. The
 * crash matrix interrupts builds, and tests/protocol/import_files_test.py runs servers on them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "ops/bulkload/bulk_loader.h"
#include "ops/bulkload/layout.h"
#include "raft/membership/cluster_list.h"
#include "router/slots/slot_map.h"
#include "base/codec/row_key.h"
#include "base/codec/slot.h"
#include "data/keyspace/head_row.h"
#include "data/keyspace/cache.h"
#include "data/keyspace/catalog.h"
#include "kv_memory.h"
#include "row_map.h"
#include "sim_disk.h"

enum { SHARDS = 3 };

struct site {
    struct disk *disk;
    struct kv_env *kv;
    struct bulk_loader *loader;
    struct row_map rows[SHARDS];
    const struct members *cluster;
    uint64_t node;
};

static struct bulk_loader *new_loader(const struct site *site)
{
    return bulk_loader_new(&(struct bulk_loader_options){.disk = site->disk,
                                                         .dir = "d",
                                                         .shards = SHARDS,
                                                         .self.node = site->node,
                                                         .cluster = site->cluster,
                                                         .memory_max = 4096,
                                                         .kv = site->kv,
                                                         .avoids_threads = true});
}

static void begin_as(struct site *site, const struct members *cluster, uint64_t node)
{
    *site = (struct site){.disk = sim_disk_new(), .cluster = cluster, .node = node};
    site->kv = kv_memory_new_on(site->disk);
    assert_int_equal(disk_make_dir(site->disk, "d"), DISK_OK);
    site->loader = new_loader(site);
}

static void begin(struct site *site)
{
    begin_as(site, NULL, 0);
}

static bool has_shard(const struct site *site, uint32_t shard)
{
    return site->cluster == NULL ||
           bulk_layout_has_shard((struct bulk_layout){site->cluster, SHARDS, site->node}, shard);
}

static void finish_and_read(struct site *site)
{
    struct buf text = {0};
    assert_true(bulk_loader_finish(site->loader));
    for (int shard = 0; shard < SHARDS; shard++) {
        char path[64];
        struct kv *kv;
        struct bytes key, value;
        if (!has_shard(site, (uint32_t)shard))
            continue;
        (void)snprintf(path, sizeof(path), "d/shard-%04d/gen-00000002", shard);
        assert_int_equal(site->kv->ops->open(site->kv, path, &(struct kv_options){0}, &kv, &text),
                         0);
        struct kv_iterator *iterator = kv->ops->iterator_new(kv, NULL);
        buf_clear(&text);
        kv->ops->seek(iterator, BYTES_LITERAL("A"));
        for (; kv->ops->row(iterator, &key, &value); kv->ops->next(iterator))
            rows_append(&text, ROW_PUT, key, value);
        row_map_fold(&site->rows[shard], buf_bytes(&text));
        kv->ops->iterator_free(iterator);
        kv->ops->close(kv);
    }
    buf_free(&text);
}

static void end(struct site *site)
{
    bulk_loader_free(site->loader);
    for (int shard = 0; shard < SHARDS; shard++)
        row_map_free(&site->rows[shard]);
    kv_memory_free(site->kv);
    sim_disk_free(site->disk);
}

static size_t count_rows(const struct row_map *rows, uint8_t kind)
{
    uint8_t next = kind + 1;
    return row_map_seek(rows, bytes_of(&next, 1)) - row_map_seek(rows, bytes_of(&kind, 1));
}

/* Returns what a node knows about a shard after it has received these rows. */
static struct object_cache *open_cache(const struct row_map *rows)
{
    struct object_cache *cache = cache_new(1);
    struct buf all = {0};
    for (size_t i = 0; i < rows->count; i++)
        rows_append(&all, ROW_PUT, buf_bytes(&rows->items[i].key),
                    buf_bytes(&rows->items[i].value));
    cache_replace_by_snapshot(cache, 1, buf_bytes(&all));
    buf_free(&all);
    return cache;
}

/* A string of 5000 bytes with the object id 9, which expires at 7. */
#define LONG_HEAD BYTES_LITERAL("\1\3\7\0\0\0\0\0\0\0\x9\0\0\0\0\0\0\0\x88\x13\0\0\0\0\0\0")

static void expect_long_key(const struct site *site, struct bytes key)
{
    uint16_t slot = slot_of_key(NULL, key);
    struct slot_map map;
    slot_map_init(&map, SHARDS, NULL);
    const struct row_map *rows = &site->rows[slot_map_shard_of_slot(&map, slot)];
    uint64_t order = key_order(bulk_loader_identity(site->loader)->seed, slot, key);
    struct buf name = {0};
    struct head head;
    row_key_append_key(&name, 6, slot, order & ROW_KEY_HASH_MAX, key);
    assert_true(head_row_decode(buf_bytes(row_map_find(rows, buf_bytes(&name))), &head));
    buf_clear(&name);
    row_key_append_element(&name, head.object_id, BYTES_LITERAL("e"));
    assert_true(bytes_equal(buf_bytes(row_map_find(rows, buf_bytes(&name))), key));
    buf_clear(&name);
    row_key_append_expiry(&name, 7, 6, slot, key);
    assert_non_null(row_map_find(rows, buf_bytes(&name)));
    buf_free(&name);
}

static void keys_get_their_shard_a_new_object_id_and_counts(void **state)
{
    (void)state;
    struct site site;
    begin(&site);
    for (int i = 0; i < 100; i++) {
        assert_true(bulk_loader_add_key(site.loader, 5, bytes_of(&i, sizeof(i)), LONG_HEAD));
        assert_true(
            bulk_loader_add_element(site.loader, BYTES_LITERAL("e"), bytes_of(&i, sizeof(i))));
    }
    finish_and_read(&site);
    for (int i = 0; i < 100; i++)
        expect_long_key(&site, bytes_of(&i, sizeof(i)));
    for (int shard = 0; shard < SHARDS; shard++) {
        struct object_cache *cache = open_cache(&site.rows[shard]);
        size_t keys = count_rows(&site.rows[shard], 'K');
        assert_int_equal(cache_keyspace(cache, 5)->keys, keys);
        assert_int_equal(cache_keyspace(cache, 5)->expiring, keys);
        assert_int_equal(cache_keyspace(cache, 5)->size, keys * (48 + 4 + 8 + 5000));
        cache_free(cache);
    }
    end(&site);
}

static void tokens_reach_each_shard_with_their_slots_and_the_catalog_the_first(void **state)
{
    (void)state;
    struct site site;
    struct bytes data;
    begin(&site);
    for (uint32_t old = 0; old < 2; old++) {
        assert_true(bulk_loader_add_token(site.loader, slot_map_initial_range(2, old),
                                          BYTES_LITERAL("t"), LONG_HEAD));
        assert_true(bulk_loader_add_element(site.loader, BYTES_LITERAL("e"), BYTES_LITERAL("v")));
    }
    assert_true(bulk_loader_add_token(site.loader, slot_map_initial_range(2, 0), BYTES_LITERAL("u"),
                                      LONG_HEAD));
    assert_true(bulk_loader_add_catalog_entry(site.loader, CATALOG_USER, BYTES_LITERAL("a"),
                                              BYTES_LITERAL("on")));
    finish_and_read(&site);
    for (int shard = 0; shard < SHARDS; shard++) {
        struct object_cache *cache = open_cache(&site.rows[shard]);
        assert_int_equal(cache_keyspace(cache, KEYSPACE_TOKENS)->keys, shard < 2 ? 2 : 1);
        /* Shard 1 has received "t" twice, and keeps the rows of only one. */
        assert_int_equal(count_rows(&site.rows[shard], 'E'), 1);
        assert_int_equal(count_rows(&site.rows[shard], 'T'), shard < 2 ? 2 : 1);
        assert_int_equal(catalog_find(cache->catalog, CATALOG_USER, BYTES_LITERAL("a"), &data),
                         shard == 0);
        cache_free(cache);
    }
    end(&site);
}

static void a_repeated_key_fails_the_build_and_leaves_nothing(void **state)
{
    (void)state;
    struct site site;
    struct buf names = {0};
    begin(&site);
    for (int i = 0; i < 2; i++)
        assert_true(
            bulk_loader_add_key(site.loader, 2, BYTES_LITERAL("k"), BYTES_LITERAL("\1\0v")));
    assert_false(bulk_loader_finish(site.loader));
    assert_string_equal(bulk_loader_error(site.loader), "database 2 has the same key twice: \"k\"");
    bulk_loader_free(site.loader);
    site.loader = NULL;
    assert_int_equal(site.disk->ops->list_dir(site.disk, "d", &names), DISK_OK);
    assert_int_equal(names.size, 0);
    end(&site);
}

static void expect_damage_and_end(struct site *site, bool is_added)
{
    assert_false(is_added);
    assert_false(bulk_loader_finish(site->loader));
    assert_string_equal(bulk_loader_error(site->loader), "there is a damaged row in \"jobs\"");
    end(site);
}

static void the_error_for_a_damaged_row_names_its_key_token_or_queue(void **state)
{
    (void)state;
    struct site site;
    struct bytes name = BYTES_LITERAL("jobs"), junk = BYTES_LITERAL("\xff");
    begin(&site);
    expect_damage_and_end(&site, bulk_loader_add_key(site.loader, 0, name, junk));
    begin(&site);
    expect_damage_and_end(
        &site, bulk_loader_add_token(site.loader, (struct slot_range){0, 0}, name, junk));
    begin(&site);
    struct bytes queue_head = BYTES_LITERAL("\7\6\x9\0\0\0\0\0\0\0\1\0\0\0");
    assert_true(bulk_loader_add_service_key(site.loader, KEYSPACE_QUEUES, name, queue_head));
    expect_damage_and_end(&site, bulk_loader_add_element(site.loader, junk, junk));
}

static void a_directory_with_data_is_refused_and_not_changed(void **state)
{
    (void)state;
    struct site site;
    begin(&site);
    assert_true(bulk_loader_finish(site.loader));
    uint64_t steps = sim_disk_steps(site.disk);
    struct bulk_loader *second = new_loader(&site);
    assert_false(bulk_loader_add_key(second, 0, BYTES_LITERAL("k"), BYTES_LITERAL("\1\0v")));
    assert_false(bulk_loader_finish(second));
    assert_string_equal(bulk_loader_error(second), "d already contains data");
    bulk_loader_free(second);
    assert_int_equal(sim_disk_steps(site.disk), steps);
    end(&site);
}

/* Odd nodes are not given the keys of other nodes. */
static void build_node(struct site *site, const struct members *cluster, uint64_t node)
{
    begin_as(site, cluster, node);
    for (int i = 0; i < 100; i++) {
        struct bytes key = bytes_of(&i, sizeof(i));
        struct slot_range slots = {slot_of_key(NULL, key), slot_of_key(NULL, key)};
        if (node % 2 == 1 &&
            !bulk_layout_has_slots((struct bulk_layout){cluster, SHARDS, node}, slots))
            continue;
        assert_true(bulk_loader_add_key(site->loader, 5, key, LONG_HEAD));
        assert_true(bulk_loader_add_element(site->loader, BYTES_LITERAL("e"), key));
        assert_true(bulk_loader_add_token(site->loader, slots, key, LONG_HEAD));
        assert_true(bulk_loader_add_element(site->loader, BYTES_LITERAL("t"), key));
    }
    finish_and_read(site);
}

static void assert_same_rows(const struct row_map *a, const struct row_map *b)
{
    assert_true(count_rows(a, ROW_KIND_ELEMENT) > 0);
    assert_int_equal(a->count, b->count);
    for (size_t i = 0; i < a->count; i++) {
        assert_true(bytes_equal(buf_bytes(&a->items[i].key), buf_bytes(&b->items[i].key)));
        assert_true(bytes_equal(buf_bytes(&a->items[i].value), buf_bytes(&b->items[i].value)));
    }
}

static void separate_builds_give_the_replicas_of_a_shard_equal_rows(void **state)
{
    (void)state;
    enum { NODES = 5 };
    struct site sites[NODES];
    struct members cluster;
    struct buf error = {0};
    assert_true(cluster_list_parse("1=a:1,2=b:1,3=c:1,4=d:1,5=e:1", &cluster, &error));
    for (uint64_t at = 0; at < NODES; at++)
        build_node(&sites[at], &cluster, at + 1);
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        const struct site *last = NULL;
        int count = 0;
        for (const struct site *site = sites; site < sites + NODES; site++) {
            if (!has_shard(site, shard))
                continue;
            if (count++ > 0)
                assert_same_rows(&last->rows[shard], &site->rows[shard]);
            last = site;
        }
        assert_int_equal(count, shard == 0 ? NODES : BULK_LAYOUT_REPLICAS);
    }
    for (int at = 0; at < NODES; at++)
        end(&sites[at]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_get_their_shard_a_new_object_id_and_counts),
        cmocka_unit_test(tokens_reach_each_shard_with_their_slots_and_the_catalog_the_first),
        cmocka_unit_test(separate_builds_give_the_replicas_of_a_shard_equal_rows),
        cmocka_unit_test(a_repeated_key_fails_the_build_and_leaves_nothing),
        cmocka_unit_test(the_error_for_a_damaged_row_names_its_key_token_or_queue),
        cmocka_unit_test(a_directory_with_data_is_refused_and_not_changed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
