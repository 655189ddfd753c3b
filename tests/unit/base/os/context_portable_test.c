/* The fiber tests with ucontext(3), which all processors other than x86-64 use. This file includes
 * context.c and the tests with CONTEXT_PORTABLE set. */
#define CONTEXT_PORTABLE 1

#include "base/os/context.c"

#include "base/os/fiber.c"

#include "fiber_test.c"
