/* WATCH with several shards (exec_has_transactions). Each key is watched at its leader: on this
 * node in session->watches, and on other nodes in the proxy of the client. All these sets have the
 * same name, under which a transaction finds them (exec/request/watched_keys.h).
 *
 * This file keeps what the origin node needs for that: the keys on other nodes, and the epoch in
 * which each shard has received them. Only the leader of that epoch has seen all changes of its
 * keys. */
#pragma once

#include "server/session/session.h"

struct origin;
struct watch_table;

/* The watches of one client. All zero is valid. */
struct watches {
    struct buf shards;    /* struct watched_shard: each shard with a watched key */
    bool has_other_nodes; /* Its address identifies session->remote_watches in their table. */
};

/* Executes WATCH for a client of this node. Returns false if other leaders must receive the
 * command, too: watches_next_shard then names them. `table` has the keys on other nodes of all
 * clients, and nothing notifies it. */
MUST_USE bool watches_add(struct watches *watches, struct session *session,
                          struct watch_table *table, const struct bytes *keys, int count);

/* Adds a key to session->remote_watches. Without exec_has_transactions, EXEC needs no such list,
 * and it only makes the key count for the memory of the client. */
void watches_add_remote_key(struct watches *watches, struct session *session,
                            struct watch_table *table, struct bytes key);

/* Executes WATCH for a proxy: watches the keys of its shard. */
void watches_add_for_origin(struct session *proxy, const struct bytes *keys, int count);

/* Finds a shard to which the present WATCH must still be sent. */
bool watches_next_shard(const struct watches *watches, uint32_t *shard);

/* Records the answer of a shard to WATCH. epoch 0: the command has failed. */
void watches_note_answer(struct watches *watches, struct session *session, uint32_t shard,
                         uint64_t epoch);

/* Returns the epoch in which another node has received watches of the shard; 0: none has. */
uint64_t watches_find_epoch(const struct watches *watches, uint32_t shard);

/* Returns whether the proxy for this shard has all watches, so that EXEC needs no list. */
bool watches_are_only_at(const struct watches *watches, const struct session *session,
                         uint32_t shard);

/* Replaces request->watches of the client's EXEC by a list that any node can examine. */
void watches_attach_list(struct watches *watches, struct session *session);

/* Records that the proxy for this shard has executed EXEC, which has ended its watches. */
void watches_note_exec(struct watches *watches, uint32_t shard);

/* Ends the watches on other nodes. */
void watches_end(struct watches *watches, struct session *session, struct origin *origin);
