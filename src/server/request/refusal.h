/* Checks of requests before they are executed. The order of the checks and the error texts are
 * those of Redis. */
#pragma once

#include "base/resp/resp_reply.h"
#include "commands/acl/selector.h"
#include "server/session/session.h"

enum refusal_reason {
    REFUSAL_NONE,
    REFUSAL_UNKNOWN_COMMAND,
    REFUSAL_UNKNOWN_SUBCOMMAND,
    REFUSAL_ARITY,
    REFUSAL_DEBUG,       /* enable-debug-command does not allow DEBUG */
    REFUSAL_STALE_USERS, /* this node may not know the present users (stale_users.h) */
    REFUSAL_AUTH,        /* the client is not authenticated */
    REFUSAL_NO_CLUSTER,  /* the command needs cluster-enabled */
    REFUSAL_VOLATILE,    /* a service promises durability, and the rows are only in memory */
    REFUSAL_NO_MULTI,    /* the command is not allowed in a transaction */
    REFUSAL_LONG_KEY,    /* a key is longer than OBJECT_KEY_MAX */
    REFUSAL_ACL,         /* the user lacks a permission */
    REFUSAL_RIVAL,
    REFUSAL_PARTIAL,     /* a shard has lost its part of a transaction */
    REFUSAL_LOADING,     /* an import is incomplete */
    REFUSAL_MEMORY,      /* the data have reached their limit (only in MULTI) */
    REFUSAL_REPLICAS,    /* min-replicas-to-write is not met (only in MULTI) */
    REFUSAL_BUSY,        /* a script blocks the only shard */
    REFUSAL_ONCE,        /* ONCE cannot execute this command */
    REFUSAL_ONCE_QUEUE,  /* ONCE cannot execute a command of this transaction */
    REFUSAL_EMPTY_TOKEN, /* of ONCE */
    REFUSAL_LONG_TOKEN,  /* of ONCE: longer than ONCE_TOKEN_MAX */
    REFUSAL_SUBSCRIBED,  /* a RESP2 client with subscriptions may send only few commands */
    REFUSAL_MONITOR,     /* a client with MONITOR may not read or write keys, nor publish */
};

struct refusal {
    const struct command *command;   /* NULL: not found */
    const struct command *container; /* the container command, or NULL */
    enum refusal_reason reason;
    /* For REFUSAL_ACL: the denied command. It may also be the ONCE in front of the request, or a
     * command of its transaction. */
    struct acl_request denied;
    enum acl_denial denial; /* For REFUSAL_ACL: the missing permission. */
    int position;           /* For REFUSAL_ACL: the position of the argument that was denied. */
};

/* Returns whether the client's request must be refused, and sets the reason. */
bool refusal_is_needed(struct refusal *refusal, const struct session *session);

/* Writes the error reply. If the client has an open transaction, aborts it, so that EXEC will
 * return an error. If the refused command is EXEC itself, the caller ends the transaction. */
void refusal_reply(const struct refusal *refusal, struct session *session, struct reply *reply);

/* Checks the login, the permissions and doubts about the data for a request that has waited in
 * exec. If the request is not permitted any more, logs the denial, appends the error with its code,
 * and returns true. */
bool refusal_append_lost_permission(struct session *session, struct buf *out);

/* Returns whether the command is valid inside a transaction, whatever the state of the node is. */
struct parsed_request;
bool refusal_permits_queueing(const struct session *session, const struct bytes *argv, int argc,
                              const struct parsed_request *parsed);

/* Returns whether the user may run a later request. REQUIRES: refusal_permits_queueing. */
bool refusal_permits_user(const struct session *session, const struct following_request *next);
