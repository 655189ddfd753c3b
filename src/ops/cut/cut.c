/* A cut becomes ready in three steps:
 *
 * 1. Each shard catches up: this node applies all entries that were committed when the cut began. A
 *    ReadIndex round, or on the leader a heartbeat round, shows which entries these are (L9).
 * 2. T is the highest watermark of this node. So T is not before any acknowledged write, and no
 *    shard has applied an entry after T yet.
 * 3. In the turn in which the watermark of a shard reaches T, the cut creates a view of the shard
 *    (fsm/store/view.h). Entries after T were then applied in this turn at the earliest, so no
 *    flush has taken them, and the view can leave them out.
 *
 * If a view cannot be created, for example because a received snapshot is newer than T, the cut
 * returns to step 2. */
#include "ops/cut/cut.h"

#include <stdio.h>

#include "base/os/pace.h"
#include "base/util/list.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "exec/catalog/upstream_entries.h"
#include "exec/replica/freshness_rounds.h"
#include "fsm/store/view.h"
#include "raft/group/active_set.h"

/* A view keeps the row buffers in memory for as long as it is read. So if they have more than
 * KEPT_SIZE bytes, the cut first waits for a flush, but not for longer than FLUSH_WAIT_US. */
enum { KEPT_SIZE = 4 << 20, FLUSH_WAIT_US = 3 * 1000 * 1000 };

/* The loop is busy if it has used a third of a processor in the last period. A loop that competes
 * for its processor gets little more, and an export alone needs less. */
enum { LOAD_PERIOD_US = 50 * 1000, BUSY_DIVISOR = 3 };

struct loop_load {
    uint64_t begin_us, cpu_us; /* of the present period */
    bool is_busy;
};

struct cut_shard {
    uint64_t flush_index;      /* the cut requests flushes up to this log index */
    uint64_t lead_term, round; /* the heartbeat round of step 1, if this node leads */
    bool has_commit;
    uint64_t commit; /* with has_commit: step 1 ends when this index is applied */
    struct store_view *view;
};

struct cut {
    struct cuts *cuts;
    struct list link; /* in cuts->all, unless the cut has failed at once */
    enum cut_state state;
    /* The time of the first turn that has continued the cut, in microseconds since boot; 0: none
     * has. A time that cut_begin reads could be that of a turn long ago. */
    uint64_t begun_us;
    bool has_time;
    bool is_brief;
    uint64_t time_us, change_count;
    struct row_source **sources;
    struct job job;
    struct job *owner_job; /* the job that `job` runs; NULL: none is in progress */
    bool is_paced;         /* the job rests after its work (base/os/pace.h) */
    char error[512];
    uint32_t shard_count; /* at cut_begin; the cut fails if the node gains a shard */
    struct cut_shard shards[];
};

struct cuts {
    struct cuts_options options;
    struct list all;
    size_t count;
    struct loop_load load;
    bool needs_turn;
    bool is_stopped;
};

static const char STOPPING_TEXT[] = "the node is shutting down";

static void fail(struct cut *cut, const char *why)
{
    cut->state = CUT_FAILED;
    (void)snprintf(cut->error, sizeof(cut->error), "%s", why);
}

static void fail_shard(struct cut *cut, uint32_t id, const char *why)
{
    cut->state = CUT_FAILED;
    (void)snprintf(cut->error, sizeof(cut->error), "shard %u: %s", id, why);
}

struct cut *cut_begin(struct cuts *cuts)
{
    uint32_t count = cuts->options.replicas->shard_count;
    struct cut *cut = mem_zero(sizeof(*cut) + count * sizeof(cut->shards[0]));
    cut->cuts = cuts;
    cut->shard_count = count;
    cut->sources = mem_zero(count * sizeof(struct row_source *));
    list_init(&cut->link);
    if (cuts->is_stopped) {
        fail(cut, STOPPING_TEXT);
    } else if (cuts->count == CUTS_MAX) {
        fail(cut, "too many saves, backups and full synchronizations are in progress");
    } else {
        list_push_back(&cuts->all, &cut->link);
        cuts->count++;
        cuts->needs_turn = true;
    }
    return cut;
}

