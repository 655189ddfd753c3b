/* Searches an order of concurrent operations that explains all their results. Each operation with a
 * result takes effect at one moment between its call and its return. An operation without a result
 * may take effect at any time after its call, or never.
 *
 * The search is that of Wing and Gong (1993) with the cache of Lowe (2017): each combination of
 * completed operations and state is searched only once. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct linearize_op {
    uint64_t called, returned; /* returned is UINT64_MAX if the result is unknown */
    size_t after;              /* the operation that must take effect before; SIZE_MAX: none */
    int choices;               /* number of ways in which it can take effect; 0: it is left out */
};

struct linearize_problem {
    const struct linearize_op *ops;
    size_t count;
    size_t state_size; /* The first state is all zero. Equal states must have equal bytes. */
    uint64_t steps_max;
    size_t unknown_max; /* At most so many operations without a result take effect. */
    /* Applies an operation to the state. Returns false if that contradicts its result. */
    bool (*step)(void *ctx, size_t op, int choice, void *state);
    void *ctx;
};

enum linearize_verdict { LINEARIZE_FOUND, LINEARIZE_IMPOSSIBLE, LINEARIZE_UNDECIDED };

/* Unless an order is found, *stuck is the operation whose return no order could pass. */
enum linearize_verdict linearize(const struct linearize_problem *problem, size_t *stuck);
