/* What clients may do with a shard that imports the commands of an upstream
 * (base/codec/upstream.h). The position catalog entry of the shard decides this, so the rules
 * change together with its data. */
#pragma once

#include "base/codec/upstream.h"
#include "data/keyspace/catalog.h"
#include "exec/state/state.h"

#define EXEC_READ_ONLY "READONLY You can't write against a read only replica."
#define EXEC_BECAME_REPLICA                                                                        \
    "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
#define EXEC_POSITION_CHANGED "another node has changed the position of the shard"

/* Returns whether only the upstream changes keys. They neither expire nor are evicted then. */
static inline bool following_is_on(const struct exec_shard *es)
{
    return catalog_upstream_mode(es->catalog) != UPSTREAM_OFF;
}

/* Returns whether a full sync is copying values, whose pieces need a value without pages. */
bool following_is_full_sync(const struct exec_shard *es);

/* Returns the error for a request that is about to use the shard, or NULL if it may run. */
const char *following_find_error(const struct exec_shard *es, const struct request *request);

/* Like following_loading_error, for requests that admission has not seen yet. A FLUSHALL over
 * shards has its reply before its participants are finished. So a request for a locked shard must
 * wait for the lock, and is refused only if the shard is still incomplete then. */
const char *following_early_loading_error(const struct exec *exec);

/* Returns whether this is the command UPSTREAM_JOINT_REQUEST. */
static inline bool following_is_joint_batch(const struct command *command)
{
    return command_is_upstream_batch(command) && strcmp(command->name, UPSTREAM_JOINT_REQUEST) == 0;
}

/* Returns whether the request is a batch without items after REPLICAOF NO ONE. */
bool following_is_end_of_import(const struct exec *exec, const struct request *request);

/* Returns the position, including changes that are not applied. */
struct upstream_position following_newest_position(const struct exec_shard *es);

/* Returns whether `next` names the version of the newest position, and no older target. */
bool following_may_replace_position(const struct exec_shard *es,
                                    const struct upstream_position *next);

/* Writes the position into the open entry, with a new version and the log time. */
void following_put_position(struct exec_shard *es, struct upstream_position *position);
/* The two steps of following_put_position. */
void following_encode_new_position(const struct exec_shard *es, struct upstream_position *position,
                                   struct buf *out);
void following_put_encoded_position(struct exec_shard *es, struct bytes data);

/* To be called after FLUSHALL has emptied the shard, whose entry is open. */
void following_forget_abandoned_import(struct exec_shard *es);
