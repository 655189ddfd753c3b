/* The entries of ACL LOG: denied requests and failed logins, the newest first. Events within a
 * minute that differ only in their time are counted in one entry. */
#pragma once

#include "commands/acl/selector.h"

/* The caller describes a denied request. */
struct acl_event {
    enum acl_denial denial;
    const char *context; /* "toplevel", "multi" or "lua"; not copied */
    struct bytes object; /* the denied command, key or channel */
    struct bytes user;
    struct bytes client; /* the client's line of CLIENT LIST */
    uint64_t now_ms;     /* wall time */
};

struct acl_entry {
    uint64_t id, count;
    enum acl_denial denial;
    const char *context;
    struct buf object, user, client;
    uint64_t created_ms, updated_ms;
};

struct acl_log;

struct acl_log *acl_log_new(void);
void acl_log_free(struct acl_log *log); /* NULL is legal */

/* Adds a copy of the event. If there are more than entries_max entries, deletes the oldest. */
void acl_log_add(struct acl_log *log, const struct acl_event *event, size_t entries_max);
void acl_log_clear(struct acl_log *log);

size_t acl_log_count(const struct acl_log *log);
/* Position 0 is the newest entry. */
const struct acl_entry *acl_log_at(const struct acl_log *log, size_t position);
