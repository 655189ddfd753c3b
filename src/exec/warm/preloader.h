/* Loads the keys of a list of uses (router/forward/read_sample.h) in the background, and gives
 * their objects the recency and frequency of the list. It works on one list at a time, and begins
 * with its most valuable keys.
 *
 * The loads are those of exec/load/load.h, so no list can break L7. The head of a key is loaded
 * first, because only the head shows whether the value fits into memory. */
#pragma once

#include "exec/state/state.h"

struct preloader;

struct preloader *preloader_new(struct exec *exec);
void preloader_free(struct preloader *preloader); /* NULL is legal */

/* Returns whether the last list is complete, and the objects of the shard may be changed now. */
bool preloader_accepts(const struct preloader *preloader, const struct exec_shard *es);
bool preloader_is_idle(const struct preloader *preloader);

enum preload_mode {
    PRELOAD_INTO_FREE_MEMORY,
    /* If the memory is full, a few keys replace objects that are less valuable. */
    PRELOAD_REPLACING,
};

/* Copies a list; an invalid end is ignored (L11). Returns false if more of its keys should replace
 * other objects than one list may. O(keys). REQUIRES: preloader_accepts. */
bool preloader_begin(struct preloader *preloader, struct exec_shard *es, struct bytes uses,
                     enum preload_mode mode);

/* Starts further loads, unless clients wait for many. Returns the number of keys whose loads have
 * ended. To be called in each turn. */
uint32_t preloader_continue(struct preloader *preloader);
