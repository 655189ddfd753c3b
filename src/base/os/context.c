#include "base/os/context.h"

#include <stdint.h>

#include "base/util/assert.h"

#if defined(__x86_64__) && !defined(CONTEXT_PORTABLE)

/* context_switch_stacks pushes the registers that a called function must preserve, switches to the
 * other stack, and pops the registers saved there. On a new stack, its return instruction jumps to
 * context_begin, with main in r12 and its argument in r13. */
__asm__(".text\n"
        ".type context_switch_stacks, @function\n"
        "context_switch_stacks:\n"
        "    pushq %rbp\n"
        "    pushq %rbx\n"
        "    pushq %r12\n"
        "    pushq %r13\n"
        "    pushq %r14\n"
        "    pushq %r15\n"
        "    movq %rsp, (%rdi)\n"
        "    movq %rsi, %rsp\n"
        "    popq %r15\n"
        "    popq %r14\n"
        "    popq %r13\n"
        "    popq %r12\n"
        "    popq %rbx\n"
        "    popq %rbp\n"
        "    ret\n"
        ".size context_switch_stacks, . - context_switch_stacks\n"
        ".type context_begin, @function\n"
        "context_begin:\n"
        "    movq %r13, %rdi\n"
        "    callq *%r12\n"
        "    ud2\n"
        ".size context_begin, . - context_begin\n");

void context_switch_stacks(void **from, void *to);
void context_begin(void);

void context_make(struct context *context, void *stack, size_t stack_size,
                  void (*main)(void *argument), void *argument)
{
    ASSERT(stack != NULL && main != NULL);
    enum {
        R15,
        R14,
        R13,
        R12,
        RBX,
        RBP,
        RETURN,
        WORDS = 9
    }; /* in the order in which the registers are popped */
    uintptr_t *top = (uintptr_t *)((uint8_t *)stack + stack_size) - WORDS;
    /* The ABI requires this alignment at a call. */
    ASSERT((uintptr_t)(top + RETURN + 1) % 16 == 0);
    top[R15] = top[R14] = top[RBX] = top[RBP] = 0;
    top[R13] = (uintptr_t)argument;
    top[R12] = (uintptr_t)main;
    top[RETURN] = (uintptr_t)context_begin;
    top[RETURN + 1] = 0;
    context->top = top;
}

void context_switch(struct context *from, struct context *to)
{
    ASSERT(from != to && to->top != NULL);
    context_switch_stacks(&from->top, to->top);
}

#else

/* Calls main(argument) on the new stack. makecontext passes only int arguments, so each address is
 * passed in two halves. */
static void call_main(unsigned int main_high, unsigned int main_low, unsigned int argument_high,
                      unsigned int argument_low)
{
    void (*main)(void *) = (void (*)(void *))(uintptr_t)((uint64_t)main_high << 32 | main_low);
    main((void *)(uintptr_t)((uint64_t)argument_high << 32 | argument_low)); // NOLINT
    UNREACHABLE();
}

void context_make(struct context *context, void *stack, size_t stack_size,
                  void (*main)(void *argument), void *argument)
{
    ASSERT(stack != NULL && main != NULL);
    int result = getcontext(&context->saved);
    ASSERT(result == 0);
    context->saved.uc_stack.ss_sp = stack;
    context->saved.uc_stack.ss_size = stack_size;
    context->saved.uc_link = NULL;
    uint64_t to = (uint64_t)(uintptr_t)main, with = (uint64_t)(uintptr_t)argument;
    makecontext(&context->saved, (void (*)(void))call_main, 4, (unsigned int)(to >> 32),
                (unsigned int)to, (unsigned int)(with >> 32), (unsigned int)with);
}

void context_switch(struct context *from, struct context *to)
{
    ASSERT(from != to);
    (void)swapcontext(&from->saved, &to->saved);
}

#endif
