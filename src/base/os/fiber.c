#include "base/os/fiber.h"

#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/os/context.h"
#include "base/util/assert.h"
#include "base/util/mem.h"

#if defined(__SANITIZE_ADDRESS__)
#define FIBER_ASAN 1
#elif defined(__SANITIZE_THREAD__)
#define FIBER_TSAN 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define FIBER_ASAN 1
#elif __has_feature(thread_sanitizer)
#define FIBER_TSAN 1
#endif
#endif

#ifdef FIBER_ASAN
#include <sanitizer/asan_interface.h>
#include <sanitizer/common_interface_defs.h>
#include <sanitizer/lsan_interface.h>
#endif
#ifdef FIBER_TSAN
#include <sanitizer/tsan_interface.h>
#endif

/* Each transaction over several shards has a fiber while it waits, so many are used at once. */
enum { POOL_MAX = 256 };

struct fiber {
    struct context inside;
    struct context outside;
    struct fiber_pool *pool;
    struct fiber *next; /* next element in the list of idle fibers */
    void *stack;        /* lowest address of the stack, where the guard page is */
    void (*main)(void *argument);
    void *argument;
    bool has_returned;
    void *fake_outside; /* for the address sanitizer, as are the next three fields */
    void *fake_inside;
    const void *outside_bottom;
    size_t outside_size;
    void *thread_inside; /* for the thread sanitizer, as is the next field */
    void *thread_outside;
};

struct fiber_pool {
    size_t stack_size;
    struct fiber *idle;
    int idle_count;
    int count; /* number of all fibers, including idle ones */
};

/* inform_sanitizer_before_switch and inform_sanitizer_after_switch inform the address sanitizer
 * that the thread changes its stack. Without the sanitizer they do nothing. */
static void inform_sanitizer_before_switch(void **save, const void *bottom, size_t size)
{
#ifdef FIBER_ASAN
    __sanitizer_start_switch_fiber(save, bottom, size);
#else
    (void)save;
    (void)bottom;
    (void)size;
#endif
}

static void inform_sanitizer_after_switch(void *saved, const void **bottom, size_t *size)
{
#ifdef FIBER_ASAN
    __sanitizer_finish_switch_fiber(saved, bottom, size);
#else
    (void)saved;
    (void)bottom;
    (void)size;
#endif
}

/* The thread sanitizer treats each execution of a fiber as a thread of its own, which can continue
 * on any real thread. A switch orders the accesses before it and after it. The sanitizer keeps a
 * call stack for each of its threads, so no function may return between the call that reports the
 * switch and the switch itself. */
static void switch_into_fiber(struct fiber *fiber)
{
#ifdef FIBER_TSAN
    if (fiber->thread_inside == NULL)
        fiber->thread_inside = __tsan_create_fiber(0);
    fiber->thread_outside = __tsan_get_current_fiber();
    __tsan_switch_to_fiber(fiber->thread_inside, 0);
#endif
    context_switch(&fiber->outside, &fiber->inside);
}

static void switch_out_of_fiber(struct fiber *fiber)
{
#ifdef FIBER_TSAN
    __tsan_switch_to_fiber(fiber->thread_outside, 0);
#endif
    context_switch(&fiber->inside, &fiber->outside);
}

static void end_sanitizer_thread(struct fiber *fiber)
{
#ifdef FIBER_TSAN
    if (fiber->thread_inside != NULL)
        __tsan_destroy_fiber(fiber->thread_inside);
#endif
    fiber->thread_inside = NULL;
}

static size_t guard_size(void)
{
    long size = sysconf(_SC_PAGESIZE);
    ASSERT(size > 0);
    return (size_t)size;
}

/* Tells the address sanitizer that the memory of the stack may be used again. run_fiber never
 * returns, so the sanitizer would otherwise report errors when a later mapping uses the same
 * addresses. */
static void unpoison_stack(const struct fiber *fiber)
{
#ifdef FIBER_ASAN
    __asan_unpoison_memory_region(fiber->stack, fiber->pool->stack_size + guard_size());
#else
    (void)fiber;
#endif
}

static void fiber_free(struct fiber *fiber)
{
    unpoison_stack(fiber);
    (void)munmap(fiber->stack, fiber->pool->stack_size + guard_size());
    mem_free(fiber);
}

struct fiber_pool *fiber_pool_new(size_t stack_size)
{
    ASSERT(stack_size > 0 && stack_size % guard_size() == 0);
    struct fiber_pool *pool = mem_zero(sizeof(*pool));
    pool->stack_size = stack_size;
    return pool;
}

