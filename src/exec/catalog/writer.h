/* Changes the catalog on behalf of this node. ACL SETUSER and FUNCTION LOAD are executed by the
 * leader of shard 0, like any write. But SCRIPT LOAD, EVAL, ACL LOAD, CONFIG SET and CLIENT PAUSE
 * are executed by another node, and only a part of their work changes a catalog entry. They submit
 * this part as a *catalog write*.
 *
 * The writer only keeps the writes and their states. One internal client sends them
 * (server/internal/internal_client.h), so they take effect once (L8), and in the order of
 * catalog_writer_submit.
 *
 *   QUEUED --client has room--> SENT --answer--> WRITTEN --applied on this node--> APPLIED
 *                                 \-----error--> FAILED
 *
 * changes.h has the formats of the arguments, and executes the writes on the leader. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/util/hash_index.h"
#include "base/util/list.h"

enum {
    /* Limits of the pending writes. The writes of EVAL are optional, and have lower limits. */
    CATALOG_WRITES_MAX = 100 * 1000,
    CATALOG_WRITES_SIZE_MAX = 64 << 20,
    CATALOG_EVAL_WRITES_MAX = 500,
    CATALOG_EVAL_WRITES_SIZE_MAX = 8 << 20,
};

enum catalog_change {
    CATALOG_CHANGE_EVAL_SCRIPT,
    CATALOG_CHANGE_LOAD_SCRIPT,
    CATALOG_CHANGE_FLUSH_SCRIPTS,
    CATALOG_CHANGE_BACKUP,
    CATALOG_CHANGE_READER,
    CATALOG_CHANGE_UPSTREAM,
    CATALOG_CHANGE_SPLIT,
    CATALOG_CHANGE_PLACEMENT,
    CATALOG_CHANGE_USERS,
    CATALOG_CHANGE_SETTINGS,
    CATALOG_CHANGE_PAUSE,
};
enum { CATALOG_CHANGE_COUNT = CATALOG_CHANGE_PAUSE + 1 };

/* Returns the name of the command with which the change is forwarded (base/net/PEER.md). */
const char *catalog_change_name(enum catalog_change change);

/* The client that has requested a write. This node may have missed a change of its
 * user, so the leader checks the permission again. */
struct catalog_author {
    struct bytes user;
    bool has_no_login;                /* see FORWARD_HAS_NO_LOGIN */
    const char *command, *subcommand; /* static texts: the declared names, such as config and set */
};

enum catalog_write_state {
    CATALOG_WRITE_QUEUED,
    CATALOG_WRITE_SENT,
    CATALOG_WRITE_WRITTEN,
    CATALOG_WRITE_APPLIED,
    CATALOG_WRITE_FAILED,
};

/* Only the writer changes this struct. A write is *pending* until it is APPLIED or FAILED. */
struct catalog_write {
    struct list link;         /* in the list of the pending writes */
    struct hash_node by_name; /* if the write is pending and has a name */
    enum catalog_change change;
    enum catalog_write_state state;
    uint64_t number; /* increases with each write, and begins with 1 */
    uint64_t index;  /* from WRITTEN on: the log entry of shard 0; 0: nothing had to change */
    struct buf name, argument;
    struct catalog_author author; /* all zero: none */
    struct buf user;              /* the memory of author.user */
    struct buf error; /* FAILED: the error for the client, without '-' and with a terminating 0 */
    bool is_held;     /* The submitter has not called catalog_write_release yet. */
};

struct origin_answer;
struct catalog_writer;

struct catalog_writer *catalog_writer_new(void);
/* NULL is legal. REQUIRES: all writes are released. */
void catalog_writer_free(struct catalog_writer *writer);

/* ---- for commands ---- */

/* Copies its parameters. The name is for catalog_writer_find, and may be empty. author NULL: the
 * write needs no permission. Returns NULL if a limit is reached. The caller must release the
 * result. */
MUST_USE struct catalog_write *catalog_writer_submit(struct catalog_writer *writer,
                                                     enum catalog_change change, struct bytes name,
                                                     struct bytes argument,
                                                     const struct catalog_author *author);
/* The caller does not use the write any more. A pending write continues. NULL is legal. */
void catalog_write_release(struct catalog_write *write);
/* Ends a write as FAILED. REQUIRES: the write is QUEUED, so it has had no effect. */
void catalog_writer_cancel(struct catalog_writer *writer, struct catalog_write *write,
                           const char *error);

/* Returns a pending write with this name whose number is above `after`, or NULL. O(1) */
const struct catalog_write *catalog_writer_find(const struct catalog_writer *writer,
                                                struct bytes name, uint64_t after);
/* Returns how many writes with this change are pending. */
uint64_t catalog_writer_count(const struct catalog_writer *writer, enum catalog_change change);
/* Returns the number of the newest write; 0: there was none. */
uint64_t catalog_writer_last_number(const struct catalog_writer *writer);
/* Returns the number up to which no write is pending. */
uint64_t catalog_writer_ended_number(const struct catalog_writer *writer);

/* ---- in each turn ---- */

bool catalog_writer_has_unsent(const struct catalog_writer *writer);
/* Returns the oldest write that is QUEUED, and makes it SENT. The caller sends it, and passes one
 * answer for each write, in their order. REQUIRES: catalog_writer_has_unsent. */
const struct catalog_write *catalog_writer_take_unsent(struct catalog_writer *writer);
void catalog_writer_handle_answer(struct catalog_writer *writer,
                                  const struct origin_answer *answer);
/* Ends the writes that shard 0 has applied. */
void catalog_writer_update(struct catalog_writer *writer, uint64_t applied_index);
