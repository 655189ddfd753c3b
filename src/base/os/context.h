/* Switching between call stacks.
 *
 * A context holds the processor state of a stack that is not running. ucontext(3) makes a system
 * call for the signal mask at each switch, which costs more than a small command. On x86-64 this
 * module therefore saves only the registers that a called function must preserve. All contexts of a
 * thread share the signal mask and the floating-point modes. */
#pragma once

#include <stddef.h>

#if defined(__x86_64__) && !defined(CONTEXT_PORTABLE)
struct context {
    void *top; /* stack pointer; the saved registers are on the stack */
};
#else
#include <ucontext.h>
struct context {
    ucontext_t saved;
};
#endif

/* Prepares a context on a new stack. The first switch to the context calls main(argument), which
 * must not return. */
void context_make(struct context *context, void *stack, size_t stack_size,
                  void (*main)(void *argument), void *argument);

/* Saves the running context in `from` and continues `to`. Returns when another switch continues
 * `from`. */
void context_switch(struct context *from, struct context *to);
