#include "exec/state/gate.h"

#include "base/codec/fields.h"
#include "base/codec/lineage.h"
#include "base/util/mutants.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"
#include "raft/group/remote.h"

enum { OUTCOME_WAIT_US = 5000000 }; /* the default of exec_limits.outcome_wait_us */

/* Asserts that a reply does not wait for an entry without content. Such an entry is never proposed,
 * so the gate would stay closed until another client writes. */
static void assert_entry_has_content(const struct exec *exec, const struct exec_gate *gate)
{
    ASSERT(gate->shard < exec->shard_count && gate->index > 0 && gate->term > 0);
    const struct exec_shard *es = &exec->shards[gate->shard];
    bool is_open = open_entry_exists(es, gate->index);
    ASSERT(!is_open || gate->term != es->leadership.term || open_entry_has_content(es, es->cache));
}

enum exec_result gate_complete_request(struct exec *exec, struct request *request, int gate_count)
{
    ASSERT(gate_count >= 0 && (uint32_t)gate_count <= exec->shard_count);
    ASSERT(gate_count == 0 || request->result.redirect.reason == EXEC_REDIRECT_NONE);
    ASSERT(request->wait.task == NULL);
    /* Messages are published if the entry is committed, so they count as changes (L8). */
    bool is_read = gate_count > 0 && !request_may_write(request) && !request->result.has_published;
    for (int i = 0; i < gate_count; i++) {
        assert_entry_has_content(exec, &exec->gates[i]);
        exec->gates[i].is_read = is_read;
    }
    request->result.gates = exec->gates;
    request->result.gate_count = gate_count;
    request->wait.stage = STAGE_NEW;
    return EXEC_DONE;
}

enum exec_result gate_complete_at(struct exec_shard *es, struct request *request, uint64_t index)
{
    es->exec->gates[0] =
        (struct exec_gate){.shard = es->id, .term = es->leadership.term, .index = index};
    return gate_complete_request(es->exec, request, index == 0 ? 0 : 1);
}

int gate_store_all(struct exec *exec, const struct exec_gate *by_shard, uint32_t shard_count)
{
    int count = 0;
    for (uint32_t id = 0; id < shard_count; id++) {
        if (by_shard[id].index == 0)
            continue;
        ASSERT(by_shard[id].shard == id);
        exec->gates[count++] = by_shard[id];
    }
    return count;
}

/* ---- finding out what happened to an entry ---- */

static void add_term(struct exec_shard *es, struct term_range range)
{
    struct term_range *last =
        &es->history.terms[es->history.count == 0 ? 0 : es->history.count - 1];
    if (es->history.count > 0 && last->term == range.term)
        return;
    ASSERT(es->history.count == 0 || (last->term < range.term && last->first < range.first));
    if (es->history.count == EXEC_TERM_RANGES) {
        memmove(es->history.terms, es->history.terms + 1,
                sizeof(es->history.terms) - sizeof(es->history.terms[0]));
        es->history.count--;
    }
    es->history.terms[es->history.count++] = range;
}

void gate_record_applied_term(struct exec_shard *es, const struct entry *entry)
{
    add_term(es, (struct term_range){.term = entry->term, .first = entry->index});
}

/* The lineage shows the term of each entry with rows, and so of each write. An entry without rows
 * may get a later term here, which only repeats a request without effect. */
void gate_take_terms_from_lineage(struct exec_shard *es)
{
    es->history.count = 0;
    struct store_meta position = shard_applied_position(es->shard);
    struct fields runs = fields_of(position.lineage);
    struct lineage_run before = {0};
    if (position.lineage.size == (size_t)LINEAGE_RUNS_MAX * LINEAGE_RUN_SIZE)
        before = lineage_run_read(&runs); /* Its first index is forgotten. */
    while (before.last_index < position.applied_index) {
        struct lineage_run run = runs.rest.size > 0
                                     ? lineage_run_read(&runs)
                                     : (struct lineage_run){.term = position.applied_term,
                                                            .last_index = position.applied_index};
        if (run.term < before.term || run.term > position.applied_term ||
            run.last_index <= before.last_index || run.last_index > position.applied_index) {
            es->history.count = 0; /* L11 */
            return;
        }
        add_term(es, (struct term_range){.term = run.term, .first = before.last_index + 1});
        before = run;
    }
}

