/* Makes a server count its work instead of measuring time, so that tests of costs have the same
 * result on every machine (tests/lib/work.py).
 *
 * The unit is the step. The compiler adds a call to each basic block of src/, and each call is one
 * step. The linker redirects calls of the library functions below, whose work is added by size.
 * The clocks that measure durations then show the steps of the event loop's thread. So slices of
 * long jobs also end after a number of steps. Timeouts and expiry still use the real time. */
#include <leveldb/c.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "base/util/hash.h"
#include "node/node.h"

enum {
    STEPS_PER_US = 250, /* also in tests/lib/work.py */
    BYTES_PER_STEP = 32,
    ALLOCATOR_STEPS = 10,
    LEVELDB_STEPS = 200,
};

static _Thread_local bool is_loop;
/* Only the loop writes this counter. A command on a helper thread also reads the clock. */
static _Atomic uint64_t loop_steps;

static inline void add_steps(uint64_t count)
{
    if (!is_loop)
        return;
    uint64_t steps = atomic_load_explicit(&loop_steps, memory_order_relaxed);
    atomic_store_explicit(&loop_steps, steps + count, memory_order_relaxed);
}

void __sanitizer_cov_trace_pc(void);
void __sanitizer_cov_trace_pc(void)
{
    add_steps(1);
}

static uint64_t steps_as_us(void)
{
    return atomic_load_explicit(&loop_steps, memory_order_relaxed) / STEPS_PER_US;
}

bool __real_node_open(struct node **out, const struct node_options *options, struct buf *error);
bool __wrap_node_open(struct node **out, const struct node_options *options, struct buf *error);
bool __wrap_node_open(struct node **out, const struct node_options *options, struct buf *error)
{
    struct node_options counting = *options;
    counting.measure_us = counting.measure_cpu_us = steps_as_us;
    is_loop = true;
    return __real_node_open(out, &counting, error);
}

/* tests.mk reads the names of the redirected functions from the lines below. `steps` may use
 * `result`. */
#define COUNTED(name, type, parameters, arguments, steps)                                          \
    type __real_##name parameters;                                                                 \
    type __wrap_##name parameters;                                                                 \
    type __wrap_##name parameters                                                                  \
    {                                                                                              \
        type result = __real_##name arguments;                                                     \
        add_steps(steps);                                                                          \
        return result;                                                                             \
    }
#define COUNTED_VOID(name, parameters, arguments, steps)                                           \
    void __real_##name parameters;                                                                 \
    void __wrap_##name parameters;                                                                 \
    void __wrap_##name parameters                                                                  \
    {                                                                                              \
        add_steps(steps);                                                                          \
        __real_##name arguments;                                                                   \
    }
#define BYTES(size) ((size) > 0 ? (uint64_t)(size) / BYTES_PER_STEP : 0)

// clang-format off
COUNTED(memcpy, void *, (void *to, const void *from, size_t size), (to, from, size), BYTES(size))
COUNTED(memmove, void *, (void *to, const void *from, size_t size), (to, from, size), BYTES(size))
COUNTED(memset, void *, (void *to, int byte, size_t size), (to, byte, size), BYTES(size))
COUNTED(memcmp, int, (const void *a, const void *b, size_t size), (a, b, size),
        result == 0 ? BYTES(size) : 1)
COUNTED(memchr, char *, (const char *in, int byte, size_t size), (in, byte, size),
        BYTES(result == NULL ? size : (size_t)(result - in)))
COUNTED(malloc, void *, (size_t size), (size), ALLOCATOR_STEPS)
COUNTED(realloc, void *, (void *old, size_t size), (old, size),
        ALLOCATOR_STEPS + (result == old || old == NULL ? 0 : BYTES(size / 2)))
COUNTED_VOID(free, (void *old), (old), ALLOCATOR_STEPS)
COUNTED(hash_bytes, uint64_t, (struct bytes bytes, uint64_t seed), (bytes, seed), BYTES(bytes.size))
COUNTED_VOID(hash_stream_add, (struct hash_stream *stream, struct bytes bytes), (stream, bytes),
             BYTES(bytes.size))
COUNTED(read, ssize_t, (int fd, void *to, size_t size), (fd, to, size), BYTES(result))
COUNTED(recv, ssize_t, (int fd, void *to, size_t size, int how), (fd, to, size, how), BYTES(result))
COUNTED(send, ssize_t, (int fd, const void *from, size_t size, int how), (fd, from, size, how),
        BYTES(result))
COUNTED(write, ssize_t, (int fd, const void *from, size_t size), (fd, from, size), BYTES(result))
COUNTED(pwritev, ssize_t, (int fd, const struct iovec *parts, int count, off_t at),
        (fd, parts, count, at), BYTES(result))
COUNTED(leveldb_get, char *,
        (leveldb_t *db, const leveldb_readoptions_t *how, const char *key, size_t key_size,
         size_t *size, char **error), (db, how, key, key_size, size, error), LEVELDB_STEPS)
COUNTED_VOID(leveldb_iter_next, (leveldb_iterator_t *at), (at), LEVELDB_STEPS)
COUNTED_VOID(leveldb_iter_seek, (leveldb_iterator_t *at, const char *key, size_t size),
             (at, key, size), LEVELDB_STEPS)
// clang-format on
