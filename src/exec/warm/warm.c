#include "exec/warm/warm.h"

#include "base/util/mem.h"
#include "exec/background/background.h"
#include "exec/task/task.h"
#include "exec/warm/leader_uses.h"
#include "exec/warm/saved_uses.h"

struct warm_counts {
    uint64_t loads, updates, passes, saves;
    uint64_t is_loading;
};

struct warm {
    struct exec *exec;
    struct preloader *preloader;
    struct leader_uses *leader_uses; /* NULL: there are no other nodes */
    struct saved_uses *saved_uses;
    struct warm_counts counts;
    uint64_t updates_before_reset;
};

struct warm *warm_new(struct exec *exec, const struct exec_warm_options *options)
{
    struct warm *warm = mem_zero(sizeof(*warm));
    warm->exec = exec;
    warm->preloader = preloader_new(exec);
    if (options->rpc != NULL)
        warm->leader_uses = leader_uses_new(exec, options->rpc, warm->preloader);
    warm->saved_uses = saved_uses_new(&(struct saved_uses_options){
        .exec = exec,
        .preloader = warm->preloader,
        .disk = options->disk,
        .dir = options->dir,
        .worker = options->worker,
    });
    return warm;
}

void warm_free(struct warm *warm)
{
    if (warm == NULL)
        return;
    saved_uses_free(warm->saved_uses);
    leader_uses_free(warm->leader_uses);
    preloader_free(warm->preloader);
    mem_free(warm);
}

void warm_continue(struct warm *warm)
{
    if (!warm->exec->limits.keeps_warm || warm->exec->tasks->poison.is_stopping)
        return;
    if (warm->leader_uses != NULL)
        warm->counts.passes += leader_uses_continue(warm->leader_uses);
    warm->counts.saves += saved_uses_continue(warm->saved_uses);
    warm->counts.loads += preloader_continue(warm->preloader);
}

void warm_save(struct warm *warm)
{
    if (warm->exec->limits.keeps_warm)
        saved_uses_save_now(warm->saved_uses);
}

/* ---- metrics ---- */

#define AT(member) METRIC_AT(struct warm_counts, member)
static const struct metric rows[] = {
    {"warm_loads", METRIC_COUNTER, UNIT_KEYS, AT(loads),
     "Keys loaded in the background, because the leader or the last process used them."},
    {"warm_updates", METRIC_COUNTER, UNIT_KEYS, AT(updates),
     "Values in memory that this node has created or changed from log entries of other leaders."},
    {"warm_passes", METRIC_COUNTER, UNIT_COUNT, AT(passes),
     "Complete lists of used keys that this node has received from leaders."},
    {"warm_saves", METRIC_COUNTER, UNIT_COUNT, AT(saves),
     "Times that the list of the keys in memory was written for the next start."},
    {"warm_loading", METRIC_GAUGE, UNIT_COUNT, AT(is_loading),
     "Is 1 while the keys that the last process had in memory are being loaded."},
    {0},
};
#undef AT

static void collect(void *ctx, struct metric_output *out)
{
    const struct warm *warm = ctx;
    struct warm_counts counts = warm->counts;
    counts.updates = warm->exec->background->mirror.updated - warm->updates_before_reset;
    counts.is_loading = warm->exec->limits.keeps_warm && saved_uses_is_loading(warm->saved_uses);
    metrics_put(out, &counts);
}

static void reset(void *ctx)
{
    struct warm *warm = ctx;
    warm->counts = (struct warm_counts){0};
    warm->updates_before_reset = warm->exec->background->mirror.updated;
}

void warm_add_metrics(struct warm *warm, struct metrics *metrics)
{
    static const struct metric_table table = {
        .section = SECTION_STATS, .rows = rows, .collect = collect, .reset = reset};
    metrics_add(metrics, &table, warm);
}
