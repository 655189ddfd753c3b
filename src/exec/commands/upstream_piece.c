#include "exec/commands/upstream_piece.h"

#include "commands/core/call.h"
#include "data/rdb/value.h"
#include "data/registry/types.h"

static void add_piece(struct call *c, const struct value *piece)
{
    const struct type *type = type_of(piece->type);
    struct edit edit;
    if (!call_check_value_size(c, piece) ||
        !call_edit_begin(c, c->argv[1], (enum object_type)piece->type, &edit))
        return;
    bool fits = type->append_piece != NULL && type->append_piece(&edit, piece);
    call_edit_end(c, c->argv[1], &edit, fits);
    if (!fits)
        call_error(c, "ERR the piece does not continue the value");
}

static void piece_command(struct call *c)
{
    enum { ELEMENT_SIZE = 16 }; /* approximate size of a small element */
    struct rdb_result result;
    if (!call_expect_work(c, c->argv[2].size / ELEMENT_SIZE))
        return;
    if (rdb_read_payload(c->argv[2], c->types, &result) == RDB_OK && result.value != NULL)
        add_piece(c, result.value);
    else
        call_error(c, "ERR Bad data format");
    rdb_result_free(&result);
}

const struct command exec_upstream_piece_command = {
    .name = "upstream-piece",
    .arity = 3,
    .flags = CMD_WRITE,
    .function = piece_command,
    .key_specs = {{.begin = KEY_BEGIN_INDEX, .begin_index = 1, .step = 1, .flags = KEY_RW}},
};
