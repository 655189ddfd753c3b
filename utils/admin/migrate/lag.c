#include "lag.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/codec/position.h"
#include "base/codec/upstream.h"
#include "base/os/clock.h"

enum { POLL_MIN_US = 1000, POLL_MAX_US = 100000 };

/* The place in the replication stream that the target must reach. Quoin first gives only a time of
 * its log, because the stream is produced no faster than the replica reads it. */
struct goal {
    char history[UPSTREAM_HISTORY_SIZE + 1];
    uint64_t offset;
    uint64_t time_us, offset_time_us; /* The offset is final when its time has reached time_us. */
};

static void set_history(struct goal *goal, const struct side *side)
{
    struct bytes history = side_text(side, "master_replid");
    (void)snprintf(goal->history, sizeof(goal->history), "%.*s", TEXT(history));
}

static bool find_goal(struct side *source, struct goal *goal)
{
    struct stream_position position;
    if (!side_refresh(source))
        return false;
    if (side_is_replica(source))
        return failure_set(source->failure, TOOL_PROBLEM,
                           "%s has become a replica. Run 'migrate follow' with its master",
                           side_address(source));
    if (!side_is_quoin(source)) {
        set_history(goal, source);
        goal->offset = side_number(source, "master_repl_offset");
        return true;
    }
    const struct client_reply *now = side_call(source, "CHANGES NOW");
    if (now == NULL)
        return false;
    if (now->count == 0 || !stream_position_parse(now->elements[0].text, &position))
        return failure_set(source->failure, TOOL_UNABLE, "%s: CHANGES NOW has returned no position",
                           side_address(source));
    goal->time_us = position.time_us;
    return true;
}

static bool find_offset_of_time(struct migration *migration, struct goal *goal)
{
    if (goal->offset_time_us >= goal->time_us &&
        side_reports(&migration->target, "master_replid", goal->history))
        return true;
    set_history(goal, &migration->target);
    const struct client_reply *sent =
        side_call(&migration->source, "REPLCONF SENT %s", goal->history);
    if (sent != NULL && sent->count == 2) {
        goal->offset_time_us = (uint64_t)sent->elements[0].integer;
        goal->offset = (uint64_t)sent->elements[1].integer;
    } else {
        *goal = (struct goal){.time_us = goal->time_us};
    }
    return sent != NULL;
}

static void judge(const struct side *target, const struct goal *goal, struct lag *lag)
{
    uint64_t offset = side_number(target, "slave_repl_offset");
    if (side_reports(target, "master_sync_in_progress", "1")) {
        lag->state = LAG_COPYING;
    } else if (!side_is_replica(target) || !side_reports(target, "master_link_status", "up") ||
               !side_reports(target, "master_replid", goal->history)) {
        lag->state = LAG_DOWN;
    } else if (offset < goal->offset || goal->offset_time_us < goal->time_us) {
        lag->state = LAG_BEHIND;
        lag->size = offset < goal->offset ? goal->offset - offset : 0;
    } else {
        lag->state = LAG_CAUGHT_UP;
    }
}

static void describe(const struct migration *migration, struct lag *lag)
{
    const struct side *source = &migration->source, *target = &migration->target;
    struct bytes reason = side_text(target, "import_last_error");
    struct buf text = {0};
    buf_printf(&text, "%s from %s, ", side_address(target), side_address(source));
    switch (lag->state) {
    case LAG_DOWN:
        buf_printf(&text, "no link%s%.*s", reason.size > 0 ? ": " : "", TEXT(reason));
        break;
    case LAG_COPYING:
        if (side_is_quoin(target))
            buf_printf(&text, "%" PRIu64 " of %" PRIu64 " keys copied", side_key_count(target),
                       side_key_count(source));
        else
            buf_printf(&text, "%.1f MB received",
                       (double)side_number(target, "master_sync_read_bytes") / 1e6);
        break;
    case LAG_BEHIND:
        buf_printf(&text, "lag at least %" PRIu64 " ms and %" PRIu64 " bytes", lag->time_us / 1000,
                   lag->size);
        break;
    case LAG_CAUGHT_UP:
        buf_printf(&text, "lag %" PRIu64 " ms", lag->time_us / 1000);
        break;
    }
    (void)snprintf(lag->text, sizeof(lag->text), "%.*s", TEXT(text));
    buf_free(&text);
}

static bool wait_for_goal(struct migration *migration, uint64_t wait_us, bool waits_for_link,
                          struct lag *lag)
{
    struct goal goal = {0};
    if (!find_goal(&migration->source, &goal))
        return false;
    for (uint64_t begin_us = clock_boot_us();;) {
        if (!side_refresh(&migration->target) ||
            (side_is_quoin(&migration->source) && !find_offset_of_time(migration, &goal)))
            return false;
        *lag = (struct lag){.time_us = clock_boot_us() - begin_us};
        judge(&migration->target, &goal, lag);
        if (lag->time_us >= wait_us ||
            !(lag->state == LAG_BEHIND || (lag->state == LAG_DOWN && waits_for_link)))
            break;
        uint64_t pause_us = POLL_MIN_US + lag->time_us / 8;
        (void)usleep((useconds_t)(pause_us < POLL_MAX_US ? pause_us : POLL_MAX_US));
    }
    if (lag->state == LAG_BEHIND && goal.offset_time_us < goal.time_us)
        lag->time_us += goal.time_us - goal.offset_time_us;
    describe(migration, lag);
    return true;
}

bool lag_measure(struct migration *migration, uint64_t wait_us, struct lag *lag)
{
    return wait_for_goal(migration, wait_us, false, lag);
}

bool lag_await(struct migration *migration, uint64_t wait_us)
{
    struct lag lag;
    return wait_for_goal(migration, wait_us, true, &lag) &&
           (lag.state == LAG_CAUGHT_UP ||
            failure_set(&migration->failure, TOOL_PROBLEM,
                        "the target has not caught up (%s). Run 'migrate follow', and try again",
                        lag.text));
}
