/* The time of a turn. The loop reads both clocks once, after it has received the input of the turn
 * (L9), and passes the values to the code that runs in this turn. */
#pragma once

#include <stdint.h>

struct turn_time {
    uint64_t boot_us; /* microseconds since the machine started; for durations */
    uint64_t wall_us; /* microseconds since 1970; for times that users see */
};
