/* A batch is a compare-and-swap on the position of its shard. It is executed only if the position
 * has the version that its sender expects, and its changes and the new position are one log entry.
 * So no command takes effect twice, whichever requests are repeated and however many senders exist.
 *
 * A batch runs like a transaction: it locks its shard, and is undone if an item fails. */
#include "exec/commands/upstream_batch.h"

#include "codec/fields.h"
#include "commands/call_run.h"
#include "exec/background/memory.h"
#include "exec/commands/upstream_piece.h"
#include "exec/records/following.h"
#include "exec/records/stored_scripts.h"
#include "exec/run/run.h"
#include "exec/run/suspend.h"
#include "exec/run/undo.h"
#include "exec/state/loan.h"
#include "script/engine.h"

enum {
    SLICE_ITEMS = 256, /* The cold keys of so many items are loaded at the same time. */
    SLICE_US = 4000,   /* After this time, the batch lets the loop serve other shards. */
    PRELOADED_KEYS_MAX = 8,
    SHOWN_MAX = 100, /* bytes of a name or key in an error */
};

struct application {
    struct run *run;
    struct call *c;
    const struct command_table *table;
    struct upstream_batch batch;
    struct buf args;
    struct buf reply;   /* of the current item */
    struct buf replies; /* of the items UPSTREAM_READ */
    uint64_t slice_began_us;
};

static bool may_continue(const struct application *application)
{
    return !application->run->is_aborted && !exec_run_has_failed(application->run);
}

/* ---- one item ---- */

/* Returns NULL if the item is not a command that an upstream may send. */
static const struct command *find_command(const struct application *application,
                                          const struct upstream_item *item)
{
    const struct command *container, *command = NULL;
    if (item->kind == UPSTREAM_PIECE)
        command = &exec_upstream_piece_command;
    else if (item->kind != UPSTREAM_SCRIPT)
        command = command_table_resolve(application->table, item->argv, item->argc, &container);
    bool is_valid = command != NULL && command_is_importable(command) &&
                    command_arity_fits(command, item->argc) &&
                    item->database < (uint32_t)application->c->env->databases &&
                    !call_has_long_key(command, item->argv, item->argc);
    return is_valid ? command : NULL;
}

static void store_script(struct application *application, struct bytes text)
{
    struct exec *exec = application->run->exec;
    struct buf error = {0};
    const struct script *script = script_find_or_compile(exec->parts.scripts, text, &error);
    if (script != NULL)
        stored_scripts_submit_evaluated(exec->parts.stored_scripts, script);
    buf_free(&error);
}

static int shown_size(struct bytes text)
{
    return text.size < SHOWN_MAX ? (int)text.size : SHOWN_MAX;
}

/* Returns the text that names the item before its error. A failed read of the disk has none, so
 * that the sender tries again. The caller frees the text. */
static struct buf describe_failure(const struct upstream_item *item, struct bytes error)
{
    struct bytes name = item->argv[0], key = item->argc > 1 ? item->argv[1] : BYTES_LITERAL("");
    struct buf text = {0};
    if (!bytes_start_with(error, BYTES_LITERAL("IOERR")))
        buf_printf(
            &text, UPSTREAM_FAILURE "%.*s %.*s in database %u has failed: ", shown_size(name),
            (const char *)name.data, shown_size(key), (const char *)key.data, item->database);
    return text;
}

/* A script makes the run fail by itself, for example if it is killed or needs another shard. */
static void handle_failed_script(struct run *run, const struct upstream_item *item)
{
    struct buf text = describe_failure(item, buf_bytes(&run->undo.error));
    exec_prefix_run_error(run, buf_bytes(&text));
    buf_free(&text);
}

/* Undoes the batch, or only logs the error. */
static void handle_error(struct application *application, const struct upstream_item *item,
                         bool may_skip)
{
    struct exec *exec = application->run->exec;
    struct bytes error = bytes_of(application->reply.data + 1, application->reply.size - 3);
    struct buf text = describe_failure(item, error);
    buf_append(&text, error);
    if (may_skip && application->batch.skips_errors)
        log_write_limited(exec->log, exec->now.boot_us, LOG_LEVEL_WARNING, "Skipped: %.*s",
                          (int)text.size, (const char *)text.data);
    else
        exec_fail_run(application->run, buf_bytes(&text));
    buf_free(&text);
}

