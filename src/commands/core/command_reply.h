/* The replies of COMMAND INFO and COMMAND DOCS for one command, in the format of Redis 7.2. */
#pragma once

#include "base/resp/resp_reply.h"
#include "commands/core/command.h"

enum { COMMAND_NAME_SIZE_MAX = 128 };

/* Writes the full name of a command, such as "get", or "config|get" for a subcommand. Returns its
 * size. container is the outer command of a subcommand, or NULL. */
size_t command_full_name(char out[static COMMAND_NAME_SIZE_MAX], const struct command *container,
                         const struct command *command);

/* Writes the reply of COMMAND INFO for one command: an array of ten elements, which includes its
 * subcommands. container is the outer command of a subcommand, or NULL. */
void command_reply_info(struct reply *reply, const struct command *container,
                        const struct command *command);

/* Writes the reply of COMMAND DOCS for one command: two elements, the name and a map. */
void command_reply_docs(struct reply *reply, const struct command *container,
                        const struct command *command);

/* The key positions in the older format of COMMAND INFO: first, last (negative: from the end) and
 * step. All are 0 if there are no keys. */
struct command_key_range {
    int first, last, step;
    bool is_all; /* false if keys may also be elsewhere ("movablekeys") */
};

struct command_key_range command_key_range(const struct command *command);

/* Writes the names of key flags as a set of simple strings. */
void command_reply_key_flags(struct reply *reply, uint32_t flags); /* enum key_flag */
