/* A follower requests the keys that its leader has in memory, slice by slice, and passes them to
 * the preloader. The first pass lists all keys, and later ones only those that were used since the
 * pass before. base/net/PEER.md has the messages.
 *
 * The follower has all state, and requests a slice only when it has loaded the last one. So a slow
 * follower needs no queue, and one that joins late needs no special case. */
#pragma once

#include "exec/warm/preloader.h"
#include "raft/rpc/rpc.h"

struct leader_uses;

/* Registers RPC_KEY_USES. Borrows all arguments. */
struct leader_uses *leader_uses_new(struct exec *exec, struct rpc *rpc,
                                    struct preloader *preloader);
void leader_uses_free(struct leader_uses *uses); /* NULL is legal */

/* To be called in each turn. Returns true if it has passed on the last slice of a pass. */
bool leader_uses_continue(struct leader_uses *uses);
