/* The definitions of the commands that combine several sorted sets, such as ZUNION. */
#include "commands/core/command_rows.h"
#include "commands/zset/zset_commands.h"

static const struct argument zdiff_arguments[] = {
    ARGUMENT("numkeys", ARG_INTEGER),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    ARGUMENT_WORD("withscores", "WITHSCORES", ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument zdiffstore_arguments[] = {
    ARGUMENT("destination", ARG_KEY),
    ARGUMENT("numkeys", ARG_INTEGER),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE, .key_spec = 1},
    ARGUMENTS_END,
};

static const struct argument zinter_arguments_aggregate[] = {
    ARGUMENT_WORD("sum", "SUM", 0),
    ARGUMENT_WORD("min", "MIN", 0),
    ARGUMENT_WORD("max", "MAX", 0),
    {.name = "count", .type = ARG_PURE_TOKEN, .token = "COUNT", .since = "8.8.0"},
    ARGUMENTS_END,
};

static const struct argument zinter_arguments[] = {
    ARGUMENT("numkeys", ARG_INTEGER),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    ARGUMENT_AFTER("WEIGHTS", "weight", ARG_INTEGER, ARG_OPTIONAL | ARG_MULTIPLE),
    {.name = "aggregate",
     .type = ARG_ONEOF,
     .flags = ARG_OPTIONAL,
     .token = "AGGREGATE",
     .parts = zinter_arguments_aggregate},
    ARGUMENT_WORD("withscores", "WITHSCORES", ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument zintercard_arguments[] = {
    ARGUMENT("numkeys", ARG_INTEGER),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    ARGUMENT_AFTER("LIMIT", "limit", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument zinterstore_arguments[] = {
    ARGUMENT("destination", ARG_KEY),
    ARGUMENT("numkeys", ARG_INTEGER),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE, .key_spec = 1},
    ARGUMENT_AFTER("WEIGHTS", "weight", ARG_INTEGER, ARG_OPTIONAL | ARG_MULTIPLE),
    {.name = "aggregate",
     .type = ARG_ONEOF,
     .flags = ARG_OPTIONAL,
     .token = "AGGREGATE",
     .parts = zinter_arguments_aggregate},
    ARGUMENTS_END,
};

const struct command zset_algebra_commands[] = {
    {
        .name = "zdiff",
        .summary = "Returns the difference of sorted sets.",
        .complexity = "O(N * log(N)) in the size of all sets",
        .since = "6.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -3,
        .flags = CMD_READONLY,
        .function = zset_zdiff,
        .key_specs = {KEYS_COUNTED_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zdiff_arguments,
    },
    {
        .name = "zdiffstore",
        .summary = "Stores the difference of sorted sets.",
        .complexity = "O(N * log(N)) in the size of all sets",
        .since = "6.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -4,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = zset_zdiffstore,
        .key_specs = {KEY_AT(1, KEY_OW | KEY_UPDATE), KEYS_COUNTED_AT(2, KEY_RO | KEY_ACCESS)},
        .arguments = zdiffstore_arguments,
    },
    {
        .name = "zinter",
        .summary = "Returns the intersection of sorted sets.",
        .complexity = "O(N * log(N)) in the size of all sets",
        .since = "6.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -3,
        .flags = CMD_READONLY,
        .function = zset_zinter,
        .key_specs = {KEYS_COUNTED_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zinter_arguments,
    },
    {
        .name = "zintercard",
        .summary = "Counts the members of the intersection of sorted sets.",
        .complexity = "O(N * K) in the size of the smallest set and the number of sets",
        .since = "7.0.0",
        .group = GROUP_SORTED_SET,
        .arity = -3,
        .flags = CMD_READONLY,
        .function = zset_zintercard,
        .key_specs = {KEYS_COUNTED_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zintercard_arguments,
    },
    {
        .name = "zinterstore",
        .summary = "Stores the intersection of sorted sets.",
        .complexity = "O(N * log(N)) in the size of all sets",
        .since = "2.0.0",
        .group = GROUP_SORTED_SET,
        .arity = -4,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = zset_zinterstore,
        .key_specs = {KEY_AT(1, KEY_OW | KEY_UPDATE), KEYS_COUNTED_AT(2, KEY_RO | KEY_ACCESS)},
        .arguments = zinterstore_arguments,
    },
    {
        .name = "zunion",
        .summary = "Returns the union of sorted sets.",
        .complexity = "O(N * log(N)) in the size of all sets",
        .since = "6.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -3,
        .flags = CMD_READONLY,
        .function = zset_zunion,
        .key_specs = {KEYS_COUNTED_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zinter_arguments,
    },
    {
        .name = "zunionstore",
        .summary = "Stores the union of sorted sets.",
        .complexity = "O(N * log(N)) in the size of all sets",
        .since = "2.0.0",
        .group = GROUP_SORTED_SET,
        .arity = -4,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = zset_zunionstore,
        .key_specs = {KEY_AT(1, KEY_OW | KEY_UPDATE), KEYS_COUNTED_AT(2, KEY_RO | KEY_ACCESS)},
        .arguments = zinterstore_arguments,
    },
    {.name = NULL},
};
