/* The functions that FCALL executes. Each node keeps the libraries of the cluster's records
 * (keyspace/records.h) with an index of their functions. It loads a library when one of its
 * functions is called first.
 *
 * On the leader of the first shard, the functions follow the newest records, which may not be
 * applied yet. So a transaction can load a library and call its functions. The reply of FCALL then
 * waits for the entry with the library (L1). */
#pragma once

#include "exec/state/state.h"
#include "script/library.h"

struct functions;
struct library;

struct function {
    struct hash_node by_name;
    struct list link; /* in the list of the library */
    struct library *library;
    struct bytes name;
    uint32_t flags; /* SCRIPT_NO_WRITES etc. */
};

struct functions *functions_new(void);
/* To be called before the script engine is freed. */
void functions_free(struct functions *functions);

/* Returns NULL if there is no such function. The result is valid until a record changes. */
const struct function *exec_find_function(struct exec *exec, struct bytes name);

/* Returns the library of the function. Valid until a record changes. */
struct script_library *exec_library_of(const struct function *function);

/* Writes a message of redis.log to the log of the server. level: 0 to 3. */
void exec_log_for_script(const struct exec *exec, int level, struct bytes text);
