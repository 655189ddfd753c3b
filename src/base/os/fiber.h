/* A fiber is a function with its own call stack. Tasks that may be suspended in the middle use
 * fibers, for instance a transaction that has to load a cold key. All fibers of a pool belong to
 * one thread. A fiber runs only inside fiber_resume. It returns control by calling fiber_yield or
 * by returning from its main function. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct fiber;
struct fiber_pool; /* Allocates fibers, and keeps some stacks for reuse. */

enum { FIBER_STACK_SIZE = 256 * 1024 };

/* Creates a pool of fibers with this stack size, which must be a multiple of the page size. Only
 * the pages of a stack that were used need memory. */
struct fiber_pool *fiber_pool_new(size_t stack_size);
void fiber_pool_free(struct fiber_pool *pool); /* All fibers must have ended. NULL is legal. */

/* Frees a suspended fiber that will not be resumed. Memory that its functions have allocated is
 * leaked. */
void fiber_abandon(struct fiber *fiber);

/* Creates a suspended fiber. The first fiber_resume calls main(argument). */
struct fiber *fiber_new(struct fiber_pool *pool, void (*main)(void *argument), void *argument);

/* Runs the fiber until it calls fiber_yield. Returns false if its main function has returned; the
 * fiber is then freed. */
bool fiber_resume(struct fiber *fiber);

void fiber_yield(struct fiber *fiber); /* Suspends the calling fiber. */
