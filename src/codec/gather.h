/* Merges the replies of several shards to a command for the whole database, such as KEYS. Each
 * shard has executed the command for its own keys. */
#pragma once

#include "codec/resp_reply.h"

/* All zero is valid and empty. */
struct gather {
    uint8_t kind;         /* first byte of the replies; 0: none was added yet */
    int64_t sum;          /* numbers are added up (DBSIZE) */
    struct buf elements;  /* arrays are appended to each other (KEYS) */
    size_t element_count; /* number of elements in `elements` */
    struct buf last;      /* the last reply of any other kind */
};

/* Adds the reply of a shard. Returns true if the result is complete without the replies of further
 * shards: after an error, and after the key of RANDOMKEY. */
bool gather_add(struct gather *gather, struct bytes reply);

/* Writes the merged reply, and frees the struct. */
void gather_finish(struct gather *gather, struct reply *reply);
