/* Records all requests and replies of the clients of a simulated cluster, separately for each thing
 * (thing.h), and checks that they are linearizable. For each operation there must be a moment
 * between its call and its return at which it took effect, and in the order of these moments every
 * reply must be what the model returns. An operation with an unknown outcome may have taken effect
 * at any time after its call, or never. Refused operations and reads without a reply are not
 * checked.
 *
 * A caller may send several operations before it has received a reply. They must take effect in the
 * order in which the caller has sent them, except for those that it had to repeat. linearize.h has
 * the search. */
#pragma once

#include "thing.h"

struct history_op {
    struct act act;
    struct outcome *outcome; /* NULL: unknown */
    uint64_t called;         /* calls and returns are numbered over the whole history */
    uint64_t returned;       /* UINT64_MAX: never */
    int caller;
    bool is_repeated; /* The caller has sent the operation again, with the same token. */
};

struct history_thing {
    struct thing thing;
    struct history_op *ops;
    size_t count, capacity;
    int acts; /* number of operations so far */
};

struct history {
    struct history_thing *things;
    size_t count, capacity;
    uint64_t moment;
    uint64_t known, refused;
    /* Operations with unknown outcome: after a lost connection; after -INDETERMINATE. */
    uint64_t unknown, indeterminate;
    uint64_t repeated;  /* requests that were sent again with the same token */
    uint64_t undecided; /* things whose search was aborted because it took too long */
    bool has_evictions; /* any key may be deleted between two operations */
    bool has_only_queues;
};

void history_fini(struct history *history);

size_t history_new_thing(struct history *history, struct prng *prng); /* returns its position */

/* Records a call. Returns the number of the operation within the thing. */
size_t history_call(struct history *history, size_t thing, int caller, const struct act *act);
void history_return(struct history *history, size_t thing, size_t op,
                    const struct outcome *outcome);
void history_repeat(struct history *history, size_t thing, size_t op);
/* The operation had no effect. */
void history_refuse(struct history *history, size_t thing, size_t op);

/* Returns the position of a thing whose history is not linearizable, or SIZE_MAX if there is
 * none. */
size_t history_check(struct history *history);

void history_describe(const struct history_thing *thing, size_t op, struct buf *out);
