/* Runs the command of a call, alone or inside a transaction or script. See call_run.h. */
#include "commands/core/call_run.h"

#include "base/codec/slot.h"

/* Prefetches the first keys of a command that uses several, so that the waits for
 * memory overlap. */
static void fetch_keys(const struct call *c)
{
    enum { KEYS_MAX = 32 };
    const struct key_spec *spec = &c->command->key_specs[0];
    /* The first key was fetched before (exec/request/prefetch.c). */
    if (spec->begin != KEY_BEGIN_INDEX || spec->find != KEY_FIND_RANGE || spec->last == 0 ||
        c->argc <= spec->begin_index + spec->step || c->shard.keyspace == NULL)
        return;
    struct command_key keys[KEYS_MAX];
    uint64_t orders[KEYS_MAX];
    int count = command_find_keys(c->command, c->argv, c->argc, keys, KEYS_MAX);
    count = count < KEYS_MAX ? count : KEYS_MAX;
    for (int i = 0; i < count; i++) {
        struct bytes key = c->argv[keys[i].position];
        orders[i] = cache_order_of_key(c->shard.cache, key);
        table_prefetch(&c->shard.keyspace->table, orders[i]);
    }
    for (int i = 0; i < count; i++)
        (void)table_prefetch_object(&c->shard.keyspace->table, orders[i]);
}

static const char *choose_abort_error(const struct call *c)
{
    if (c->wrong_shard)
        return CALL_CROSS_SLOT;
    if (c->budget.is_exceeded)
        return c->budget.lacks_disk_room ? CALL_NO_DISK_ROOM : CALL_NO_MEMORY;
    if (c->pages.result == CALL_PAGES_TOO_MANY)
        return CALL_VALUE_TOO_LARGE;
    return "IOERR a value could not be read from disk; see the log";
}

/* `reply_begin` is the offset of the reply, which is discarded. */
static void end_aborted_command(struct call *c, size_t reply_begin)
{
    c->is_aborted = false;
    c->reply.out->size = reply_begin;
    if (c->needs_fiber || call_starts_again(c)) {
        c->budget.is_exceeded = false;
        c->counts.hits = c->counts.misses = 0; /* The next start repeats the lookups. */
        return;
    }
    c->fails_task = true;
    call_error(c, "%s", choose_abort_error(c));
    c->wrong_shard = false;
    c->pages.result = CALL_PAGES_LOADED;
}

/* The function may move to a helper thread. The call continues on the event loop. */
static inline void run_function(struct call *c)
{
    c->command->function(c);
    if (c->has_moved) {
        c->has_moved = false;
        c->env->end_long_work(c);
    }
    if (c->pages.cache != NULL)
        call_end_page_use(c);
}

/* In a scratch cache, no change can be undone. */
static bool can_end_without_effect(const struct call *c)
{
    return c->changes == 0 ||
           (c->env->context != NULL && (c->shard.cache == NULL || !c->shard.cache->is_scratch));
}

void call_check_reply(struct call *c, size_t reply_begin)
{
    struct reply_bound *bound = c->reply.bound;
    if (!reply_is_truncated(&c->reply) || !bound->is_server_limit || !can_end_without_effect(c))
        return;
    bound->is_exceeded = false;
    bound->size_max += REPLY_ERROR_MAX; /* Earlier replies of a transaction may fill the rest. */
    c->budget.is_exceeded = true;
    end_aborted_command(c, reply_begin);
}

void call_run(struct call *c)
{
    ASSERT(!c->is_aborted);
    /* The offset at which the reply begins. It stays valid while the command is suspended; see
     * server/session/output.h. */
    size_t begin = c->reply.out->size;
    fetch_keys(c);
    run_function(c);
    if (c->is_aborted || c->budget.is_exceeded)
        end_aborted_command(c, begin);
    if (reply_is_truncated(&c->reply))
        call_check_reply(c, begin);
}

void call_run_local(struct call *c, size_t size_max)
{
    enum { ANSWER_SIZE = 128 };
    struct reply_bound *bound = c->reply.bound;
    size_t begin = c->reply.out->size, size_max_of_client = bound->size_max;
    for (int i = 0; i < c->argc; i++)
        size_max += c->argv[i].size + ANSWER_SIZE;
    if (!bound->is_exceeded)
        reply_limit_size(&c->reply, size_max);
    c->command->function(c);
    if (!bound->is_server_limit) /* The command may also have begun another reply. */
        return;
    call_check_reply(c, begin);
    bound->size_max = size_max_of_client;
    bound->is_server_limit = false;
}

/* ---- while a command runs ---- */

void call_add_lookups(struct call *c, uint32_t hits, uint32_t misses)
{
    c->counts.hits += hits;
    c->counts.misses += misses;
}

void call_ignore_expiry(struct call *c)
{
    c->expired_ms = 0;
}

void call_abort(struct call *c)
{
    c->is_aborted = true;
}

void call_discard_result(struct call *c, int database)
{
    c->has_failed = true;
    c->is_error_counted = false;
    c->database = database;
    c->changes = 0;
    c->budget = (struct call_budget){0};
}

/* ---- the commands inside a transaction or script ---- */

void call_begin_transaction(struct call *c)
{
    ASSERT(!c->in_transaction);
    c->in_transaction = true;
}

void call_end_transaction(struct call *c)
{
    c->has_failed = c->is_error_counted = false;
}

void call_set_command(struct call *c, const struct command *command, const struct bytes *argv,
                      int argc)
{
    c->command = command;
    c->argv = argv;
    c->argc = argc;
}

struct call_outer call_enter_script_command(struct call *c, const struct command *command,
                                            const struct bytes *argv, int argc, struct reply reply)
{
    ASSERT(!c->in_script);
    struct call_outer outer = {.command = c->command,
                               .argv = c->argv,
                               .argc = c->argc,
                               .reply = call_swap_reply(c, reply),
                               .in_transaction = c->in_transaction};
    call_set_command(c, command, argv, argc);
    c->in_transaction = c->in_script = true;
    return outer;
}

void call_leave_script_command(struct call *c, const struct call_outer *outer)
{
    call_set_command(c, outer->command, outer->argv, outer->argc);
    c->reply = outer->reply;
    c->in_transaction = outer->in_transaction;
    c->in_script = c->has_failed = false;
    call_clear_lookups(c);
}

void call_begin_inner(struct call *c, uint64_t random)
{
    call_use_database(c, c->database); /* FLUSHDB or SWAPDB may have replaced the keyspace. */
    c->has_reserved = c->has_failed = c->is_error_counted = false;
    c->random = random;
}

bool call_end_inner(struct call *c)
{
    bool may_continue = !c->fails_task;
    c->fails_task = c->budget.is_exceeded = false;
    return may_continue;
}

bool call_run_inner(struct call *c, uint64_t random)
{
    call_begin_inner(c, random);
    call_run(c);
    return call_end_inner(c);
}

bool call_run_action(struct call *c, struct service_step *step, const struct command *command,
                     const struct bytes *argv, int argc, struct buf *out)
{
    const struct call_outer outer = {c->command, c->argv, c->argc, c->reply, c->in_transaction};
    call_set_command(c, command, argv, argc);
    c->reply = (struct reply){out, c->reply.protocol, c->reply.bound};
    c->step = step;
    run_function(c);
    bool has_failed = c->has_failed;
    c->has_failed = c->fails_task;
    c->step = NULL;
    c->reply = outer.reply;
    call_set_command(c, outer.command, outer.argv, outer.argc);
    return has_failed;
}
