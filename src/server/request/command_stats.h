/* Records each executed command in the statistics of INFO (commandstats, latencystats, errorstats),
 * in SLOWLOG, COMMANDLOG, LATENCY and the hot keys, and shows it to MONITOR. This includes the
 * commands inside transactions and scripts.
 *
 * Only the origin node of a request records it. If the session represents a client of another node,
 * these functions write to the report of the request instead, and results.h calls them at the
 * origin node:
 *
 *   exec -> command_stats -> report ... ANSWER or log ... results -> command_stats -> INFO */
#pragma once

#include "commands/core/command.h"
#include "exec/state/request.h"
#include "exec/state/sessions.h"

struct command_stats;
struct exec_inner;
struct session;
struct queued;
struct requests;

/* A complete request, as its front end or results.c describes it. */
struct request_record {
    struct command_stats *stats;
    const struct bytes *argv;
    int argc; /* may be 0 unless command_stats_needs_arguments */
    int database;
    uint64_t busy_us;
    size_t request_size, reply_size;
    bool is_shown; /* MONITOR has shown the request already. */
};

bool command_stats_needs_arguments(struct requests *requests, const struct request_record *record);
void command_stats_record(struct session *session, const struct request_record *record);

/* Records the session's current request, which is complete. Must be called before
 * output_finish_reply. */
void command_stats_record_request(struct session *session);

/* To be called instead if the request is refused. The request then does not count as executed. */
void command_stats_record_refusal(struct session *session);

/* Counts the error reply of a request. entry NULL: the request was not executed. is_error_counted:
 * the error is that of a command inside the script. */
void command_stats_count_failure(struct session *session, struct command_stats *entry,
                                 struct bytes reply, bool is_error_counted);

/* Shows the session's request to MONITOR before it is complete. To be called for a blocking command
 * when it begins to wait. */
void command_stats_show_request(struct session *session, const struct command *command);

/* For the commands inside transactions and scripts. command_stats_show_script is called before a
 * script begins. command_stats_record_sum counts `count` commands, at least 1, whose arguments are
 * unknown, and which have taken inner->busy_us together. */
void command_stats_record_inner(const struct exec_inner *inner);
void command_stats_show_script(const struct exec_inner *inner);
void command_stats_record_sum(const struct exec_inner *inner, uint64_t count);

/* Adds a command that the user may not run to the report of its request. Returns false if this node
 * is the origin node, and must log the denial itself. */
bool command_stats_report_denial(const struct exec_inner *inner);

/* Returns the duration from which on SLOWLOG or LATENCY record a command; UINT32_MAX: never. */
uint32_t command_stats_slow_us(const struct requests *requests);

/* Writes a command for the log: shortened, in printable characters, and without passwords. Of an
 * unknown command (command->command NULL), only the name is written. Allocates no memory, so a
 * signal handler may call this function. REQUIRES: size >= LOG_LINE_MAX. */
void command_stats_format(const struct queued *command, char *text, size_t size);
