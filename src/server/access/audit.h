/* The audit log: who has changed users, settings or members, or has deleted or copied all data.
 * conf/guide/audit.md describes its lines.
 *
 * The node of the client writes a line before the request is executed. Afterwards would be too
 * late: the client may have left, or the node may have ended. A second line follows if the request
 * fails. Only the loop thread calls these functions. */
#pragma once

#include "base/util/buf.h"
#include "commands/core/command.h"

struct audit;
struct exec_inner;
struct queued;
struct session;
struct sessions;

enum { AUDIT_LINES_KEPT = 512 };

struct audit *audit_new(struct sessions *sessions, uint64_t node_id); /* borrows the sessions */
void audit_free(struct audit *audit);                                 /* NULL is legal */

/* Opens the file of the directive audit-log, if any. Returns false with one line in `error`. */
MUST_USE bool audit_open_file(struct audit *audit, struct buf *error);

/* A cheap test, which is true for all commands that the following functions record. */
static inline bool audit_may_record(const struct command *command)
{
    return (command->flags & CMD_ADMIN) != 0 || command->acl_extra != NULL;
}

bool audit_records(const struct session *session, const struct command *command);

/* Until the next call, the lines name the present user of this session; NULL ends this. An AUTH
 * in a forwarded transaction does not change who has run its other commands. */
void audit_keep_user(struct audit *audit, const struct session *session);

void audit_record_request(const struct session *session, const struct queued *request);
void audit_record_denial(const struct session *session, const struct queued *request);
/* Only the code of the error is recorded, because its text may repeat a password. */
void audit_record_failure(const struct session *session, const struct command *command,
                          struct bytes error);
/* For a command inside a script or a transaction, after its execution. */
void audit_record_inner(const struct exec_inner *inner);
void audit_record_failed_login(const struct session *session, struct bytes user);

/* For a command of another port, after its success. */
void audit_record_done(const struct session *session, const char *action);

struct audit_event {
    uint64_t wall_us;
    struct bytes user, address, action;
};

/* For an event without a session. Each argument ends with a 0 byte. Returns false if the file lacks
 * the line. */
bool audit_record_event(struct audit *audit, const struct audit_event *event,
                        struct bytes arguments);

/* The lines have the ids from 1 to audit_last_id. audit_line returns one of the last
 * AUDIT_LINES_KEPT without its end, which is valid until the next one is recorded. */
uint64_t audit_last_id(const struct audit *audit);
struct bytes audit_line(const struct audit *audit, uint64_t id);

struct metrics;
void audit_add_metrics(struct audit *audit, struct metrics *metrics);
