/* Heap allocation that never returns NULL: when memory runs out, the process stops with an error
 * line. jemalloc replaces the allocator of the C library, so its statistics include the memory of
 * LevelDB. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

void *mem_alloc(size_t size);                  /* undefined content; size > 0 */
void *mem_zero(size_t size);                   /* zeroed; size > 0 */
void *mem_realloc(void *pointer, size_t size); /* NULL allocates; size > 0 */
void mem_free(void *pointer);                  /* NULL is legal */
char *mem_copy_string(const char *text);       /* the caller frees the copy */
void *mem_alloc_aligned(size_t size); /* at a multiple of `size`, which is a power of two */

/* For code that divides an allocation itself: AddressSanitizer reports each access to a forbidden
 * range. Without it, these functions do nothing. */
void mem_forbid_access(const void *pointer, size_t size);
void mem_allow_access(const void *pointer, size_t size);

/* Returns true if the allocation is in a block of pages that has more free places than the average
 * block with places of this size. If such an allocation moves, its block may become empty, and the
 * allocator returns it to the kernel. Always false if jemalloc is not linked. */
bool mem_is_sparse(const void *pointer);

/* Each thread keeps a list of places that it has freed, and uses them first. While this list is
 * off, an allocation gets a place in a block that has few free ones. A move needs that: otherwise
 * allocations would only change places with each other. */
void mem_use_thread_cache(bool is_on);

/* Returns the size that jemalloc gives an allocation: a multiple of 16 bytes, and above 128 bytes
 * one of four sizes for each power of two. REQUIRES: size > 8. */
static inline size_t mem_size_class(size_t size)
{
    size_t step = size <= 128 ? 16 : (size_t)1 << (61 - __builtin_clzll(size - 1));
    return (size + step - 1) & ~(step - 1);
}

/* Returns the size of an allocation, which may exceed the requested size. Returns 0 for NULL. */
size_t mem_size(const void *pointer);
