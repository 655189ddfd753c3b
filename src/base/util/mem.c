#include "base/util/mem.h"

#include <malloc.h>
#include <stdlib.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>

#include "base/util/assert.h"

enum { SMALL_SIZE_MAX = 4096, HUGE_SIZE_MIN = 32 << 20 };

/* The control function of jemalloc; NULL if a sanitizer replaces the allocator. */
extern int mallctl(const char *name, void *old, size_t *old_size, void *new, size_t new_size)
    __attribute__((weak));

/* Functions of AddressSanitizer; NULL without it. */
extern void poison_memory(const void *pointer, size_t size) __asm__("__asan_poison_memory_region")
    __attribute__((weak));
extern void unpoison_memory(const void *pointer,
                            size_t size) __asm__("__asan_unpoison_memory_region")
    __attribute__((weak));

static void *abort_if_null(void *pointer, size_t size)
{
    if (__builtin_expect(pointer == NULL, 0))
        abort_with_reason("Out of memory: an allocation of %zu bytes failed", size);
    return pointer;
}

void *mem_alloc(size_t size)
{
    ASSERT(size > 0);
    return abort_if_null(malloc(size), size);
}

void *mem_zero(size_t size)
{
    ASSERT(size > 0);
    return abort_if_null(calloc(1, size), size);
}

/* realloc of jemalloc has no fast path, and needs about 500 instructions to move a small block. Its
 * size classes differ by an eighth or more, so the result here has the same class as with
 * realloc. */
static void *resize_small_block(void *pointer, size_t old_size, size_t size)
{
    if (size <= old_size && size > old_size - old_size / 8)
        return pointer;
    void *moved = memcpy(mem_alloc(size), pointer, size < old_size ? size : old_size);
    free(pointer);
    return moved;
}

/* realloc would have both copies in memory at once, so each copied slice is released. */
static void *move_huge_block(uint8_t *pointer, size_t old_size, size_t size)
{
    enum { SLICE_SIZE = 2 << 20 }; /* a multiple of each page size */
    uint8_t *moved = mem_alloc(size);
    size_t at = SLICE_SIZE - (uintptr_t)pointer % SLICE_SIZE;
    memcpy(moved, pointer, at);
    for (; at + SLICE_SIZE <= old_size; at += SLICE_SIZE) {
        memcpy(moved + at, pointer + at, SLICE_SIZE);
        (void)madvise(pointer + at, SLICE_SIZE, MADV_DONTNEED);
    }
    memcpy(moved + at, pointer + at, old_size - at);
    free(pointer);
    return moved;
}

void *mem_realloc(void *pointer, size_t size)
{
    ASSERT(size > 0);
    /* jemalloc has fast paths for malloc and for free of a real pointer. realloc(NULL) and
     * free(NULL) take its general paths, which need about 50 instructions more. */
    if (pointer == NULL)
        return mem_alloc(size);
    size_t old_size = mem_size(pointer);
    if (old_size <= SMALL_SIZE_MAX && size <= SMALL_SIZE_MAX)
        return resize_small_block(pointer, old_size, size);
    /* A block that grows in small steps often stays in place, so it is left to realloc. */
    if (old_size >= HUGE_SIZE_MIN && size >= 2 * old_size)
        return move_huge_block(pointer, old_size, size);
    return abort_if_null(realloc(pointer, size), size);
}

void mem_free(void *pointer)
{
    if (pointer != NULL) /* see mem_realloc */
        free(pointer);
}

char *mem_copy_string(const char *text)
{
    size_t size = strlen(text) + 1;
    return memcpy(mem_alloc(size), text, size);
}

void *mem_alloc_aligned(size_t size)
{
    ASSERT(size >= sizeof(void *) && (size & (size - 1)) == 0);
    return abort_if_null(aligned_alloc(size, size), size);
}

void mem_forbid_access(const void *pointer, size_t size)
{
    if (poison_memory != NULL)
        poison_memory(pointer, size);
}

void mem_allow_access(const void *pointer, size_t size)
{
    if (unpoison_memory != NULL)
        unpoison_memory(pointer, size);
}

size_t mem_size(const void *pointer)
{
    return pointer == NULL ? 0 : malloc_usable_size((void *)(size_t)pointer);
}

bool mem_is_sparse(const void *pointer)
{
    /* The result of jemalloc 5.3 for a block, and for all blocks with places of the same size. */
    struct {
        const void *current_block; /* new allocations get places in this block */
        size_t free_places, places, block_size;
        size_t all_free_places, all_places;
    } found = {0};
    size_t size = sizeof(found);
    if (mallctl == NULL || pointer == NULL ||
        mallctl("experimental.utilization.query", &found, &size, &pointer, sizeof(pointer)) != 0)
        return false;
    return found.places > 1 && found.all_places > 0 &&
           (double)found.free_places / (double)found.places >
               (double)found.all_free_places / (double)found.all_places;
}

void mem_use_thread_cache(bool is_on)
{
    if (mallctl != NULL)
        (void)mallctl("thread.tcache.enabled", NULL, NULL, &is_on, sizeof(is_on));
}
