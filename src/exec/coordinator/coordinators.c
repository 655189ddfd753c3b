/* Creates and frees transactions, passes the messages of the participants to them, and ends the
 * attempts whose participants cannot answer any more. */
#include "exec/coordinator/coordinators.h"

#include "base/codec/fields.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "base/util/stable_array.h"
#include "exec/coordinator/txn.h"
#include "router/forward/report.h"

/* So many transactions keep their memory for later requests, without the buffers that are larger
 * than KEPT_SIZE_MAX. */
enum { UNUSED_MAX = 256, KEPT_SIZE_MAX = 4096, KEPT_PARTICIPANTS_MAX = 32 };

/* ---- messages of the participants ---- */

static struct txn *find_running(const struct coordinators *coordinators, struct txn_id id)
{
    struct hash_node *at = hash_index_find(&coordinators->running, txn_id_hash(id));
    for (; at != NULL; at = hash_index_find_next(&coordinators->running, at)) {
        struct txn *txn = CONTAINER_OF(at, struct txn, by_id);
        if (txn_id_equal(txn->id, id))
            return txn;
    }
    return NULL;
}

static struct txn *find_blocked(const struct coordinators *coordinators, struct txn_id id)
{
    struct hash_node *at = hash_index_find(&coordinators->blocked, txn_id_hash(id));
    for (; at != NULL; at = hash_index_find_next(&coordinators->blocked, at)) {
        struct txn *txn = CONTAINER_OF(at, struct txn, waiters.by_id);
        if (txn_id_equal(txn->waiters.id, id))
            return txn;
    }
    return NULL;
}

static void handle_conflict(struct txn *txn, const struct txn_message *message)
{
    struct bytes rest = message->payload;
    struct txn_lock lock;
    txn->coordinators->counters.conflicts++;
    txn->conflict_hash = hash_bytes(rest, txn_exec(txn)->hash_seed + txn->first->id);
    if (txn_lock_next(&rest, &lock)) {
        put_u32(&txn->contended, message->shard);
        txn_lock_append(&txn->contended, lock);
        if (lock.keyspace < DATABASE_MAX)
            outbox_add(&txn->coordinators->exec->outbox,
                       (struct outbox_item){.kind = OUTBOX_CONFLICT, .name = lock.key});
    }
    txn_end_attempt(txn, TXN_END_CONFLICT, message->shard);
}

static void handle_failure(struct txn *txn, const struct txn_message *message)
{
    if (message->status == TXN_CONFLICT)
        handle_conflict(txn, message);
    else if (message->status == TXN_REFUSED && message->payload.size > 0)
        txn_fail_step(txn, message->payload);
    else
        txn_end_attempt(txn, TXN_END_NO_LEADER, message->shard);
}

static void handle_result(struct txn *txn, struct participant_view *from,
                          const struct txn_message *message)
{
    bool has_changes = (message->flags & TXN_HAS_CHANGES) != 0;
    uint8_t *copy = txn_allocate(txn, message->payload.size);
    if (message->payload.size > 0)
        memcpy(copy, message->payload.data, message->payload.size);
    from->results = bytes_of(copy, message->payload.size);
    txn->results_size += message->payload.size;
    from->term = message->term;
    txn_note_times(txn, message);
    from->has_changes |= has_changes;
    from->is_described = (message->flags & TXN_DESCRIBED) != 0;
    from->wakes = (message->flags & TXN_WAKES) != 0;
    txn->lacks_changes |= has_changes && !from->is_described;
    const struct exec_origin *origin = txn->request->origin;
    if (origin != NULL && !NODE_MUTANT(txn_reports_lack_positions_of_participants))
        report_add_position(origin->report, (struct txn_position){from->shard, message->index});
}

