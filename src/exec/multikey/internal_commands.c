#include "exec/multikey/internal_commands.h"

#include "base/resp/resp_reader.h"
#include "commands/core/collection.h"
#include "commands/core/command_rows.h"
#include "commands/generic/generic_commands.h"
#include "commands/geo/geo_commands.h"
#include "commands/registry/register.h"
#include "commands/stream/stream_commands.h"
#include "commands/zset/zset_commands.h"
#include "data/rdb/value.h"
#include "data/registry/types.h"
#include "exec/multikey/excerpt.h"
#include "exec/multikey/multikey.h"
#include "exec/multikey/relocation.h"

static const char *event_of_store(const struct call *c)
{
    if (call_is_word(c, 3, "sort"))
        return "sortstore";
    if (call_is_word(c, 3, "zrangestore"))
        return "zrangestore";
    return call_is_word(c, 3, "geosearchstore") ? "geosearchstore" : "georadiusstore";
}

static void store_result(struct call *c)
{
    enum { ELEMENT_SIZE = 16 }; /* as for RESTORE */
    struct bytes payload = c->argv[2];
    struct rdb_result result = {0};
    if (!call_expect_work(c, payload.size / ELEMENT_SIZE))
        return;
    if (payload.size == 0)
        result.value = edit_begin_detached(TYPE_LIST, c->types).value;
    else if (rdb_read_payload(payload, c->types, &result) != RDB_OK || result.value == NULL)
        call_error(c, "ERR Bad data format");
    if (result.value != NULL) {
        char event_class = result.value->type == TYPE_LIST ? 'l' : 'z';
        collection_store_result(c, c->argv[1], rdb_result_take_value(&result), event_class,
                                event_of_store(c));
    }
    rdb_result_free(&result);
}

static void await_keys(struct call *c)
{
    const uint8_t *wait = c->argv[1].data;
    if (c->argv[1].size != AWAIT_SIZE || type_of(wait[AWAIT_TYPE]) == NULL) {
        call_error_syntax(c);
        return;
    }
    (void)call_should_examine_keys(c, 0, 0, wait[AWAIT_TYPE]);
    if (wait[AWAIT_GROUP] != 0)
        call_set_awaited_group(c, c->argv[2], wait[AWAIT_CLAIMS] != 0);
    if (wait[AWAIT_LEAVES_DATA] != 0)
        call_leave_data(c);
    if (!call_block(c, 0, bytes_of(NULL, 0)))
        call_error_syntax(c);
}

static void read_group(struct call *c)
{
    struct buf *out = c->reply.out;
    size_t begin = out->size;
    stream_xreadgroup(c);
    struct bytes reply = buf_bytes_from(out, begin);
    struct resp_item item;
    if (resp_read(&reply, &item) && (item.type == RESP_NULL || item.type == RESP_NULL_ARRAY)) {
        out->size = begin;
        reply_int(&c->reply, c->block.retry_ms);
    }
}

/* The internal form of a command that reads the key at `source_at`, and stores a result. */
#define RESULT_ROW(name_, arity_, function_, source_at)                                            \
    {                                                                                              \
        .name = (name_), .arity = (arity_), .flags = CMD_READONLY, .runs = RUN_INTERNAL,           \
        .function = (function_), .key_specs = {KEY_AT(source_at, KEY_RO | KEY_ACCESS)},            \
    }

#define RELOCATION_ROW(name_, arity_, flags_, function_)                                           \
    {                                                                                              \
        .name = (name_), .arity = (arity_), .flags = (flags_), .runs = RUN_HEAD_ONLY,              \
        .function = (function_), .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS)},                    \
    }

static const struct key_option READ_OPTIONS[] = {
    {.word = "block", .value_count = 1},
    {.word = "count", .value_count = 1},
    {.word = "group", .value_count = 2},
    {.word = "streams", .keys = OPTION_KEYS_AND_IDS, .flags = KEY_RW | KEY_ACCESS},
    {0},
};

static const struct command COMMANDS[] = {
    {.name = EXCERPT_FOR_CHANGE_COMMAND,
     .arity = -3,
     .flags = CMD_WRITE,
     .runs = RUN_MAKES_ROOM, /* It only locks the key, possibly for a pop. */
     .function = excerpt_reply,
     .needs_values = excerpt_needs_values,
     .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS)}},
    {.name = EXCERPT_COMMAND,
     .arity = -3,
     .flags = CMD_READONLY,
     .function = excerpt_reply,
     .needs_values = excerpt_needs_values,
     .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)}},
    {.name = EXCERPT_TO_COPY_COMMAND,
     .arity = 2,
     .flags = CMD_READONLY,
     .runs = RUN_PARTS,
     .function = excerpt_reply_to_copy,
     .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)}},
    {.name = AWAIT_COMMAND,
     .arity = -4,
     .flags = CMD_READONLY | CMD_BLOCKING,
     .runs = RUN_HEAD_ONLY | RUN_NO_TOUCH,
     .function = await_keys,
     .key_specs = {KEY_RANGE(3, -1, 1, KEY_RO)}},
    {.name = STORE_COMMAND,
     .arity = 4,
     .flags = CMD_WRITE,
     .runs = RUN_HEAD_ONLY,
     .function = store_result,
     .key_specs = {KEY_AT(1, KEY_OW | KEY_UPDATE)}},
    {.name = "xreadgroup",
     .arity = -7,
     .flags = CMD_WRITE,
     .function = read_group,
     .key_specs = {{.begin = KEY_BEGIN_UNKNOWN, .flags = KEY_RO | KEY_ACCESS}},
     .key_options = READ_OPTIONS,
     .options_at = 1},
    RELOCATION_ROW(TAKE_VALUE_COMMAND, 2, CMD_WRITE, relocation_take_value),
    RELOCATION_ROW(READ_ROWS_COMMAND, 3, CMD_READONLY, relocation_read_rows),
    RELOCATION_ROW(STAGE_ROWS_COMMAND, 3, CMD_WRITE, relocation_stage_rows),
    RELOCATION_ROW(ADOPT_VALUE_COMMAND, 4, CMD_WRITE, relocation_adopt_value),
    RESULT_ROW("zrangestore", -5, zset_zrangestore, 2),
    RESULT_ROW("geosearchstore", -8, geo_geosearchstore, 2),
    RESULT_ROW("georadius", -6, geo_georadius, 1),
    RESULT_ROW("georadiusbymember", -5, geo_georadiusbymember, 1),
    RESULT_ROW("sort", -2, generic_sort, 1),
};

const struct command *multikey_find_internal_command(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(COMMANDS); i++) {
        if (bytes_is_word(name, COMMANDS[i].name))
            return &COMMANDS[i];
    }
    return command_find_service_step(name);
}
