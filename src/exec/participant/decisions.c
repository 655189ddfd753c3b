/* A decision passes through these states:
 *
 *   PROPOSED --applied--> REPORTED --all have finished--> DELETABLE --> DELETED --applied-->
 *
 * In shard 0, the outcome is withheld while a library or user reaches the other nodes. */
#include "exec/participant/decisions.h"

#include "base/codec/row_key.h"
#include "base/util/hash_index.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "base/util/stable_array.h"
#include "exec/catalog/owner.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"
#include "exec/participant/dependencies.h"

enum {
    REPEAT_US = 500000,
    /* A deletion waits this long for an entry with other changes, which saves a sync of the log. */
    DELETION_DELAY_US = 100000,
    DOUBTS_MAX = 256,
    DOUBT_US = 5000000, /* then its place is free for another one */
};

enum decision_state { DECISION_PROPOSED, DECISION_REPORTED, DECISION_DELETABLE, DECISION_DELETED };

struct decision {
    struct hash_node by_id;
    struct list link;           /* decisions->all */
    struct list deletable_link; /* decisions->deletable[id.shard] */
    struct list withheld_link;  /* decisions->withheld */
    struct catalog_rollout rollout;
    struct txn_id id;
    enum decision_state state;
    uint64_t due_us;       /* of the next OUTCOME, or of the deletion */
    struct buf positions;  /* of the P rows, and of the D row once that is applied */
    struct buf unfinished; /* the positions whose FINISHED is missing */
    struct buf finishes;   /* of the others, for txn_dependency_next */
};

/* A transaction that refers to a term or an entry which this leader of `shard` does not have. */
struct doubt {
    struct txn_id id;
    uint32_t shard;
    uint64_t since_us; /* 0: unused */
};

struct decisions {
    struct exec *exec;
    struct txn_wire *wire;
    const struct participants_coordinators *coordinators;
    struct dependencies *dependencies;
    struct hash_index by_id;
    struct list all, withheld;
    struct doubt doubts[DOUBTS_MAX];
    uint64_t deletable_count;
    struct list *deletable; /* for each shard, the oldest first */
};

struct decisions *decisions_new(struct exec *exec, struct txn_wire *wire,
                                const struct participants_coordinators *coordinators,
                                struct dependencies *dependencies)
{
    struct decisions *decisions = mem_zero(sizeof(*decisions));
    decisions->deletable = stable_array_new(EXEC_SHARDS_MAX, sizeof(*decisions->deletable));
    decisions->exec = exec;
    decisions->wire = wire;
    decisions->dependencies = dependencies;
    decisions->coordinators = coordinators;
    list_init(&decisions->all);
    list_init(&decisions->withheld);
    return decisions;
}

void decisions_add_shard(struct decisions *decisions, uint32_t shard)
{
    list_init(&decisions->deletable[shard]);
}

static void set_state(struct decisions *decisions, struct decision *decision,
                      enum decision_state state)
{
    decisions->deletable_count -= decision->state == DECISION_DELETABLE;
    list_remove(&decision->deletable_link);
    decision->state = state;
    if (state != DECISION_DELETABLE)
        return;
    decisions->deletable_count++;
    list_push_back(&decisions->deletable[decision->id.shard], &decision->deletable_link);
    decision->due_us = decisions->exec->now.boot_us + DELETION_DELAY_US;
}

static void free_decision(struct decisions *decisions, struct decision *decision)
{
    set_state(decisions, decision, DECISION_DELETED);
    hash_index_remove(&decisions->by_id, &decision->by_id);
    list_remove(&decision->link);
    list_remove(&decision->withheld_link);
    buf_free(&decision->positions);
    buf_free(&decision->unfinished);
    buf_free(&decision->finishes);
    mem_free(decision);
}

void decisions_free(struct decisions *decisions)
{
    while (!list_is_empty(&decisions->all))
        free_decision(decisions, CONTAINER_OF(decisions->all.next, struct decision, link));
    hash_index_fini(&decisions->by_id);
    stable_array_free(decisions->deletable);
    mem_free(decisions);
}

uint64_t decisions_count(const struct decisions *decisions)
{
    return decisions->by_id.count;
}

static struct decision *find_decision(const struct decisions *decisions, struct txn_id id)
{
    for (struct hash_node *node = hash_index_find(&decisions->by_id, txn_id_hash(id)); node != NULL;
         node = hash_index_find_next(&decisions->by_id, node)) {
        struct decision *decision = CONTAINER_OF(node, struct decision, by_id);
        if (txn_id_equal(decision->id, id))
            return decision;
    }
    return NULL;
}

static struct decision *add_decision(struct decisions *decisions, struct txn_id id)
{
    struct decision *decision = mem_zero(sizeof(*decision));
    decision->id = id;
    list_init(&decision->deletable_link);
    list_init(&decision->withheld_link);
    list_push_back(&decisions->all, &decision->link);
    hash_index_add(&decisions->by_id, &decision->by_id, txn_id_hash(id));
    return decision;
}

/* ---- lost history ---- */

