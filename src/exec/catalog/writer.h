/* Changes records on behalf of this node. ACL SETUSER and FUNCTION LOAD are executed by the leader
 * of shard 0, like any write. But SCRIPT LOAD, EVAL, CONFIG SET and CLIENT PAUSE are executed by
 * another node, and only a part of their work changes a record. They submit this part as a *record
 * write*.
 *
 * The writer is a client of the home (router/forward/home.h), also with `cluster-enabled yes`. So
 * the writes of a node take effect once (L8), and in the order of record_writer_submit. A node
 * without links has no home: exec/ takes the writes with record_writer_next_unsent.
 *
 *   QUEUED --home has room--> SENT --answer--> WRITTEN --applied on this node--> APPLIED
 *                               \-----error--> FAILED
 *
 * changes.h has the formats of the arguments, and executes the writes on the leader. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/util/hash_index.h"
#include "base/util/list.h"

/* The client id of the forwarded requests. The leader recognises record writes by this id. */
#define RECORD_WRITER_CLIENT UINT64_MAX
/* The batches of an upstream have this client id plus the id of their shard. No client of a
 * connection has such a high id. */
#define UPSTREAM_CLIENT_FIRST (UINT64_MAX - 65536)

enum {
    /* Limits of the pending writes. The writes of EVAL are optional, and have lower limits. */
    RECORD_WRITES_MAX = 100 * 1000,
    RECORD_WRITES_SIZE_MAX = 64 << 20,
    RECORD_EVAL_WRITES_MAX = 500,
    RECORD_EVAL_WRITES_SIZE_MAX = 8 << 20,
};

enum record_change {
    RECORD_CHANGE_EVAL_SCRIPT,
    RECORD_CHANGE_LOAD_SCRIPT,
    RECORD_CHANGE_FLUSH_SCRIPTS,
    RECORD_CHANGE_BACKUP,
    RECORD_CHANGE_READER,
    RECORD_CHANGE_UPSTREAM,
    RECORD_CHANGE_SETTINGS,
    RECORD_CHANGE_PAUSE,
};
enum { RECORD_CHANGE_COUNT = RECORD_CHANGE_PAUSE + 1 };

/* Returns the name of the command with which the change is forwarded (base/net/PEER.md). */
const char *record_change_name(enum record_change change);

/* The client that has requested a write. This node may have missed a change of its
 * user, so the leader checks the permission again. */
struct record_author {
    struct bytes user;
    bool has_no_login;                /* see FORWARD_HAS_NO_LOGIN */
    const char *command, *subcommand; /* static texts: the declared names, such as config and set */
};

enum record_write_state {
    RECORD_WRITE_QUEUED,
    RECORD_WRITE_SENT,
    RECORD_WRITE_WRITTEN,
    RECORD_WRITE_APPLIED,
    RECORD_WRITE_FAILED,
};

/* Only the writer changes this struct. A write is *pending* until it is APPLIED or FAILED. */
struct record_write {
    struct list link;         /* in the list of the pending writes */
    struct hash_node by_name; /* if the write is pending and has a name */
    enum record_change change;
    enum record_write_state state;
    uint64_t number; /* increases with each write, and begins with 1 */
    uint64_t index;  /* from WRITTEN on: the log entry of shard 0; 0: nothing had to change */
    struct buf name, argument;
    struct record_author author; /* all zero: none */
    struct buf user;             /* the memory of author.user */
    struct buf error; /* FAILED: the error for the client, without '-' and with a terminating 0 */
    bool is_held;     /* The submitter has not called record_write_release yet. */
};

struct home;
struct home_answer;
struct record_writer;

struct record_writer *record_writer_new(void);
/* NULL is legal. REQUIRES: all writes are released. */
void record_writer_free(struct record_writer *writer);
/* Borrows the home. To be called at most once, before the first write. */
void record_writer_set_home(struct record_writer *writer, struct home *home);

/* ---- for commands ---- */

/* Copies its parameters. The name is for record_writer_find, and may be empty. author NULL: the
 * write needs no permission. Returns NULL if a limit is reached. The caller must release the
 * result. */
MUST_USE struct record_write *record_writer_submit(struct record_writer *writer,
                                                   enum record_change change, struct bytes name,
                                                   struct bytes argument,
                                                   const struct record_author *author);
/* The caller does not use the write any more. A pending write continues. NULL is legal. */
void record_write_release(struct record_write *write);
/* Ends a write as FAILED. REQUIRES: the write is QUEUED, so it has had no effect. */
void record_writer_cancel(struct record_writer *writer, struct record_write *write,
                          const char *error);

/* Returns a pending write with this name whose number is above `after`, or NULL. O(1) */
const struct record_write *record_writer_find(const struct record_writer *writer, struct bytes name,
                                              uint64_t after);
/* Returns how many writes with this change are pending. */
uint64_t record_writer_count(const struct record_writer *writer, enum record_change change);
/* Returns the number of the newest write; 0: there was none. */
uint64_t record_writer_last_number(const struct record_writer *writer);
/* Returns the number up to which no write is pending. */
uint64_t record_writer_ended_number(const struct record_writer *writer);

/* ---- in each turn ---- */

/* Handles an answer of the home for RECORD_WRITER_CLIENT. */
void record_writer_handle_answer(struct record_writer *writer, const struct home_answer *answer);
/* Ends the writes that shard 0 has applied, and sends further writes if the home has room. */
void record_writer_update(struct record_writer *writer, uint64_t applied_index);

/* ---- for a node without a home ---- */

/* Returns the oldest write that is QUEUED. Returns NULL if there is none, or if there is a home.
 * The caller executes the write and passes the result to record_writer_set_result. */
struct record_write *record_writer_next_unsent(const struct record_writer *writer);
/* error is empty if the write has succeeded. `index` is then the value for record_write.index. */
void record_writer_set_result(struct record_writer *writer, struct record_write *write,
                              uint64_t index, struct bytes error);
