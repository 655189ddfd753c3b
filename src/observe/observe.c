#include "observe/observe.h"

#include "base/mem.h"
#include "observe/commands.h"
#include "observe/internal.h"

struct observe *observe_new(struct command_table *table)
{
    struct observe *observe = mem_zero(sizeof(*observe));
    command_table_add(table, observe_commands, observe);
    return observe;
}

void observe_free(struct observe *observe)
{
    if (observe == NULL)
        return;
    mem_free(observe);
}

void observe_open(struct observe *observe, const struct observe_options *options)
{
    observe->cluster = *options->cluster;
    observe->metrics = options->metrics;
}

void observe_update(struct observe *observe)
{
    ASSERT(observe->metrics != NULL);
}
