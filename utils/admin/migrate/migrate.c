#include "migrate.h"

#include "compare.h"
#include "follow.h"
#include "switch.h"

static const struct step {
    const char *name;
    bool (*run)(struct migration *migration);
    const char *own_option; /* No other step accepts it. */
} steps[] = {
    {"follow", follow_run, "--watch"}, {"status", follow_print_status, NULL},
    {"compare", compare_run, NULL},    {"switch", switch_run, "--no-compare"},
    {"abort", switch_abort, NULL},
};

static enum tool_exit run_step(struct tool *tool, const struct step *step)
{
    struct migration migration;
    bool is_done = migration_init(&migration, tool) && step->run(&migration);
    struct failure failure = migration.failure;
    migration_fini(&migration);
    if (is_done)
        return TOOL_OK;
    ASSERT(failure.code != TOOL_OK);
    return failure.text[0] == 0 ? failure.code : tool_fail(tool, failure.code, "%s", failure.text);
}

static enum tool_exit run(struct tool *tool)
{
    const struct step *chosen = NULL;
    for (const struct step *step = steps; step < steps + COUNT_OF(steps); step++) {
        if (strcmp(tool->operand, step->name) == 0)
            chosen = step;
        else if (step->own_option != NULL && tool_option(tool, step->own_option) != NULL)
            return tool_fail(tool, TOOL_UNABLE, "%s belongs to the step %s", step->own_option,
                             step->name);
    }
    if (chosen == NULL)
        return tool_fail(tool, TOOL_UNABLE,
                         "STEP must be follow, status, compare, switch or abort");
    return run_step(tool, chosen);
}

static const struct tool_option options[] = {
    {"--from", "URL", "the source: redis[s]://[[USER:]PASSWORD@]HOST[:PORT]", true},
    {"--to", "URL", "the target; of a cluster of Quoin, any node", true},
    {"--sentinel", "URL,...", "Sentinels; the HOST of --from is then their master's name", false},
    {"--watch", NULL, "follow: show the lag and mend the link until the switch", false},
    {"--no-compare", NULL, "switch: do not compare the data first", false},
    {"--force", NULL, "accept the risk that a refusal has named", false},
    {0},
};

const struct tool_command migrate_command = {
    .name = "migrate",
    .summary = "move from Redis or Valkey to Quoin, or back, while clients write",
    .description =
        "Moves from Redis or Valkey to Quoin, or back, while clients write. Each STEP can\n"
        "be run again after an interruption:\n"
        "\n"
        "  follow   make the target a replica of the source, and wait for the copy\n"
        "  status   show the lag\n"
        "  compare  compare all keys and function libraries\n"
        "  switch   compare, end the writes of the source, and promote the target\n"
        "  abort    let the source accept writes again after an interrupted switch\n"
        "\n"
        "Other users of this machine can read the arguments. So better put the passwords\n"
        "into QUOIN_FROM_AUTH, QUOIN_TO_AUTH and QUOIN_SENTINEL_AUTH, whose default is\n"
        "REDISCLI_AUTH.\n",
    .operand = "STEP",
    .options = options,
    .has_urls = true,
    .run = run,
};
