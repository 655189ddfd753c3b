/* OFFLOAD key: serializes a big value in an offload, as MIGRATE does, and replies the payload. It
 * needs no other server, and uses the reader threads of the box, which a test can hold. */
#pragma once

#include "exec_box.h"

#include "base/util/mem.h"
#include "commands/core/command_rows.h"
#include "commands/generic/dump.h"
#include "exec/task/offload.h"

struct offload_dump {
    struct offload_work work;
    struct rdb_source source;
    struct buf payload;
};

static void offload_dump_run(struct offload_work *work)
{
    struct offload_dump *dump = CONTAINER_OF(work, struct offload_dump, work);
    rdb_write_payload(&dump->source, &dump->payload);
}

static void offload_dump_free(struct offload_work *work)
{
    struct offload_dump *dump = CONTAINER_OF(work, struct offload_dump, work);
    buf_free(&dump->payload);
    mem_free(dump);
}

static void offload_command(struct call *c)
{
    const struct exec_box *box = call_context(c);
    char scratch[STRING_INT_TEXT_MAX];
    struct offload_dump *dump = mem_zero(sizeof(*dump));
    dump->work.run = offload_dump_run;
    dump->work.free = offload_dump_free;
    dump->source = dump_source_of(call_find(c, c->argv[1]), scratch);
    if (!offload_run(task_of(c), box->readers, &dump->work))
        return;
    reply_bulk(&c->reply, buf_bytes(&dump->payload));
    offload_dump_free(&dump->work);
}

static inline void box_add_offload_command(struct exec_box *box)
{
    static const struct command rows[] = {
        {.name = "offload",
         .arity = 2,
         .flags = CMD_READONLY,
         .runs = RUN_SUSPENDS,
         .function = offload_command,
         .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)}},
        {0},
    };
    command_table_add(box->table, rows, box);
}
