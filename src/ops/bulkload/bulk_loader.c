/* The beginning and the end of a build. The order of the durable steps is: BUILDING, the shards,
 * the log, quoin.id, and the deletion of BUILDING. */
#include "ops/bulkload/bulk_loader.h"

#include "base/codec/cluster_id.h"
#include "base/os/path.h"
#include "base/os/random.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "base/util/steps.h"
#include "data/keyspace/catalog.h"
#include "ops/bulkload/state.h"
#include "raft/wal/create.h"

/* The log has only the state of the shards, and each start begins a new segment. */
enum { SEGMENT_SIZE = 64 << 10 };

/* Each build draws the store ids of all members, in the same order. */
static void draw_members(const struct members *cluster, struct prng *prng,
                         struct identity *identity)
{
    identity->members = *cluster;
    for (uint32_t i = 0; i < cluster->count; i++) {
        struct member *member = &identity->members.at[i];
        member->store_id = prng_next(prng) | 1;
        if (member->node == identity->node_id)
            identity->store_id = member->store_id;
    }
}

struct identity bulk_loader_draw_identity(const struct bulk_loader_options *options)
{
    /* The caller may have drawn other ids from the same seed. */
    struct prng prng = prng_init(options->seed ^ UINT64_C(0x6275696c64657221));
    /* The first start decides whether the version rises further. */
    uint16_t version = version_max(options->version, VERSION_OLDEST);
    ASSERT(version <= VERSION_NEWEST);
    struct identity identity = {.version = {version, version},
                                .cluster_id = prng_next(&prng) | 1,
                                .shards = options->shards,
                                .slot_rules = options->slot_rules,
                                .has_log = 1,
                                .members = {.count = 1, .at = {options->self}}};
    if (options->former_cluster_id != 0)
        identity.cluster_id = cluster_id_derive(options->former_cluster_id, identity.cluster_id);
    struct member *self = &identity.members.at[0];
    identity.seed = prng_next(&prng) ^ options->hash_secret;
    identity.node_id = self->node = self->node != 0 ? self->node : 1;
    identity.store_id = self->store_id =
        self->store_id != 0 ? self->store_id : prng_next(&prng) | 1;
    self->is_voter = true;
    if (options->cluster != NULL)
        draw_members(options->cluster, &prng, &identity);
    return identity;
}

struct bulk_loader *bulk_loader_new(const struct bulk_loader_options *options)
{
    ASSERT(options->shards >= 1 && options->shards <= WAL_GROUPS_MAX);
    struct bulk_loader *loader = mem_zero(sizeof(*loader));
    loader->options = *options;
    loader->identity = bulk_loader_draw_identity(options);
    loader->layout =
        (struct bulk_layout){&loader->identity.members, options->shards, loader->identity.node_id};
    loader->object_counts = mem_zero(options->shards * sizeof(*loader->object_counts));
    loader->definitions = catalog_new();
    slot_map_init(&loader->slot_map, options->shards, &loader->options.slot_rules);
    if (!bulk_loader_mark_incomplete(loader))
        return loader;
    loader->sorter = sorter_new(&(struct sorter_options){
        .disk = options->disk, .dir = options->dir, .memory_max = options->memory_max});
    uint8_t replicas = BULK_LAYOUT_REPLICAS;
    if (options->cluster != NULL) /* as by RAFT GROW */
        (void)bulk_loader_add_catalog_entry(loader, CATALOG_PLACEMENT, BYTES_LITERAL(""),
                                            bytes_of(&replicas, 1));
    return loader;
}

void bulk_loader_free(struct bulk_loader *loader)
{
    if (loader == NULL)
        return;
    sorter_free(loader->sorter);
    sorter_free(loader->tokens.sorter);
    buf_free(&loader->tokens.name);
    bulk_loader_drop_service_key(loader);
    /* If this fails, BUILDING remains, and the next start continues. */
    bool was_incomplete;
    if (loader->has_begun && !loader->is_complete &&
        !bulk_loader_discard_incomplete(loader->options.disk, loader->options.dir, &was_incomplete,
                                        &loader->error))
        buf_clear(&loader->error);
    catalog_free(loader->definitions);
    index_rows_fini(&loader->index_rows);
    buf_free(&loader->current_name);
    buf_free(&loader->row_key);
    buf_free(&loader->head);
    buf_free(&loader->rows);
    buf_free(&loader->error);
    mem_free(loader->object_counts);
    mem_free(loader);
}

const struct identity *bulk_loader_identity(const struct bulk_loader *loader)
{
    return &loader->identity;
}

uint64_t bulk_loader_key_count(const struct bulk_loader *loader)
{
    return loader->key_count;
}

uint64_t bulk_loader_unit_count(const struct bulk_loader *loader, int keyspace)
{
    ASSERT(keyspace_is_of_service(keyspace) && keyspace < KEYSPACE_MAX);
    return loader->unit_counts[SERVICE_INDEX(keyspace)];
}

/* ---- the end ---- */

/* Creates the log of a member that has just received a snapshot of each shard. For a shard
 * of other nodes, this is also the log after the deletion of a replica. */
static bool write_log(struct bulk_loader *loader)
{
    struct buf dir = {0}, error = {0};
    uint64_t secret;
    random_fill(&secret, sizeof(secret));
    const struct wal_options options = {.dir = path_join(&dir, loader->options.dir, "wal"),
                                        .group_count = loader->options.shards,
                                        .segment_size = SEGMENT_SIZE,
                                        .sync = WAL_SYNC_ALWAYS,
                                        .store_id = loader->identity.store_id,
                                        .new_secret = secret};
    struct wal_start *starts = mem_alloc(options.group_count * sizeof(*starts));
    struct buf *members = mem_zero(options.group_count * sizeof(*members));
    for (uint32_t id = 0; id < options.group_count; id++) {
        bulk_layout_append_members(loader->layout, id, &members[id]);
        starts[id] =
            (struct wal_start){{BULK_LOADER_INDEX, BULK_LOADER_TERM}, buf_bytes(&members[id])};
    }
    bool is_ok = wal_create(loader->options.disk, &options, starts, &error);
    if (!is_ok)
        (void)bulk_loader_fail(loader, "%.*s", (int)error.size, (const char *)error.data);
    for (uint32_t id = 0; id < options.group_count; id++)
        buf_free(&members[id]);
    mem_free(members);
    mem_free(starts);
    buf_free(&dir);
    buf_free(&error);
    return is_ok;
}

static bool write_identity(struct bulk_loader *loader)
{
    const struct bulk_loader_options *options = &loader->options;
    struct buf error = {0};
    enum identity_err err = DURABLE_STEP(
        identity_written, identity_write(options->disk, options->dir, &loader->identity, &error));
    if (err != IDENTITY_OK)
        (void)bulk_loader_fail(loader, "%.*s", (int)error.size, (const char *)error.data);
    buf_free(&error);
    return err == IDENTITY_OK;
}

bool bulk_loader_finish(struct bulk_loader *loader)
{
    ASSERT(!loader->is_complete);
    ASSERT(loader->service_key.keyspace == 0 || bulk_loader_error(loader) != NULL);
    loader->is_complete = bulk_loader_error(loader) == NULL && bulk_loader_choose_tokens(loader) &&
                          bulk_loader_write_shards(loader) && write_log(loader) &&
                          write_identity(loader) && bulk_loader_mark_complete(loader);
    ASSERT(loader->is_complete == (bulk_loader_error(loader) == NULL));
    return loader->is_complete;
}
