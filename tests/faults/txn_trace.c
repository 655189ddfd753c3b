/* Records the transactions over several shards in a simulated cluster. Each event is a line of
 * JSON. tla/trace converts the lines to behaviours, which the TLA+ model Transactions must allow.
 *
 *   txn_trace SEED [MUTANT]   SEED: as in sim_node --transactions, but never a storm
 *                             MUTANT: a planted bug of base/util/mutants.h
 *
 * Fields: x: id of the attempt, s: shard, t: term, i: log index
 *
 *   {"e":"send","x","s","kind","status","flags","t","i"}
 *                                 a node sends a message (exec/txn/message.h)
 *   {"e":"decide","x","s","i"}    the coordinator has put its decision into this entry
 *   {"e":"entry","s","t","i"}     the first node has applied this entry; its rows follow:
 *   {"e":"row","x","s","row"}     "prepare", "commit", "abort", or "forget" for a deleted D row
 *
 * The linker redirects calls between two source files to the functions __wrap_* in this file
 * (TXN_TRACE_CALLS in tests.mk). So the code of the server needs no hooks for this test. */
#include <stdio.h>

#include "../sim/node/cluster.h"
#include "base/util/number.h"
#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "exec/participant/participants.h"
#include "exec/state/state.h"
#include "node/internal.h"
#include "raft/group/internal.h"
#include "trace/events.h"

static struct {
    const struct node *node; /* whose turn runs */
    bool is_closing;         /* node_close runs */
    uint64_t applied[CLUSTER_SHARDS_MAX];
} trace;

static void begin_event(const char *name, struct txn_id id, uint32_t shard)
{
    tell("{'e':'%s','x':'%u.%llu.%llu','s':%u", name, id.shard, U(id.term), U(id.number), shard);
}

/* An F row precedes the deletion of a P row whose changes are committed. */
static void tell_rows(uint32_t shard, struct bytes rows)
{
    struct row row;
    struct txn_id id;
    for (bool commits = false; rows_next(&rows, &row) == ROWS_OK;
         commits = row.key.data[0] == ROW_KIND_FINISH) {
        const char *name = NULL;
        if (txn_row_key_decode(row.key, ROW_KIND_PREPARED, &id))
            name = row.op != ROW_DELETE ? "prepare" : commits ? "commit" : "abort";
        else if (txn_row_key_decode(row.key, ROW_KIND_DECISION, &id) && row.op == ROW_DELETE)
            name = "forget";
        if (name == NULL)
            continue;
        begin_event("row", id, shard);
        tell(",'row':'%s'}\n", name);
    }
}

static void tell_new_entries(void)
{
    for (uint32_t id = 0; trace.node != NULL && id < trace.node->replicas.shard_count; id++) {
        struct shard *shard = node_shard(trace.node, id);
        while (trace.applied[id] < shard_applied_index(shard)) {
            const struct entry *entry = entry_log_at(&shard->log, ++trace.applied[id]);
            tell("{'e':'entry','s':%u,'t':%llu,'i':%llu}\n", id, U(entry->term), U(entry->index));
            if (entry->kind == ENTRY_ROWS)
                tell_rows(id, entry_rows(entry));
        }
    }
}

REPLACED(enum node_state, node_turn, struct node *node, struct net_events events)
{
    trace.node = node;
    tell_new_entries();
    enum node_state state = __real_node_turn(node, events);
    tell_new_entries();
    trace.node = NULL;
    return state;
}

REPLACED(void, node_close, struct node *node)
{
    trace.is_closing = true;
    __real_node_close(node);
    trace.is_closing = false;
}

REPLACED(bool, txn_wire_send, struct txn_wire *wire, uint64_t node, const struct txn_message *m)
{
    tell_new_entries();
    begin_event("send", m->id, m->shard);
    tell(",'kind':%d,'status':%d,'flags':%u,'t':%llu,'i':%llu}\n", (int)m->kind, (int)m->status,
         m->flags, U(m->term), U(m->index));
    return __real_txn_wire_send(wire, node, m);
}

REPLACED(enum participants_commit_verdict, participants_commit, struct participants *participants,
         const struct participants_decision *decision)
{
    tell_new_entries();
    enum participants_commit_verdict verdict = __real_participants_commit(participants, decision);
    /* node_close lets runs end outside a turn. Their entries are never proposed. */
    if (verdict != PARTICIPANTS_COMMITTED || trace.is_closing)
        return verdict;
    ASSERT(trace.node != NULL); /* Otherwise the trace would lack a decision that counts. */
    begin_event("decide", decision->id, decision->id.shard);
    tell(",'i':%llu}\n", U(trace.node->exec->shards[decision->id.shard].cache->open_index));
    return verdict;
}

int main(int argc, char **argv)
{
    uint64_t seed;
    if (argc < 2 || argc > 3 || !number_parse_u64(bytes_of_string(argv[1]), &seed) ||
        (argc == 3 && !trace_plant(argv[2]))) {
        fprintf(stderr, "usage: txn_trace SEED [MUTANT]\n");
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    cluster_run(seed, false, (struct cluster_kind){.mode = MODE_TRANSACTIONS});
    return 0;
}
