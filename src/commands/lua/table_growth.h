/* Refuses to rebuild a Lua table whose numeric keys were chosen to collide.
 *
 * Lua inserts all keys again when it enlarges a table. This step cannot be interrupted, and its
 * time is quadratic in the length of the hash chains. Anybody can compute numbers that collide only
 * in the larger table, so that the step takes hours. Lua's hash of numbers cannot be replaced. So
 * the allocator computes the cost of the step, and refuses the memory if the cost is too high. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct lua_table;

/* Returns whether the table may allocate a block of this size. Takes linear time. */
bool table_growth_is_affordable(const struct lua_table *table, size_t block_size);
