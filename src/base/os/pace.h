/* Limits the share of a processor that background work takes while processors are scarce. A low
 * priority does not suffice: the kernel still gives the thread whole time slices, and applies the
 * priority only among the processes of one session or control group. */
#pragma once

#include <stdint.h>

enum {
    PACE_REST_FACTOR = 11,        /* so steps of up to 9 ms take a twelfth of a processor */
    PACE_REST_MAX_US = 100 * 1000 /* A node that stops waits for the rest. */
};

/* What the calling thread has used since it began. */
struct pace {
    uint64_t cpu_us;
    uint64_t preemptions; /* how often the kernel has given its processor to another thread */
};

struct pace pace_now(void);

/* Returns how long a thread should rest after the work between two results of pace_now. The result
 * is 0 if the thread was not preempted, because then nobody has waited for its processor. */
uint64_t pace_rest_us(struct pace begin, struct pace end);

/* Sleeps for pace_rest_us(begin, pace_now()). `begin` is from the same thread. */
void pace_rest(struct pace begin);
