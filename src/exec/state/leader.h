/* Which node leads a shard, as far as this node knows, and whether this node may act as its leader:
 * for changes, and for reads (L9). state.h has exec_leads, which returns whether this node
 * leads. */
#pragma once

#include "exec/state/request.h"

struct exec_shard;
struct read_round;

/* Returns how many followers count for min-replicas-to-write, in the shard with the fewest of them
 * among those that this node leads; -1: it leads none. With too few, writes get
 * EXEC_NO_REPLICAS. */
int leader_count_good_replicas(const struct exec *exec);
#define EXEC_NO_REPLICAS "NOREPLICAS Not enough good replicas to write."

/* To be called once if the server forwards requests to other nodes (server/request/forwarding.h).
 * From then on, exec returns each request for a shard that this node does not lead at once, with
 * the reason EXEC_REDIRECT_LEADER, even if no leader is known. Otherwise such a request waits for
 * the election. */
void leader_enable_forwarding(struct exec *exec);

uint32_t exec_shard_count(const struct exec *exec);

/* Returns whether this node leads the shard. */
bool leader_is_here(const struct exec *exec, uint32_t shard);

/* Returns whether requests for the shard currently wait for an election. */
bool leader_is_awaited_for(const struct exec *exec, uint32_t shard);

/* Returns how often this node has lost the leadership of a shard. */
uint64_t leader_count_losses(const struct exec *exec);

/* Returns whether this node is the only member of the cluster. */
bool leader_is_single_node(const struct exec *exec);

/* Returns whether this node may change shard 0 now (leader_may_change_shard). */
bool leader_may_change_catalog(const struct exec *exec);

uint32_t exec_find_shard_of_key(const struct exec *exec, struct bytes key);

/* Sets the address "host:port" of the other node that leads the shard. "" if no leader is known, or
 * if this node leads. Copies the text. */
void leader_set_address(struct exec *exec, uint32_t shard, const char *address);

/* Sends the commit index of the shard to the other nodes now, if this node leads it. Otherwise they
 * receive the index with the next heartbeat. */
void leader_announce_commit(struct exec *exec, uint32_t shard);

/* ---- for exec/ ---- */

enum { EXEC_ADDRESS_SIZE = 288 };

/* All times are in microseconds since boot. */
struct leadership {
    uint64_t term;      /* term in which this node leads the shard; 0: this node does not lead it */
    bool is_loss_noted; /* The leadership is lost, but `term` is still the old one. */
    /* "host:port" of the other node that leads the shard; "": unknown */
    char leader[EXEC_ADDRESS_SIZE];
    uint64_t leaderless_since_us; /* when the leader was lost; 0: a leader is known */
    uint64_t lost_at_us;          /* when this node last lost the leadership */
    bool is_lease_checked;        /* has_lease is valid for this turn. */
    bool has_lease;               /* The lease allows reads without a heartbeat round (L9). */
    uint64_t round_seen;          /* the heartbeat round that leader_may_confirm_reads saw last */
};

/* The two steps of a change of the leadership. After leader_note_loss, new requests for
 * the shard are sent to the next leader. leader_set_term is called when the changes of the old
 * term are dropped; term 0: this node does not lead the shard. */
void leader_note_loss(struct exec_shard *es);
void leader_set_term(struct exec_shard *es, uint64_t term);

/* Returns whether commands and background jobs may change the shard now. This node must lead the
 * shard and serve requests, and no task may have locked the shard. */
bool leader_may_change_shard(const struct exec_shard *es);
/* The same for the task that has locked the shard. */
bool leader_may_propose(const struct exec_shard *es);

/* L9: returns whether a lease, or a heartbeat round that began after the request arrived, has
 * confirmed that this node leads the shard. Replies that wait for no log entry need this. Starts a
 * round if the request has none. request->wait keeps its number, so no second round is started. */
bool leader_confirm_read(struct exec_shard *es, struct request *request);
/* The same without a request. The round begins after the first call. */
bool leader_confirm(struct exec_shard *es, struct read_round *round);

/* The same for a request that reads several shards, in the order of their ids. A shard that an
 * earlier attempt has confirmed needs no second round. */
bool leader_confirm_read_of_next_shard(struct exec_shard *es, struct request *request);

/* Returns whether the leader has a lease, or a heartbeat round has ended since the last call. */
bool leader_may_confirm_reads(struct exec_shard *es);

/* To be called when a turn begins, because the lease is checked once per turn. */
void leader_forget_lease(struct exec_shard *es);

/* Returns whether requests should wait because no leader is known. Either an election is probably
 * active, or this node is the only member and will soon lead. */
bool leader_is_awaited(const struct exec_shard *es);

/* Returns a redirect to the leader of the shard for this slot. With slot -1, uses the first slot of
 * the shard. */
struct exec_redirect leader_get_redirect(const struct exec_shard *es, int slot);

/* Returns the redirect of a request that uses all shards, if this node does not lead the shard
 * `es`. A server that forwards requests sends it to the leader of each shard. */
struct exec_redirect leader_get_redirect_to_all(const struct exec_shard *es,
                                                const struct request *request);

/* Returns whether the caller can send the request to the leaders of other shards. */
bool leader_can_forward(const struct exec *exec, const struct request *request);

/* Returns whether this node leads no shard. O(shards). */
bool leader_of_no_shard(const struct exec *exec);

/* Returns whether this node leads the shard with fewer followers than min-replicas-to-write. */
bool leader_lacks_replicas(const struct exec_shard *es);
