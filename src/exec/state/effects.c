#include "exec/state/effects.h"

#include "base/util/mutants.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"
#include "router/forward/effect.h"
#include "router/forward/report.h"

_Static_assert((int)REPORT_POSITIONS_MAX >= (int)EXEC_SHARDS_MAX, "a request may use all shards");

/* Returns whether the request may have changed something in the open entry. */
static bool may_have_changes(const struct exec_shard *es, const struct request *request)
{
    /* PFCOUNT is a read, but may store the count in the value. */
    return (request_may_write(request) || request->result.changes > 0) &&
           cache_has_changes(es->cache);
}

static bool is_requested(const struct request *request, enum report_flag flag)
{
    return (request->origin->report->options.flags & flag) != 0;
}

static struct entry_owner describe_owner(const struct exec_shard *es, const struct request *request)
{
    const struct exec_counters *counters = &es->exec->counters;
    return (struct entry_owner){request->origin->node, request->origin->number,
                                counters->expired_keys + counters->expired_subkeys};
}

/* Returns whether all changes in the open entry are the request's own. An expiry is not: a client
 * with NOLOOP must learn of it. */
static bool owns_entry(const struct exec_shard *es, const struct request *request)
{
    struct entry_owner then = es->effects.owner, now = describe_owner(es, request);
    return then.origin == now.origin && then.number == now.number && then.expiries == now.expiries;
}

void effects_begin_request(struct exec_shard *es, const struct request *request)
{
    report_set_seen(request->origin->report, shard_applied_index(es->shard));
    if (!is_requested(request, REPORT_FLAG_OWN_ENTRY) || !request_may_write(request))
        return;
    open_entry_close(es);
    es->effects.owner = describe_owner(es, request);
}

static void add_position(struct exec_shard *es, struct report_writer *report, uint64_t index)
{
    report_add_position(report, (struct txn_position){es->id, index});
    if (index > es->effects.announced_index)
        es->effects.announced_index = index;
    if (index <= shard_applied_index(es->shard) && exec_leads(es))
        shard_announce_new_commit(es->shard, es->exec->now.boot_us);
}

void effects_report_positions(struct exec *exec, const struct exec_origin *origin,
                              const struct exec_gate *gates, int gate_count)
{
    struct exec_shard *es = &exec->shards[origin->shard];
    ASSERT(report_needs_positions(origin->report));
    add_position(es, origin->report, shard_applied_index(es->shard));
    for (int i = 0; i < gate_count && !NODE_MUTANT(txn_reports_lack_positions_of_gates); i++)
        add_position(&exec->shards[gates[i].shard], origin->report, gates[i].index);
}

/* Adds the report, as far as the entry has room for it. */
static void add_report(const struct exec_shard *es, struct request *request, struct effect *effect)
{
    struct report_writer *writer = request->origin->report;
    uint64_t used = es->cache->open_size + effect->reply.size,
             max = es->exec->limits.entry_size_max;
    exec_add_busy_time(es->exec, request);
    report_set_outcome(writer, request->result.busy_us,
                       request->result.is_error_counted ? REPORT_IS_ERROR_COUNTED : 0);
    if ((effect->flags & EFFECT_LACKS_REPLY) == 0)
        effect_set_report(effect, report_writer_finish(writer), used < max ? max - used : 0);
}

/* Each member has a receipt about four times while it flushes it, besides the changes of the
 * request, and all shards may have one at the same time. */
static bool has_room_for_reply(const struct exec_shard *es, size_t size)
{
    enum { BUDGET_SHARE = 16, SMALL_SIZE = 1 << 20 };
    const struct exec *exec = es->exec;
    return es->cache->open_size + size <= exec->limits.entry_size_max &&
           (size <= SMALL_SIZE ||
            size <= exec->env.limits.request_memory_max / BUDGET_SHARE / exec->shard_count);
}

void effects_add(struct exec_shard *es, struct request *request, uint64_t index,
                 struct effect_facts facts)
{
    const struct exec_origin *origin = request->origin;
    /* A SCAN may end while another task has locked the shard, or has moved to a helper thread. */
    if (origin == NULL || !open_entry_exists(es, index) ||
        !(may_have_changes(es, request) || facts.sends_messages || facts.is_decision) ||
        NODE_MUTANT(effects_are_not_recorded) ||
        (request->wait.block.is_waiting &&
         NODE_MUTANT(effects_of_blocked_requests_are_not_recorded)))
        return;
    ASSERT(request->reply.out->size >= request->wait.reply_from && !request->result.is_recorded);
    const struct buf *out = request->reply.out;
    struct effect effect = {
        .origin = origin->node,
        .incarnation = origin->incarnation,
        .number = origin->number,
        .flags = request->result.has_failed ? EFFECT_HAS_FAILED : 0,
        .database = (uint32_t)request->result.database,
        .reply =
            bytes_of(out->data + request->wait.reply_from, out->size - request->wait.reply_from),
    };
    if (facts.has_published || exec_publishes_events(es->exec))
        effect.flags |= EFFECT_AWAITS_ENTRY;
    if (is_requested(request, REPORT_FLAG_OWN_ENTRY) && !owns_entry(es, request))
        effect.flags |= EFFECT_SHARES_ENTRY;
    /* The origin node should not reply before the other nodes use the new catalog entries. */
    if (request_changes_catalog(request) && (request->command->runs & RUN_INTERNAL) == 0)
        effect.flags |= EFFECT_AWAITS_ENTRY;
    /* Without its reply, the effect still tells the origin node not to send the request again. The
     * origin node may return the reply as soon as the entry is committed, so the reply must not
     * show entries of other shards (L1). */
    bool is_truncated = request->reply.bound != NULL && request->reply.bound->is_exceeded;
    if (is_truncated || !has_room_for_reply(es, effect.reply.size) || facts.shows_other_shards) {
        effect.flags |= EFFECT_LACKS_REPLY;
        effect.reply = bytes_of(NULL, 0);
    }
    add_report(es, request, &effect);
    size_t before = es->effects.rows.size;
    buf_append(&es->effects.rows, origin->earlier);
    effect_append_row(&es->effects.rows, &effect);
    es->cache->open_size += es->effects.rows.size - before;
    request->result.is_recorded = true;
    if (is_requested(request, REPORT_FLAG_COMMIT))
        es->effects.announced_index = index;
}

void effects_record(struct exec_shard *es, struct request *request, uint64_t index,
                    struct effect_facts facts)
{
    if (request->origin == NULL)
        return;
    bool was_recorded = request->result.is_recorded;
    effects_add(es, request, index, facts);
    if (request->result.is_recorded && !was_recorded &&
        is_requested(request, REPORT_FLAG_OWN_ENTRY))
        open_entry_close(es);
}

void effects_drop(struct exec_shard *es)
{
    buf_free(&es->effects.rows);
}

bool effects_may_delete_receipts(const struct exec *exec, uint32_t shard, bool *has_entry)
{
    const struct exec_shard *es = &exec->shards[shard];
    if (exec_is_lent(es) || !leader_may_change_shard(es))
        return false;
    *has_entry = es->cache->is_open && open_entry_has_content(es, es->cache);
    return *has_entry || (exec->refusal.error == NULL && !shard_backlog_is_full(es->shard));
}

void effects_delete_receipts(struct exec *exec, uint32_t shard, struct bytes rows)
{
    struct exec_shard *es = &exec->shards[shard];
    open_entry_begin(es);
    buf_append(&es->effects.rows, rows);
    es->cache->open_size += rows.size;
}
