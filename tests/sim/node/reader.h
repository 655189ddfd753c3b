/* A READONLY client, which sends pipelines of reads and increments of the counters of all shards.
 * Some readers are redirected like clients of Redis Cluster, the others are forwarded.
 *
 *   - No reply has a lower value than an earlier reply of the connection. This includes the results
 *     of its own increments.
 *   - A read returns at least what any client had received when the read was sent. With stale
 *     reads, the same holds for the time replica-staleness-max earlier.
 *   - An increment by WATCH, a read and EXEC loses no update. */
#pragma once

#include "talk.h"

enum { READER_DEPTH_MAX = 5, READER_COUNTERS_MAX = 3 };

struct reader_due {
    int form; /* position in the table of reader.c */
    uint32_t counter;
    int replies;    /* number of replies that are missing */
    bool had_error; /* in one of the replies so far */
    uint64_t sent_us;
};

struct reader {
    struct talk talk;
    struct reader_due due[READER_DEPTH_MAX + 1];
    uint32_t due_count;
    uint64_t seen[READER_COUNTERS_MAX]; /* the highest values that the connection has received */
    uint64_t swapped;                   /* the value that EXEC writes */
};

void reader_step(struct reader *reader, struct cluster *cluster);
void reader_hang_up(struct reader *reader);
