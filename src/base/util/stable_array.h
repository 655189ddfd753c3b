/* An array that can grow up to a limit, and whose elements never move. It reserves the addresses of
 * all elements, but only the pages that are used take memory. For state of each shard, of which a
 * running node may gain more. These pages do not count in the statistics of the allocator. */
#pragma once

#include <stddef.h>

/* All elements are zero at first. Never returns NULL. Makes system calls, so it is not for the path
 * of a request. */
void *stable_array_new(size_t count_max, size_t element_size);
void stable_array_free(void *array); /* NULL is legal */
