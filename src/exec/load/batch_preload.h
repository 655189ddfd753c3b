/* A batch preload brings the keys of a request with very many keys into memory, a slice in each
 * turn.
 *
 * Finding a cold key, starting its load and freeing it take microseconds, so 200,000 keys would
 * block the loop. The request holds no shard meanwhile. It joins each load, so the loaded objects
 * stay in memory. Other keys may leave memory in the meantime, so a pass that has loaded a key is
 * followed by another one. No pass sees all keys at one moment. The request must therefore run on a
 * fiber afterwards, where it can wait for a key that is still cold.
 *
 * The preload also ends when the loader has no room. Whenever the task then meets a cold key, it
 * loads the next keys, too, so that it does not wait for each of them. */
#pragma once

#include "exec/load/load.h"

/* Requests with more keys need a batch preload. */
enum { BATCH_PRELOAD_KEYS_MIN = 2 * LOAD_SLICE_KEYS };

/* An argument of a short command counts as a key. */
bool batch_preload_is_needed(const struct queued *commands, int count);

/* Creates request->wait.batch_preload, without commands. It exists until the request ends. */
void batch_preload_begin(struct exec_shard *es, struct request *request);
/* Borrows the arguments. To be called before the first batch_preload_continue. */
void batch_preload_add(struct request *request, const struct queued *command, int database);
void batch_preload_free(struct request *request); /* legal without a batch preload */
/* Frees the batch preload if it was begun in another shard, which was split since. */
void batch_preload_free_unless_in(const struct exec_shard *es, struct request *request);

/* Examines the next slice of keys. Returns true if the request waits, and false if the batch
 * preload has ended. REQUIRES: the request was admitted, or batch_preload_may_continue. */
MUST_USE bool batch_preload_continue(struct request *request);

/* For the task of the request: joins the loads of the heads of some keys that the batch preload has
 * not reached. REQUIRES: the task holds the shard. */
void batch_preload_read_ahead(struct request *request);

/* Returns whether the batch preload of a ready request can continue without a new admission.
 * Admitting the request for each slice would examine all of its keys each time. */
bool batch_preload_may_continue(const struct request *request);

/* Returns whether a queued request stays with its loads, because it only waits for another task.
 * Otherwise frequent tasks could make it lose its objects in each pass. */
bool batch_preload_keeps_objects(const struct request *request);

/* ---- one key of a command that has not begun ---- */

/* A command with RUN_PARTS loads the parts of its string itself. */
bool batch_preload_needs_values(const struct queued *command);

/* Returns whether the key is cold and can be loaded now. Sets the arguments for loader_load_key. */
bool batch_preload_needs_key(struct exec_shard *es, struct keyspace *keyspace, struct bytes key,
                             bool needs_value, uint64_t *order, struct object **object);