struct cut *cut_begin_brief(struct cuts *cuts)
{
    struct cut *cut = cut_begin(cuts);
    cut->is_brief = true;
    return cut;
}

static void free_views(struct cut *cut)
{
    for (uint32_t id = 0; id < cut_shard_count(cut); id++) {
        store_view_free(cut->shards[id].view);
        cut->shards[id].view = NULL;
    }
}

void cut_free(struct cut *cut)
{
    if (cut == NULL)
        return;
    ASSERT(cut->owner_job == NULL);
    cut->cuts->count -= !list_is_empty(&cut->link);
    list_remove(&cut->link);
    free_views(cut);
    mem_free(cut->sources);
    mem_free(cut);
}

enum cut_state cut_state(const struct cut *cut)
{
    return cut->state;
}

const char *cut_error(const struct cut *cut)
{
    ASSERT(cut->state == CUT_FAILED);
    return cut->error;
}

uint64_t cut_time_us(const struct cut *cut)
{
    ASSERT(cut->has_time);
    return cut->time_us;
}

uint64_t cut_change_count(const struct cut *cut)
{
    ASSERT(cut->has_time);
    return cut->change_count;
}

uint64_t cut_log_index(const struct cut *cut, uint32_t shard)
{
    ASSERT(shard < cut_shard_count(cut));
    return store_view_index(cut->shards[shard].view);
}

uint32_t cut_shard_count(const struct cut *cut)
{
    return cut->shard_count;
}

struct row_source *const *cut_sources(const struct cut *cut)
{
    ASSERT(cut->has_time);
    return cut->sources;
}

/* ---- step 1: catching up ---- */

static bool is_leadership_confirmed(struct cut *cut, uint32_t id)
{
    struct shard *shard = replicas_get(cut->cuts->options.replicas, id);
    struct cut_shard *own = &cut->shards[id];
    if (own->lead_term == shard_lead_term(shard))
        return shard_confirmed_read_round(shard) >= own->round;
    struct raft_read read = shard_confirm_read(shard, cut->cuts->options.now->boot_us, false);
    if (read.verdict == RAFT_READ_WAIT) {
        own->lead_term = shard_lead_term(shard);
        own->round = read.round;
        cut->cuts->needs_turn = true;
    }
    return read.verdict == RAFT_READ_NOW;
}

static bool has_caught_up(struct cut *cut, uint32_t id)
{
    const struct cuts_options *options = &cut->cuts->options;
    const struct shard *shard = replicas_get(options->replicas, id);
    struct cut_shard *own = &cut->shards[id];
    if (NODE_MUTANT(cuts_do_not_catch_up))
        return true;
    if (!own->has_commit && shard_may_execute(shard)) {
        own->has_commit = is_leadership_confirmed(cut, id);
        own->commit = shard_commit_index(shard);
    } else if (!own->has_commit) {
        cut->cuts->needs_turn |= freshness_request_time(options->exec, id, cut->begun_us);
        own->has_commit = freshness_time_us(options->exec, id) >= cut->begun_us;
        own->commit = shard_applied_index(shard);
    }
    return own->has_commit && shard_applied_index(shard) >= own->commit;
}

/* ---- steps 2 and 3 ---- */

static bool waits_for_flush(const struct cut *cut, uint32_t id)
{
    const struct cuts_options *options = &cut->cuts->options;
    return shard_flushed_index(replicas_get(options->replicas, id)) < cut->shards[id].flush_index &&
           options->now->boot_us - cut->begun_us < FLUSH_WAIT_US;
}

static void choose_time(struct cut *cut)
{
    const struct cuts_options *options = &cut->cuts->options;
    bool is_possible = true;
    REPLICAS_FOR_EACH(options->replicas, id)
        is_possible &= has_caught_up(cut, id) &&
                       shard_may_view(replicas_get(options->replicas, id)) &&
                       !waits_for_flush(cut, id);
    if (!is_possible)
        return;
    cut->has_time = true;
    cut->change_count = cuts_change_count(cut->cuts);
    cut->time_us = watermarks_highest_us(options->watermarks);
    watermarks_request(options->watermarks, cut->time_us);
}