/* Messages of attempts that have ended are ignored. Their participants have received an abort. */
static bool handle_message(void *ctx, uint64_t node, const struct txn_message *message)
{
    struct coordinators *coordinators = ctx;
    if (message->kind == TXN_SERVED) {
        coordinators_note_served(coordinators, message->id);
        return true;
    }
    struct txn *txn = find_running(coordinators, message->id);
    if (message->kind == TXN_WAKE) {
        txn = txn != NULL ? txn : find_blocked(coordinators, message->id);
        if (txn != NULL)
            txn_wake_waiters(txn);
        return true;
    }
    struct participant_view *from = txn == NULL ? NULL : txn_find_participant(txn, message->shard);
    if (from == NULL || !from->is_started || from->leader.node != node || from->has_voted)
        return true;
    if (message->status != TXN_OK) {
        handle_failure(txn, message);
        return true;
    }
    if (!from->is_awaited || (message->kind == TXN_VOTE) != (txn->stage == TXN_VOTING))
        return false;
    if (message->kind == TXN_RESULT) {
        handle_result(txn, from, message);
    } else {
        from->has_voted = true;
        from->prepared_index = message->index;
        from->prepared_run = message->run;
    }
    from->is_awaited = false;
    if (--txn->awaited_count == 0)
        txn_wake(txn);
    return true;
}

/* ---- lost leaders and links ---- */

/* `lost_node` is a node whose link was lost, or 0. */
static bool is_lost(const struct coordinators *coordinators, uint32_t shard,
                    struct leader_view leader, uint64_t lost_node)
{
    struct leader_view now = coordinators->leaders[shard];
    return leader.node == lost_node || leader.node != now.node || leader.term != now.term;
}

/* A vote stays valid: the participant is prepared, or its reads are confirmed. But its waiters are
 * gone. */
static void check_participant_views(struct txn *txn, uint64_t lost_node)
{
    for (uint32_t i = 0; i < txn->count && txn->stage != TXN_IDLE; i++) {
        struct participant_view *participant = &txn->participants[i];
        if (NODE_MUTANT(txn_new_leader_prepares) && !participant->is_awaited) {
            participant->leader = txn->coordinators->leaders[participant->shard];
            continue;
        }
        if (!participant->is_started ||
            !is_lost(txn->coordinators, participant->shard, participant->leader, lost_node))
            continue;
        if (participant->has_voted)
            txn_wake_waiters(txn);
        else if (!NODE_MUTANT(txn_deposed_reader_votes) || participant->has_changes ||
                 participant->is_awaited)
            txn_end_attempt(txn, TXN_END_NO_LEADER, participant->shard);
    }
}

static void check_waiters(struct txn *txn, uint64_t lost_node)
{
    const struct waiter_place *places = (const void *)txn->waiters.places.data;
    for (size_t i = 0; i < txn->waiters.places.size / sizeof(*places); i++) {
        if (is_lost(txn->coordinators, places[i].shard, places[i].leader, lost_node))
            txn_wake_waiters(txn);
    }
}

static void check_transactions(void *ctx, uint64_t lost_node)
{
    struct coordinators *coordinators = ctx;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &coordinators->all) {
        struct txn *txn = CONTAINER_OF(at, struct txn, link);
        check_participant_views(txn, lost_node);
        check_waiters(txn, lost_node);
    }
}

void coordinators_end_aborted_attempts(struct coordinators *coordinators)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &coordinators->all) {
        struct txn *txn = CONTAINER_OF(at, struct txn, link);
        if (txn_task(txn) != NULL && txn_task(txn)->is_aborted)
            txn_end_attempt(txn, TXN_END_FINAL, txn->first->id);
    }
}

/* A node that stops does not wait for a poison request, but it would wait for the participants of a
 * poison request. */
static void end_poison_requests(struct coordinators *coordinators)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &coordinators->all) {
        struct txn *txn = CONTAINER_OF(at, struct txn, link);
        if (txn->stage == TXN_EXECUTING && txn->request->result.is_poison)
            txn_fail(txn, BYTES_LITERAL("ABORTED A node has stopped while it was busy with this "
                                        "request; nothing was changed"));
    }
}

