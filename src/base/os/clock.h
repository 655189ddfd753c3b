/* The clocks. The loop reads them once per turn, after it has received the input of the turn (L9),
 * and passes the values to the code that needs them (base/util/turn_time.h). */
#pragma once

#include <stdint.h>

uint64_t clock_boot_us(void); /* microseconds since the machine started; never decreases */
uint64_t clock_wall_us(void); /* microseconds since 1970 */
uint64_t clock_cpu_us(void);  /* processor time of the calling thread, in microseconds */
