#include "raft/group/openings.h"

#include "base/util/mem.h"
#include "raft/group/internal.h"

struct opening {
    struct job job;
    const struct shard_options *options;
    uint64_t (*measure_us)(void);
    struct shard *shard;
    struct buf error;
    uint64_t duration_us;
};

struct shard_openings {
    struct worker *worker;
    uint32_t count;
    uint32_t submitted, returned;
    struct opening at[];
};

static void open_rows(struct job *job)
{
    struct opening *opening = CONTAINER_OF(job, struct opening, job);
    uint64_t begin_us = opening->measure_us == NULL ? 0 : opening->measure_us();
    opening->shard = shard_open_rows(opening->options, &opening->error);
    opening->duration_us = opening->measure_us == NULL ? 0 : opening->measure_us() - begin_us;
}

/* The queue of the worker is short, so few shards are opened after one that has failed. */
static void submit_openings(struct shard_openings *openings)
{
    while (openings->submitted < openings->count &&
           worker_submit(openings->worker, &openings->at[openings->submitted].job))
        openings->submitted++;
}

struct shard_openings *shard_openings_begin(const struct shard_options *options, uint32_t count,
                                            int threads, uint64_t (*measure_us)(void))
{
    struct shard_openings *openings = mem_zero(sizeof(*openings) + count * sizeof(struct opening));
    openings->count = count;
    openings->worker = threads == 0 ? worker_new_manual(1)
                                    : worker_new("quoin-open", threads, 2 * (size_t)threads, -1);
    for (uint32_t id = 0; id < count; id++)
        openings->at[id] = (struct opening){
            .job = {.run = open_rows}, .options = &options[id], .measure_us = measure_us};
    return openings;
}

static struct opening *await_next_opening(struct shard_openings *openings)
{
    ASSERT(openings->returned < openings->submitted);
    struct opening *opening = &openings->at[openings->returned++];
    worker_take_job(openings->worker, &opening->job);
    return opening;
}

bool shard_openings_next(struct shard_openings *openings, struct shard **out, uint64_t *duration_us,
                         struct buf *error)
{
    submit_openings(openings);
    struct opening *opening = await_next_opening(openings);
    *duration_us = opening->duration_us;
    buf_append(error, buf_bytes(&opening->error));
    buf_free(&opening->error);
    return shard_finish_open(out, opening->shard, opening->options, error);
}

void shard_openings_end(struct shard_openings *openings)
{
    while (openings->returned < openings->submitted) {
        struct opening *opening = await_next_opening(openings);
        shard_abandon_open(opening->shard);
        buf_free(&opening->error);
    }
    worker_free(openings->worker);
    mem_free(openings);
}

void shard_open_tables(const struct replicas *replicas, uint64_t duration_max_us,
                       uint64_t (*measure_us)(void))
{
    uint64_t end_us = measure_us() + duration_max_us;
    for (bool has_more = true; has_more;) {
        has_more = false;
        REPLICAS_FOR_EACH(replicas, id)
            has_more |=
                measure_us() < end_us && store_open_tables(replicas_get(replicas, id)->fsm.store);
    }
}
