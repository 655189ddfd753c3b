/* Parses the times and durations of options. On false, *out_us is unchanged. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/util/assert.h"

/* Accepts "2025-11-12T10:20:30Z", the same with an offset such as "+01:00" instead of the Z, and
 * seconds since 1970. The seconds may have up to six decimals. */
MUST_USE bool parse_time(const char *text, uint64_t *out_us);

/* Accepts a number above 0 with one of the units ms, s, m, h and d. */
MUST_USE bool parse_duration(const char *text, uint64_t *out_us);
