/* Random bytes from the kernel, suitable for secrets and nonces. */
#pragma once

#include <stddef.h>

/* Fills out with at most 256 bytes, which the kernel always returns in one call. Blocks only
 * shortly after the machine has booted, until the kernel has enough entropy. */
void random_fill(void *out, size_t size);
