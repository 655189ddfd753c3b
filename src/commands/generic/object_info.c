/* OBJECT: information about the representation of a key in memory. OBJECT ENCODING replies the
 * names that Redis would reply, with the same limits, because clients and tests compare them. The
 * real representation is different (data/keyspace/object.h). */
#include "commands/core/call.h"
#include "commands/core/help.h"
#include "commands/generic/generic_commands.h"
#include "data/keyspace/cache_pages.h"
#include "data/registry/types.h"

enum { EMBSTR_SIZE_MAX = 44 };

#define SWITCHING                                                                                  \
    "Please note that when switching between policies at runtime LRU and LFU data will take some " \
    "time to adjust."

/* Looks up the key in argument 2. If there is no such key, replies nil and returns NULL. */
static struct object *find_object_or_reply_nil(struct call *c)
{
    struct object *object = call_find_without_event(c, c->argv[2]);
    if (object == NULL)
        reply_null(&c->reply);
    return object;
}

static const char *encoding_name(const struct object *object)
{
    int64_t value;
    if (object->type != TYPE_STRING)
        return type_of(object->type)->encoding(object_tail_pointer(object));
    if (object->state == OBJECT_LOADED && string_to_int(object, &value))
        return "int";
    return string_size(object) <= EMBSTR_SIZE_MAX ? "embstr" : "raw";
}

void object_encoding(struct call *c)
{
    const struct object *object = find_object_or_reply_nil(c);
    if (object != NULL)
        reply_bulk_string(&c->reply, encoding_name(object));
}

void object_refcount(struct call *c)
{
    if (find_object_or_reply_nil(c) != NULL)
        reply_int(&c->reply, 1);
}

void object_idletime(struct call *c)
{
    const struct object *object = find_object_or_reply_nil(c);
    if (object == NULL)
        return;
    if (call_measures_idle_time(c))
        reply_int(&c->reply, call_idle_seconds(c, object));
    else
        call_error(c, "ERR An LFU maxmemory policy is selected, idle time not tracked. " SWITCHING);
}

void object_freq(struct call *c)
{
    const struct object *object = find_object_or_reply_nil(c);
    if (object == NULL)
        return;
    if (call_counts_uses(c))
        reply_int(&c->reply, call_use_counter(c, object));
    else
        call_error(c, "ERR An LFU maxmemory policy is not selected, access frequency not "
                      "tracked. " SWITCHING);
}

void object_help(struct call *c)
{
    static const char *const lines[] = {
        "ENCODING <key>",
        "    Return the encoding of the value of <key>.",
        "FREQ <key>",
        "    Return how often <key> is used, on a logarithmic scale.",
        "IDLETIME <key>",
        "    Return the seconds since <key> was last used.",
        "REFCOUNT <key>",
        "    Return the number of references to the value of <key>.",
        NULL,
    };
    help_reply(c, "OBJECT", lines);
}

/* Values in memory are counted exactly, so SAMPLES has no effect. As in Redis, this is no lookup
 * for the statistics. */
void memory_usage(struct call *c)
{
    int64_t ignored;
    if (c->argc > 3) {
        if (c->argc != 5 || !call_is_word(c, 3, "samples")) {
            call_error_syntax(c);
            return;
        }
        if (!call_parse_int(c, 4, &ignored))
            return;
        if (ignored < 0) {
            call_error_syntax(c);
            return;
        }
    }
    const struct object *object = call_peek(c, c->argv[2]);
    if (object == NULL)
        reply_null(&c->reply);
    else
        reply_int(&c->reply, (int64_t)(object_is_paged(object) || object->state == OBJECT_HEAD
                                           ? cache_recorded_size(object)
                                           : cache_object_memory(object)));
}
