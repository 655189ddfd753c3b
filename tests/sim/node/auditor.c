#include "auditor.h"

#include "cluster.h"
#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "base/codec/txn_rows.h"
#include "exec/participant/participant.h"
#include "exec/participant/step.h"
#include "exec/state/state.h"
#include "node/internal.h"

struct audited_row {
    struct txn_id id;
    uint32_t shard; /* The row is a D row if this is id.shard, and otherwise a P row. */
    uint64_t index, put_us, deleted_us;
    uint64_t participant_indexes[CLUSTER_SHARDS_MAX]; /* of a D row; 0: the shard has no P row */
};

void auditor_fini(struct auditor *auditor)
{
    buf_free(&auditor->rows);
}

static size_t count_rows(const struct auditor *auditor)
{
    return auditor->rows.size / sizeof(struct audited_row);
}

static struct audited_row *row_at(const struct auditor *auditor, size_t at)
{
    return (struct audited_row *)(void *)auditor->rows.data + at;
}

static struct audited_row *find_row(const struct auditor *auditor, struct txn_id id, uint32_t shard)
{
    for (size_t i = count_rows(auditor); i-- > 0;) {
        if (txn_id_equal(row_at(auditor, i)->id, id) && row_at(auditor, i)->shard == shard)
            return row_at(auditor, i);
    }
    return NULL;
}

static void report(struct cluster *cluster, struct txn_id id, uint32_t shard, const char *what)
{
    cluster_violation(cluster, "L13: transaction %u.%llu.%llu, shard %u: %s", id.shard,
                      (unsigned long long)id.term, (unsigned long long)id.number, shard, what);
}

void auditor_note_entry(struct auditor *auditor, struct cluster *cluster, uint32_t shard,
                        const struct entry *entry)
{
    struct bytes rows = entry_rows(entry);
    struct row row;
    struct txn_position position;
    while (rows_next(&rows, &row) == ROWS_OK) {
        struct audited_row noted = {
            .shard = shard, .index = entry->index, .put_us = entry_stamp_us(entry)};
        bool is_decision = txn_row_key_decode(row.key, ROW_KIND_DECISION, &noted.id);
        if (!is_decision && !txn_row_key_decode(row.key, ROW_KIND_PREPARED, &noted.id))
            continue;
        cluster_trace(cluster, "shard %u, entry %llu: %c%c %u.%llu.%llu", shard,
                      (unsigned long long)entry->index, row.op == ROW_DELETE ? '-' : '+',
                      row.key.data[0], noted.id.shard, (unsigned long long)noted.id.term,
                      (unsigned long long)noted.id.number);
        struct audited_row *earlier = find_row(auditor, noted.id, shard);
        if (is_decision != (shard == noted.id.shard) || (row.op != ROW_DELETE && earlier != NULL))
            report(cluster, noted.id, shard, "a row is in the wrong shard, or is written twice");
        if (earlier != NULL && earlier->deleted_us == 0)
            earlier->deleted_us = noted.put_us;
        while (is_decision && txn_position_next(&row.value, &position))
            noted.participant_indexes[position.shard % CLUSTER_SHARDS_MAX] = position.index;
        if (row.op != ROW_DELETE)
            buf_append(&auditor->rows, bytes_of(&noted, sizeof(noted)));
    }
}

static void check_part(const struct auditor *auditor, struct cluster *cluster,
                       const struct audited_row *decision, uint32_t shard)
{
    const struct audited_row *participant = find_row(auditor, decision->id, shard);
    if ((participant == NULL ? 0 : participant->index) != decision->participant_indexes[shard])
        report(cluster, decision->id, shard, "the D row does not name the entry with the P row");
    if (participant != NULL &&
        (participant->put_us >= decision->put_us || decision->put_us >= participant->deleted_us ||
         participant->deleted_us >= decision->deleted_us))
        report(cluster, decision->id, shard, "the times of the entries do not increase (L15)");
}

void auditor_check(const struct auditor *auditor, struct cluster *cluster)
{
    for (size_t i = 0; i < count_rows(auditor); i++) {
        const struct audited_row *row = row_at(auditor, i);
        for (uint32_t shard = 0; row->shard == row->id.shard && shard < cluster->shards; shard++) {
            if (shard != row->shard)
                check_part(auditor, cluster, row, shard);
        }
    }
}

/* ---- the participants in memory ---- */

struct lock_wait {
    struct txn_id waiter, holder;
    uint32_t shard;
};

