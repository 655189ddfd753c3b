/* Checks of limits: the sizes of keys, strings and log entries, and the work on the loop. See
 * call.h. */
#include "commands/core/call_run.h"
#include "data/keyspace/cache_held.h"
#include "data/keyspace/catalog.h"
#include "data/keyspace/change_cost.h"
#include "data/registry/types.h"

#define ENTRY_TOO_LARGE "ERR the change does not fit into one log entry (entry-max)"

bool call_check_string_size(struct call *c, uint64_t size)
{
    if (size <= c->env->limits.string_size_max && size <= STRING_SIZE_MAX)
        return true;
    call_error(c, "ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    return false;
}

static bool check_cost(struct call *c, uint64_t cost)
{
    if (cost <= call_memory_left(c))
        return true;
    call_error_and_fail_task(c, CALL_NO_MEMORY);
    return false;
}

/* No byte costs less than 1.5, so turn_cost gives an upper bound for the open entries of all
 * shards. While writes are refused, admission has taken the room for the arguments. */
static inline bool fits_on_disk(struct call *c, uint64_t size)
{
    if (c->env->change_size_max == 0 || c->env->write_refusal != NULL ||
        c->budget.used + size < CALL_LARGE_CHANGE_SIZE ||
        c->env->turn_cost / 3 * 2 + size <= c->env->change_size_max)
        return true;
    call_error_and_fail_task(c, CALL_NO_DISK_ROOM);
    return false;
}

static inline bool fits_into_entry(struct call *c, size_t size)
{
    /* Each chunk of a string is a row of its own: 64 bytes are added for its header and its key.
     * open_size is the size of the earlier changes in the open entry, for example those of the same
     * transaction. */
    uint64_t rows = (uint64_t)size + (size / STRING_CHUNK_SIZE + 4) * 64;
    bool counts_twice = cache_has_change_stream(c->shard.cache);
    if (c->shard.cache->open_size + (rows << counts_twice) <= c->shard.entry_size_max)
        return fits_on_disk(c, rows << counts_twice);
    call_error_and_fail_task(c, counts_twice ? ENTRY_TOO_LARGE
                                    "; it counts twice while the change stream is on"
                                             : ENTRY_TOO_LARGE);
    return false;
}

bool call_check_entry_size(struct call *c, size_t size)
{
    return fits_into_entry(c, size) && check_cost(c, change_cost_of_string(size));
}

bool call_has_exceeded_entry_size(const struct call *c)
{
    return c->fails_task &&
           bytes_start_with(buf_bytes(c->reply.out), BYTES_LITERAL("-" ENTRY_TOO_LARGE));
}

/* The names that the change stream repeats are counted only as they are written. If they exceed the
 * budget, the command must be undone, which needs a fiber. */
bool call_expect_repeated_names(struct call *c)
{
    if (!cache_has_change_stream(c->shard.cache) || c->env->context != NULL || c->changes > 0 ||
        c->env->limits.request_memory_max == 0 || command_is_service(c->command))
        return true;
    call_fail_pages(c, CALL_PAGES_NEED_FIBER);
    return false;
}

bool call_expect_repeated_arguments(struct call *c, uint64_t count)
{
    uint64_t longest = 0;
    if (!cache_has_change_stream(c->shard.cache))
        return true;
    for (int i = 1; i < c->argc; i++)
        longest = c->argv[i].size > longest ? c->argv[i].size : longest;
    uint64_t cost = 2 * longest * count * (1 + CHANGE_COST_OF_NAME_BYTE);
    return cost <= c->env->limits.request_memory_max || call_expect_repeated_names(c);
}

/* The limit of pages ends the copy of a paged value early, with an error that says more. */
bool call_check_value_size(struct call *c, const struct value *value)
{
    if (!call_expect_repeated_arguments(c, value->count))
        return false;
    return value_is_paged(value) ? fits_into_entry(c, value_rows_size(value))
                                 : call_check_entry_size(c, value_rows_size(value));
}

bool call_check_edit_size(struct call *c)
{
    size_t size = 0;
    if (c->has_reserved)
        return true;
    if (!call_expect_work(c, (uint64_t)c->argc) ||
        !call_expect_repeated_arguments(c, (uint64_t)c->argc))
        return false;
    for (int i = 1; i < c->argc; i++)
        size += c->argv[i].size + VALUE_ROW_OVERHEAD;
    c->has_reserved = call_check_entry_size(c, size);
    return c->has_reserved;
}

bool call_check_gap_size(struct call *c, uint64_t size)
{
    enum { GAPS_SIZE_MAX = 1 << 30 };
    if (c->gap_size + size <= GAPS_SIZE_MAX) {
        c->gap_size += size;
        const struct object *string = size == 0 ? NULL : call_peek(c, c->argv[1]);
        bool is_paged = string != NULL && string->state == OBJECT_HEAD;
        return is_paged || check_cost(c, size);
    }
    call_error_and_fail_task(c, "ERR a script or transaction may fill at most 1 GB with zeros");
    return false;
}

bool call_check_disk_room(struct call *c, bool deletes)
{
    if (deletes || c->env->write_refusal == NULL)
        return true;
    call_error_and_fail_task(c, c->env->write_refusal);
    return false;
}

void call_reserve_entry_size(struct call *c, uint64_t size)
{
    c->shard.entry_size_max -= size;
}

static bool has_room_for_result(const struct call *c, size_t size)
{
    bool is_read_only =
        c->expired_ms != 0 && catalog_upstream_mode(c->shard.cache->catalog) != UPSTREAM_OFF;
    return !c->is_replica && c->env->write_refusal == NULL && !is_read_only &&
           c->shard.cache->open_size + size <= c->shard.entry_size_max;
}

bool call_may_store_result(const struct call *c, size_t size)
{
    if (!has_room_for_result(c, size))
        return false;
    if (cache_keeps_expired(c->shard.cache))
        cache_note_needed_change(c->shard.cache);
    return !cache_keeps_expired(c->shard.cache);
}

bool call_has_long_key(const struct command *command, const struct bytes *argv, int argc)
{
    bool is_long = false;
    for (int i = 1; i < argc && !is_long; i++)
        is_long = argv[i].size > OBJECT_KEY_MAX;
    if (!is_long) /* usually no argument is that long, and the keys need not be found */
        return false;
    struct command_key_list list;
    command_key_list_init(&list, command, argv, argc);
    is_long = false;
    for (int i = 0; i < list.count && !is_long; i++)
        is_long = argv[list.keys[i].position].size > OBJECT_KEY_MAX;
    command_key_list_fini(&list);
    return is_long;
}

bool call_begin_long_work(struct call *c, uint64_t work)
{
    if (c->is_aborted)
        return false;
    if (c->env->begin_long_work == NULL)
        return true;
    enum call_thread thread = c->env->begin_long_work(c, work);
    c->has_moved |= thread == CALL_HELPER_THREAD;
    c->needs_fiber = thread == CALL_NEEDS_FIBER;
    return !c->needs_fiber && !c->is_aborted;
}
