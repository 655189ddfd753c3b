#include "exec/state/effects.h"

#include "base/mutants.h"
#include "commands/call_run.h"
#include "exec/request/route.h"
#include "exec/run/lend.h"
#include "exec/state/entry.h"
#include "exec/state/events.h"
#include "forward/effect.h"

/* Returns whether the run has published messages for a client of another node. The messages are an
 * effect, too: if the request ran again, its subscribers would receive them twice. While writes are
 * refused, for instance on a full disk, messages cause no log entries: the log needs the space. */
static bool sends_messages(const struct run *run)
{
    return run != NULL && run->has_published && run->request->origin != NULL &&
           run->shard != NULL && !run->is_replica && run->exec->refusal == NULL &&
           !NODE_MUTANT(messages_are_no_effects) && !NODE_MUTANT(effects_are_not_recorded);
}

/* Returns whether the reply shows changes of other shards that are not applied yet, because the
 * request is a transaction with DBSIZE or a similar command. Such changes may be lost although the
 * entry with the effect is committed. */
static bool shows_open_entries_of_other_shards(const struct exec_shard *es, const struct run *run)
{
    for (uint32_t id = 0; run != NULL && id < es->exec->shard_count; id++) {
        if (id != es->id && run->gates[id].index != 0 &&
            !exec_gate_is_open(es->exec, run->gates[id]))
            return true;
    }
    return false;
}

/* Returns whether the request may have changed something in the open entry. */
static bool may_have_changes(const struct exec_shard *es, const struct request *request)
{
    return exec_request_may_write(request) && hot_has_changes(es->hot);
}

static bool is_wished(const struct request *request, enum report_wish wish)
{
    return (request->origin->report->wishes.flags & wish) != 0;
}

void exec_begin_forwarded(struct exec_shard *es, const struct request *request)
{
    report_set_seen(request->origin->report, shard_applied_index(es->shard));
    if (is_wished(request, REPORT_WISH_OWN_ENTRY) && exec_request_may_write(request))
        exec_close_entry(es);
}

/* Adds the report, as far as the entry has room for it. */
static void add_report(const struct exec_shard *es, struct request *request, struct effect *effect)
{
    struct report_writer *writer = request->origin->report;
    uint64_t used = es->hot->open_size + effect->reply.size, max = es->exec->limits.entry_size_max;
    exec_add_busy_time(es->exec, request);
    report_set_outcome(writer, request->result.busy_us,
                       request->result.is_error_counted ? REPORT_IS_ERROR_COUNTED : 0);
    if ((effect->flags & EFFECT_LACKS_REPLY) == 0)
        effect_set_report(effect, report_writer_finish(writer), used < max ? max - used : 0);
}

static void add_effect_row(struct exec_shard *es, struct request *request, uint64_t index)
{
    const struct exec_origin *origin = request->origin;
    /* A SCAN may end while another run has locked the shard, or has moved to a helper thread. */
    if (origin == NULL || exec_is_lent(es) || !es->hot->is_open || index != es->hot->open_index ||
        !(may_have_changes(es, request) || sends_messages(request->wait.run)) ||
        NODE_MUTANT(effects_are_not_recorded) ||
        (request->wait.block.is_waiting &&
         NODE_MUTANT(effects_of_blocked_requests_are_not_recorded)))
        return;
    ASSERT(request->reply.out->size >= request->wait.reply_from && !request->result.is_recorded);
    const struct buf *out = request->reply.out;
    struct effect effect = {
        .home = origin->home,
        .run = origin->run,
        .number = origin->number,
        .flags = request->result.has_failed ? EFFECT_HAS_FAILED : 0,
        .database = (uint32_t)request->result.database,
        .reply =
            bytes_of(out->data + request->wait.reply_from, out->size - request->wait.reply_from),
    };
    bool has_published = request->wait.run != NULL && request->wait.run->has_published;
    if ((has_published || exec_publishes_events(es->exec)) &&
        !NODE_MUTANT(logged_replies_overtake_messages))
        effect.flags |= EFFECT_AWAITS_ANSWER;
    /* The home must not reply from its log before the other nodes use the new records. */
    if (exec_request_changes_records(request) && (request->command->runs & RUN_INTERNAL) == 0)
        effect.flags |= EFFECT_AWAITS_ANSWER;
    /* Without its reply, the effect still tells the home not to send the request again. The home
     * returns the reply as soon as it has applied the entry, so the reply must not show entries of
     * other shards (L1). */
    bool is_truncated = request->reply.bound != NULL && request->reply.bound->is_exceeded;
    if (is_truncated || es->hot->open_size + effect.reply.size > es->exec->limits.entry_size_max ||
        shows_open_entries_of_other_shards(es, request->wait.run)) {
        effect.flags |= EFFECT_LACKS_REPLY;
        effect.reply = bytes_of(NULL, 0);
    }
    add_report(es, request, &effect);
    size_t before = es->effects.size;
    buf_append(&es->effects, origin->earlier);
    effect_append_row(&es->effects, &effect);
    hot_add_open_size(es->hot, es->effects.size - before);
    request->result.is_recorded = true;
    if (is_wished(request, REPORT_WISH_COMMIT))
        es->announced_index = index;
}

void exec_record_effect(struct exec_shard *es, struct request *request, uint64_t index)
{
    if (request->origin == NULL)
        return;
    bool was_recorded = request->result.is_recorded;
    add_effect_row(es, request, index);
    if (request->result.is_recorded && !was_recorded && is_wished(request, REPORT_WISH_OWN_ENTRY))
        exec_close_entry(es);
}

void exec_add_entry_for_messages(struct run *run)
{
    ASSERT(!run->is_aborted);
    if (!sends_messages(run) || run->request->result.is_recorded)
        return;
    exec_open_entry(run->shard);
    call_set_gate(&run->call, run->shard->hot->open_index);
}

void exec_record_effect_of_run(struct run *run)
{
    struct request *request = run->request;
    ASSERT(run->shard != NULL && run->shard->hot->is_open && !run->is_aborted);
    request->result.database = run->call.database;
    request->result.has_failed = run->call.has_failed;
    request->result.is_error_counted = run->call.is_error_counted;
    exec_collect_lookups(run->exec, request);
    add_effect_row(run->shard, request, run->shard->hot->open_index);
}
