/* A report describes what a forwarded request did at the leader: its duration, its hits and misses,
 * and the commands inside its transaction or script. It is part of the result, in the ANSWER and in
 * the S row (effect.h). The origin counts, monitors and tracks the request from the report, and the
 * leader counts nothing. base/net/PEER.md describes the encoding.
 *
 * The report of a GET or SET has four bytes and needs no allocation. The origin has the arguments
 * of the request, so a report never repeats them. The arguments of a script's commands are included
 * only if the origin requests them. All other commands of a script are added up by name. */
#pragma once

#include "base/codec/txn_rows.h"
#include "base/util/assert.h"
#include "base/util/buf.h"

struct fields;

enum {
    /* Maximum bytes of the single commands of a report. Further commands are added up by name. */
    REPORT_SINGLES_MAX = 1 << 20,
    REPORT_COMMANDS_MAX = REPORT_SINGLES_MAX + (64 << 10), /* with the sums */
    REPORT_POSITIONS_MAX = 1024,                           /* one for each shard */
    REPORT_HEAD_MAX = 48, /* maximum bytes of an encoded report without commands and positions */
    /* A command that is too large for the report keeps this many arguments of this size. */
    REPORT_SHORT_ARGC = 32,
    REPORT_SHORT_SIZE = 128,
};

/* What the origin needs besides the counters. */
enum report_flag {
    REPORT_FLAG_ALL = 1 << 0,   /* MONITOR: the arguments of all commands of scripts */
    REPORT_FLAG_READS = 1 << 1, /* CLIENT TRACKING: the arguments of their reads, and `seen` */
    /* CLIENT TRACKING: the origin returns the result only when it has applied the effect, so that
     * the invalidations follow the reply at once. The leader announces the commit without delay. */
    REPORT_FLAG_COMMIT = 1 << 2,
    /* NOLOOP: the log entry with the effect has no changes of other requests. */
    REPORT_FLAG_OWN_ENTRY = 1 << 3,
    /* CLIENT TRACKING with transactions over several shards: the report has `positions`. The origin
     * returns the result only when it has applied them, and the leaders announce their commits. */
    REPORT_FLAG_POSITIONS = 1 << 4,
    /* A transaction over shards fails if it would wake a blocked request, or with REPORT_CONTENDED
       after a few conflicts. */
    REPORT_FLAG_WAITERS = 1 << 5,
    REPORT_FLAGS = (1 << 6) - 1,
};

#define REPORT_CONTENDED "TRYAGAIN Other transactions use the keys"

struct report_options {
    uint8_t flags; /* enum report_flag */
    /* SLOWLOG, LATENCY: the arguments of a script's commands that take at least this many
     * microseconds; UINT32_MAX: of none. */
    uint32_t slow_us;
};

enum report_result_flag {
    REPORT_IS_REFUSED = 1 << 0,       /* The leader has refused the request without executing it. */
    REPORT_IS_ERROR_COUNTED = 1 << 1, /* The reply is the error of one of the commands. */
    REPORT_IS_INCOMPLETE = 1 << 2,    /* Commands or requested arguments are missing. */
    REPORT_IS_TRUNCATED = 1 << 3,     /* The reply has exceeded reply_size_max of the request. */
    REPORT_RESULT_FLAGS = (1 << 4) - 1,
};

/* The leader fills it in. All zero is valid: the request has done nothing. */
struct forward_report {
    uint8_t flags; /* enum report_result_flag */
    uint64_t busy_us;
    uint64_t hits, misses;
    /* With REPORT_FLAG_READS: the request has read a state with all log entries up to this
     * index. */
    uint64_t seen;
    struct bytes commands; /* for report_next_command; borrowed */
    /* With REPORT_FLAG_POSITIONS: for each shard that the request has used, a committed entry. The
     * reply shows no change of a later one. For txn_position_next; borrowed. Empty: unknown, as in
     * each S row. */
    struct bytes positions;
};

