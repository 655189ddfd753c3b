/* Executes catalog writes (exec/catalog/writer.h) on the leader of shard 0. Such a write is a
 * request like any other, with a command that is in no table, so that no client can send it. */
#include "exec/commands/catalog_writes.h"

#include "commands/core/call.h"
#include "exec/catalog/changes.h"
#include "exec/catalog/edit.h"
#include "exec/catalog/writer.h"
#include "exec/commands/upstream_batch.h"
#include "exec/state/state.h"

static command_fn catalog_write_command;

/* Further arguments name the client's command, whose permission server/request/refusal.c checks. */
#define ROW(runs_)                                                                                 \
    {                                                                                              \
        .name = "record-write", .arity = -2, .function = catalog_write_command,                    \
        .flags = CMD_SKIP_MONITOR | CMD_SKIP_SLOWLOG,                                              \
        .runs = RUN_CHANGES_CATALOG | RUN_INTERNAL | (runs_),                                      \
    }

/* An operator needs users, settings, CLIENT UNPAUSE and backups also while the disk is full. */
static const struct command rows[CATALOG_CHANGE_COUNT] = {
    [CATALOG_CHANGE_EVAL_SCRIPT] = ROW(0),
    [CATALOG_CHANGE_LOAD_SCRIPT] = ROW(0),
    [CATALOG_CHANGE_SPLIT] = ROW(0),
    [CATALOG_CHANGE_FLUSH_SCRIPTS] = ROW(RUN_MAKES_ROOM),
    [CATALOG_CHANGE_PLACEMENT] = ROW(RUN_MAKES_ROOM),
    [CATALOG_CHANGE_USERS] = ROW(RUN_MAKES_ROOM),
    [CATALOG_CHANGE_SETTINGS] = ROW(RUN_MAKES_ROOM),
    [CATALOG_CHANGE_PAUSE] = ROW(RUN_MAKES_ROOM),
    [CATALOG_CHANGE_READER] = ROW(RUN_MAKES_ROOM),
    [CATALOG_CHANGE_UPSTREAM] = ROW(RUN_MAKES_ROOM),
    [CATALOG_CHANGE_BACKUP] = ROW(RUN_MAKES_ROOM),
};

static void catalog_write_command(struct call *c)
{
    struct exec *exec = CONTAINER_OF(c->env, struct exec, env);
    struct exec_shard *es = &exec->shards[0];
    ASSERT(es->cache->is_open && es->holder == NULL);
    struct catalog_edit edit = {.catalog = es->catalog,
                                .index = es->cache->open_index,
                                .now_us = exec_read_time_us(es),
                                .size_max = exec->limits.entry_size_max,
                                .write_refusal = c->env->write_refusal};
    const char *error = catalog_change_execute(
        &edit, exec->stored_scripts, (enum catalog_change)(c->command - rows), c->argv[1]);
    if (edit.size > 0)
        call_note_catalog_changes(c, edit.size);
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
