#include "ops/observe/events.h"

#include <pthread.h>
#include <stdio.h>

#include "base/os/clock.h"
#include "base/util/mem.h"
#include "ops/observe/reply_fields.h"

struct event {
    uint64_t time_ms;
    bool is_warning;
    char text[EVENT_TEXT_MAX + 1];
};

struct events {
    struct log *log;
    struct log_listener listener;
    pthread_mutex_t mutex; /* protects the fields below */
    uint64_t last_id;
    struct event ring[EVENTS_KEPT]; /* the id modulo EVENTS_KEPT is the position */
};

/* A line is an event if its format begins with one of these texts; the first match decides. The
 * format is compared and not the message, so that a script cannot forge an event with redis.log.
 * A line with keys, arguments or users must not be listed: a node shows its events even while its
 * users are stale (server/access/stale_users.h). Neither must the lines of a crash, because a
 * signal handler cannot wait for the mutex. */
static const struct {
    const char *prefix;
    enum log_level level_min;
} SOURCES[] = {
    /* With many shards, the log has the results of elections only at the level verbose. */
    {"Shard %u: this node is the leader", LOG_LEVEL_VERBOSE},
    {"Shard %u: following node", LOG_LEVEL_VERBOSE},
    {"Shard %u: ", LOG_LEVEL_NOTICE},
    {"Node %llu", LOG_LEVEL_NOTICE},
    {"Cluster: ", LOG_LEVEL_NOTICE},
    {"Links: ", LOG_LEVEL_NOTICE},
    {"Forwarding: ", LOG_LEVEL_NOTICE},
    {"Formation: ", LOG_LEVEL_NOTICE},
    {"Membership: ", LOG_LEVEL_NOTICE},
    {"Upgrade: ", LOG_LEVEL_NOTICE},
    {"Sentinel: ", LOG_LEVEL_NOTICE},
    {"Health: ", LOG_LEVEL_NOTICE},
    {"ACL: ", LOG_LEVEL_NOTICE},
    {"Audit log: ", LOG_LEVEL_NOTICE},
    {"TLS: ", LOG_LEVEL_NOTICE},
    {"Disk space: ", LOG_LEVEL_NOTICE},
    {"Write-ahead log: ", LOG_LEVEL_NOTICE},
    {"Archive: ", LOG_LEVEL_NOTICE},
    {"Save: ", LOG_LEVEL_NOTICE},
    {"Import: skipped", LOG_LEVEL_NOTHING},
    {"Import", LOG_LEVEL_NOTICE},
    {"Start: ", LOG_LEVEL_NOTICE},
    {"Ready to accept", LOG_LEVEL_NOTICE},
    {"Shutting down", LOG_LEVEL_NOTICE},
};

static bool is_event(enum log_level level, const char *format)
{
    for (size_t i = 0; i < COUNT_OF(SOURCES); i++) {
        if (strncmp(format, SOURCES[i].prefix, strlen(SOURCES[i].prefix)) == 0)
            return level >= SOURCES[i].level_min;
    }
    return false;
}

static void receive_line(void *context, enum log_level level, const char *format, va_list args)
    PRINTF_LIKE(3, 0);

static void receive_line(void *context, enum log_level level, const char *format, va_list args)
{
    struct events *events = context;
    if (!is_event(level, format))
        return;
    struct event event = {.time_ms = clock_wall_us() / 1000,
                          .is_warning = level == LOG_LEVEL_WARNING};
    (void)vsnprintf(event.text, sizeof(event.text), format, args);
    (void)pthread_mutex_lock(&events->mutex);
    events->ring[++events->last_id % EVENTS_KEPT] = event;
    (void)pthread_mutex_unlock(&events->mutex);
}

struct events *events_new(struct log *log)
{
    struct events *events = mem_zero(sizeof(*events));
    events->log = log;
    events->listener = (struct log_listener){receive_line, events};
    (void)pthread_mutex_init(&events->mutex, NULL);
    log_set_listener(log, &events->listener);
    return events;
}

void events_free(struct events *events)
{
    if (events == NULL)
        return;
    log_set_listener(events->log, NULL);
    (void)pthread_mutex_destroy(&events->mutex);
    mem_free(events);
}

static void reply_event(struct reply *reply, uint64_t id, const struct event *event)
{
    reply_map(reply, 4);
    field_number(reply, "id", id);
    field_number(reply, "time", event->time_ms);
    reply_string_field(reply, "level", event->is_warning ? "warning" : "notice");
    reply_string_field(reply, "text", event->text);
}

void events_reply_fields(struct events *events, uint64_t since, struct reply *reply)
{
    (void)pthread_mutex_lock(&events->mutex);
    uint64_t last = events->last_id;
    uint64_t count = since < last ? last - since : 0;
    count = count < EVENTS_KEPT ? count : EVENTS_KEPT;
    field_number(reply, "last", last);
    reply_bulk_string(reply, "events");
    reply_array(reply, count);
    for (uint64_t id = last - count + 1; id <= last; id++)
        reply_event(reply, id, &events->ring[id % EVENTS_KEPT]);
    (void)pthread_mutex_unlock(&events->mutex);
}
