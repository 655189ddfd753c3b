/* The definitions of the set commands. */
#include "commands/core/command_rows.h"
#include "commands/set/set_commands.h"

static const struct argument sadd_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    {.name = "member", .type = ARG_STRING, .flags = ARG_MULTIPLE},
    ARGUMENTS_END,
};

static const struct command_history sadd_history[] = {
    {"2.4.0", "Several members at once."},
    {NULL, NULL},
};

static const struct argument scard_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENTS_END,
};

static const struct argument sdiff_arguments[] = {
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    ARGUMENTS_END,
};

static const char *const nondeterministic_output_order_tips[] = {"nondeterministic_output_order",
                                                                 NULL};

static const struct argument sdiffstore_arguments[] = {
    ARGUMENT("destination", ARG_KEY),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE, .key_spec = 1},
    ARGUMENTS_END,
};

static const struct argument sintercard_arguments[] = {
    ARGUMENT("numkeys", ARG_INTEGER),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    ARGUMENT_AFTER("LIMIT", "limit", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument sunioncard_arguments[] = {
    ARGUMENT("numkeys", ARG_INTEGER),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    ARGUMENT_WORD("approx", "APPROX", ARG_OPTIONAL),
    ARGUMENT_AFTER("LIMIT", "limit", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument sismember_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("member", ARG_STRING),
    ARGUMENTS_END,
};

static const struct argument smove_arguments[] = {
    ARGUMENT("source", ARG_KEY),
    {.name = "destination", .type = ARG_KEY, .key_spec = 1},
    ARGUMENT("member", ARG_STRING),
    ARGUMENTS_END,
};

static const struct argument spop_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    {.name = "count", .type = ARG_INTEGER, .flags = ARG_OPTIONAL, .since = "3.2.0"},
    ARGUMENTS_END,
};

static const struct command_history spop_history[] = {
    {"3.2.0", "Option count."},
    {NULL, NULL},
};

static const char *const nondeterministic_output_tips[] = {"nondeterministic_output", NULL};

static const struct argument srandmember_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    {.name = "count", .type = ARG_INTEGER, .flags = ARG_OPTIONAL, .since = "2.6.0"},
    ARGUMENTS_END,
};

static const struct command_history srandmember_history[] = {
    {"2.6.0", "Option count."},
    {NULL, NULL},
};

static const struct command_history srem_history[] = {
    {"2.4.0", "Several members at once."},
    {NULL, NULL},
};

static const struct argument sscan_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("cursor", ARG_INTEGER),
    ARGUMENT_AFTER("MATCH", "pattern", ARG_PATTERN, ARG_OPTIONAL),
    ARGUMENT_AFTER("COUNT", "count", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENTS_END,
};

const struct command set_commands[] = {
    {
        .name = "sadd",
        .summary = "Adds members to a set; creates the set if necessary.",
        .complexity = "O(N) in the number of members named",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = -3,
        .flags = CMD_WRITE | CMD_DENYOOM | CMD_FAST,
        .function = set_sadd,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_INSERT)},
        .arguments = sadd_arguments,
        .history = sadd_history,
    },
    {
        .name = "scard",
        .summary = "Counts the members of a set.",
        .complexity = "O(1)",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = 2,
        .flags = CMD_READONLY | CMD_FAST,
        .runs = RUN_HEAD_ONLY,
        .function = set_scard,
        .key_specs = {KEY_AT(1, KEY_RO)},
        .arguments = scard_arguments,
    },
    {
        .name = "sdiff",
        .summary = "Returns the difference of sets.",
        .complexity = "O(N) in the size of all sets",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = -2,
        .flags = CMD_READONLY,
        .function = set_sdiff,
        .key_specs = {KEY_RANGE(1, -1, 1, KEY_RO | KEY_ACCESS)},
        .arguments = sdiff_arguments,
        .tips = nondeterministic_output_order_tips,
    },
    {
        .name = "sdiffcard",
        .summary = "Counts the members of the first set that are in no other set.",
        .complexity = "O(N) in the total number of members of all sets",
        .since = "8.10.0",
        .group = GROUP_SET,
        .arity = -3,
        .flags = CMD_READONLY,
        .function = set_sdiffcard,
        .key_specs = {KEYS_COUNTED_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = sintercard_arguments,
    },
    {
        .name = "sdiffstore",
        .summary = "Stores the difference of sets.",
        .complexity = "O(N) in the size of all sets",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = -3,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = set_sdiffstore,
        .key_specs = {KEY_AT(1, KEY_OW | KEY_UPDATE), KEY_RANGE(2, -1, 1, KEY_RO | KEY_ACCESS)},
        .arguments = sdiffstore_arguments,
    },
    {
        .name = "sinter",
        .summary = "Returns the intersection of sets.",
        .complexity = "O(N * M) in the size of the smallest set and the number of sets",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = -2,
        .flags = CMD_READONLY,
        .function = set_sinter,
        .key_specs = {KEY_RANGE(1, -1, 1, KEY_RO | KEY_ACCESS)},
        .arguments = sdiff_arguments,
        .tips = nondeterministic_output_order_tips,
    },
    {
        .name = "sintercard",
        .summary = "Counts the members of the intersection of sets.",
        .complexity = "O(N * M) in the size of the smallest set and the number of sets",
        .since = "7.0.0",
        .group = GROUP_SET,
        .arity = -3,
        .flags = CMD_READONLY,
        .function = set_sintercard,
        .key_specs = {KEYS_COUNTED_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = sintercard_arguments,
    },
    {
        .name = "sinterstore",
        .summary = "Stores the intersection of sets.",
        .complexity = "O(N * M) in the size of the smallest set and the number of sets",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = -3,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = set_sinterstore,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_UPDATE), KEY_RANGE(2, -1, 1, KEY_RO | KEY_ACCESS)},
        .arguments = sdiffstore_arguments,
    },
    {
        .name = "sismember",
        .summary = "Returns whether a value is a member of a set.",
        .complexity = "O(1)",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = 3,
        .flags = CMD_READONLY | CMD_FAST,
        .function = set_sismember,
        .key_specs = {KEY_AT(1, KEY_RO)},
        .arguments = sismember_arguments,
    },
    {
        .name = "smembers",
        .summary = "Returns all members of a set.",
        .complexity = "O(N) in the size of the set",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = 2,
        .flags = CMD_READONLY,
        .function = set_smembers,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = scard_arguments,
        .tips = nondeterministic_output_order_tips,
    },
    {
        .name = "smismember",
        .summary = "Returns for each value whether it is a member of a set.",
        .complexity = "O(N) in the number of members named",
        .since = "6.2.0",
        .group = GROUP_SET,
        .arity = -3,
        .flags = CMD_READONLY | CMD_FAST,
        .function = set_smismember,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = sadd_arguments,
    },
    {
        .name = "smove",
        .summary = "Moves a member from one set to another.",
        .complexity = "O(1)",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = 4,
        .flags = CMD_WRITE | CMD_FAST,
        .function = set_smove,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE), KEY_AT(2, KEY_RW | KEY_INSERT)},
        .arguments = smove_arguments,
    },
    {
        .name = "spop",
        .summary = "Removes random members of a set and returns them.",
        .complexity = "O(N) in the number of members returned",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = -2,
        .flags = CMD_WRITE | CMD_FAST,
        .function = set_spop,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = spop_arguments,
        .history = spop_history,
        .tips = nondeterministic_output_tips,
    },
    {
        .name = "srandmember",
        .summary = "Returns random members of a set.",
        .complexity = "O(N) in the number of members returned",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = -2,
        .flags = CMD_READONLY,
        .function = set_srandmember,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = srandmember_arguments,
        .history = srandmember_history,
        .tips = nondeterministic_output_tips,
    },
    {
        .name = "srem",
        .summary = "Removes members of a set, and the set when it becomes empty.",
        .complexity = "O(N) in the number of members named",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = -3,
        .flags = CMD_WRITE | CMD_FAST,
        .function = set_srem,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_DELETE)},
        .arguments = sadd_arguments,
        .history = srem_history,
    },
    {
        .name = "sscan",
        .summary = "Iterates over the members of a set.",
        .complexity = "O(1) for each call, O(N) for the whole set",
        .since = "2.8.0",
        .group = GROUP_SET,
        .arity = -3,
        .flags = CMD_READONLY,
        .function = set_sscan,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = sscan_arguments,
        .tips = nondeterministic_output_tips,
    },
    {
        .name = "sunion",
        .summary = "Returns the union of sets.",
        .complexity = "O(N) in the size of all sets",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = -2,
        .flags = CMD_READONLY,
        .function = set_sunion,
        .key_specs = {KEY_RANGE(1, -1, 1, KEY_RO | KEY_ACCESS)},
        .arguments = sdiff_arguments,
        .tips = nondeterministic_output_order_tips,
    },
    {
        .name = "sunioncard",
        .summary = "Counts the members of the union of sets.",
        .complexity = "O(N) in the total number of members of all sets",
        .since = "8.10.0",
        .group = GROUP_SET,
        .arity = -3,
        .flags = CMD_READONLY,
        .function = set_sunioncard,
        .key_specs = {KEYS_COUNTED_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = sunioncard_arguments,
    },
    {
        .name = "sunionstore",
        .summary = "Stores the union of sets.",
        .complexity = "O(N) in the size of all sets",
        .since = "1.0.0",
        .group = GROUP_SET,
        .arity = -3,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = set_sunionstore,
        .key_specs = {KEY_AT(1, KEY_OW | KEY_UPDATE), KEY_RANGE(2, -1, 1, KEY_RO | KEY_ACCESS)},
        .arguments = sdiffstore_arguments,
    },
    {.name = NULL},
};
