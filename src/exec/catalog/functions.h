/* The functions that FCALL executes. Each node keeps the libraries of the cluster's catalog entries
 * (data/keyspace/catalog.h) with an index of their functions. It loads a library when one of its
 * functions is called first.
 *
 * A request that holds shard 0 uses the newest catalog entries, which may not be applied yet. So a
 * transaction can load a library and call its functions. The reply of FCALL then waits for the
 * entry with the library (L1). Other requests use the applied libraries, because their
 * entries may be committed although that of the library is lost. */
#pragma once

#include "commands/lua/library.h"
#include "exec/catalog/owner.h"

struct functions;
struct library;

struct function {
    struct hash_node by_name;
    struct list link; /* in the list of the library */
    struct library *library;
    struct bytes name;
    uint32_t flags; /* SCRIPT_NO_WRITES etc. */
};

/* Borrows all arguments, and sets the handler for CATALOG_LIBRARY. */
struct functions *functions_new(struct catalog_owner *owner, const struct catalog *catalog,
                                struct script_engine *engine);
/* To be called before the script engine is freed. */
void functions_free(struct functions *functions);

/* Returns NULL if there is no such function. The result is valid until a catalog entry changes, or
 * until the next call. */
const struct function *functions_find_newest(struct functions *functions, struct bytes name);
const struct function *functions_find_applied(struct functions *functions, struct bytes name);

/* Return the library of the function, and its name. Valid until a catalog entry changes. */
struct script_library *function_library(const struct function *function);
struct bytes function_library_name(const struct function *function);
