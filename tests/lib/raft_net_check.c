#include "raft_net_check.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

PRINTF_LIKE(4, 5)
static void require(struct raft_net *net, uint32_t n, bool holds, const char *format, ...)
{
    if (holds)
        return;
    va_list args;
    va_start(args, format);
    fprintf(stderr, "# at %llu us, node %u: ", (unsigned long long)net->now_us, n + 1);
    vfprintf(stderr, format, args);
    fputc('\n', stderr);
    va_end(args);
    abort();
}

void raft_net_check_begin(struct raft_net *net)
{
    memset(net->leader_of_term, 0, sizeof(net->leader_of_term));
    memset(net->writer_count, 0, sizeof(net->writer_count));
    net->committed_last = 0;
    net->losses = RAFT_NET_NO_LOSSES;
    net->committed[0] = (struct raft_net_entry){0};
}

/* Checks the Log Matching property. If two logs have an entry with the same index and term, the
 * entries are equal and the entries before them have the same term. */
void raft_net_check_entry(struct raft_net *net, uint32_t n, raft_index index)
{
    struct raft_net_node *node = &net->nodes[n];
    const struct raft_net_entry *entry = &node->log[index];
    if (net->losses != RAFT_NET_NO_LOSSES)
        require(net, n, net->parents[entry->value] == raft_net_value_at(node, index - 1),
                "entry %llu follows another history", (unsigned long long)index);
    if (net->losses == RAFT_NET_OLD_COPIES)
        return;
    uint32_t previous =
        index - 1 == node->base.index ? (uint32_t)node->base.term : node->log[index - 1].term;
    for (uint32_t i = 0; i < net->writer_count[index]; i++) {
        const struct raft_net_writer *writer = &net->writers[index][i];
        if (writer->term != entry->term)
            continue;
        require(net, n, writer->value == entry->value && writer->previous_term == previous,
                "entry %llu of term %u differs between two logs", (unsigned long long)index,
                entry->term);
        return;
    }
    if (net->writer_count[index] < RAFT_NET_WRITERS_MAX)
        net->writers[index][net->writer_count[index]++] =
            (struct raft_net_writer){entry->term, entry->value, previous};
}

static bool disk_holds(const struct raft_net_node *node, raft_index index, uint32_t term)
{
    if (node->promises_lost || index <= node->disk_base.index)
        return true; /* the disk had the entry when the node acknowledged it */
    return index <= node->disk_last && node->disk[index].term == term;
}

/* A committed entry must be on the disks of a quorum of the newest configuration. */
static void check_quorum_holds(struct raft_net *net, uint32_t n, raft_index index)
{
    const struct raft_net_node *node = &net->nodes[n];
    const struct raft_members *members = &raft_membership(node->raft)->members;
    uint32_t voters = 0, holders = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        if (!members->at[i].is_voter)
            continue;
        uint32_t at = raft_net_position(net, members->at[i].id);
        voters++;
        holders +=
            at == RAFT_NET_NODES_MAX || disk_holds(&net->nodes[at], index, node->log[index].term);
    }
    require(net, n, holders * 2 > voters, "commits %llu with %u of %u durable copies",
            (unsigned long long)index, holders, voters);
}

static void check_committed_entry(struct raft_net *net, uint32_t n, raft_index index)
{
    const struct raft_net_entry *entry = &net->nodes[n].log[index];
    if (index > net->committed_last) {
        require(net, n, index == net->committed_last + 1, "commits %llu after %llu",
                (unsigned long long)index, (unsigned long long)net->committed_last);
        net->committed[index] = *entry;
        net->committed_in[index] = raft_term_now(net->nodes[n].raft);
        net->committed_last = index;
        return;
    }
    require(net, n, net->committed[index].value == entry->value,
            "commit of %llu changed: term %u, was %u", (unsigned long long)index, entry->term,
            net->committed[index].term);
}

/* Thesis 3.4, Leader Completeness: a committed entry is in the logs of the leaders of all later
 * terms. */
static void check_new_leader(struct raft_net *net, uint32_t n)
{
    struct raft_net_node *node = &net->nodes[n];
    raft_term term = raft_term_now(node->raft);
    ASSERT(term < RAFT_NET_TERMS_MAX);
    raft_node *leader = &net->leader_of_term[term];
    require(net, n, *leader == 0 || *leader == node->id, "second leader of term %llu, besides %llu",
            (unsigned long long)term, (unsigned long long)*leader);
    *leader = node->id;
    for (raft_index i = node->base.index + 1; i <= net->committed_last; i++) {
        bool is_older =
            net->committed_in[i] < term; /* a leader of an older term need not have the entry */
        bool is_held = i <= node->last && net->committed[i].value == node->log[i].value;
        require(net, n, is_held || !is_older, "leads term %llu without committed entry %llu",
                (unsigned long long)term, (unsigned long long)i);
    }
}

