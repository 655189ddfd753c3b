/* The last hour of a node: a ring of samples of some metrics, one for each interval. */
#pragma once

#include "base/resp/resp_reply.h"
#include "base/util/turn_time.h"
#include "commands/core/command.h"

enum { HISTORY_INTERVAL_MS = 5000, HISTORY_SAMPLES = 3600 * 1000 / HISTORY_INTERVAL_MS };

struct history;
struct metrics;
struct stats;

/* Borrows all arguments. The subcommands of `ignored` do not count as commands, so that the
 * queries of an open page do not show in its charts. */
struct history *history_new(const struct metrics *metrics, const struct stats *stats,
                            const struct command *ignored);
void history_free(struct history *history); /* NULL is legal */

/* Takes a sample if an interval has ended. Call this in each turn. */
void history_update(struct history *history, struct turn_time now);

/* Appends the fields `interval_ms`, `times` and `series` of OBSERVE HISTORY, with the samples after
 * this Unix time. */
void history_reply_fields(const struct history *history, uint64_t since_ms, struct reply *reply);
