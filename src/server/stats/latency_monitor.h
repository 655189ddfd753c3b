/* The latency monitor: the newest delays of each kind that were at least as long as the directive
 * latency-monitor-threshold. The command LATENCY shows them. The names of the kinds are those of
 * Redis, because monitoring tools look for them. */
#pragma once

#include "base/util/buf.h"

enum latency_kind {
    LATENCY_COMMAND,      /* the loop has executed a command without the flag "fast" */
    LATENCY_FAST_COMMAND, /* the loop has executed a command with the flag "fast" */
    LATENCY_EXPIRY,       /* the loop has deleted expired keys */
    LATENCY_PAGE_OUT,     /* the loop has removed values from memory */
    LATENCY_LOG_SYNC,     /* replies have waited for fdatasync of the log */
    LATENCY_LOG_WRITE,    /* the loop has waited for write(2) of the log */
    LATENCY_DISK_READ,    /* a request has waited for a value that was only on disk */
    LATENCY_KINDS,
};

enum { LATENCY_SAMPLES_MAX = 160 }; /* samples of each kind, as in Redis */

struct latency_sample {
    uint32_t wall_s;
    uint32_t ms;
};

/* The samples of one kind. Delays in the same second are one sample, with the longest delay. */
struct latency_history {
    struct latency_sample samples[LATENCY_SAMPLES_MAX]; /* a ring */
    uint32_t count;
    uint32_t next;       /* position of the next sample in the ring */
    uint32_t longest_ms; /* longest delay since the last reset */
};

/* All zero is valid and empty. */
struct latency_monitor {
    struct latency_history histories[LATENCY_KINDS];
};

void latency_monitor_add(struct latency_monitor *monitor, enum latency_kind kind, uint64_t wall_s,
                         uint64_t ms);
void latency_history_reset(struct latency_history *history);

/* Returns a sample by its age: 0 is the oldest, count - 1 the newest. */
struct latency_sample latency_history_at(const struct latency_history *history, uint32_t position);

const char *latency_kind_name(enum latency_kind kind);
/* Finds a kind by its name. Returns LATENCY_KINDS if there is none. */
enum latency_kind latency_kind_find(struct bytes name);

/* Appends the text of LATENCY GRAPH. REQUIRES: the history is not empty. */
void latency_append_graph(const struct latency_monitor *monitor, enum latency_kind kind,
                          uint64_t wall_s, struct buf *out);

/* Appends the text of LATENCY DOCTOR: how often and how long the server was slow, and what an
 * operator can do. threshold_ms is latency-monitor-threshold. */
void latency_append_report(const struct latency_monitor *monitor, int64_t threshold_ms,
                           struct buf *out);
