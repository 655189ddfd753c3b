#include "exec/warm/leader_uses.h"

#include "base/codec/fields.h"
#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "exec/background/background.h"
#include "exec/warm/key_uses.h"
#include "router/forward/read_sample.h"

enum {
    PASS_PAUSE_US = 1000 * 1000,  /* between two passes of a shard, and after a failed request */
    REQUEST_PAUSE_US = 10 * 1000, /* at least, between two requests for any shards */
    LAG_MAX_US = 1000 * 1000,     /* a slice waits this long for the entries that it depends on */
    /* In units of cache->clock: the delay of a request, and the rounding of uses. */
    IDLE_MARGIN = 16,
};

/* The passes over the keys of one shard. */
struct pass {
    uint64_t leader; /* All other fields are void for another leader, */
    uint64_t drops;  /* and after shard_background.drops has changed. */
    uint64_t next_us;
    struct key_uses_cursor cursor;
    /* When this pass began, and background_use_stamp of the leader at that time. */
    uint64_t begin_us, stamp;
    uint64_t last_begin_us, last_stamp; /* the same for the last complete pass, if any */
    bool has_skipped;                   /* Some keys of this pass must be listed again. */
};

struct slice {
    struct key_uses_cursor next;
    uint32_t examined;
    uint64_t stamp;
    uint64_t index; /* the applied index of the leader */
    struct buf uses;
};

/*   IDLE --request--> SENT --answer--> RECEIVED --passed to the preloader--> IDLE
 *
 * Another leader, a lost link, a busy leader or a lagging follower also leads back to IDLE. */
enum request_state { REQUEST_IDLE, REQUEST_SENT, REQUEST_RECEIVED };

struct leader_uses {
    struct exec *exec;
    struct rpc *rpc;
    struct preloader *preloader;
    struct pass *passes; /* one for each shard */
    enum request_state state;
    uint32_t shard;  /* of the last request */
    uint64_t number; /* of the last request */
    uint64_t sent_us, next_us;
    struct slice slice;
};

static void put_cursor(struct buf *out, struct key_uses_cursor cursor)
{
    put_u32(out, cursor.database);
    put_u64(out, cursor.position);
}

static struct key_uses_cursor read_cursor(struct fields *fields)
{
    struct key_uses_cursor cursor = {.database = read_u32(fields)};
    cursor.position = read_u64(fields);
    return cursor;
}

static bool is_at_beginning(struct key_uses_cursor cursor)
{
    return cursor.database == 0 && cursor.position == 0;
}

/* ---- the leader ---- */

static enum rpc_outcome answer_request(void *ctx, const struct rpc_message *request,
                                       struct buf *answer)
{
    struct exec *exec = ((struct leader_uses *)ctx)->exec;
    struct fields fields = fields_of(request->payload);
    uint64_t number = read_u64(&fields);
    uint32_t shard = read_u32(&fields);
    struct key_uses_cursor cursor = read_cursor(&fields);
    struct key_uses_filter filter = {.idle_max = read_u32(&fields), .score_max = UINT64_MAX};
    uint64_t last_stamp = read_u64(&fields);
    if (!fields_are_complete(&fields) || shard >= EXEC_SHARDS_MAX ||
        !key_uses_cursor_is_valid(cursor))
        return RPC_MALFORMED;
    const struct exec_shard *es = shard < exec->shard_count ? &exec->shards[shard] : NULL;
    put_u64(answer, number);
    if (es == NULL || !exec_leads(es) || exec_is_lent(es))
        return RPC_ANSWERED;
    if (is_at_beginning(cursor) && filter.idle_max != UINT32_MAX &&
        last_stamp == background_use_stamp(es))
        cursor.database = DATABASE_MAX;
    struct buf uses = {0};
    uint32_t examined = key_uses_append_slice(es->cache, &cursor, filter, &uses);
    put_cursor(answer, cursor);
    put_u32(answer, examined);
    put_u64(answer, background_use_stamp(es));
    put_u64(answer, shard_applied_index(es->shard));
    buf_append(answer, buf_bytes(&uses));
    buf_free(&uses);
    return RPC_ANSWERED;
}

/* ---- the follower ---- */

static void end_request(struct leader_uses *uses)
{
    buf_free(&uses->slice.uses);
    uses->state = REQUEST_IDLE;
}

static void repeat_request_later(struct leader_uses *uses)
{
    uses->passes[uses->shard].next_us = uses->exec->now.boot_us + PASS_PAUSE_US;
    end_request(uses);
}

static void receive_answer(void *ctx, const struct rpc_message *answer)
{
    struct leader_uses *uses = ctx;
    struct slice *slice = &uses->slice;
    struct fields fields = fields_of(answer->payload);
    uint64_t number = read_u64(&fields);
    if (uses->state != REQUEST_SENT || answer->node != uses->passes[uses->shard].leader ||
        (!fields.is_short && number != uses->number))
        return;
    slice->next = read_cursor(&fields);
    slice->examined = read_u32(&fields);
    slice->stamp = read_u64(&fields);
    slice->index = read_u64(&fields);
    if (fields.is_short || !key_uses_cursor_is_valid(slice->next) ||
        slice->examined > 2 * KEY_USES_SLICE_OBJECTS || fields.rest.size > KEY_USES_SIZE_MAX) {
        repeat_request_later(uses);
        return;
    }
    buf_append(&slice->uses, fields.rest);
    uses->state = REQUEST_RECEIVED;
}