/* Returns the term of an applied entry; 0 if it was applied too long ago. */
static uint64_t term_of_applied_entry(const struct exec_shard *es, uint64_t index)
{
    ASSERT(es->history.count <= EXEC_TERM_RANGES);
    for (int i = es->history.count; i > 0; i--) {
        if (es->history.terms[i - 1].first <= index)
            return es->history.terms[i - 1].term;
    }
    return 0;
}

static enum exec_gate_state state_of_applied_gate(const struct exec_shard *es,
                                                  struct exec_gate gate)
{
    ASSERT(gate.term != es->leadership.term);
    if (NODE_MUTANT(replaced_gates_open))
        return EXEC_GATE_OPEN;
    uint64_t term = term_of_applied_entry(es, gate.index);
    if (term == 0)
        return EXEC_GATE_UNKNOWN;
    bool is_committed = term == gate.term && !NODE_MUTANT(committed_writes_are_repeated);
    return is_committed ? EXEC_GATE_OPEN : EXEC_GATE_REPLACED;
}

static bool is_stalled(const struct exec_shard *es, struct exec_gate gate)
{
    return es->stall.is_commit && gate.index > shard_commit_index(es->shard);
}

enum exec_gate_state gate_get_state(const struct exec *exec, struct exec_gate gate)
{
    ASSERT(gate.shard < exec->shard_count);
    const struct exec_shard *es = &exec->shards[gate.shard];
    bool is_applied = gate.index <= shard_applied_index(es->shard) || NODE_MUTANT(gates_are_open);
    if (gate.term == es->leadership.term && is_applied)
        return EXEC_GATE_OPEN;
    if (gate.term == es->leadership.term)
        return is_stalled(es, gate) ? EXEC_GATE_UNKNOWN : EXEC_GATE_CLOSED;
    if (is_applied)
        return state_of_applied_gate(es, gate);
    /* Terms never decrease along the log, so an entry of the gate's term cannot follow any more. */
    if (es->history.count > 0 && es->history.terms[es->history.count - 1].term > gate.term)
        return EXEC_GATE_REPLACED;
    uint64_t wait_us = exec->limits.outcome_wait_us;
    bool is_late = is_stalled(es, gate) || exec->now.boot_us - es->leadership.lost_at_us >=
                                               (wait_us != 0 ? wait_us : OUTCOME_WAIT_US);
    if (is_late && NODE_MUTANT(lost_gates_say_nothing_happened))
        return EXEC_GATE_REPLACED;
    return is_late ? EXEC_GATE_UNKNOWN : EXEC_GATE_CLOSED;
}

void gate_set_stall(struct exec *exec, uint32_t shard, struct exec_stall stall)
{
    ASSERT(shard < exec->shard_count && (stall.reason != NULL || !stall.is_commit));
    ASSERT(stall.is_commit || !stall.is_cut_off);
    exec->shards[shard].stall = stall;
}

bool gate_append_stall_error(const struct exec *exec, struct exec_gate gate, struct buf *out)
{
    ASSERT(gate.shard < exec->shard_count);
    const struct exec_shard *es = &exec->shards[gate.shard];
    if (gate.term != es->leadership.term || !is_stalled(es, gate))
        return false;
    buf_printf(out,
               gate.is_read ? "-CLUSTERDOWN %s\r\n"
                            : "-INDETERMINATE %s. This write may or may not be committed\r\n",
               es->stall.reason);
    return true;
}