/* Returns whether a quorum has confirmed this leader since the first call for the transaction. */
static bool is_confirmed_since_doubt(struct decisions *decisions, struct txn_id id, uint32_t shard)
{
    const struct shard *replica = decisions->exec->shards[shard].shard;
    uint64_t now_us = decisions->exec->now.boot_us;
    if (!shard_may_execute(replica))
        return false;
    struct doubt *unused = NULL;
    for (struct doubt *doubt = decisions->doubts; doubt < decisions->doubts + DOUBTS_MAX; doubt++) {
        if (doubt->since_us == 0 || now_us - doubt->since_us > DOUBT_US)
            unused = doubt;
        else if (doubt->shard == shard && txn_id_equal(doubt->id, id))
            return shard_leadership_confirmed_us(replica, now_us) > doubt->since_us;
    }
    if (unused != NULL)
        *unused = (struct doubt){.id = id, .shard = shard, .since_us = now_us};
    return false;
}

bool decisions_is_history_lost(struct decisions *decisions, struct txn_id id, uint32_t shard)
{
    return is_confirmed_since_doubt(decisions, id, shard);
}

bool decisions_is_leader_current(struct decisions *decisions, struct txn_id id, uint32_t shard)
{
    const struct shard *replica = decisions->exec->shards[shard].shard;
    uint64_t now_us = decisions->exec->now.boot_us;
    return now_us - shard_leadership_confirmed_us(replica, now_us) < SHARD_ELECTION_MIN_US ||
           is_confirmed_since_doubt(decisions, id, shard);
}

/* ---- reporting ---- */

static void send_commit(const struct decisions *decisions, const struct decision *decision,
                        uint64_t node, uint32_t shard)
{
    const struct txn_message outcome = {
        .kind = TXN_OUTCOME,
        .id = decision->id,
        .shard = shard,
        .flags = TXN_COMMIT,
        .run = dependencies_last_step(decisions->dependencies, decision->id.shard),
        .payload = buf_bytes(&decision->positions)};
    if (node != 0)
        (void)txn_wire_send(decisions->wire, node, &outcome);
}

static bool is_withheld(const struct decisions *decisions, const struct decision *decision)
{
    const struct exec *exec = decisions->exec;
    return !catalog_owner_has_rolled_out(exec->catalog_owner, decision->rollout, exec->now.boot_us);
}

static void report(struct decisions *decisions, struct decision *decision)
{
    const struct participants_coordinators *coordinators = decisions->coordinators;
    struct txn_position position;
    list_remove(&decision->withheld_link);
    if (is_withheld(decisions, decision)) {
        list_push_back(&decisions->withheld, &decision->withheld_link);
        return;
    }
    for (struct bytes rest = buf_bytes(&decision->unfinished); txn_position_next(&rest, &position);)
        send_commit(decisions, decision,
                    coordinators->find_leader(coordinators->ctx, position.shard), position.shard);
    decision->due_us = decisions->exec->now.boot_us + REPEAT_US;
    if (decision->unfinished.size == 0)
        set_state(decisions, decision, DECISION_DELETABLE);
}

/* Positions of shards that cannot exist are left out (L11). Others may come from a split that this
 * node has not applied yet, and the D row must stay until they have finished. */
static void set_positions(struct decision *decision, struct bytes positions, uint64_t index)
{
    struct txn_position position;
    buf_clear(&decision->unfinished);
    buf_clear(&decision->positions);
    while (txn_position_next(&positions, &position)) {
        if (position.shard < EXEC_SHARDS_MAX)
            txn_position_append(&decision->unfinished, position);
    }
    buf_append(&decision->positions, buf_bytes(&decision->unfinished));
    txn_position_append(&decision->positions, (struct txn_position){decision->id.shard, index});
}

void decisions_repeat(struct decisions *decisions)
{
    const struct exec *exec = decisions->exec;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &decisions->all) {
        struct decision *decision = CONTAINER_OF(at, struct decision, link);
        if (decision->state == DECISION_REPORTED && decision->due_us <= exec->now.boot_us &&
            exec_leads(&exec->shards[decision->id.shard]))
            report(decisions, decision);
    }
}

/* No D row means abort only at a leader that has applied all entries of the term of the attempt, or
 * that has written them itself. It knows that it never wrote the row, or has deleted it after the
 * last finish. */
void decisions_answer_query(struct decisions *decisions, uint64_t node,
                            const struct txn_message *query)
{
    const struct exec_shard *es = &decisions->exec->shards[query->id.shard];
    const struct participants_coordinators *coordinators = decisions->coordinators;
    const struct decision *decision = find_decision(decisions, query->id);
    if (!exec_leads(es) || (!shard_may_execute(es->shard) && !NODE_MUTANT(txn_report_before_ready)))
        return;
    if (es->leadership.term < query->id.term &&
        !decisions_is_history_lost(decisions, query->id, es->id))
        return;
    if (decision != NULL && decision->state != DECISION_PROPOSED &&
        !is_withheld(decisions, decision))
        send_commit(decisions, decision, node, query->shard);
    /* The planted bug spares the participant in the first shard, whose abort would prevent the
     * commit. */
    bool ignores_attempt = NODE_MUTANT(txn_running_is_aborted) && query->shard != query->id.shard;
    if (decision != NULL ||
        (coordinators->is_running(coordinators->ctx, query->id) && !ignores_attempt) ||
        !decisions_is_leader_current(decisions, query->id, es->id))
        return;
    (void)txn_wire_send(
        decisions->wire, node,
        &(struct txn_message){
            .kind = TXN_OUTCOME, .id = query->id, .shard = query->shard, .flags = TXN_PRESUMED});
}