void coordinators_begin_turn(struct coordinators *coordinators)
{
    coordinators_end_chains(coordinators, coordinators->exec->now.boot_us);
    if (list_is_empty(&coordinators->all))
        return;
    if (coordinators->exec->tasks->poison.is_stopping)
        end_poison_requests(coordinators);
    for (uint32_t shard = 0; shard < coordinators->exec->shard_count; shard++)
        (void)coordinators_find_leader(coordinators, shard);
    if (coordinators->has_new_leaders)
        check_transactions(coordinators, 0);
    coordinators->has_new_leaders = false;
    while (!list_is_empty(&coordinators->delayed)) {
        struct txn *txn = CONTAINER_OF(coordinators->delayed.next, struct txn, delay_link);
        if (txn->delay_end_us > coordinators->exec->now.boot_us)
            break;
        txn_wake(txn);
        list_remove(&txn->delay_link);
    }
}

bool coordinators_have_delays(const struct coordinators *coordinators)
{
    return !list_is_empty(&coordinators->delayed);
}

bool coordinators_are_voting(const struct coordinators *coordinators)
{
    return coordinators->voting_count > 0;
}

/* ---- transactions ---- */

struct txn *txn_new(struct exec_shard *first, struct request *request, enum txn_scope scope)
{
    struct exec *exec = first->exec;
    struct coordinators *coordinators = exec->coordinators;
    struct txn *txn;
    if (coordinators->unused_count > 0) {
        coordinators->unused_count--;
        txn = CONTAINER_OF(coordinators->unused.next, struct txn, link);
        list_remove(&txn->link);
    } else {
        txn = mem_zero(sizeof(*txn));
        txn->coordinators = coordinators;
        list_init(&txn->delay_link);
        list_init(&txn->group.waiting);
        list_init(&txn->group.executed);
        list_init(&txn->group.link);
    }
    list_push_back(&coordinators->all, &txn->link);
    txn->request = request;
    txn->first = first;
    txn->scope = scope;
    txn->is_serial = txn->has_lasting_effects = txn->had_old_function = false;
    txn->age = (struct txn_age){.time_us = exec->now.wall_us,
                                .tie = ++coordinators->last_number * EXEC_SHARDS_MAX + first->id};
    txn->leaderless_since_us = 0;
    txn->step_flags = 0;
    txn->had_old_time = txn->group.may_join = txn->group.is_following = false;
    txn->end = TXN_END_NONE;
    return txn;
}

static void free_participant_views(struct txn *txn)
{
    for (uint32_t i = 0; i < txn->capacity; i++) {
        buf_free(&txn->participants[i].locks);
        buf_free(&txn->participants[i].commands);
    }
    mem_free(txn->participants);
    txn->participants = NULL;
    txn->count = txn->capacity = 0;
}

static void destroy_txn(struct txn *txn)
{
    free_participant_views(txn);
    txn_free_memory(txn);
    mem_free(txn->positions);
    mem_free(txn);
}

static bool has_large_buffers(const struct txn *txn)
{
    bool is_large = txn->capacity > KEPT_PARTICIPANTS_MAX;
    for (uint32_t i = 0; i < txn->capacity && !is_large; i++) {
        const struct participant_view *participant = &txn->participants[i];
        is_large = participant->locks.capacity + participant->commands.capacity > KEPT_SIZE_MAX;
    }
    return is_large;
}

void txn_free(struct txn *txn)
{
    struct coordinators *coordinators = txn->coordinators;
    ASSERT(txn_task(txn) == NULL);
    txn_forget_group(txn);
    if (txn->stage != TXN_IDLE) /* The task was abandoned, because the process ends. */
        txn_abort(txn);
    txn_end_waiters(txn);
    txn_leave_chain(txn);
    txn_end_command(txn);
    txn->is_suspended = false;
    buf_free(&txn->contended);
    buf_free(&txn->changes);
    list_remove(&txn->delay_link);
    list_remove(&txn->link);
    if (coordinators->unused_count == UNUSED_MAX) {
        destroy_txn(txn);
        return;
    }
    if (has_large_buffers(txn))
        free_participant_views(txn);
    coordinators->unused_count++;
    list_push_front(&coordinators->unused, &txn->link);
}

/* ---- scripts ---- */

static uint64_t hash_script(const struct coordinators *coordinators, struct bytes name)
{
    return hash_bytes(name, coordinators->exec->hash_seed) | 1;
}

