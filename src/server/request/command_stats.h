/* Records each executed command in the statistics of INFO (commandstats, latencystats, errorstats)
 * and, if it was slow, in SLOWLOG. This includes the commands inside transactions and scripts. */
#pragma once

#include "commands/command.h"

struct session;
struct queued;
struct server;

/* Registers the functions that exec calls while it executes requests: for permissions of scripts,
 * keyspace events, CLIENT TRACKING and statistics. Called once. */
void account_init(struct server *server);

/* Records the client's request, which is complete and took request.result.busy_us. Must be called
 * before output_finish_reply. */
void account_record_request(struct session *session);

/* Shows the client's request to MONITOR before it is complete. To be called for scripts before they
 * run, and for a blocking command when it begins to wait. All other commands are shown by
 * account_record_request. */
void account_show_request(struct session *session, const struct command *command);

/* Writes a command for the log: shortened, in printable characters, and without passwords. Of an
 * unknown command (command->command NULL), only the name is written. Allocates no memory, so a
 * signal handler may call this function. REQUIRES: size >= LOG_LINE_MAX. */
void account_format_command(const struct queued *command, char *text, size_t size);