/* Returns false if the command has failed for a reason that Redis does not have. */
static bool run_command(struct application *application, const struct command *command,
                        const struct upstream_item *item)
{
    struct call *c = application->c;
    call_use_database(c, (int)item->database);
    call_set_command(c, command, item->argv, item->argc);
    bool is_complete = call_run_inner(c, prng_next(&application->run->exec->prng));
    if (command_publishes(command))
        exec_note_message_of_run(application->run);
    return is_complete;
}

/* Returns whether the item adds to a value that a full sync copies. If such an item were skipped,
 * the rest of the value would look complete. Only a full sync loads data without a history. */
static bool continues_copied_value(const struct application *application,
                                   const struct upstream_item *item)
{
    const struct upstream_position *position = &application->batch.position;
    return position->mode == UPSTREAM_LOADING && position->history[0] == 0 &&
           (item->kind == UPSTREAM_PIECE || bytes_is_word(item->argv[0], "append"));
}

static void apply_item(struct application *application, const struct upstream_item *item)
{
    struct call *c = application->c;
    const struct command *command = find_command(application, item);
    uint64_t changes = c->changes;
    bool is_complete = true;
    buf_clear(&application->reply);
    if (item->kind == UPSTREAM_SCRIPT)
        store_script(application, item->argv[0]);
    else if (command == NULL)
        call_error(c, "ERR the arguments, the key or the database exceed a limit of this server");
    else
        is_complete = run_command(application, command, item);
    struct bytes reply = buf_bytes(&application->reply);
    if (item->kind == UPSTREAM_READ)
        buf_append(&application->replies, reply);
    /* An old master also sends a script that has failed after a write. */
    bool is_expected = is_complete && command != NULL && (command->runs & RUN_SCRIPT) != 0 &&
                       c->changes != changes;
    if (exec_run_has_failed(application->run))
        handle_failed_script(application->run, item);
    else if (may_continue(application) && reply.size > 3 && reply.data[0] == '-' && !is_expected)
        handle_error(application, item, is_complete && !continues_copied_value(application, item));
}

/* ---- slices of items ---- */

static void begin_loads(struct application *application, const struct upstream_item *item)
{
    struct call *c = application->c;
    if (item->database >= HOT_DATABASES || c->shard.hot->databases[item->database]->is_complete)
        return;
    const struct command *command = find_command(application, item);
    struct command_key keys[PRELOADED_KEYS_MAX];
    if (command == NULL)
        return;
    int count = command_find_keys(command, item->argv, item->argc, keys, PRELOADED_KEYS_MAX);
    bool needs_value = call_needs_values(command, item->argv, item->argc);
    call_set_command(c, command, item->argv, item->argc);
    for (int i = 0; i < count && i < PRELOADED_KEYS_MAX; i++) {
        struct bytes key = item->argv[keys[i].position];
        struct object *object;
        uint64_t order;
        call_use_database(c, (int)item->database);
        if ((keys[i].flags & KEY_NOT_KEY) != 0 ||
            call_find_in_memory(c, key, needs_value, &order, &object))
            continue;
        struct load *load = exec_load_key(application->run->shard, c->shard.keyspace, order, key,
                                          object, needs_value);
        if (load != NULL)
            exec_join_load(load, application->run->request);
    }
}

/* Without this, the batch would wait for one cold key after the other. If a load fails, the command
 * tries it again. */
static void load_keys_of_slice(struct application *application, struct bytes items)
{
    struct upstream_item item;
    for (int i = 0; i < SLICE_ITEMS && upstream_item_read(&items, &application->args, &item); i++)
        begin_loads(application, &item);
    enum run_wake wake = exec_wait_for_loads(application->run, RUN_KEEPS_NOTHING);
    (void)wake;
}

