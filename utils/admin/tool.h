/* The frame of quoin-admin: how a subcommand is declared, and what all subcommands share.
 *
 *   quoin-admin SUBCOMMAND [OPERAND] [--option [VALUE] ...]
 *
 * The result goes to standard output: text, or with --json one object (json.h). Progress and errors
 * go to standard error. To add a subcommand, define a struct tool_command, and list it in main.c.
 * All functions block, and belong to the main thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/util/assert.h"
#include "base/util/buf.h"

/* The exit codes, which are the same for all subcommands. */
enum tool_exit {
    TOOL_OK = 0,
    TOOL_PROBLEM = 1,     /* the data or the cluster has a problem, such as damage */
    TOOL_UNABLE = 2,      /* wrong arguments, no connection, no permission, an I/O error, in use */
    TOOL_NEEDS_FORCE = 3, /* nothing was changed, because --force is missing */
};

struct tool_option {
    const char *name;  /* with its dashes, as in "--dir"; NULL ends a list */
    const char *value; /* the name of the value in the help, as in "DIR"; NULL: there is no value */
    const char *help;  /* one short line */
    bool is_required;
};

struct tool;

struct tool_command {
    const char *name;
    const char *summary;     /* one short line */
    const char *description; /* lines of at most 80 columns, each with its '\n' */
    const char *operand;     /* the name of the required operand, as in "DEST"; NULL: none */
    /* May be NULL. Each subcommand also has --json, --quiet and --help. */
    const struct tool_option *options;
    bool connects; /* the subcommand also has -u and the other options of client.h */
    bool has_urls; /* its own options name the servers, so it has only client_link_options */
    enum tool_exit (*run)(struct tool *tool);
};

enum { TOOL_OPTIONS_MAX = 32 };

struct tool {
    const struct tool_command *command;
    const char *operand; /* NULL if the subcommand has none */
    bool is_json;
    /* The other fields belong to tool.c. */
    struct {
        const char *name, *value;
    } given[TOOL_OPTIONS_MAX];
    size_t given_count;
    uint64_t progress_us; /* when progress was last printed, or when the subcommand began */
    bool has_printed_error;
};

/* Parses the words after the name of the subcommand, and runs it or prints its help. */
enum tool_exit tool_run(const struct tool_command *command, int count, char **words);

/* Returns how many of the first words are options of a connection (client.h), with their values. */
int tool_count_leading_options(int count, char **words);

/* Returns the value of an option, which is valid until the process ends. Returns "" for an option
 * without a value, and NULL if the option was not given. */
const char *tool_option(const struct tool *tool, const char *name);

/* Sets *value to the number that the option has. *value is unchanged if the option was not given.
 * Returns false, after tool_fail, if the value is not a number from min to max. */
MUST_USE bool tool_number_option(struct tool *tool, const char *name, uint64_t min, uint64_t max,
                                 uint64_t *value);

/* Prints one line to standard error, and returns `code`. With --json, the first call also prints
 * {"error": "…"} to standard output, so call it only if no other result is printed. */
enum tool_exit tool_fail(struct tool *tool, enum tool_exit code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Like tool_fail with the line in `error`, which is freed. */
enum tool_exit tool_fail_with(struct tool *tool, enum tool_exit code, struct buf *error);

/* Prints one line to standard error, unless --quiet was given. */
void tool_note(const struct tool *tool, const char *format, ...) PRINTF_LIKE(2, 3);

/* Reports that `done` of `total` bytes of the work `what` are complete; total is 0 if it is
 * unknown. Prints at most one line per second, and none in the first second. Each call reads the
 * clock. */
void tool_progress(struct tool *tool, const char *what, uint64_t done, uint64_t total);

enum { TOOL_TIME_SIZE = 40 };

/* Writes microseconds since 1970 as "2025-11-12T10:20:30.123456Z", and returns `out`. */
const char *tool_format_time(uint64_t time_us, char out[static TOOL_TIME_SIZE]);
