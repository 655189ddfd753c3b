/* Measures consecutive pieces of work with one clock reading each: the end of one piece is the
 * start of the next. All code that runs commands in a turn shares one stopwatch, so no time is
 * counted twice. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct stopwatch {
    /* Returns the current time. NULL: every duration is 0 (simulators). */
    uint64_t (*measure_us)(void);
    uint64_t measured_us; /* time of the last reading */
};

/* Reads the clock and returns the microseconds since the last reading. */
static inline uint64_t stopwatch_lap_us(struct stopwatch *stopwatch)
{
    if (stopwatch->measure_us == NULL)
        return 0;
    uint64_t now_us = stopwatch->measure_us();
    uint64_t lap_us = now_us - stopwatch->measured_us;
    stopwatch->measured_us = now_us;
    return lap_us;
}
