/* The two sides of a migration, and its stage. One side is Quoin, and the other Redis or Valkey.
 * The stage is derived from the servers alone, so any run can continue any other. */
#pragma once

#include "sentinels.h"

enum stage {
    STAGE_APART,     /* The target follows no server, or another one; or the fence is for another
                        target. */
    STAGE_RELATED,   /* The target follows a former master, or another node of the source. */
    STAGE_FOLLOWING, /* The target has the address of the source; the link may be down. */
    STAGE_SWITCHED,  /* The source has a fence for the target, which accepts writes. */
};

struct migration {
    struct tool *tool;
    struct failure failure;
    struct side source, target;
    struct sentinel_view view; /* all zero without --sentinel */
    uint64_t timeout_us;
    bool is_forced;
    bool is_exclusive; /* No other such run may be connected to a side. */
    /* The results of migration_examine. */
    enum stage stage;
    bool is_fenced; /* the source, for any target */
};

MUST_USE bool migration_init(struct migration *migration, struct tool *tool);
void migration_fini(struct migration *migration); /* also after a failure */

/* Connects to the source, which a Sentinel may name, and reads its INFO. */
MUST_USE bool migration_connect_source(struct migration *migration);

/* Connects to both sides, and finds the stage. Refuses servers that cannot be such a pair. */
MUST_USE bool migration_examine(struct migration *migration);

/* Fails, with the next step as the remedy, unless the stage is STAGE_FOLLOWING. */
MUST_USE bool migration_check_following(struct migration *migration);

/* Prints the result of a step: the text, and with --json also the state. Returns true. */
bool migration_print(const struct migration *migration, const char *state, const char *format, ...)
    PRINTF_LIKE(3, 4);
bool migration_print_switched(const struct migration *migration);