static void yield_if_due(struct application *application)
{
    struct exec *exec = application->run->exec;
    if (!may_continue(application) ||
        exec_measure_us(exec) - application->slice_began_us < SLICE_US)
        return;
    exec_wake_now(exec);
    if (exec_wait_for_next_turn(application->run, RUN_KEEPS_NOTHING) == RUN_WOKEN)
        application->slice_began_us = exec_measure_us(exec);
}

static void apply_slice(struct application *application, struct bytes *items)
{
    enum { ITEMS_PER_CHECK = 16 };
    struct upstream_item item;
    load_keys_of_slice(application, *items);
    for (int i = 1; i <= SLICE_ITEMS && items->size > 0 && may_continue(application); i++) {
        if (upstream_item_read(items, &application->args, &item))
            apply_item(application, &item);
        else
            exec_fail_run(application->run, BYTES_LITERAL("ERR the batch is malformed"));
        if (i % ITEMS_PER_CHECK == 0)
            yield_if_due(application);
    }
}

static void apply_items(struct application *application)
{
    struct call *c = application->c;
    const struct request *request = application->run->request;
    struct reply own =
        call_swap_reply(c, (struct reply){.out = &application->reply, .protocol = 2});
    call_begin_transaction(c);
    call_ignore_expiry(c);
    for (struct bytes items = application->batch.items;
         items.size > 0 && may_continue(application);)
        apply_slice(application, &items);
    call_end_transaction(c);
    (void)call_swap_reply(c, own);
    call_set_command(c, request->command, request->argv, request->argc);
    if (!application->run->is_aborted)
        call_use_database(c, request->database);
}

/* ---- the request ---- */

static void reply_position(struct call *c, const struct upstream_position *position,
                           struct bytes replies)
{
    struct buf out = {0};
    put_u32(&out, 0);
    upstream_position_append(&out, position);
    put_le32(out.data, (uint32_t)(out.size - sizeof(uint32_t)));
    buf_append(&out, replies);
    reply_bulk(&c->reply, buf_bytes(&out));
    buf_free(&out);
}

static void apply_batch(struct application *application)
{
    struct call *c = application->c;
    exec_set_savepoint(application->run);
    apply_items(application);
    if (may_continue(application)) {
        exec_keep_largest_changed_value(application->run->shard);
        exec_put_position(application->run->shard, &application->batch.position);
        call_note_record_changes(c, 0);
        reply_position(c, &application->batch.position, buf_bytes(&application->replies));
    }
    buf_free(&application->args);
    buf_free(&application->reply);
    buf_free(&application->replies);
}

static void batch_command(struct call *c)
{
    struct run *run = run_of(c);
    struct application application = {.run = run,
                                      .c = c,
                                      .table = command_table_before_renames(c->table),
                                      .slice_began_us = exec_measure_us(run->exec)};
    const struct upstream_position *wanted = &application.batch.position;
    struct upstream_position stored = exec_newest_position(run->shard);
    if (c->argv[2].size == 0) {
        call_set_gate(c, exec_last_change_index(run->shard));
        reply_position(c, &stored, BYTES_LITERAL(""));
    } else if (run->exec->is_memory_only || !upstream_batch_parse(c->argv[2], &application.batch)) {
        call_error(c, "ERR the batch is malformed");
    } else if (wanted->version != stored.version || wanted->epoch < stored.epoch) {
        call_error(c, "ERR another node has changed the position of the shard");
    } else {
        apply_batch(&application);
    }
}

const struct command exec_upstream_batch_command = {
    .name = UPSTREAM_REQUEST,
    .arity = 3,
    .flags = CMD_WRITE | CMD_SKIP_MONITOR | CMD_SKIP_SLOWLOG,
    .runs = RUN_CHANGES_RECORDS | RUN_SUSPENDS | RUN_INTERNAL,
    .function = batch_command,
    .key_specs = {{.begin = KEY_BEGIN_INDEX, .begin_index = 1, .step = 1, .flags = KEY_NOT_KEY}},
};
