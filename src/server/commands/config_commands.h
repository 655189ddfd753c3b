/* CONFIG and its subcommands. */
#pragma once

#include "commands/core/command.h"

struct acceptor;
struct metrics;
struct server_owner;
struct sessions;
struct settings;

/* What CONFIG SET and CONFIG RESETSTAT change besides the configuration. The server
 * fills it in, and passes it to command_table_add. */
struct config_context {
    struct sessions *sessions;
    struct acceptor *acceptor;
    struct settings *settings;
    struct metrics *metrics;
    const struct server_owner *owner;
};

/* Applies a changed configuration: requirepass, and what the owner of the server uses. */
void config_context_apply(void *context);

extern const struct command config_commands[];
