/* Executes catalog writes (exec/catalog/writer.h) on the leader of shard 0. A forwarded write is a
 * request like any other, with a command that is in no table, so that no client can send it. */
#include "exec/commands/catalog_writes.h"

#include "commands/core/call.h"
#include "exec/catalog/changes.h"
#include "exec/catalog/edit.h"
#include "exec/catalog/owner.h"
#include "exec/catalog/writer.h"
#include "exec/commands/upstream_batch.h"
#include "exec/state/leader.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"

/* Returns NULL or the error. *size becomes the bytes that were added to the open entry. */
static const char *execute_change(struct exec_shard *es, enum catalog_change change,
                                  struct bytes argument, size_t *size)
{
    ASSERT(es->id == 0 && es->cache->is_open && es->holder == NULL);
    struct catalog_edit edit = {.catalog = es->catalog,
                                .index = es->cache->open_index,
                                .now_us = exec_read_time_us(es),
                                .size_max = es->exec->limits.entry_size_max};
    const char *error = catalog_change_execute(&edit, es->exec->stored_scripts, change, argument);
    *size = edit.size;
    return error;
}

/* ---- forwarded writes ---- */

static command_fn catalog_write_command;

/* Further arguments name the client's command, whose permission server/request/refusal.c checks. */
#define ROW(runs_)                                                                                 \
    {                                                                                              \
        .name = "record-write", .arity = -2, .function = catalog_write_command,                    \
        .flags = CMD_SKIP_MONITOR | CMD_SKIP_SLOWLOG,                                              \
        .runs = RUN_CHANGES_CATALOG | RUN_INTERNAL | (runs_),                                      \
    }

/* An operator needs settings, CLIENT UNPAUSE and backups also while the disk is full. */
static const struct command rows[CATALOG_CHANGE_COUNT] = {
    [CATALOG_CHANGE_EVAL_SCRIPT] = ROW(0),
    [CATALOG_CHANGE_LOAD_SCRIPT] = ROW(0),
    [CATALOG_CHANGE_FLUSH_SCRIPTS] = ROW(0),
    [CATALOG_CHANGE_SETTINGS] = ROW(RUN_MAKES_ROOM),
    [CATALOG_CHANGE_PAUSE] = ROW(RUN_MAKES_ROOM),
    [CATALOG_CHANGE_READER] = ROW(RUN_MAKES_ROOM),
    [CATALOG_CHANGE_UPSTREAM] = ROW(RUN_MAKES_ROOM),
    [CATALOG_CHANGE_BACKUP] = ROW(RUN_MAKES_ROOM),
};

static void catalog_write_command(struct call *c)
{
    struct exec *exec = CONTAINER_OF(c->env, struct exec, env);
    size_t size;
    const char *error = execute_change(&exec->shards[0], (enum catalog_change)(c->command - rows),
                                       c->argv[1], &size);
    if (size > 0)
        call_note_catalog_changes(c, size);
    if (error != NULL)
        call_error(c, "%s", error);
    else
        reply_ok(&c->reply);
}

const struct command *catalog_writes_find_command(struct bytes name)
{
    for (int change = 0; change < CATALOG_CHANGE_COUNT; change++) {
        if (bytes_is_word(name, catalog_change_name((enum catalog_change)change)))
            return &rows[change];
    }
    if (bytes_is_word(name, exec_joint_batch_command.name))
        return &exec_joint_batch_command;
    return bytes_is_word(name, exec_upstream_batch_command.name) ? &exec_upstream_batch_command
                                                                 : NULL;
}

/* ---- a node without links ---- */

/* Returns NULL, or the error for refused writes. The exceptions are those of a forwarded write. */
static const char *find_refusal(struct exec *exec, const struct catalog_write *write)
{
    if (exec->refusal.error == NULL || (rows[write->change].runs & RUN_MAKES_ROOM) == 0)
        return exec->refusal.error;
    return exec_take_room_for_deletes(exec, write->argument.size + CATALOG_OVERHEAD)
               ? NULL
               : exec->refusal.error;
}

static void execute_own_write(struct exec_shard *es, struct catalog_writer *writer,
                              struct catalog_write *write)
{
    const char *error = find_refusal(es->exec, write);
    size_t size = 0;
    open_entry_begin(es);
    if (error == NULL)
        error = execute_change(es, write->change, buf_bytes(&write->argument), &size);
    es->cache->open_size += size;
    catalog_writer_set_result(writer, write, size == 0 ? 0 : es->cache->open_index,
                              bytes_of_string(error == NULL ? "" : error));
    open_entry_close_if_full(es);
}

/* Such a node is the only voter, so no other entry can get the index of the write. */
void catalog_writes_execute_own(struct exec *exec)
{
    struct catalog_writer *writer = catalog_owner_writer(exec->catalog_owner);
    struct exec_shard *es = &exec->shards[0];
    struct catalog_write *write;
    while (
        (write = catalog_writer_next_unsent(writer)) != NULL && leader_may_change_shard(es) &&
        (exec->refusal.error != NULL || shard_backlog_bytes(es->shard) < exec->limits.backlog_max))
        execute_own_write(es, writer, write);
}
