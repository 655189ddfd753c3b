/* A request as one node forwards it to another: the commands of a client, and everything
 * else that their execution depends on. base/net/PEER.md describes the encoding. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "router/forward/report.h"

enum {
    FORWARD_TEXT_MAX = 1024, /* maximum bytes of address and name; the rest is cut */
    /* A request with a longer user name does not fit: a cut name may be that of another user. */
    FORWARD_USER_MAX = UINT16_MAX,
};

struct forward_command {
    const struct bytes *argv;
    int argc;
};

enum forward_flag {
    /* The request changes nothing, so it may be executed again at any time. */
    FORWARD_IS_READ = 1 << 0,
    /* The commands are those between MULTI and EXEC. */
    FORWARD_IS_TRANSACTION = 1 << 1,
    FORWARD_KEEPS_ACCESS = 1 << 2, /* CLIENT NO-TOUCH is on */
    /* The client watches keys at the leader since it got the answer `watch`. */
    FORWARD_HAS_WATCHES = 1 << 3,
    /* A command for all shards uses only the shard to which the request is sent. */
    FORWARD_ONE_SHARD = 1 << 4,
    /* The request changes other servers (MIGRATE), so it must not be sent to a second leader. */
    FORWARD_IS_SENT_ONCE = 1 << 5,
    /* The client is not logged in, so the user "default" must need no password at the leader. */
    FORWARD_HAS_NO_LOGIN = 1 << 6,
    /* Set by the origin: a node was lost while the request was under way to it (notice.h). */
    FORWARD_IS_SUSPECT = 1 << 7,
};

/* What the caller needs to count a request. The origin does not send it, but returns it with the
 * answer. */
struct forward_note {
    void *stats;
    size_t size;
};

/* A request of a client of this node. The caller of origin_send fills it in. */
struct forward_request {
    uint8_t flags;    /* enum forward_flag */
    uint8_t protocol; /* 2 or 3: the version of RESP in which the reply is written */
    uint32_t database;
    /* With FORWARD_HAS_WATCHES: origin_answer.watch of the client's first WATCH. If the leader or
     * the link to it has changed since that WATCH, nobody knows whether a key has changed, so EXEC
     * replies nil. */
    uint64_t watch;
    /* How long the client had waited before origin_send, in microseconds: usually 0. The origin
     * adds the time until the request is sent. */
    uint64_t waited_us;
    /* The client's hard output limit in bytes; 0: none. The leader does not build a larger reply,
     * but sets REPORT_IS_TRUNCATED. */
    uint32_t reply_size_max;
    /* This node has executed the request already, but its log entry was lost. With
     * FORWARD_IS_SENT_ONCE, the answer is then ORIGIN_UNKNOWN. */
    bool was_executed;
    bool is_parallel;  /* The request need not wait for earlier requests for other shards. */
    bool runs_script;  /* see origin_stop_repeating_scripts */
    bool is_poison;    /* That execution has taken too long: the answer is ORIGIN_NOT_REPEATED. */
    bool may_block;    /* The request may wait at its leaders for any time, like BLPOP or WAIT. */
    bool is_unblocked; /* CLIENT UNBLOCK has named it already; see origin_unblock. */
    struct bytes user; /* name of the ACL user */
    struct bytes address; /* "host:port" of the client */
    struct bytes name;    /* CLIENT SETNAME; empty: none */
    /* The state of a blocked command that this node has executed as the leader
     * (request.block_state of exec/state/request.h). Empty: none. */
    struct bytes block_state;
    /* ONCE: the token of the command, or of EXEC (exec/request/once.h). Empty: none. */
    struct bytes token;
    struct report_options report_options;
    struct forward_note note;
    const struct forward_command *commands;
    int command_count; /* 1 unless FORWARD_IS_TRANSACTION is set */
};

/* A received request. Points into the decoded bytes. */
struct forward_received {
    uint8_t flags, protocol;
    uint32_t database;
    uint64_t watch;
    /* How long the client has waited for this request so far, in microseconds. The timeout of a
     * blocking command begins that much earlier. */
    uint64_t waited_us;
    /* The last command is the request itself. A transaction has its queued commands and EXEC. */
    uint32_t command_count;
    uint32_t reply_size_max; /* as in struct forward_request */
    struct report_options report_options;
    struct bytes user, address, name;
    struct bytes block_state; /* as in struct forward_request; any bytes */
    struct bytes commands;    /* for forward_read_command */
};

/* Returns whether the encoded request fits into a message. */
bool forward_request_fits(const struct forward_request *request);

/* Appends the encoded request. */
void forward_request_encode(struct buf *out, const struct forward_request *request);

/* Sets waited_us in an encoded request. */
void forward_request_set_waited(struct buf *encoded, uint64_t waited_us);

/* Sets FORWARD_IS_SUSPECT in an encoded request. */
void forward_request_mark_suspect(struct buf *encoded);

/* Adds the state of a blocked command to an encoded request. No effect if it already has one: the
 * command continues from where it was blocked first. Copies the request. */
void forward_request_add_block_state(struct buf *encoded, struct bytes state);

/* Returns false if the bytes are no request. Does not check `commands`. */
MUST_USE bool forward_request_decode(struct bytes bytes, struct forward_received *out);

/* Reads the first command of *rest, and removes it from there. Returns false if the bytes are no
 * command. The arguments point into these bytes; their array replaces the content of `args`. */
MUST_USE bool forward_read_command(struct bytes *rest, struct buf *args,
                                   struct forward_command *out);
