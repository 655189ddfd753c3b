#include "base/util/stable_array.h"

#include <stdint.h>
#include <sys/mman.h>

#include "base/util/assert.h"

enum { HEADER_SIZE = 64 }; /* It has the size of the mapping, and fills a cache line. */

/* Functions of LeakSanitizer, which otherwise misses the pointers in a mapping; NULL without it. */
extern void add_roots(const void *pointer, size_t size) __asm__("__lsan_register_root_region")
    __attribute__((weak));
extern void remove_roots(const void *pointer, size_t size) __asm__("__lsan_unregister_root_region")
    __attribute__((weak));

/* calloc would write the zeros if it reused memory, and so would make all pages resident. */
void *stable_array_new(size_t count_max, size_t element_size)
{
    size_t size = HEADER_SIZE + count_max * element_size;
    size_t *header = mmap(NULL, size, PROT_READ | PROT_WRITE,
                          MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (header == MAP_FAILED)
        abort_with_reason("Out of memory: a mapping of %zu bytes failed", size);
    (void)madvise(header, size, MADV_NOHUGEPAGE);
    *header = size;
    if (add_roots != NULL)
        add_roots(header, size);
    return (uint8_t *)header + HEADER_SIZE;
}

void stable_array_free(void *array)
{
    if (array == NULL)
        return;
    size_t *header = (void *)((uint8_t *)array - HEADER_SIZE);
    if (remove_roots != NULL)
        remove_roots(header, *header);
    (void)munmap(header, *header);
}
