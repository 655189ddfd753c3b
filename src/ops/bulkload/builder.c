/* The beginning and the end of a build. The order of the durable steps is: BUILDING, the shards,
 * the log, quoin.id, and the deletion of BUILDING. */
#include "ops/bulkload/builder.h"

#include "base/os/path.h"
#include "base/os/random.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "base/util/steps.h"
#include "ops/bulkload/state.h"
#include "raft/wal/create.h"

/* The log has only the state of the shards, and each start begins a new segment. */
enum { SEGMENT_SIZE = 64 << 10 };

static struct identity draw_identity(const struct builder_options *options)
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
    struct member *self = &identity.members.at[0];
    identity.seed = prng_next(&prng);
    identity.node_id = self->node = self->node != 0 ? self->node : 1;
    identity.store_id = self->store_id =
        self->store_id != 0 ? self->store_id : prng_next(&prng) | 1;
    self->is_voter = true;
    return identity;
}

struct builder *builder_new(const struct builder_options *options)
{
    ASSERT(options->shards >= 1 && options->shards <= WAL_GROUPS_MAX);
    struct builder *builder = mem_zero(sizeof(*builder));
    builder->options = *options;
    builder->identity = draw_identity(options);
    slot_map_init(&builder->slot_map, options->shards, &builder->options.slot_rules);
    if (builder_mark_incomplete(builder))
        builder->sorter = sorter_new(&(struct sorter_options){
            .disk = options->disk, .dir = options->dir, .memory_max = options->memory_max});
    return builder;
}

void builder_free(struct builder *builder)
{
    if (builder == NULL)
        return;
    sorter_free(builder->sorter);
    sorter_free(builder->tokens.sorter);
    buf_free(&builder->tokens.name);
    /* If this fails, BUILDING remains, and the next start continues. */
    bool was_incomplete;
    if (builder->has_begun && !builder->is_complete &&
        !builder_discard_incomplete(builder->options.disk, builder->options.dir, &was_incomplete,
                                    &builder->error))
        buf_clear(&builder->error);
    buf_free(&builder->row_key);
    buf_free(&builder->head);
    buf_free(&builder->rows);
    buf_free(&builder->error);
    mem_free(builder);
}

const struct identity *builder_identity(const struct builder *builder)
{
    return &builder->identity;
}

uint64_t builder_key_count(const struct builder *builder)
{
    return builder->key_count;
}

/* ---- the end ---- */

/* Creates the log of a member that has just received a snapshot of each shard. */
static bool write_log(struct builder *builder, struct bytes members)
{
    struct buf dir = {0}, error = {0};
    uint64_t secret;
    random_fill(&secret, sizeof(secret));
    const struct wal_options options = {.dir = path_join(&dir, builder->options.dir, "wal"),
                                        .group_count = builder->options.shards,
                                        .segment_size = SEGMENT_SIZE,
                                        .sync = WAL_SYNC_ALWAYS,
                                        .store_id = builder->identity.store_id,
                                        .new_secret = secret};
    struct wal_position *starts = mem_alloc(options.group_count * sizeof(*starts));
    for (uint32_t id = 0; id < options.group_count; id++)
        starts[id] = (struct wal_position){BUILDER_INDEX, BUILDER_TERM};
    bool is_ok = wal_create(builder->options.disk, &options, starts, members, &error);
    if (!is_ok)
        (void)builder_fail(builder, "%.*s", (int)error.size, (const char *)error.data);
    mem_free(starts);
    buf_free(&dir);
    buf_free(&error);
    return is_ok;
}

static bool write_identity(struct builder *builder)
{
    const struct builder_options *options = &builder->options;
    struct buf error = {0};
    enum identity_err err = DURABLE_STEP(
        identity_written, identity_write(options->disk, options->dir, &builder->identity, &error));
    if (err != IDENTITY_OK)
        (void)builder_fail(builder, "%.*s", (int)error.size, (const char *)error.data);
    buf_free(&error);
    return err == IDENTITY_OK;
}

bool builder_finish(struct builder *builder)
{
    ASSERT(!builder->is_complete);
    struct buf members = {0};
    members_append(&members, &builder->identity.members);
    builder->is_complete = builder_error(builder) == NULL && builder_choose_tokens(builder) &&
                           builder_write_shards(builder, buf_bytes(&members)) &&
                           write_log(builder, buf_bytes(&members)) && write_identity(builder) &&
                           builder_mark_complete(builder);
    buf_free(&members);
    ASSERT(builder->is_complete == (builder_error(builder) == NULL));
    return builder->is_complete;
}