static void create_views(struct cut *cut)
{
    bool is_complete = true;
    for (uint32_t id = 0; id < cut_shard_count(cut); id++) {
        struct shard *shard = replicas_get(cut->cuts->options.replicas, id);
        struct cut_shard *own = &cut->shards[id];
        if (own->view == NULL && shard_watermark_us(shard) < cut->time_us &&
            !NODE_MUTANT(cuts_ignore_watermarks)) {
            is_complete = false;
            continue;
        }
        if (own->view == NULL)
            own->view = shard_view_new(shard, cut->time_us);
        if (own->view == NULL || store_view_error(own->view) != NULL) {
            free_views(cut);
            cut->has_time = false;
            return;
        }
        cut->sources[id] = store_view_source(own->view);
        /* The view keeps the active row buffer, which grows until it is flushed. */
        own->flush_index = cut->is_brief ? 0 : store_view_index(own->view);
    }
    if (is_complete)
        cut->state = CUT_READY;
}

/* Returns what the cut waits for in this shard, or NULL. */
static const char *find_obstacle(const struct cut *cut, uint32_t id)
{
    const struct shard *shard = replicas_get(cut->cuts->options.replicas, id);
    const struct cut_shard *own = &cut->shards[id];
    if (!shard_may_view(shard))
        return "its rows cannot be read on this node now; try another node";
    if (!own->has_commit)
        return "no leader has confirmed in time that this node is up to date";
    if (shard_applied_index(shard) < own->commit || (cut->has_time && own->view == NULL))
        return "its log does not advance; the leader may be busy, or its disk full";
    return NULL;
}

static void time_out(struct cut *cut)
{
    fail(cut, "the shards have not reached a common time");
    for (uint32_t id = cut_shard_count(cut); id-- > 0;) {
        const char *why = find_obstacle(cut, id);
        if (why != NULL)
            fail_shard(cut, id, why);
    }
    free_views(cut);
}

static void begin_waiting(struct cut *cut)
{
    const struct cuts_options *options = &cut->cuts->options;
    cut->begun_us = options->now->boot_us;
    for (uint32_t id = 0; id < options->replicas->shard_count && !cut->is_brief; id++) {
        if (shard_buffer(replicas_get(options->replicas, id)).bytes >
            KEPT_SIZE / options->replicas->shard_count)
            cut->shards[id].flush_index = shard_applied_index(replicas_get(options->replicas, id));
    }
}

static void continue_waiting(struct cut *cut)
{
    if (cut->begun_us == 0)
        begin_waiting(cut);
    if (!cut->has_time)
        choose_time(cut);
    if (cut->has_time && following_is_loading(cut->cuts->options.exec)) {
        fail(cut, "an import from Redis is not complete");
        free_views(cut);
    } else if (cut->has_time) {
        create_views(cut);
    }
    if (cut->state == CUT_WAITING &&
        cut->cuts->options.now->boot_us - cut->begun_us >= CUT_WAIT_MAX_US)
        time_out(cut);
}

/* ---- jobs ---- */

static void check_views(struct cut *cut)
{
    for (uint32_t id = 0; id < cut_shard_count(cut) && cut->state == CUT_READY; id++) {
        const char *why = store_view_error(cut->shards[id].view);
        if (why != NULL)
            fail_shard(cut, id, why);
    }
}

static void run_job(struct job *job)
{
    struct cut *cut = CONTAINER_OF(job, struct cut, job);
    struct pace begin = cut->is_paced ? pace_now() : (struct pace){0};
    cut->owner_job->run(cut->owner_job);
    for (uint32_t id = 0; id < cut_shard_count(cut); id++)
        store_view_pause(cut->shards[id].view);
    if (cut->is_paced)
        pace_rest(begin);
}