/* Returns whether the history up to the entry `value` contains the entry `earlier`. */
static bool follows(const struct raft_net *net, uint32_t value, uint32_t earlier)
{
    while (value > earlier)
        value = net->parents[value];
    return value == earlier;
}

static uint32_t committed_value(const struct raft_net_node *node)
{
    return raft_net_value_at(node, raft_commit_index(node->raft));
}

/* Power cuts lose no term, so a term still has one leader. A leader commits the entries of its term
 * only, so other commits may precede the last cut. */
static void check_history_after_cuts(struct raft_net *net, uint32_t n)
{
    struct raft_net_node *node = &net->nodes[n];
    uint32_t value = committed_value(node);
    raft_index commit = raft_commit_index(node->raft);
    if (raft_role(node->raft) == RAFT_LEADER && commit > node->commit_seen &&
        raft_term_at(node->raft, commit) == raft_term_now(node->raft) && value > net->cut_value) {
        require(net, n,
                follows(net, value, net->kept_value) || follows(net, net->kept_value, value),
                "commits %llu without what was committed since the last power cut",
                (unsigned long long)commit);
        net->kept_value = value > net->kept_value ? value : net->kept_value;
    }
    uint32_t at = raft_net_position(net, raft_leader(node->raft));
    if (at == RAFT_NET_NODES_MAX || !raft_is_verified(node->raft))
        return;
    const struct raft_net_node *leader = &net->nodes[at];
    if (leader->raft != NULL && raft_role(leader->raft) == RAFT_LEADER &&
        raft_term_now(leader->raft) == raft_term_now(node->raft))
        require(net, n, follows(net, raft_net_value_at(leader, leader->last), value),
                "counts as verified, but its leader lacks entry %llu", (unsigned long long)commit);
}

void raft_net_check_commit(struct raft_net *net, uint32_t n, const struct raft_ready *ready)
{
    struct raft_net_node *node = &net->nodes[n];
    require(net, n, !ready->has_diverged || net->losses != RAFT_NET_NO_LOSSES,
            "has diverged, although nothing was lost");
    if (net->losses != RAFT_NET_NO_LOSSES) {
        if (net->losses == RAFT_NET_POWER_CUTS)
            check_history_after_cuts(net, n);
        node->commit_seen = ready->commit;
        return;
    }
    if (ready->role == RAFT_LEADER && node->role_term != ready->term)
        check_new_leader(net, n);
    if (ready->role == RAFT_LEADER)
        node->role_term = ready->term;
    raft_index from = node->commit_seen > node->base.index ? node->commit_seen : node->base.index;
    for (raft_index i = from + 1; i <= ready->commit; i++)
        check_committed_entry(net, n, i);
    if (ready->role == RAFT_LEADER && ready->commit > from)
        check_quorum_holds(net, n, ready->commit);
    if (ready->commit > node->commit_seen)
        node->commit_seen = ready->commit;
}

static void check_append_answer(struct raft_net *net, uint32_t n,
                                const struct raft_message *message)
{
    const struct raft_net_node *node = &net->nodes[n];
    raft_index index = message->append_answer.index;
    if (!message->append_answer.is_accepted || message->term != raft_term_now(node->raft))
        return;
    require(net, n, disk_holds(node, index, node->log[index].term),
            "acknowledges %llu before it is stored", (unsigned long long)index);
    require(net, n, node->disk_hard.term >= message->term, "acknowledges in a term not stored");
}

void raft_net_check_message(struct raft_net *net, uint32_t n, const struct raft_message *message)
{
    const struct raft_net_node *node = &net->nodes[n];
    require(net, n, !node->promises_lost, "speaks (kind %d) though its promises are lost",
            (int)message->kind);
    require(net, n, message->from == node->id && message->to != node->id, "sends under a name");
    const struct raft_hard_state *disk = &node->disk_hard;
    if (message->kind == RAFT_VOTE_ANSWER && message->vote_answer.is_granted)
        require(net, n,
                disk->term > message->term ||
                    (disk->term == message->term && disk->vote == message->to),
                "votes before the vote is stored");
    if (message->kind == RAFT_VOTE)
        require(net, n, disk->term == message->term && disk->vote == node->id,
                "asks for votes before its own is stored");
    if (message->kind == RAFT_APPEND_ANSWER)
        check_append_answer(net, n, message);
}

