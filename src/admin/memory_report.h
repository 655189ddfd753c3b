/* The memory of the server: the section "memory" of INFO, and the figures for the command MEMORY.
 */
#pragma once

#include "base/buf.h"
#include "base/turn_time.h"
#include "os/memory.h"

struct server;

/* All sizes are in bytes. */
struct memory_figures {
    struct memory_allocator allocator; /* all zero if jemalloc is not linked */
    uint64_t resident;                 /* resident memory of the process */
    uint64_t used;                     /* allocated by the program */
    uint64_t peak;                     /* largest `used` that was measured so far */
    uint64_t startup;                  /* `used` in the first turn, but not more than now */
    uint64_t dataset;                  /* keys and values in memory */
};

struct memory_figures info_measure_memory(struct server *server);

/* Returns the share of the dataset in the memory that was allocated since the start. */
double info_dataset_percent(const struct memory_figures *figures);

/* Records the time and the used memory when the server starts. To be called in the first turn. */
void info_record_start(struct server *server, struct turn_time now);

/* Appends the section. It is an info_fn, whose ctx is the struct server. */
void info_memory_append_section(struct buf *out, void *ctx);
