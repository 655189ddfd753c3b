#include "events.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/util/mutants.h"
#include "base/util/steps.h"
#include "router/forward/mutants.h"

int node_mutant_planted, forward_mutant_planted;

void tell(const char *format, ...)
{
    char text[256];
    va_list args;
    va_start(args, format);
    int size = vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    ASSERT(size > 0 && (size_t)size < sizeof(text));
    for (char *at = text; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    (void)fputs(text, stdout);
}

/* The nodes are compiled with these hooks for other tests. */
void durable_step_begins(enum durable_step step)
{
    (void)step;
}

void durable_step_ends(enum durable_step step)
{
    (void)step;
}

#define NAME(name) #name,
static const char *const node_mutants[] = {"none", NODE_MUTANTS_LIST(NAME)};
static const char *const forward_mutants[] = {"none", FORWARD_MUTANTS_LIST(NAME)};

static int find_name(const char *const *names, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(names[i], name) == 0)
            return (int)i;
    }
    return 0;
}

bool trace_plant(const char *name)
{
    node_mutant_planted = find_name(node_mutants, COUNT_OF(node_mutants), name);
    forward_mutant_planted = find_name(forward_mutants, COUNT_OF(forward_mutants), name);
    return node_mutant_planted + forward_mutant_planted > 0;
}