void raft_net_check_read(struct raft_net *net, uint32_t n, raft_index must_see)
{
    raft_index commit = raft_commit_index(net->nodes[n].raft);
    require(net, n, commit >= must_see || net->losses != RAFT_NET_NO_LOSSES,
            "stale read: sees %llu of %llu", (unsigned long long)commit,
            (unsigned long long)must_see);
}

/* While a leader has a valid lease, no other node may have committed entries that the leader has
 * not. */
static void check_leases(struct raft_net *net)
{
    for (uint32_t n = 0; n < net->node_count; n++) {
        const struct raft *raft = net->nodes[n].raft;
        if (raft == NULL || !raft_is_ready_leader(raft) ||
            !raft_has_lease(raft, raft_net_clock(net, n)))
            continue;
        net->lease_checks++;
        require(net, n, raft_commit_index(raft) >= net->committed_last,
                "holds a lease in term %llu while %llu is committed elsewhere",
                (unsigned long long)raft_term_now(raft), (unsigned long long)net->committed_last);
    }
}

void raft_net_check(struct raft_net *net, uint32_t n)
{
    const struct raft_net_node *node = &net->nodes[n];
    if (node->raft != NULL) {
        raft_check(node->raft);
        require(net, n, raft_last_index(node->raft) == node->last,
                "core and caller disagree about the log's end");
        require(net, n,
                node->last <= node->base.index ||
                    raft_term_at(node->raft, node->last) == node->log[node->last].term,
                "core and caller disagree about the last term");
    }
    if (net->losses == RAFT_NET_NO_LOSSES)
        check_leases(net);
}

/* ---- an election is always possible ---- */

/* What a node knows after a restart. */
struct stored_state {
    raft_index last;
    raft_term last_term;
    uint32_t config, config_before; /* positions in net->configs; 0: none */
};

static struct stored_state read_stored_state(const struct raft_net_node *node)
{
    struct stored_state state = {node->disk_last, node->disk_base.term, node->disk_base.config, 0};
    for (raft_index index = node->disk_base.index + 1; index <= node->disk_last; index++) {
        state.last_term = node->disk[index].term;
        if (node->disk[index].config != 0) {
            state.config_before = state.config;
            state.config = node->disk[index].config;
        }
    }
    return state;
}

static bool is_voter_of(const struct raft_net *net, uint32_t config, raft_node id)
{
    for (uint32_t i = 0; config != 0 && i < net->configs[config].count; i++)
        if (net->configs[config].at[i].id == id)
            return net->configs[config].at[i].is_voter;
    return false;
}

/* Returns whether the nodes in `nodes` (one bit for each position) are a quorum. */
static bool is_quorum(const struct raft_net *net, uint32_t config, uint32_t nodes)
{
    uint32_t voters = 0, present = 0;
    for (uint32_t i = 0; i < net->configs[config].count; i++) {
        const struct raft_member *member = &net->configs[config].at[i];
        voters += member->is_voter;
        present += member->is_voter && (nodes >> raft_net_position(net, member->id) & 1) != 0;
    }
    return present * 2 > voters;
}

static bool can_win(const struct raft_net *net, const struct stored_state *states, uint32_t n,
                    uint32_t nodes)
{
    const struct stored_state *own = &states[n];
    for (uint32_t m = 0; m < net->node_count; m++)
        if (states[m].last_term > own->last_term ||
            (states[m].last_term == own->last_term && states[m].last > own->last))
            nodes &= ~(1U << m);
    return (is_voter_of(net, own->config, net->nodes[n].id) ||
            is_voter_of(net, own->config_before, net->nodes[n].id)) &&
           is_quorum(net, own->config, nodes);
}

/* Returns whether the nodes are a quorum of each of their configurations, but none can win. */
static bool are_stuck(const struct raft_net *net, const struct stored_state *states, uint32_t nodes)
{
    bool has_config = false;
    for (uint32_t n = 0; n < net->node_count; n++) {
        if ((nodes >> n & 1) == 0 || states[n].config == 0)
            continue;
        if (!is_quorum(net, states[n].config, nodes) || can_win(net, states, n, nodes))
            return false;
        has_config = true;
    }
    return has_config;
}

void raft_net_check_elections(struct raft_net *net)
{
    struct stored_state states[RAFT_NET_NODES_MAX];
    for (uint32_t n = 0; n < net->node_count; n++) {
        if (net->nodes[n].promises_lost || net->nodes[n].rows_lost)
            return;
        states[n] = read_stored_state(&net->nodes[n]);
    }
    for (uint32_t n = 0; n < net->node_count; n++)
        require(net, n, !are_stuck(net, states, ((1U << net->node_count) - 1) & ~(1U << n)),
                "the others could not elect a leader without this node");
}
