/* ONCE token command …: a request takes effect once for each token.
 *
 * The reply is stored under the token in the log entry that contains the effect, so both are
 * committed, or neither (L8). A repeated request returns the stored reply. Tokens are the keys of a
 * keyspace that clients cannot select (KEYSPACE_TOKENS). So they are replicated, leave memory,
 * survive a restart, are part of snapshots and expire like keys of clients.
 *
 * An error is not stored if the command has changed nothing, so a repeat can succeed. The same
 * applies to an EXEC that fails because of WATCH. Every other reply is stored, also if the command
 * has changed nothing, because the client must receive the same reply again. */
#pragma once

#include "exec/state/state.h"

enum {
    ONCE_TOKEN_MAX = 256, /* maximum size of a token */
    /* A larger reply is not stored, and a repeated request gets an error that says so. With a small
     * entry-max, the limit is an eighth of it. */
    ONCE_REPLY_MAX = 1 << 20,
    /* The same for a write of a service, whose port cannot return this error to an SDK. Each
     * service keeps the replies of its writes below this size. */
    ONCE_SERVICE_REPLY_MAX = 32 << 20,
    /* The same while writes are refused, unless the service has limits_replies_on_full_disk. A
     * delete that returns its value must still make room. */
    ONCE_FULL_DISK_REPLY_MAX = 4096,
};

enum once_state {
    ONCE_NEW,      /* The command was not executed with this token, so it must run. */
    ONCE_REPEATED, /* The reply to the repeated request is written. */
    ONCE_LOADING,  /* The request waits until the stored reply is loaded. */
    ONCE_ACTIVE,   /* Another request with this token waits for a key (BLPOP). */
};

/* Determines what happens to an admitted request with a token. After ONCE_REPEATED, *gate is the
 * index of the log entry that the reply must wait for; 0: none. Must be called in the same turn in
 * which the command starts to run. */
enum once_state once_check_token(struct exec_shard *es, struct request *request, uint64_t *gate);

/* The reply of a command that runs with a token. */
struct once_reply {
    struct buf stored;        /* the reply in the form REPLY_STORED */
    struct reply_bound bound; /* the limit of the client's output */
    struct reply reply;       /* the reply to the client */
};

/* Makes the command write its reply to `once`. Does nothing if the request has no token. */
void once_begin(struct once_reply *once, const struct request *request, struct call *c);

/* Returns whether once_end will store the reply, for which it needs an open entry. */
bool once_stores_reply(const struct once_reply *once, const struct request *request,
                       const struct call *c);

/* Stores the reply under the token, and sends it to the client. If the command is blocked or needs
 * a fiber, or the task was aborted, only frees `once`. Does nothing if the request has no token. */
void once_end(struct once_reply *once, struct exec_shard *es, const struct request *request,
              struct call *c);