static void end_job(struct job *job)
{
    struct cut *cut = CONTAINER_OF(job, struct cut, job);
    struct job *owner_job = cut->owner_job;
    cut->owner_job = NULL;
    for (uint32_t id = 0; id < cut_shard_count(cut); id++)
        store_view_end_job(cut->shards[id].view);
    check_views(cut);
    owner_job->done(owner_job);
}

bool cut_submit(struct cut *cut, struct job *job)
{
    ASSERT(cut->state != CUT_WAITING && cut->owner_job == NULL);
    check_views(cut);
    if (cut->state == CUT_FAILED)
        return false;
    for (uint32_t id = 0; id < cut_shard_count(cut); id++)
        store_view_begin_job(cut->shards[id].view);
    cut->owner_job = job;
    cut->is_paced = cut->cuts->load.is_busy;
    cut->job = (struct job){.run = run_job, .done = end_job};
    bool is_submitted = worker_submit(cut->cuts->options.worker, &cut->job);
    ASSERT(is_submitted); /* The queue is much longer than CUTS_MAX. */
    return true;
}

/* ---- all cuts ---- */

struct cuts *cuts_new(const struct cuts_options *options)
{
    struct cuts *cuts = mem_zero(sizeof(*cuts));
    cuts->options = *options;
    list_init(&cuts->all);
    return cuts;
}

void cuts_free(struct cuts *cuts)
{
    ASSERT(cuts == NULL || cuts->count == 0);
    mem_free(cuts);
}

static void wake_shards_for_flush(const struct cut *cut)
{
    for (uint32_t id = 0; id < cut->shard_count; id++) {
        struct shard *shard = replicas_get(cut->cuts->options.replicas, id);
        if (shard_flushed_index(shard) < cut->shards[id].flush_index)
            shard_request_turn(shard);
    }
}

void cuts_update(struct cuts *cuts)
{
    struct list *at, *after;
    cuts->needs_turn = false;
    LIST_FOR_EACH(at, after, &cuts->all) {
        struct cut *cut = CONTAINER_OF(at, struct cut, link);
        if (cut->state == CUT_WAITING)
            continue_waiting(cut);
        else if (cut->owner_job == NULL)
            check_views(cut);
        wake_shards_for_flush(cut);
    }
}

void cuts_record_turn(struct cuts *cuts, uint64_t cpu_us)
{
    struct loop_load *load = &cuts->load;
    uint64_t now_us = cuts->options.now->boot_us;
    load->cpu_us += cpu_us;
    if (now_us - load->begin_us >= LOAD_PERIOD_US)
        *load = (struct loop_load){
            .begin_us = now_us, .is_busy = load->cpu_us * BUSY_DIVISOR >= now_us - load->begin_us};
}

uint64_t cuts_change_count(const struct cuts *cuts)
{
    uint64_t count = 0;
    REPLICAS_FOR_EACH(cuts->options.replicas, id) {
        struct store_counters counters =
            shard_store_counters(replicas_get(cuts->options.replicas, id));
        count += counters.changes + counters.imports;
    }
    return count;
}

bool cuts_need_flush(const struct cuts *cuts, uint32_t shard)
{
    for (const struct list *at = cuts->all.next; at != &cuts->all; at = at->next) {
        const struct cut *cut = CONTAINER_OF(at, struct cut, link);
        if (shard < cut->shard_count &&
            shard_flushed_index(replicas_get(cuts->options.replicas, shard)) <
                cut->shards[shard].flush_index)
            return true;
    }
    return false;
}

bool cuts_need_turn(const struct cuts *cuts)
{
    return cuts->needs_turn;
}

static void fail_all(struct cuts *cuts, const char *why)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &cuts->all) {
        struct cut *cut = CONTAINER_OF(at, struct cut, link);
        if (cut->state != CUT_FAILED)
            fail(cut, why);
    }
}

void cuts_handle_split(struct cuts *cuts)
{
    fail_all(cuts, CUT_SPLIT_TEXT);
    cuts->needs_turn |= cuts->count > 0;
}

void cuts_stop(struct cuts *cuts)
{
    cuts->is_stopped = true;
    fail_all(cuts, STOPPING_TEXT);
}
