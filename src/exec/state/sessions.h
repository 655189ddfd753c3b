/* What exec needs from the session of a request while the request runs. These are its only calls
 * into server/; all other results are data, in the request or in the outbox (outbox.h). They cannot
 * wait for the end of the request: a script needs each permission before its next command, and a
 * transaction may contain INFO or CLIENT TRACKING, which depend on the commands before them. */
#pragma once

#include "base/util/stopwatch.h"
#include "exec/state/request.h"

/* The texts that these functions return are valid until the next call. */
struct exec_permissions {
    /* Returns the error if the user may not run the command in a script, or NULL. With is_question
     * the script only queries the permission, and a denial is not logged. */
    const char *(*check_script_command)(struct session *session, const struct command *command,
                                        const struct command *container, const struct bytes *argv,
                                        int argc, bool is_question);
    /* Checks the request again after it has waited. Returns the error, or NULL. */
    const char *(*check_waiting_request)(struct session *session);
    /* Returns whether the user may not run this command of a transaction. It then logs the denial
     * and writes the error to `reply`, unless `reply` is NULL. */
    bool (*refuse_queued)(struct session *session, const struct queued *queued,
                          struct reply *reply);
    /* Returns whether the user may run the command with this key (call_permits_key). */
    bool (*permits_key)(const struct session *session, const struct command *command,
                        struct bytes key, uint32_t key_flags);
    /* Returns a hash of the permissions, which is the same on all nodes; 0: there are no limits. */
    uint64_t (*digest)(const struct session *session);
    struct bytes (*user_name)(const struct session *session);
};

/* One command inside a transaction or a script. Commands that a
 * script was not allowed to run are reported, too. */
struct exec_inner {
    struct session *session;
    struct exec_gate gate; /* the log entry with the command's changes; index 0: none */
    struct exec_gate seen; /* the newest entry that the command may have read; index 0: none */
    const struct command *command; /* NULL: the script called an unknown command. */
    /* The container command, such as CLIENT for CLIENT ID; else NULL. */
    const struct command *container;
    const struct bytes *argv;
    int argc;
    int database; /* the selected database after the command */
    uint64_t busy_us;
    bool in_script; /* a script has called the command */
    /* No call is counted. Without has_failed, the report is about an error that is nested in the
     * reply of `command`, which runs a script. */
    bool is_refused;
    bool has_failed; /* the reply is an error */
    /* The error text without '-'; empty: no error, or one that was counted before. */
    struct bytes error;
};

/* When exec reports a struct exec_inner. */
enum exec_moment {
    EXEC_AFTER_COMMAND,
    /* A script begins, which then calls other commands. Only the session, the command, its
     * arguments and the database are set. */
    EXEC_BEFORE_SCRIPT,
    /* A request over several shards sends a command that only reads. Its keys may change again
     * before the request is complete. Only the session, the command and its arguments are set. */
    EXEC_BEFORE_REMOTE_READ,
};

struct exec_sessions {
    const struct exec_permissions *permissions;
    /* For statistics, MONITOR and CLIENT TRACKING. */
    void (*report)(enum exec_moment moment, const struct exec_inner *inner);
    struct stopwatch *stopwatch; /* measures the commands; NULL: nothing is measured */
};

/* To be called before the first request. Borrows the pointers. */
void exec_connect_sessions(struct exec *exec, struct exec_sessions sessions);
