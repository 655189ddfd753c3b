/* DEBUG FAULT kind [HELPER] plants a fault in a command. Tests use it to check the report of a
 * crash, and that a request costs at most one node. With HELPER, the fault happens on a helper
 * thread if the node has one shard. */
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include "commands/core/call.h"
#include "exec/commands/debug.h"

/* Reads a page of an empty file. */
static void read_mapped_page(int protection)
{
    int fd = memfd_create("debug-fault", MFD_CLOEXEC);
    const volatile char *page = mmap(NULL, 1, protection, MAP_SHARED, fd, 0);
    ASSERT(page != MAP_FAILED);
    (void)page[0];
}

static void read_forbidden_page(void)
{
    read_mapped_page(PROT_NONE);
}

static void read_past_end_of_file(void)
{
    read_mapped_page(PROT_READ);
}

static void fail_assertion(void)
{
    UNREACHABLE();
}

static void overflow_stack(void)
{
    volatile char frame[256] = {1};
    if (frame[0] != 0)
        overflow_stack();
    frame[0] = 0; /* Otherwise the compiler would replace the call by a jump. */
}

static void hang(void)
{
    for (;;)
        (void)pause();
}

static const struct {
    const char *name;
    void (*function)(void); /* NULL: the fault is only the signal */
    int signal;
} faults[] = {
    {"assert", fail_assertion, 0},
    {"bus", read_past_end_of_file, 0},
    {"fpe", NULL, SIGFPE},
    {"hang", hang, 0},
    {"ill", NULL, SIGILL},
    {"kill", NULL, SIGKILL}, /* like the kernel when the machine has no memory left */
    {"segv", read_forbidden_page, 0},
    {"stack", overflow_stack, 0},
};

void debug_fault(struct call *c)
{
    size_t at = 0;
    while (at < COUNT_OF(faults) && !call_is_word(c, 2, faults[at].name))
        at++;
    if (at == COUNT_OF(faults) || (c->argc == 4 && !call_is_word(c, 3, "helper"))) {
        call_error_syntax(c);
        return;
    }
    if (c->argc == 4 && !call_expect_work(c, UINT64_MAX))
        return;
    if (faults[at].function != NULL)
        faults[at].function();
    else
        (void)raise(faults[at].signal);
    UNREACHABLE();
}
