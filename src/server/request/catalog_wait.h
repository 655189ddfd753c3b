/* Lets a request wait until all nodes use the catalog entries that it has changed
 * (exec/catalog/confirmation.h). So the next command of the client finds the change, whichever node
 * executes it. A node that does not answer delays the reply by at most one second. */
#pragma once

#include "commands/core/call.h"
#include "exec/catalog/writer.h"
#include "exec/state/request.h"

/* For a request that exec has executed, such as ACL SETUSER. `gate` is its log entry. The request
 * is then completed with the reply that it already has. */
void catalog_wait_for_entry(struct session *session, struct exec_gate gate);

/* For an ACL SAVE that is about to reply OK, but writes the file again after the commit of its
 * transaction. catalog_wait_for_entry replaces the last such OK if this write does not succeed. */
void catalog_wait_note_save(struct session *session);

/* For a command of operators that is about to submit a catalog write. Replies with an error and
 * returns false in a transaction, where a failure could not be reported, and while the permissions
 * of the client may be outdated (server/access/stale_users.h). `what` begins the error. */
MUST_USE bool catalog_wait_may_change_cluster(struct call *c, const char *what);

/* Returns the author of the write that a subcommand submits. `command` is the static name of its
 * container, such as "config". The result borrows from the user of the session. */
struct catalog_author catalog_wait_get_author(const struct call *c, const char *command);

struct write_wait_options {
    /* A node that is late (confirmation.h) does not delay the reply. */
    bool skips_late_nodes;
    const char *note; /* a static text that is appended to an error; NULL: none */
};

/* For a command that has submitted a catalog write, which this function releases. write NULL: the
 * writer has refused it. The reply is an error, or the name of the write, or OK if it has no name.
 * In a transaction the command cannot wait, so it replies as if the write had succeeded. */
void catalog_wait_for_write(struct call *c, struct catalog_write *write,
                            struct write_wait_options options);

/* The functions of a command that waits for the catalog writes of all nodes. */
struct round_wait_kind {
    /* Returns whether the reply is known without further waiting. */
    bool (*is_known)(const struct session *session, const struct bytes *argv, int argc);
    void (*reply)(const struct session *session, const struct bytes *argv, int argc,
                  struct reply *reply);
};

/* Replies when this node has applied the writes that any node has submitted by now, but at once in
 * a transaction. `kind` must be static. */
void catalog_wait_for_round(struct call *c, const struct round_wait_kind *kind);
