/* Stores the entries of the slow log and of COMMANDLOG. Long commands are shortened. Their entries
 * then show how many arguments or bytes are missing. */
#include "server/stats/slowlog.h"

#include <stdio.h>

#include "base/util/buf.h"
#include "base/util/mem.h"

struct slowlog_entry {
    struct list link;
    uint64_t id;
    uint64_t wall_us;
    uint64_t amount;
    int argc;
    struct buf args; /* for each argument its size as uint32_t, then its bytes */
    char *peer;
    char *client_name; /* never NULL */
};

void slowlog_init(struct slowlog *slowlog)
{
    *slowlog = (struct slowlog){0};
    list_init(&slowlog->entries);
}

static void free_entry(struct slowlog *slowlog, struct slowlog_entry *entry)
{
    ASSERT(slowlog->count > 0);
    list_remove(&entry->link);
    slowlog->count--;
    buf_free(&entry->args);
    mem_free(entry->peer);
    mem_free(entry->client_name);
    mem_free(entry);
}

void slowlog_reset(struct slowlog *slowlog)
{
    while (!list_is_empty(&slowlog->entries))
        free_entry(slowlog, CONTAINER_OF(slowlog->entries.next, struct slowlog_entry, link));
}

void slowlog_fini(struct slowlog *slowlog)
{
    slowlog_reset(slowlog);
}

/* Copies at most SLOWLOG_ARG_SIZE_MAX bytes, because the name of a client may be very long. */
static char *copy_text(const char *text)
{
    size_t size = text == NULL ? 0 : strnlen(text, SLOWLOG_ARG_SIZE_MAX);
    char *copy = mem_alloc(size + 1);
    if (size > 0)
        memcpy(copy, text, size);
    copy[size] = '\0';
    return copy;
}

static void store_arg(struct buf *args, struct bytes arg)
{
    ASSERT(arg.size <= SLOWLOG_ARG_SIZE_MAX + 64);
    uint32_t size = (uint32_t)arg.size;
    buf_append(args, bytes_of(&size, sizeof(size)));
    buf_append(args, arg);
}

static void store_shortened_arg(struct buf *args, struct bytes arg)
{
    if (arg.size <= SLOWLOG_ARG_SIZE_MAX) {
        store_arg(args, arg);
        return;
    }
    uint8_t text[SLOWLOG_ARG_SIZE_MAX + 64];
    memcpy(text, arg.data, SLOWLOG_ARG_SIZE_MAX);
    int size = snprintf((char *)text + SLOWLOG_ARG_SIZE_MAX, 64, "... (%zu more bytes)",
                        arg.size - SLOWLOG_ARG_SIZE_MAX);
    store_arg(args, bytes_of(text, SLOWLOG_ARG_SIZE_MAX + (size_t)size));
}

static void store_args(struct slowlog_entry *entry, const struct bytes *argv, int argc)
{
    entry->argc = argc > SLOWLOG_ARGS_MAX ? SLOWLOG_ARGS_MAX : argc;
    int whole = argc > SLOWLOG_ARGS_MAX ? SLOWLOG_ARGS_MAX - 1 : argc;
    for (int i = 0; i < whole; i++)
        store_shortened_arg(&entry->args, argv[i]);
    if (whole == argc)
        return;
    char text[64];
    int size = snprintf(text, sizeof(text), "... (%d more arguments)", argc - whole);
    store_arg(&entry->args, bytes_of(text, (size_t)size));
}

void slowlog_add(struct slowlog *slowlog, const struct slowlog_event *event, size_t entries_max)
{
    ASSERT(event->argc > 0 && event->peer != NULL);
    struct slowlog_entry *entry = mem_zero(sizeof(*entry));
    entry->id = slowlog->next_id++;
    entry->wall_us = event->wall_us;
    entry->amount = event->amount;
    store_args(entry, event->argv, event->argc);
    entry->peer = copy_text(event->peer);
    entry->client_name = copy_text(event->client_name);
    list_push_front(&slowlog->entries, &entry->link);
    slowlog->count++;
    while (slowlog->count > entries_max)
        free_entry(slowlog, CONTAINER_OF(slowlog->entries.prev, struct slowlog_entry, link));
}

static void reply_entry(const struct slowlog_entry *entry, struct reply *reply)
{
    reply_array(reply, 6);
    reply_int(reply, (int64_t)entry->id);
    reply_int(reply, (int64_t)(entry->wall_us / 1000000));
    reply_int(reply, (int64_t)entry->amount);
    reply_array(reply, (size_t)entry->argc);
    const uint8_t *at = entry->args.data;
    for (int i = 0; i < entry->argc; i++) {
        uint32_t size;
        memcpy(&size, at, sizeof(size));
        reply_bulk(reply, bytes_of(at + sizeof(size), size));
        at += sizeof(size) + size;
    }
    ASSERT(at == entry->args.data + entry->args.size);
    reply_bulk_string(reply, entry->peer);
    reply_bulk_string(reply, entry->client_name);
}

void slowlog_reply_entries(const struct slowlog *slowlog, struct reply *reply, size_t max)
{
    size_t count = slowlog->count < max ? slowlog->count : max;
    reply_array(reply, count);
    const struct list *node = slowlog->entries.next;
    for (size_t i = 0; i < count; i++, node = node->next)
        reply_entry(CONTAINER_OF(node, struct slowlog_entry, link), reply);
}