/* ---- the rows ---- */

void decisions_propose(struct decisions *decisions, struct txn_id id, struct bytes positions)
{
    struct exec_shard *es = &decisions->exec->shards[id.shard];
    ASSERT(find_decision(decisions, id) == NULL && positions.size > 0);
    open_entry_add_txn_row(es, ROW_PUT, ROW_KIND_DECISION, id, positions);
    struct decision *decision = add_decision(decisions, id);
    if (!NODE_MUTANT(txn_report_before_commit))
        return;
    set_positions(decision, positions, es->cache->open_index);
    report(decisions, decision);
}

void decisions_apply_put(struct decisions *decisions, struct txn_id id, struct bytes positions,
                         uint64_t index)
{
    struct exec *exec = decisions->exec;
    struct decision *decision = find_decision(decisions, id);
    decision = decision != NULL ? decision : add_decision(decisions, id);
    set_positions(decision, positions, index);
    set_state(decisions, decision, DECISION_REPORTED);
    if (id.shard == 0)
        decision->rollout = catalog_owner_track_rollout(exec->catalog_owner, exec->now.boot_us);
    if (exec_leads(&exec->shards[id.shard]))
        report(decisions, decision);
}

void decisions_apply_delete(struct decisions *decisions, struct txn_id id)
{
    struct decision *decision = find_decision(decisions, id);
    if (decision != NULL)
        free_decision(decisions, decision);
}

void decisions_note_finish(struct decisions *decisions, const struct txn_message *finished)
{
    struct decision *decision = find_decision(decisions, finished->id);
    if (decision == NULL || decision->state != DECISION_REPORTED ||
        !exec_leads(&decisions->exec->shards[finished->id.shard]))
        return;
    struct buf *unfinished = &decision->unfinished;
    struct txn_position position;
    for (struct bytes rest = buf_bytes(unfinished); txn_position_next(&rest, &position);) {
        if (position.shard != finished->shard)
            continue;
        txn_dependency_append(&decision->finishes,
                              (struct txn_dependency){finished->shard, finished->run});
        unfinished->size -= TXN_POSITION_SIZE;
        memmove(unfinished->data + unfinished->size - rest.size, rest.data, rest.size);
        break;
    }
    if (unfinished->size == 0)
        set_state(decisions, decision, DECISION_DELETABLE);
}

static void delete_rows(struct decisions *decisions, struct exec_shard *es)
{
    const struct list *deletable = &decisions->deletable[es->id];
    const struct decision *oldest = CONTAINER_OF(deletable->next, struct decision, deletable_link);
    if (!leader_may_change_shard(es) || (oldest->due_us > es->exec->now.boot_us &&
                                         !(es->cache->is_open && cache_has_changes(es->cache))))
        return;
    while (!list_is_empty(deletable)) {
        struct decision *decision = CONTAINER_OF(deletable->next, struct decision, deletable_link);
        open_entry_begin(es);
        dependencies_propose(decisions->dependencies, es, buf_bytes(&decision->finishes), false);
        open_entry_add_txn_row(es, ROW_DELETE, ROW_KIND_DECISION, decision->id, bytes_of(NULL, 0));
        set_state(decisions, decision, DECISION_DELETED);
        open_entry_close_if_full(es);
    }
}

static void report_withheld(struct decisions *decisions)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &decisions->withheld) {
        struct decision *decision = CONTAINER_OF(at, struct decision, withheld_link);
        if (decision->state != DECISION_REPORTED || !exec_leads(&decisions->exec->shards[0]))
            list_remove(&decision->withheld_link);
        else if (!is_withheld(decisions, decision))
            report(decisions, decision);
    }
}

void decisions_continue(struct decisions *decisions)
{
    report_withheld(decisions);
    for (uint32_t id = 0; decisions->deletable_count > 0 && id < decisions->exec->shard_count;
         id++) {
        if (!list_is_empty(&decisions->deletable[id]))
            delete_rows(decisions, &decisions->exec->shards[id]);
    }
}

/* ---- another leader ---- */

void decisions_forget_leadership(struct decisions *decisions, uint32_t shard)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &decisions->all) {
        struct decision *decision = CONTAINER_OF(at, struct decision, link);
        if (decision->id.shard != shard)
            continue;
        if (decision->state == DECISION_PROPOSED)
            free_decision(decisions, decision);
        else
            set_state(decisions, decision, DECISION_REPORTED);
    }
}

void decisions_clear(struct decisions *decisions, uint32_t shard)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &decisions->all) {
        struct decision *decision = CONTAINER_OF(at, struct decision, link);
        if (decision->id.shard == shard)
            free_decision(decisions, decision);
    }
}
