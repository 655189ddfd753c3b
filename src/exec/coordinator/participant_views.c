/* What all stages of an attempt use: its participants, the messages to them, the wait for their
 * answers, the abort, and the memory of the results. */
#include "base/util/mem.h"
#include "exec/coordinator/txn.h"
#include "exec/state/schedule.h"
#include "exec/task/suspend.h"
#include "exec/task/undo.h"

enum { CHUNK_SIZE = 8192, PARTICIPANTS_START = 4, BUSY_PERIOD_US = 20000 };

struct txn_chunk {
    struct txn_chunk *older;
    size_t size;
    max_align_t bytes[];
};

struct leader_view coordinators_find_leader(struct coordinators *coordinators, uint32_t shard)
{
    const struct exec_shard *es = &coordinators->exec->shards[shard];
    struct leader_view view = {.node = shard_leader(es->shard), .term = shard_term(es->shard)};
    if (exec_leads(es))
        view.node = TXN_THIS_NODE;
    else if (view.node == shard_own_node_id(es->shard))
        view.node = 0;
    struct leader_view *known = &coordinators->leaders[shard];
    coordinators->has_new_leaders |= known->node != view.node || known->term != view.term;
    *known = view;
    return view;
}

/* ---- participants ---- */

struct participant_view *txn_find_participant(const struct txn *txn, uint32_t shard)
{
    if (shard >= txn->position_count)
        return NULL;
    uint32_t at = txn->positions[shard];
    return at < txn->count && txn->participants[at].shard == shard ? &txn->participants[at] : NULL;
}

void txn_index_participant(struct txn *txn, uint32_t position)
{
    uint32_t count = txn->coordinators->exec->shard_count;
    if (txn->position_count < count) {
        txn->positions = mem_realloc(txn->positions, count * sizeof(*txn->positions));
        memset(txn->positions + txn->position_count, 0,
               (count - txn->position_count) * sizeof(*txn->positions));
        txn->position_count = count;
    }
    txn->positions[txn->participants[position].shard] = (uint16_t)position;
}

static struct participant_view *add_participant(struct txn *txn, uint32_t shard)
{
    ASSERT(shard < txn->coordinators->exec->shard_count);
    if (txn->count == txn->capacity) {
        txn->capacity = txn->capacity == 0 ? PARTICIPANTS_START : 2 * txn->capacity;
        txn->participants =
            mem_realloc(txn->participants, txn->capacity * sizeof(*txn->participants));
        memset(txn->participants + txn->count, 0,
               (txn->capacity - txn->count) * sizeof(*txn->participants));
    }
    struct participant_view *participant = &txn->participants[txn->count++];
    *participant = (struct participant_view){
        .shard = shard, .locks = participant->locks, .commands = participant->commands};
    buf_clear(&participant->locks);
    buf_clear(&participant->commands);
    txn_index_participant(txn, txn->count - 1);
    return participant;
}

struct participant_view *txn_use_participant(struct txn *txn, uint32_t shard)
{
    struct participant_view *participant = txn_find_participant(txn, shard);
    if (participant == NULL)
        participant = add_participant(txn, shard);
    participant->needs_step = true;
    return participant;
}

bool txn_has_participant(const struct txn *txn, uint32_t shard)
{
    return txn_find_participant(txn, shard) != NULL;
}

uint32_t txn_count_participants(const struct txn *txn)
{
    return txn->count > 0 ? txn->count : txn->group.shard_count;
}

/* ---- messages ---- */

static bool send_message(const struct txn *txn, const struct participant_view *to,
                         struct txn_message *message)
{
    message->id = txn->id;
    message->age = txn->attempt_age;
    message->shard = to->shard;
    message->term = to->term;
    return txn_wire_send(txn->coordinators->wire, to->leader.node, message);
}

void txn_send(struct txn *txn, struct participant_view *to, struct txn_message message,
              bool is_awaited)
{
    ASSERT(txn->stage != TXN_IDLE && !to->is_awaited);
    if (!send_message(txn, to, &message)) {
        txn_end_attempt(txn, TXN_END_NO_LEADER, to->shard);
        return;
    }
    to->is_started = true;
    to->is_awaited = is_awaited;
    txn->awaited_count += is_awaited;
}

void txn_report_slow_script(struct txn *txn, bool is_function)
{
    uint64_t now_us = txn->coordinators->exec->now.boot_us;
    txn_leave_slow_group(txn);
    if (txn->stage != TXN_EXECUTING || now_us < txn->next_busy_us)
        return;
    txn->next_busy_us = now_us + BUSY_PERIOD_US;
    struct txn_message message = {.kind = TXN_BUSY, .flags = is_function ? TXN_IN_FUNCTION : 0};
    for (uint32_t i = 0; i < txn->count; i++) {
        if (txn->participants[i].is_started)
            (void)send_message(txn, &txn->participants[i], &message);
    }
}

void txn_suspend(struct txn *txn)
{
    txn->is_suspended = true;
    enum task_wake wake = task_wait_for_other_shards(txn_task(txn));
    ASSERT(!txn->is_suspended);
    if (wake == TASK_ABORTED)
        txn_end_attempt(txn, TXN_END_FINAL, txn->first->id);
}

void txn_wake(struct txn *txn)
{
    if (txn->is_suspended)
        schedule_ready(txn->coordinators->exec, txn->request);
    txn->is_suspended = false;
}