void fiber_pool_free(struct fiber_pool *pool)
{
    if (pool == NULL)
        return;
    ASSERT(pool->count == pool->idle_count);
    while (pool->idle != NULL) {
        struct fiber *fiber = pool->idle;
        pool->idle = fiber->next;
        fiber_free(fiber);
    }
    mem_free(pool);
}

/* Runs the main function of a fiber on the fiber's own stack. */
static void run_fiber(void *argument)
{
    struct fiber *fiber = argument;
    ASSERT(!fiber->has_returned);
    inform_sanitizer_after_switch(NULL, &fiber->outside_bottom, &fiber->outside_size);
    fiber->main(fiber->argument);
    fiber->has_returned = true;
    inform_sanitizer_before_switch(NULL, fiber->outside_bottom, fiber->outside_size);
    switch_out_of_fiber(fiber);
    UNREACHABLE();
}

/* Allocates a fiber and its stack. Access to the lowest page of the stack is forbidden, so that a
 * stack overflow ends the process instead of overwriting other memory. */
static struct fiber *allocate_fiber(struct fiber_pool *pool)
{
    struct fiber *fiber = mem_zero(sizeof(*fiber));
    fiber->pool = pool;
    fiber->stack = mmap(NULL, pool->stack_size + guard_size(), PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    ASSERT(fiber->stack != MAP_FAILED);
    int result = mprotect(fiber->stack, guard_size(), PROT_NONE);
    ASSERT(result == 0);
    pool->count++;
    return fiber;
}

static uint8_t *stack_bottom(const struct fiber *fiber)
{
    return (uint8_t *)fiber->stack + guard_size();
}

struct fiber *fiber_new(struct fiber_pool *pool, void (*main)(void *argument), void *argument)
{
    struct fiber *fiber = pool->idle;
    ASSERT(main != NULL && (fiber == NULL) == (pool->idle_count == 0));
    if (fiber != NULL) {
        pool->idle = fiber->next;
        pool->idle_count--;
    } else {
        fiber = allocate_fiber(pool);
    }
    fiber->main = main;
    fiber->argument = argument;
    ASSERT(fiber->pool == pool);
    fiber->has_returned = false;
    fiber->fake_inside = NULL;
    context_make(&fiber->inside, stack_bottom(fiber), fiber->pool->stack_size, run_fiber, fiber);
    return fiber;
}

/* Keeps the fiber and its stack for reuse, because mapping a new stack costs two system calls and
 * page faults. Frees them if there are enough idle fibers. */
static void keep_or_free_fiber(struct fiber *fiber)
{
    struct fiber_pool *pool = fiber->pool;
    ASSERT(fiber->has_returned);
    ASSERT(pool->idle_count <= POOL_MAX && pool->idle_count < pool->count);
    if (pool->idle_count == POOL_MAX) {
        pool->count--;
        fiber_free(fiber);
        return;
    }
    fiber->next = pool->idle;
    pool->idle = fiber;
    pool->idle_count++;
}

void fiber_abandon(struct fiber *fiber)
{
    ASSERT(!fiber->has_returned && fiber->pool->count > fiber->pool->idle_count);
    fiber->pool->count--;
    end_sanitizer_thread(fiber);
#ifdef FIBER_ASAN
    /* The functions on this stack never free their memory. The stack is kept, so that the leak
     * sanitizer finds their pointers and reports only other leaks. */
    __lsan_register_root_region(stack_bottom(fiber), fiber->pool->stack_size);
    mem_free(fiber);
#else
    fiber_free(fiber);
#endif
}

bool fiber_resume(struct fiber *fiber)
{
    ASSERT(!fiber->has_returned);
    inform_sanitizer_before_switch(&fiber->fake_outside, stack_bottom(fiber),
                                   fiber->pool->stack_size);
    switch_into_fiber(fiber);
    inform_sanitizer_after_switch(fiber->fake_outside, NULL, NULL);
    if (!fiber->has_returned)
        return true;
    end_sanitizer_thread(fiber);
    keep_or_free_fiber(fiber);
    return false;
}

void fiber_yield(struct fiber *fiber)
{
    ASSERT(!fiber->has_returned);
    inform_sanitizer_before_switch(&fiber->fake_inside, fiber->outside_bottom, fiber->outside_size);
    switch_out_of_fiber(fiber);
    inform_sanitizer_after_switch(fiber->fake_inside, &fiber->outside_bottom, &fiber->outside_size);
}
