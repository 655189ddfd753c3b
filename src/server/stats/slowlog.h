/* A log of the last commands that exceeded a limit. The server has three: the slow log with the
 * commands that took longer than slowlog-log-slower-than, and the logs of large requests and large
 * replies, which COMMANDLOG shows. An entry has at most 32 arguments of 128 bytes, as in Redis, and
 * at most 128 bytes of the client's name, so large commands do not take much memory. */
#pragma once

#include "base/util/list.h"
#include "commands/core/call.h"

enum { SLOWLOG_ARGS_MAX = 32, SLOWLOG_ARG_SIZE_MAX = 128 };

struct slowlog {
    struct list entries; /* newest first */
    size_t count;
    uint64_t next_id;
};

/* A command that exceeded the limit. slowlog_add copies all texts of the struct. */
struct slowlog_event {
    uint64_t wall_us;
    uint64_t amount; /* its duration in microseconds, or the bytes of its request or reply */
    const struct bytes *argv;
    int argc;
    const char *peer;
    const char *client_name; /* the name of the connection, or NULL */
};

void slowlog_init(struct slowlog *slowlog);
void slowlog_fini(struct slowlog *slowlog);
void slowlog_add(struct slowlog *slowlog, const struct slowlog_event *event, size_t entries_max);
/* Deletes all entries. New entries do not reuse their ids. */
void slowlog_reset(struct slowlog *slowlog);

/* Replies with at most `max` entries, newest first, in the format of SLOWLOG GET. */
void slowlog_reply_entries(const struct slowlog *slowlog, struct reply *reply, size_t max);
