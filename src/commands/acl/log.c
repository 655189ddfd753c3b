#include "commands/acl/log.h"

#include "base/util/assert.h"
#include "base/util/mem.h"

enum { GROUP_MS = 60 * 1000, GROUPS_SEARCHED = 10, TEXT_MAX = 4096 };

struct acl_log {
    struct acl_entry **entries; /* sorted by time, the oldest first */
    size_t count;
    uint64_t next_id;
};

struct acl_log *acl_log_new(void)
{
    return mem_zero(sizeof(struct acl_log));
}

static void entry_free(struct acl_entry *entry)
{
    buf_free(&entry->object);
    buf_free(&entry->user);
    buf_free(&entry->client);
    mem_free(entry);
}

static void delete_oldest_entries(struct acl_log *log, size_t kept)
{
    size_t dropped = log->count > kept ? log->count - kept : 0;
    for (size_t i = 0; i < dropped; i++)
        entry_free(log->entries[i]);
    log->count -= dropped;
    if (dropped > 0 && log->count > 0)
        memmove(log->entries, log->entries + dropped, log->count * sizeof(*log->entries));
}

void acl_log_clear(struct acl_log *log)
{
    delete_oldest_entries(log, 0);
}

void acl_log_free(struct acl_log *log)
{
    if (log == NULL)
        return;
    acl_log_clear(log);
    mem_free(log->entries);
    mem_free(log);
}

static bool is_event_of_entry(const struct acl_entry *entry, const struct acl_event *event)
{
    return entry->denial == event->denial && strcmp(entry->context, event->context) == 0 &&
           event->now_ms < entry->updated_ms + GROUP_MS &&
           bytes_equal(buf_bytes(&entry->object), event->object) &&
           bytes_equal(buf_bytes(&entry->user), event->user);
}

/* Returns the entry of an equal event from the last minute, or NULL. Moves that entry to the end,
 * because it is now the newest. */
static struct acl_entry *find_entry_and_move_to_end(struct acl_log *log,
                                                    const struct acl_event *event)
{
    for (size_t i = log->count; i-- > 0 && log->count - i <= GROUPS_SEARCHED;) {
        struct acl_entry *entry = log->entries[i];
        if (!is_event_of_entry(entry, event))
            continue;
        memmove(log->entries + i, log->entries + i + 1,
                (log->count - i - 1) * sizeof(*log->entries));
        log->entries[log->count - 1] = entry;
        return entry;
    }
    return NULL;
}

/* A denied client may send names of any length, so the log stores only the beginning of a text. */
static struct bytes shorten(struct bytes text)
{
    return bytes_of(text.data, text.size < TEXT_MAX ? text.size : TEXT_MAX);
}

static struct acl_entry *add_entry(struct acl_log *log, const struct acl_event *event)
{
    struct acl_entry *entry = mem_zero(sizeof(*entry));
    entry->id = log->next_id++;
    entry->denial = event->denial;
    entry->context = event->context;
    entry->created_ms = event->now_ms;
    buf_append(&entry->object, event->object);
    buf_append(&entry->user, event->user);
    log->entries = mem_realloc(log->entries, (log->count + 1) * sizeof(*log->entries));
    log->entries[log->count++] = entry;
    return entry;
}

void acl_log_add(struct acl_log *log, const struct acl_event *event, size_t entries_max)
{
    struct acl_event stored = *event;
    stored.object = shorten(event->object);
    stored.user = shorten(event->user);
    struct acl_entry *entry = find_entry_and_move_to_end(log, &stored);
    if (entry == NULL)
        entry = add_entry(log, &stored);
    entry->count++;
    entry->updated_ms = event->now_ms;
    buf_clear(&entry->client);
    buf_append(&entry->client, shorten(event->client));
    delete_oldest_entries(log, entries_max);
}

size_t acl_log_count(const struct acl_log *log)
{
    return log->count;
}

const struct acl_entry *acl_log_at(const struct acl_log *log, size_t position)
{
    ASSERT(position < log->count);
    return log->entries[log->count - 1 - position];
}