enum report_command_flag {
    /* The command is the next one of the request itself, whose arguments the origin has. */
    REPORT_IS_OWN = 1 << 0,
    REPORT_IS_SUM = 1 << 1, /* `count` commands of this name; argv begins with the name */
    REPORT_IN_SCRIPT = 1 << 2,
    REPORT_HAS_FAILED = 1 << 3,
    REPORT_WAS_REFUSED = 1 << 4, /* A script has called the command, but it was not executed. */
    REPORT_WAS_DENIED = 1 << 5,  /* for ACL LOG: the user may not run the command */
    /* With REPORT_IS_OWN: the script begins. Its commands follow, and in a transaction its end. */
    REPORT_BEGINS = 1 << 6,
    REPORT_COMMAND_FLAGS = (1 << 7) - 1,
};

/* A command inside a transaction or script. */
struct report_command {
    uint8_t flags; /* enum report_command_flag */
    uint32_t database;
    uint64_t count;     /* at least 1 */
    uint64_t busy_us;   /* of all `count` commands */
    struct bytes error; /* the code of an error that must be counted; empty: none */
    const struct bytes *argv;
    int argc;        /* 0: REPORT_IS_OWN, or a script has called an unknown command */
    bool is_audited; /* Only for the writer: the command is not added to a sum. */
};

/* ---- the leader ---- */

/* Collects the report of one request. All zero is valid. */
struct report_writer {
    struct report_options options;
    struct forward_report report; /* report_writer_finish sets its bytes */
    struct buf commands, positions;
    struct buf sums;
    bool is_full; /* A command was too much for REPORT_SINGLES_MAX, so all later ones are sums. */
};

/* Begins the report of the next request. */
void report_writer_reset(struct report_writer *writer, struct report_options options);
void report_writer_free(struct report_writer *writer);

static inline void report_add_lookups(struct report_writer *writer, uint64_t hits, uint64_t misses)
{
    writer->report.hits += hits;
    writer->report.misses += misses;
}

static inline void report_set_seen(struct report_writer *writer, uint64_t index)
{
    if ((writer->options.flags & REPORT_FLAG_READS) != 0)
        writer->report.seen = index;
}

static inline bool report_needs_positions(const struct report_writer *writer)
{
    return (writer->options.flags & REPORT_FLAG_POSITIONS) != 0;
}

/* Raises the position of this shard. No effect unless report_needs_positions. O(positions). */
void report_add_position(struct report_writer *writer, struct txn_position position);
/* To be called if nobody knows which entries the reply shows. The report then has no positions. */
void report_omit_positions(struct report_writer *writer);

/* flags: enum report_result_flag, which are added. */
static inline void report_set_outcome(struct report_writer *writer, uint64_t busy_us, uint8_t flags)
{
    writer->report.busy_us = busy_us;
    writer->report.flags |= flags;
}

/* Adds one command. argv is set even with REPORT_IS_OWN, `count` is ignored, and `error` may be the
 * whole text. `kind` is any pointer that is equal for commands with the same name. is_read: the
 * command only reads its keys. O(arguments + different commands). */
void report_add_command(struct report_writer *writer, const struct report_command *command,
                        const void *kind, bool is_read);

/* Returns the report so far. It is valid until the writer changes. */
struct forward_report report_writer_finish(struct report_writer *writer);

/* ---- the encoding ---- */

/* Removes the commands, and marks the report as incomplete if it had any. */
void report_drop_commands(struct forward_report *report);

/* Writes everything but the bytes of report->commands and report->positions, which must follow in
 * this order. Returns the size. */
size_t report_encode_head(const struct forward_report *report,
                          uint8_t head[static REPORT_HEAD_MAX]);

/* Reads a report, and checks all its commands. Sets fields->is_short if it is invalid (L11). The
 * result points into the bytes. */
struct forward_report report_decode(struct fields *fields);

/* ---- the origin ---- */

/* Removes the first command from *rest, which is a part of report.commands. out->argv is stored in
 * *memory, and valid until the next call. Returns false at the end. */
MUST_USE bool report_next_command(struct bytes *rest, struct buf *memory,
                                  struct report_command *out);