/* The other node may have restarted, and then has other objects and stamps. */
static void handle_link(void *ctx, uint64_t node, bool is_up)
{
    struct leader_uses *uses = ctx;
    if (is_up)
        return;
    if (uses->passes[uses->shard].leader == node)
        end_request(uses);
    for (uint32_t id = 0; id < uses->exec->shard_count; id++) {
        if (uses->passes[id].leader == node)
            uses->passes[id] = (struct pass){0};
    }
}

/* Begins again with all keys if the last pass is void. Returns whether it was. */
static bool reset_void_pass(struct pass *pass, const struct exec_shard *es)
{
    uint64_t leader = shard_lead_term(es->shard) != 0 ? 0 : shard_leader(es->shard);
    if (pass->leader == leader && pass->drops == background_of(es)->drops)
        return false;
    *pass = (struct pass){.leader = leader, .drops = background_of(es)->drops};
    return true;
}

static bool send_request(struct leader_uses *uses, uint32_t shard)
{
    struct pass *pass = &uses->passes[shard];
    uint64_t now_us = uses->exec->now.boot_us;
    uint64_t idle_max = ((now_us - pass->last_begin_us) >> 16) + IDLE_MARGIN;
    struct buf request = {0};
    put_u64(&request, ++uses->number);
    put_u32(&request, shard);
    put_cursor(&request, pass->cursor);
    put_u32(&request,
            pass->last_begin_us == 0 || idle_max > UINT32_MAX ? UINT32_MAX : (uint32_t)idle_max);
    put_u64(&request, pass->last_stamp);
    bool is_sent = rpc_send(uses->rpc, pass->leader, RPC_KEY_USES, buf_bytes(&request));
    buf_free(&request);
    return is_sent;
}

/* Requests a slice of the next shard for which one is due. */
static void request_next_slice(struct leader_uses *uses)
{
    struct exec *exec = uses->exec;
    if (exec->now.boot_us < uses->next_us || !preloader_is_idle(uses->preloader))
        return;
    uses->next_us = exec->now.boot_us + REQUEST_PAUSE_US;
    for (uint32_t i = 0; i < exec->shard_count; i++) {
        uses->shard = (uses->shard + 1) % exec->shard_count;
        struct pass *pass = &uses->passes[uses->shard];
        (void)reset_void_pass(pass, &exec->shards[uses->shard]);
        if (pass->leader == 0 || exec->now.boot_us < pass->next_us)
            continue;
        if (send_request(uses, uses->shard)) {
            uses->state = REQUEST_SENT;
            uses->sent_us = exec->now.boot_us;
            return;
        }
        repeat_request_later(uses);
    }
}

/* Returns true after the last slice of the pass. */
static bool use_slice(struct leader_uses *uses, struct exec_shard *es)
{
    struct pass *pass = &uses->passes[es->id];
    const struct slice *slice = &uses->slice;
    if (is_at_beginning(pass->cursor)) {
        pass->begin_us = uses->sent_us;
        pass->stamp = slice->stamp;
        pass->has_skipped = false;
    }
    if (slice->uses.size > 0) {
        exec_activate(es);
        background_note_uses(es);
    }
    pass->has_skipped |=
        !preloader_begin(uses->preloader, es, buf_bytes(&slice->uses), PRELOAD_REPLACING);
    pass->cursor = slice->next;
    uses->next_us += (uint64_t)slice->examined * KEY_USES_PAUSE_US;
    end_request(uses);
    if (!key_uses_has_ended(pass->cursor))
        return false;
    pass->cursor = (struct key_uses_cursor){0};
    pass->next_us = uses->exec->now.boot_us + PASS_PAUSE_US;
    if (!pass->has_skipped) {
        pass->last_begin_us = pass->begin_us;
        pass->last_stamp = pass->stamp;
    }
    return true;
}

bool leader_uses_continue(struct leader_uses *uses)
{
    struct exec_shard *es = &uses->exec->shards[uses->shard];
    if (uses->state != REQUEST_IDLE && reset_void_pass(&uses->passes[uses->shard], es))
        end_request(uses);
    switch (uses->state) {
    case REQUEST_IDLE:
        request_next_slice(uses);
        break;
    case REQUEST_SENT:
        break;
    case REQUEST_RECEIVED:
        /* Earlier entries could drop the loaded values again, and no later pass would list them. */
        if (shard_applied_index(es->shard) >= uses->slice.index) {
            if (preloader_accepts(uses->preloader, es))
                return use_slice(uses, es);
        } else if (uses->exec->now.boot_us - uses->sent_us > LAG_MAX_US) {
            repeat_request_later(uses);
        }
        break;
    }
    return false;
}

struct leader_uses *leader_uses_new(struct exec *exec, struct rpc *rpc, struct preloader *preloader)
{
    static const struct rpc_handler handler = {.name = "Warm keys",
                                               .on_request = answer_request,
                                               .on_answer = receive_answer,
                                               .on_link = handle_link};
    struct leader_uses *uses = mem_zero(sizeof(*uses));
    *uses = (struct leader_uses){.exec = exec, .rpc = rpc, .preloader = preloader};
    uses->passes = stable_array_new(EXEC_SHARDS_MAX, sizeof(*uses->passes));
    rpc_register(rpc, RPC_KEY_USES, &handler, uses);
    return uses;
}

void leader_uses_free(struct leader_uses *uses)
{
    if (uses == NULL)
        return;
    buf_free(&uses->slice.uses);
    stable_array_free(uses->passes);
    mem_free(uses);
}