bool coordinators_know_script(const struct coordinators *coordinators, struct bytes name)
{
    if (coordinators->script_count == 0)
        return false;
    uint64_t hash = hash_script(coordinators, name);
    return coordinators->scripts[hash / 2 % TXN_KNOWN_SCRIPTS] == hash;
}

void coordinators_note_script(struct coordinators *coordinators, struct bytes name,
                              bool needs_several_shards)
{
    uint64_t hash = hash_script(coordinators, name);
    uint64_t *known = &coordinators->scripts[hash / 2 % TXN_KNOWN_SCRIPTS];
    if (needs_several_shards) {
        coordinators->script_count += *known == 0;
        *known = hash;
    } else if (*known == hash) {
        coordinators->script_count--;
        *known = 0;
    }
}

/* ---- the component ---- */

static bool is_running(void *ctx, struct txn_id id)
{
    return find_running(ctx, id) != NULL;
}

static struct session *find_session(void *ctx, struct txn_id id)
{
    const struct txn *txn = find_running(ctx, id);
    return txn == NULL ? NULL : txn->request->session;
}

void coordinators_repeat_attempts(struct coordinators *coordinators)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &coordinators->all) {
        struct txn *txn = CONTAINER_OF(at, struct txn, link);
        txn_end_attempt(txn, TXN_END_REPEAT, txn->first->id);
        if (txn->waiters.places.size > 0)
            txn_wake_waiters(txn);
    }
}

static uint64_t find_leader(void *ctx, uint32_t shard)
{
    struct coordinators *coordinators = ctx;
    /* A row may name the shard of a split that this node has not applied yet. */
    return shard < coordinators->exec->shard_count
               ? coordinators_find_leader(coordinators, shard).node
               : 0;
}

struct participants_coordinators coordinators_for_participants(struct coordinators *coordinators)
{
    return (struct participants_coordinators){.is_running = is_running,
                                              .find_leader = find_leader,
                                              .find_session = find_session,
                                              .ctx = coordinators};
}

struct coordinators *coordinators_new(struct exec *exec, struct txn_wire *wire)
{
    struct coordinators *coordinators = mem_zero(sizeof(*coordinators));
    coordinators->leaders = stable_array_new(EXEC_SHARDS_MAX, sizeof(*coordinators->leaders));
    coordinators->exec = exec;
    coordinators->wire = wire;
    list_init(&coordinators->all);
    list_init(&coordinators->unused);
    list_init(&coordinators->delayed);
    list_init(&coordinators->chains);
    txn_wire_set_coordinators(wire, (struct txn_receiver){.on_message = handle_message,
                                                          .on_link_down = check_transactions,
                                                          .ctx = coordinators});
    return coordinators;
}

/* The request of an abandoned task may be freed already, if its client had disconnected before. */
void coordinators_free(struct coordinators *coordinators)
{
    struct list *at, *after;
    coordinators_free_chains(coordinators);
    LIST_FOR_EACH(at, after, &coordinators->all) {
        struct txn *txn = CONTAINER_OF(at, struct txn, link);
        txn_forget_group(txn);
        if (txn->stage != TXN_IDLE)
            txn_leave_attempt(txn);
        txn_end_waiters(txn);
        buf_free(&txn->contended);
        buf_free(&txn->changes);
        destroy_txn(txn);
    }
    LIST_FOR_EACH(at, after, &coordinators->unused) {
        destroy_txn(CONTAINER_OF(at, struct txn, link));
    }
    hash_index_fini(&coordinators->running);
    hash_index_fini(&coordinators->blocked);
    hash_index_fini(&coordinators->open_groups);
    buf_free(&coordinators->positions);
    buf_free(&coordinators->dependencies);
    stable_array_free(coordinators->leaders);
    mem_free(coordinators);
}

const struct txn_counters *coordinators_counters(const struct coordinators *coordinators)
{
    return &coordinators->counters;
}

void coordinators_reset_counters(struct coordinators *coordinators)
{
    coordinators->counters = (struct txn_counters){0};
}
