#include "ops/cut/watermarks.h"

#include "base/codec/fields.h"
#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "exec/turn.h"

/* A leader that cannot propose now, for example during a long script, tries again this soon. */
enum { RETRY_US = 10 * 1000 };

struct shard_mark {
    uint64_t requested_us; /* what other nodes have requested from this leader; 0: nothing */
    uint64_t due_us;       /* earliest time of the next request or entry, since boot */
};

struct watermarks {
    struct watermarks_options options;
    uint64_t wanted_us; /* what the readers of this node have requested */
    bool is_active;     /* a watermark may be behind a request */
    struct shard_mark *shards;
};

static uint64_t later_of(uint64_t a_us, uint64_t b_us)
{
    return a_us > b_us ? a_us : b_us;
}

uint64_t watermarks_lowest_us(const struct watermarks *marks)
{
    uint64_t lowest_us = UINT64_MAX;
    REPLICAS_FOR_EACH(marks->options.replicas, id) {
        uint64_t time_us = shard_watermark_us(replicas_get(marks->options.replicas, id));
        lowest_us = time_us < lowest_us ? time_us : lowest_us;
    }
    return lowest_us;
}

uint64_t watermarks_highest_us(const struct watermarks *marks)
{
    uint64_t highest_us = 0;
    REPLICAS_FOR_EACH(marks->options.replicas, id)
        highest_us =
            later_of(highest_us, shard_watermark_us(replicas_get(marks->options.replicas, id)));
    return highest_us;
}

uint64_t watermarks_present_us(const struct watermarks *marks)
{
    return later_of(marks->options.now->wall_us, watermarks_highest_us(marks));
}

/* A request for a time in the future would cause empty entries until that time. One entry reaches
 * the present, because its time is at least the highest watermark of its leader (L10). */
static void raise_request(struct watermarks *marks, uint64_t *request_us, uint64_t time_us)
{
    if (time_us <= *request_us)
        return;
    uint64_t present_us = watermarks_present_us(marks);
    *request_us = later_of(*request_us, time_us < present_us ? time_us : present_us);
    marks->is_active = true;
}

void watermarks_request(struct watermarks *marks, uint64_t time_us)
{
    raise_request(marks, &marks->wanted_us, time_us);
}

static enum rpc_outcome receive_request(void *ctx, const struct rpc_message *request,
                                        struct buf *answer)
{
    struct watermarks *marks = ctx;
    struct fields fields = fields_of(request->payload);
    uint32_t id = read_u32(&fields);
    uint64_t time_us = read_u64(&fields);
    (void)answer;
    if (!fields_are_complete(&fields) || id >= SHARD_SET_MAX)
        return RPC_MALFORMED;
    if (id < marks->options.replicas->shard_count) /* Otherwise the request is repeated. */
        raise_request(marks, &marks->shards[id].requested_us, time_us);
    return RPC_ANSWERED;
}

static void send_request(struct watermarks *marks, uint32_t id)
{
    uint64_t leader = shard_leader(replicas_get(marks->options.replicas, id));
    if (leader == 0)
        return;
    struct buf request = {0};
    put_u32(&request, id);
    put_u64(&request, marks->wanted_us);
    /* The request is repeated until the watermark has moved. */
    (void)rpc_send(marks->options.rpc, leader, RPC_WATERMARK, buf_bytes(&request));
    buf_free(&request);
}

/* Sends a request, or proposes an entry. Returns the pause until the next attempt. */
static uint64_t advance_shard(struct watermarks *marks, uint32_t id, uint64_t time_us)
{
    const struct shard *shard = replicas_get(marks->options.replicas, id);
    if (shard_lead_term(shard) == 0) {
        send_request(marks, id);
        return WATERMARKS_PAUSE_US;
    }
    if (shard_has_proposed_time(shard, time_us))
        return RETRY_US;
    return exec_propose_time(marks->options.exec, id) ? WATERMARKS_PAUSE_US : RETRY_US;
}

/* Returns whether the shard is behind a request. */
static bool update_shard(struct watermarks *marks, uint32_t id)
{
    struct shard *shard = replicas_get(marks->options.replicas, id);
    struct shard_mark *own = &marks->shards[id];
    uint64_t now_us = marks->options.now->boot_us, watermark_us = shard_watermark_us(shard);
    if (shard_lead_term(shard) == 0)
        own->requested_us = 0;
    if (own->requested_us != 0 && own->requested_us <= watermark_us) {
        own->requested_us = 0;
        /* Otherwise the other node could apply the entry only after the next heartbeat. */
        shard_announce_new_commit(shard, now_us);
    }
    uint64_t time_us = later_of(marks->wanted_us, own->requested_us);
    if (time_us <= watermark_us)
        return false;
    if (now_us >= own->due_us)
        own->due_us = now_us + advance_shard(marks, id, time_us);
    return true;
}

void watermarks_update(struct watermarks *marks)
{
    if (!marks->is_active)
        return;
    marks->is_active = false;
    for (uint32_t id = 0; id < marks->options.replicas->shard_count; id++)
        marks->is_active |= update_shard(marks, id);
}

uint64_t watermarks_deadline_us(const struct watermarks *marks)
{
    uint64_t deadline_us = UINT64_MAX;
    for (uint32_t id = 0; marks->is_active && id < marks->options.replicas->shard_count; id++) {
        const struct shard_mark *own = &marks->shards[id];
        uint64_t time_us = later_of(marks->wanted_us, own->requested_us);
        if (time_us > shard_watermark_us(replicas_get(marks->options.replicas, id)) &&
            own->due_us < deadline_us)
            deadline_us = own->due_us;
    }
    return deadline_us;
}

struct watermarks *watermarks_new(const struct watermarks_options *options)
{
    static const struct rpc_handler handler = {.name = "Watermarks", .on_request = receive_request};
    struct watermarks *marks = mem_zero(sizeof(*marks));
    marks->shards = stable_array_new(SHARD_SET_MAX, sizeof(*marks->shards));
    marks->options = *options;
    rpc_register(options->rpc, RPC_WATERMARK, &handler, marks);
    return marks;
}

void watermarks_free(struct watermarks *marks)
{
    if (marks == NULL)
        return;
    stable_array_free(marks->shards);
    mem_free(marks);
}
