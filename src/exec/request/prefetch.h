/* Fetches the keys of requests that will run soon, into the processor's cache or from the disk. */
#pragma once

#include "exec/state/request.h"

/* Tell the processor to fetch a key that will be used soon. prefetch_table hashes the key,
 * stores the result in *hashed, and fetches its place in the hash table. prefetch_object is
 * called later and fetches the object, or what the load of a cold key needs. `hashed` borrows the
 * key. */
void prefetch_table(const struct exec *exec, int database, struct bytes key,
                    struct exec_hashed_key *hashed);
const struct object *prefetch_object(struct exec *exec, int database,
                                     const struct exec_hashed_key *hashed);

/* Fetches the memory to which several objects point. It takes results of prefetch_object that
 * are not NULL. REQUIRES: no request has run since these calls. */
void prefetch_values(const struct object *const *objects, size_t count);

/* Starts to load the first key of a command that follows a waiting request in a pipeline, if the
 * key is cold and this node leads its shard. So the reads of a pipeline overlap. The command is not
 * checked or executed. REQUIRES: the arity fits, and `hashed` has the key. */
void prefetch_from_disk(struct exec *exec, int database, const struct queued *command,
                        const struct exec_hashed_key *hashed);

/* The tables of several shards together do not fit into the processor's cache. So with several
 * shards, prefetch_table only fetches what this function needs to fetch the place of the
 * key. */
void prefetch_place(const struct exec *exec, int database, const struct exec_hashed_key *hashed);

/* Returns the shard of a key for which prefetch_table was called. */
uint32_t prefetch_shard_of_key(const struct exec *exec, const struct exec_hashed_key *hashed);
