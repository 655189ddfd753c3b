/* The keepalive thread. It wakes up once per tick, but sends keepalives only while a turn of the
 * loop takes too long. */
#include "raft/peers/keepalive.h"

#include <errno.h>
#include <time.h>

#include "base/os/clock.h"
#include "base/os/crash.h"
#include "base/util/endian.h"

enum { NO_GROUPS_SIZE = 4 };

static void init_mutex(pthread_mutex_t *mutex, int type)
{
    pthread_mutexattr_t attributes;
    int result = pthread_mutexattr_init(&attributes);
    result |= pthread_mutexattr_settype(&attributes, type);
    result |= pthread_mutex_init(mutex, &attributes);
    ASSERT(result == 0);
    (void)pthread_mutexattr_destroy(&attributes);
}

static void init_cond(pthread_cond_t *cond)
{
    pthread_condattr_t attributes;
    int result = pthread_condattr_init(&attributes);
    result |= pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    result |= pthread_cond_init(cond, &attributes);
    ASSERT(result == 0);
    (void)pthread_condattr_destroy(&attributes);
}

void keepalive_init(struct keepalive *keepalive, uint64_t tick_us, uint64_t busy_max_us,
                    uint64_t boot_us)
{
    *keepalive = (struct keepalive){.tick_us = tick_us, .busy_max_us = busy_max_us};
    atomic_store(&keepalive->turn_us, boot_us);
    init_mutex(&keepalive->mutex, PTHREAD_MUTEX_RECURSIVE);
    init_mutex(&keepalive->stop_mutex, PTHREAD_MUTEX_DEFAULT);
    init_cond(&keepalive->stop_cond);
    put_le32(buf_extend(&keepalive->payload, NO_GROUPS_SIZE), 0);
}

static void lock_mutex(pthread_mutex_t *mutex)
{
    int result = pthread_mutex_lock(mutex);
    ASSERT(result == 0);
}

static void unlock_mutex(pthread_mutex_t *mutex)
{
    int result = pthread_mutex_unlock(mutex);
    ASSERT(result == 0);
}

/* ---- the helper thread ---- */

static struct timespec next_tick_time(const struct keepalive *keepalive)
{
    struct timespec at;
    (void)clock_gettime(CLOCK_MONOTONIC, &at);
    uint64_t ns = (uint64_t)at.tv_nsec + keepalive->tick_us * 1000;
    at.tv_sec += (time_t)(ns / 1000000000);
    at.tv_nsec = (long)(ns % 1000000000);
    return at;
}

static void *run_keepalive_thread(void *argument)
{
    struct keepalive *keepalive = argument;
    crash_prepare_thread();
    lock_mutex(&keepalive->stop_mutex);
    while (!keepalive->is_stopping) {
        struct timespec at = next_tick_time(keepalive);
        int result = pthread_cond_timedwait(&keepalive->stop_cond, &keepalive->stop_mutex, &at);
        if (result == ETIMEDOUT)
            keepalive_tick(keepalive, clock_boot_us());
    }
    unlock_mutex(&keepalive->stop_mutex);
    return NULL;
}

bool keepalive_start(struct keepalive *keepalive)
{
    ASSERT(!keepalive->has_thread);
    errno = pthread_create(&keepalive->thread, NULL, run_keepalive_thread, keepalive);
    keepalive->has_thread = errno == 0;
    if (keepalive->has_thread)
        (void)pthread_setname_np(keepalive->thread, "quoin-pulse");
    return keepalive->has_thread;
}

void keepalive_fini(struct keepalive *keepalive)
{
    ASSERT(keepalive->link_count == 0);
    if (keepalive->has_thread) {
        lock_mutex(&keepalive->stop_mutex);
        keepalive->is_stopping = true;
        unlock_mutex(&keepalive->stop_mutex);
        (void)pthread_cond_signal(&keepalive->stop_cond);
        (void)pthread_join(keepalive->thread, NULL);
    }
    (void)pthread_cond_destroy(&keepalive->stop_cond);
    (void)pthread_mutex_destroy(&keepalive->stop_mutex);
    (void)pthread_mutex_destroy(&keepalive->mutex);
    buf_free(&keepalive->payload);
}

/* ---- functions for the loop thread ---- */

void keepalive_add_link(struct keepalive *keepalive, struct link *link)
{
    ASSERT(link->channel == PEERS_CONTROL && link->mutex == NULL);
    lock_mutex(&keepalive->mutex);
    ASSERT(keepalive->link_count < PEERS_MAX);
    link->mutex = &keepalive->mutex;
    keepalive->links[keepalive->link_count++] = link;
    unlock_mutex(&keepalive->mutex);
}

void keepalive_remove_link(struct keepalive *keepalive, struct link *link)
{
    lock_mutex(&keepalive->mutex);
    for (size_t i = 0; i < keepalive->link_count; i++) {
        if (keepalive->links[i] != link)
            continue;
        keepalive->links[i] = keepalive->links[--keepalive->link_count];
        break;
    }
    unlock_mutex(&keepalive->mutex);
    link->mutex = NULL;
}

void keepalive_set_payload(struct keepalive *keepalive, struct bytes payload)
{
    lock_mutex(&keepalive->mutex);
    buf_clear(&keepalive->payload);
    buf_append(&keepalive->payload, payload);
    unlock_mutex(&keepalive->mutex);
}

void keepalive_set_tick_function(struct keepalive *keepalive, peers_tick_fn *function, void *ctx)
{
    lock_mutex(&keepalive->mutex);
    keepalive->on_tick = function;
    keepalive->on_tick_ctx = ctx;
    unlock_mutex(&keepalive->mutex);
}

/* ---- functions for both threads ---- */

/* Returns false if the link is down or full. A failed write is ignored: the loop finds the error,
 * and only the loop closes links. */
static bool write_frame(struct link *link, enum frame_kind kind, struct bytes payload)
{
    size_t size = FRAME_HEADER_SIZE + payload.size;
    if (!link_is_up(link) || link_unsent_bytes(link) + size > PEERS_CONTROL_QUEUE_MAX)
        return false;
    buf_append(link_begin_frame(link), payload);
    link_end_frame(link, kind);
    if (link->loop != NULL)
        (void)link_write_some(link);
    return true;
}

void keepalive_send_frame(struct keepalive *keepalive, uint64_t node, enum frame_kind kind,
                          struct bytes payload)
{
    lock_mutex(&keepalive->mutex);
    for (size_t i = 0; i < keepalive->link_count; i++) {
        if (keepalive->links[i]->node == node)
            (void)write_frame(keepalive->links[i], kind, payload);
    }
    unlock_mutex(&keepalive->mutex);
}

void keepalive_tick(struct keepalive *keepalive, uint64_t boot_us)
{
    uint64_t turn_us = atomic_load(&keepalive->turn_us);
    uint64_t age_us = boot_us > turn_us ? boot_us - turn_us : 0;
    bool is_due =
        age_us > keepalive->tick_us + keepalive->tick_us / 2 && age_us < keepalive->busy_max_us;
    lock_mutex(&keepalive->mutex);
    if (keepalive->on_tick != NULL)
        keepalive->on_tick(keepalive->on_tick_ctx, turn_us);
    for (size_t i = 0; is_due && i < keepalive->link_count; i++) {
        if (write_frame(keepalive->links[i], FRAME_KEEPALIVE, buf_bytes(&keepalive->payload)))
            atomic_fetch_add(&keepalive->sent, 1);
    }
    unlock_mutex(&keepalive->mutex);
}
