/* The limit of open files and sockets of this process. */
#pragma once

#include <stdint.h>

/* Raises the limit to `wanted`, or as close to that as the system allows; never lowers it. Returns
 * the limit that is now in effect. */
uint64_t descriptors_raise_limit(uint64_t wanted);