bool txn_await_answers(struct txn *txn)
{
    if (txn_task(txn)->is_aborted)
        txn_end_attempt(txn, TXN_END_FINAL, txn->first->id);
    while (txn->stage != TXN_IDLE && txn->awaited_count > 0)
        txn_suspend(txn);
    txn->is_queued = false;
    return txn->stage != TXN_IDLE;
}

/* ---- the end of an attempt ---- */

bool txn_follows_conflict(const struct txn *txn)
{
    return txn->end == TXN_END_CONFLICT;
}

void txn_count_success(struct txn *txn, bool has_entry)
{
    struct txn_counters *counters = &txn->coordinators->counters;
    const struct exec *exec = txn->coordinators->exec;
    uint64_t now_us = exec_measure_us(exec);
    now_us = now_us > exec->now.boot_us ? now_us : exec->now.boot_us;
    histogram_add(&counters->durations, now_us - txn->began_us);
    counters->committed += has_entry;
    counters->read_only += !has_entry;
    txn->has_committed = has_entry;
    txn->end = TXN_END_NONE;
}

void txn_leave_attempt(struct txn *txn)
{
    ASSERT(txn->stage != TXN_IDLE);
    txn->coordinators->voting_count -= txn->stage == TXN_VOTING;
    hash_index_remove(&txn->coordinators->running, &txn->by_id);
    txn->stage = TXN_IDLE;
}

/* A participant that misses this message has lost its link, and ends by itself. If it is prepared,
 * it queries the outcome. */
void txn_abort_participants(struct txn *txn)
{
    for (uint32_t i = 0; i < txn->count; i++) {
        if (txn->participants[i].is_started)
            (void)send_message(txn, &txn->participants[i],
                               &(struct txn_message){.kind = TXN_OUTCOME});
    }
}

void txn_abort(struct txn *txn)
{
    if (txn->stage == TXN_IDLE)
        return;
    txn_dissolve_group(txn, false);
    txn->coordinators->counters.aborted++;
    txn->end = TXN_END_FINAL;
    txn_abort_participants(txn);
    txn_leave_attempt(txn);
}

void txn_end_attempt(struct txn *txn, enum txn_end end, uint32_t shard)
{
    if (txn->stage == TXN_IDLE)
        return;
    txn_dissolve_group(txn, end == TXN_END_CONFLICT);
    txn_abort(txn);
    txn->end = task_has_failed(txn_task(txn)) ? TXN_END_FINAL : end;
    txn->troubled_shard = shard;
    undo_fail_task(txn_task(txn), BYTES_LITERAL(TXN_ENDED));
    txn_wake(txn);
}

void txn_fail(struct txn *txn, struct bytes error)
{
    /* The text may come from another node (L11). */
    undo_fail_task(txn_task(txn),
                   error.size > 0 ? error : BYTES_LITERAL("ERR the request was ended"));
    txn_end_attempt(txn, TXN_END_FINAL, txn->first->id);
}

/* A task that was killed, or has changed another server, cannot start again. */
bool txn_may_wait_as_large(const struct txn *txn)
{
    return txn_task(txn)->lost_text == NULL && !txn->has_lasting_effects &&
           large_requests_may_delay(txn->coordinators->exec, txn->request);
}

void txn_fail_step(struct txn *txn, struct bytes error)
{
    bool lacks_memory = bytes_equal(error, BYTES_LITERAL(CALL_NO_MEMORY));
    if (lacks_memory && txn_may_wait_as_large(txn)) {
        large_requests_enqueue(txn->coordinators->exec, txn->request);
    } else if (lacks_memory && txn->has_shares && txn_task(txn)->lost_text == NULL) {
        txn->is_serial = true;
    } else {
        txn_fail(txn, error);
        return;
    }
    txn_end_attempt(txn, TXN_END_REPEAT, txn->first->id);
}

/* ---- memory ---- */

void *txn_allocate(struct txn *txn, size_t size)
{
    struct txn_memory *memory = &txn->memory;
    size = (size + _Alignof(max_align_t) - 1) & ~(_Alignof(max_align_t) - 1);
    if (memory->newest == NULL || size > memory->newest->size - memory->used) {
        size_t chunk_size = size > CHUNK_SIZE ? size : CHUNK_SIZE;
        struct txn_chunk *chunk = mem_alloc(sizeof(*chunk) + chunk_size);
        chunk->older = memory->newest;
        chunk->size = chunk_size;
        *memory = (struct txn_memory){.newest = chunk};
    }
    memory->used += size;
    return (uint8_t *)memory->newest->bytes + memory->used - size;
}

struct txn_mark txn_mark_memory(const struct txn *txn)
{
    return (struct txn_mark){txn->memory.newest, txn->memory.used, txn->results_size};
}

void txn_free_memory_since(struct txn *txn, struct txn_mark mark)
{
    while (txn->memory.newest != mark.chunk) {
        struct txn_chunk *chunk = txn->memory.newest;
        txn->memory.newest = chunk->older;
        mem_free(chunk);
    }
    txn->memory.used = mark.used;
    txn->results_size = mark.results_size;
}

/* The oldest chunk is kept if it is small. */
void txn_end_command(struct txn *txn)
{
    struct txn_chunk *chunk = txn->memory.newest;
    while (chunk != NULL && (chunk->older != NULL || chunk->size > CHUNK_SIZE)) {
        struct txn_chunk *older = chunk->older;
        mem_free(chunk);
        chunk = older;
    }
    txn->memory = (struct txn_memory){.newest = chunk};
    txn->results_size = 0;
}

void txn_free_memory(struct txn *txn)
{
    txn_end_command(txn);
    mem_free(txn->memory.newest);
    txn->memory.newest = NULL;
}
