/* The pulse thread. It wakes up once per tick, but sends pulses only while a turn of the loop takes
 * too long. */
#include "raft/peers/pulse.h"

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

void pulse_init(struct pulse *pulse, uint64_t tick_us, uint64_t busy_max_us, uint64_t boot_us)
{
    *pulse = (struct pulse){.tick_us = tick_us, .busy_max_us = busy_max_us};
    atomic_store(&pulse->turn_us, boot_us);
    init_mutex(&pulse->mutex, PTHREAD_MUTEX_RECURSIVE);
    init_mutex(&pulse->stop_mutex, PTHREAD_MUTEX_DEFAULT);
    init_cond(&pulse->stop_cond);
    put_le32(buf_extend(&pulse->payload, NO_GROUPS_SIZE), 0);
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

static struct timespec next_tick_time(const struct pulse *pulse)
{
    struct timespec at;
    (void)clock_gettime(CLOCK_MONOTONIC, &at);
    uint64_t ns = (uint64_t)at.tv_nsec + pulse->tick_us * 1000;
    at.tv_sec += (time_t)(ns / 1000000000);
    at.tv_nsec = (long)(ns % 1000000000);
    return at;
}

static void *run_pulse_thread(void *argument)
{
    struct pulse *pulse = argument;
    crash_prepare_thread();
    lock_mutex(&pulse->stop_mutex);
    while (!pulse->is_stopping) {
        struct timespec at = next_tick_time(pulse);
        int result = pthread_cond_timedwait(&pulse->stop_cond, &pulse->stop_mutex, &at);
        if (result == ETIMEDOUT)
            pulse_tick(pulse, clock_boot_us());
    }
    unlock_mutex(&pulse->stop_mutex);
    return NULL;
}

bool pulse_start(struct pulse *pulse)
{
    ASSERT(!pulse->has_thread);
    errno = pthread_create(&pulse->thread, NULL, run_pulse_thread, pulse);
    pulse->has_thread = errno == 0;
    if (pulse->has_thread)
        (void)pthread_setname_np(pulse->thread, "quoin-pulse");
    return pulse->has_thread;
}

void pulse_fini(struct pulse *pulse)
{
    ASSERT(pulse->link_count == 0);
    if (pulse->has_thread) {
        lock_mutex(&pulse->stop_mutex);
        pulse->is_stopping = true;
        unlock_mutex(&pulse->stop_mutex);
        (void)pthread_cond_signal(&pulse->stop_cond);
        (void)pthread_join(pulse->thread, NULL);
    }
    (void)pthread_cond_destroy(&pulse->stop_cond);
    (void)pthread_mutex_destroy(&pulse->stop_mutex);
    (void)pthread_mutex_destroy(&pulse->mutex);
    buf_free(&pulse->payload);
}

/* ---- functions for the loop thread ---- */

void pulse_add_link(struct pulse *pulse, struct link *link)
{
    ASSERT(link->channel == PEERS_CONTROL && link->mutex == NULL);
    lock_mutex(&pulse->mutex);
    ASSERT(pulse->link_count < PEERS_MAX);
    link->mutex = &pulse->mutex;
    pulse->links[pulse->link_count++] = link;
    unlock_mutex(&pulse->mutex);
}

void pulse_remove_link(struct pulse *pulse, struct link *link)
{
    lock_mutex(&pulse->mutex);
    for (size_t i = 0; i < pulse->link_count; i++) {
        if (pulse->links[i] != link)
            continue;
        pulse->links[i] = pulse->links[--pulse->link_count];
        break;
    }
    unlock_mutex(&pulse->mutex);
    link->mutex = NULL;
}

void pulse_set_payload(struct pulse *pulse, struct bytes payload)
{
    lock_mutex(&pulse->mutex);
    buf_clear(&pulse->payload);
    buf_append(&pulse->payload, payload);
    unlock_mutex(&pulse->mutex);
}

void pulse_set_tick_function(struct pulse *pulse, peers_tick_fn *function, void *ctx)
{
    lock_mutex(&pulse->mutex);
    pulse->on_tick = function;
    pulse->on_tick_ctx = ctx;
    unlock_mutex(&pulse->mutex);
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

void pulse_send_frame(struct pulse *pulse, uint64_t node, enum frame_kind kind,
                      struct bytes payload)
{
    lock_mutex(&pulse->mutex);
    for (size_t i = 0; i < pulse->link_count; i++) {
        if (pulse->links[i]->node == node)
            (void)write_frame(pulse->links[i], kind, payload);
    }
    unlock_mutex(&pulse->mutex);
}

void pulse_tick(struct pulse *pulse, uint64_t boot_us)
{
    uint64_t turn_us = atomic_load(&pulse->turn_us);
    uint64_t age_us = boot_us > turn_us ? boot_us - turn_us : 0;
    bool is_due = age_us > pulse->tick_us + pulse->tick_us / 2 && age_us < pulse->busy_max_us;
    lock_mutex(&pulse->mutex);
    if (pulse->on_tick != NULL)
        pulse->on_tick(pulse->on_tick_ctx, turn_us);
    for (size_t i = 0; is_due && i < pulse->link_count; i++) {
        if (write_frame(pulse->links[i], FRAME_PULSE, buf_bytes(&pulse->payload)))
            atomic_fetch_add(&pulse->sent, 1);
    }
    unlock_mutex(&pulse->mutex);
}