/* The participants of an attempt that has ended keep their locks until the abort arrives. */
static bool is_running(const struct cluster *cluster, struct txn_id id)
{
    for (int i = 0; i < cluster->node_count; i++) {
        if (!cluster->nodes[i].is_running)
            continue;
        const struct participants *participants = cluster->nodes[i].world.node->exec->participants;
        if (participants->coordinators.is_running(participants->coordinators.ctx, id))
            return true;
    }
    return false;
}

static void append_waits_of(const struct participant *waiter, struct buf *waits)
{
    const struct list *all = &waiter->participants->all;
    for (const struct list *at = all->next; at != all; at = at->next) {
        const struct participant *holder = CONTAINER_OF(at, struct participant, link);
        const struct lock_wait wait = {waiter->id, holder->id, shard_of_participant(waiter)->id};
        if (shard_of_participant(holder) == shard_of_participant(waiter) &&
            locks_is_delayed_by(&waiter->locks.owner, &holder->locks.owner))
            buf_append(waits, bytes_of(&wait, sizeof(wait)));
    }
}

static void append_waits(const struct cluster *cluster, const struct node *node, struct buf *waits)
{
    const struct list *all = &node->exec->participants->all;
    for (const struct list *at = all->next; at != all; at = at->next) {
        const struct participant *participant = CONTAINER_OF(at, struct participant, link);
        if (participant->locks.waiting != NULL && is_running(cluster, participant->id))
            append_waits_of(participant, waits);
    }
}

static bool is_waiter(const struct lock_wait *waits, size_t count, struct txn_id id)
{
    for (size_t i = 0; i < count; i++) {
        if (txn_id_equal(waits[i].waiter, id))
            return true;
    }
    return false;
}

/* Removes each wait for a transaction that does not wait. Only a cycle leaves any waits. */
void auditor_check_waits(struct cluster *cluster)
{
    struct buf all = {0};
    for (int i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].is_running)
            append_waits(cluster, cluster->nodes[i].world.node, &all);
    }
    struct lock_wait *waits = (void *)all.data;
    size_t count = all.size / sizeof(*waits);
    for (size_t i = 0; i < count;) {
        if (is_waiter(waits, count, waits[i].holder)) {
            i++;
            continue;
        }
        waits[i] = waits[--count];
        i = 0;
    }
    if (count > 0)
        report(cluster, waits[0].waiter, waits[0].shard, "its wait for a lock is a deadlock");
    buf_free(&all);
}

bool auditor_finds_idle_participant(const struct node *node, uint32_t shard, uint64_t us)
{
    const struct list *all = &node->exec->participants->all;
    for (const struct list *at = all->next; at != all; at = at->next) {
        const struct participant *participant = CONTAINER_OF(at, struct participant, link);
        if (shard_of_participant(participant)->id == shard && participant->id.shard != shard &&
            participant->state == PARTICIPANT_ACTIVE && !step_is_open(participant->step) &&
            participant->active_us + us <= node->exec->now.boot_us)
            return true;
    }
    return false;
}

bool auditor_finds_whole_participant(const struct cluster *cluster, uint32_t shard)
{
    int leader = cluster_leader(cluster, shard);
    if (leader < 0)
        return false;
    const struct list *all = &cluster->nodes[leader].world.node->exec->participants->all;
    for (const struct list *at = all->next; at != all; at = at->next) {
        const struct participant *participant = CONTAINER_OF(at, struct participant, link);
        if (shard_of_participant(participant)->shard == cluster_shard_at(cluster, leader, shard) &&
            participant->held.is_whole && is_running(cluster, participant->id))
            return true;
    }
    return false;
}

uint64_t auditor_count_locks(const struct node *node, uint32_t shard)
{
    return locks_count(node->exec->shards[shard].locks.table);
}

static bool has_unfinished_object(const struct exec_shard *es)
{
    return es->unfinished.claimed.count > 0 || exec_is_lent(es) || es->cache->unfinished.count > 0;
}

bool auditor_finds_no_transaction(const struct cluster *cluster)
{
    for (int i = 0; i < cluster->node_count; i++) {
        const struct cluster_node *node = &cluster->nodes[i];
        /* A removed node keeps its last rows. */
        bool is_member = cluster_shard_count_at(cluster, i) == cluster->shards;
        for (uint32_t id = 0; id < (cluster->moves.are_drawn ? 1 : cluster->shards); id++)
            is_member &= cluster_is_member(cluster, id, i);
        for (uint32_t id = 0; is_member && id < cluster->shards; id++) {
            const struct exec *exec = node->world.node->exec;
            struct participants_counts counts = participants_count(exec->participants);
            if (counts.participants + counts.decisions + counts.locks > 0 ||
                !locks_are_idle(exec->shards[id].locks.table) ||
                has_unfinished_object(&exec->shards[id]))
                return false;
        }
    }
    return true;
}
