/* The definitions of the sorted-set commands, except those that combine several sorted sets
 * (zset_algebra_table.c). */
#include "commands/core/command_rows.h"
#include "commands/zset/zset_commands.h"

static const struct argument bzmpop_arguments_where[] = {
    ARGUMENT_WORD("min", "MIN", 0),
    ARGUMENT_WORD("max", "MAX", 0),
    ARGUMENTS_END,
};

static const struct argument bzmpop_arguments[] = {
    ARGUMENT("timeout", ARG_DOUBLE),
    ARGUMENT("numkeys", ARG_INTEGER),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    {.name = "where", .type = ARG_ONEOF, .parts = bzmpop_arguments_where},
    ARGUMENT_AFTER("COUNT", "count", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument bzpopmax_arguments[] = {
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    ARGUMENT("timeout", ARG_DOUBLE),
    ARGUMENTS_END,
};

static const struct argument zadd_arguments_condition[] = {
    ARGUMENT_WORD("nx", "NX", 0),
    ARGUMENT_WORD("xx", "XX", 0),
    ARGUMENTS_END,
};

static const struct argument zadd_arguments_comparison[] = {
    ARGUMENT_WORD("gt", "GT", 0),
    ARGUMENT_WORD("lt", "LT", 0),
    ARGUMENTS_END,
};

static const struct argument zadd_arguments_score_member[] = {
    ARGUMENT("score", ARG_DOUBLE),
    ARGUMENT("member", ARG_STRING),
    ARGUMENTS_END,
};

static const struct argument zadd_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    {.name = "condition",
     .type = ARG_ONEOF,
     .flags = ARG_OPTIONAL,
     .since = "3.0.2",
     .parts = zadd_arguments_condition},
    {.name = "comparison",
     .type = ARG_ONEOF,
     .flags = ARG_OPTIONAL,
     .since = "6.2.0",
     .parts = zadd_arguments_comparison},
    {.name = "change",
     .type = ARG_PURE_TOKEN,
     .flags = ARG_OPTIONAL,
     .token = "CH",
     .since = "3.0.2"},
    {.name = "increment",
     .type = ARG_PURE_TOKEN,
     .flags = ARG_OPTIONAL,
     .token = "INCR",
     .since = "3.0.2"},
    {.name = "score_member",
     .type = ARG_BLOCK,
     .flags = ARG_MULTIPLE,
     .parts = zadd_arguments_score_member},
    ARGUMENTS_END,
};

static const struct command_history zadd_history[] = {
    {"3.0.2", "Options condition, CH and INCR."},
    {"6.2.0", "Option comparison."},
    {NULL, NULL},
};

static const struct argument zcard_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENTS_END,
};

static const struct argument zcount_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("min", ARG_DOUBLE),
    ARGUMENT("max", ARG_DOUBLE),
    ARGUMENTS_END,
};

static const struct argument zincrby_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("increment", ARG_INTEGER),
    ARGUMENT("member", ARG_STRING),
    ARGUMENTS_END,
};

static const struct argument zlexcount_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("min", ARG_STRING),
    ARGUMENT("max", ARG_STRING),
    ARGUMENTS_END,
};

static const struct argument zmpop_arguments[] = {
    ARGUMENT("numkeys", ARG_INTEGER),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    {.name = "where", .type = ARG_ONEOF, .parts = bzmpop_arguments_where},
    ARGUMENT_AFTER("COUNT", "count", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument zmscore_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    {.name = "member", .type = ARG_STRING, .flags = ARG_MULTIPLE},
    ARGUMENTS_END,
};

static const struct argument zpopmax_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    {.name = "count", .type = ARG_INTEGER, .flags = ARG_OPTIONAL},
    ARGUMENTS_END,
};

static const struct argument zrandmember_arguments_options[] = {
    ARGUMENT("count", ARG_INTEGER),
    ARGUMENT_WORD("withscores", "WITHSCORES", ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument zrandmember_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    {.name = "options",
     .type = ARG_BLOCK,
     .flags = ARG_OPTIONAL,
     .parts = zrandmember_arguments_options},
    ARGUMENTS_END,
};

static const char *const nondeterministic_output_tips[] = {"nondeterministic_output", NULL};

static const struct argument zrange_arguments_sortby[] = {
    ARGUMENT_WORD("byscore", "BYSCORE", 0),
    ARGUMENT_WORD("bylex", "BYLEX", 0),
    ARGUMENTS_END,
};

static const struct argument zrange_arguments_offset_count[] = {
    ARGUMENT("offset", ARG_INTEGER),
    ARGUMENT("count", ARG_INTEGER),
    ARGUMENTS_END,
};

static const struct argument zrange_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("start", ARG_STRING),
    ARGUMENT("stop", ARG_STRING),
    {.name = "sortby",
     .type = ARG_ONEOF,
     .flags = ARG_OPTIONAL,
     .since = "6.2.0",
     .parts = zrange_arguments_sortby},
    {.name = "rev",
     .type = ARG_PURE_TOKEN,
     .flags = ARG_OPTIONAL,
     .token = "REV",
     .since = "6.2.0"},
    {.name = "offset_count",
     .type = ARG_BLOCK,
     .flags = ARG_OPTIONAL,
     .token = "LIMIT",
     .since = "6.2.0",
     .parts = zrange_arguments_offset_count},
    ARGUMENT_WORD("withscores", "WITHSCORES", ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct command_history zrange_history[] = {
    {"6.2.0", "Options sortby, REV and LIMIT."},
    {NULL, NULL},
};

static const struct argument zrangebylex_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("min", ARG_STRING),
    ARGUMENT("max", ARG_STRING),
    {.name = "offset_count",
     .type = ARG_BLOCK,
     .flags = ARG_OPTIONAL,
     .token = "LIMIT",
     .parts = zrange_arguments_offset_count},
    ARGUMENTS_END,
};

static const struct argument zrangebyscore_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("min", ARG_DOUBLE),
    ARGUMENT("max", ARG_DOUBLE),
    {.name = "withscores",
     .type = ARG_PURE_TOKEN,
     .flags = ARG_OPTIONAL,
     .token = "WITHSCORES",
     .since = "2.0.0"},
    {.name = "offset_count",
     .type = ARG_BLOCK,
     .flags = ARG_OPTIONAL,
     .token = "LIMIT",
     .parts = zrange_arguments_offset_count},
    ARGUMENTS_END,
};

static const struct command_history zrangebyscore_history[] = {
    {"2.0.0", "Option WITHSCORES."},
    {NULL, NULL},
};

static const struct argument zrangestore_arguments[] = {
    ARGUMENT("dst", ARG_KEY),
    {.name = "src", .type = ARG_KEY, .key_spec = 1},
    ARGUMENT("min", ARG_STRING),
    ARGUMENT("max", ARG_STRING),
    {.name = "sortby", .type = ARG_ONEOF, .flags = ARG_OPTIONAL, .parts = zrange_arguments_sortby},
    ARGUMENT_WORD("rev", "REV", ARG_OPTIONAL),
    {.name = "offset_count",
     .type = ARG_BLOCK,
     .flags = ARG_OPTIONAL,
     .token = "LIMIT",
     .parts = zrange_arguments_offset_count},
    ARGUMENTS_END,
};

static const struct argument zrank_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("member", ARG_STRING),
    {.name = "withscore",
     .type = ARG_PURE_TOKEN,
     .flags = ARG_OPTIONAL,
     .token = "WITHSCORE",
     .since = "7.2.0"},
    ARGUMENTS_END,
};

static const struct command_history zrank_history[] = {
    {"7.2.0", "Option WITHSCORE."},
    {NULL, NULL},
};

static const struct command_history zrem_history[] = {
    {"2.4.0", "Several members at once."},
    {NULL, NULL},
};

static const struct argument zremrangebyrank_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("start", ARG_INTEGER),
    ARGUMENT("stop", ARG_INTEGER),
    ARGUMENTS_END,
};

static const struct argument zrevrange_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("start", ARG_INTEGER),
    ARGUMENT("stop", ARG_INTEGER),
    ARGUMENT_WORD("withscores", "WITHSCORES", ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument zrevrangebylex_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("max", ARG_STRING),
    ARGUMENT("min", ARG_STRING),
    {.name = "offset_count",
     .type = ARG_BLOCK,
     .flags = ARG_OPTIONAL,
     .token = "LIMIT",
     .parts = zrange_arguments_offset_count},
    ARGUMENTS_END,
};

static const struct argument zrevrangebyscore_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("max", ARG_DOUBLE),
    ARGUMENT("min", ARG_DOUBLE),
    ARGUMENT_WORD("withscores", "WITHSCORES", ARG_OPTIONAL),
    {.name = "offset_count",
     .type = ARG_BLOCK,
     .flags = ARG_OPTIONAL,
     .token = "LIMIT",
     .parts = zrange_arguments_offset_count},
    ARGUMENTS_END,
};

static const struct command_history zrevrank_history[] = {
    {"7.2.0", "Option WITHSCORE."},
    {NULL, NULL},
};

static const struct argument zscan_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("cursor", ARG_INTEGER),
    ARGUMENT_AFTER("MATCH", "pattern", ARG_PATTERN, ARG_OPTIONAL),
    ARGUMENT_AFTER("COUNT", "count", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENT_WORD("noscores", "NOSCORES", ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument zscore_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("member", ARG_STRING),
    ARGUMENTS_END,
};

const struct command zset_commands[] = {
    {
        .name = "bzmpop",
        .summary =
            "Removes members from the first non-empty sorted set; blocks until there is one.",
        .complexity = "O(K + M * log(N)) in the numbers of keys and of members removed",
        .since = "7.0.0",
        .group = GROUP_SORTED_SET,
        .arity = -5,
        .flags = CMD_WRITE | CMD_BLOCKING,
        .function = zset_bzmpop,
        .key_specs = {KEYS_COUNTED_AT(2, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = bzmpop_arguments,
    },
    {
        .name = "bzpopmax",
        .summary = "Removes the member with the highest score; blocks until there is one.",
        .complexity = "O(log(N))",
        .since = "5.0.0",
        .group = GROUP_SORTED_SET,
        .arity = -3,
        .flags = CMD_WRITE | CMD_FAST | CMD_BLOCKING,
        .function = zset_bzpopmax,
        .key_specs = {KEY_RANGE(1, -2, 1, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = bzpopmax_arguments,
    },
    {
        .name = "bzpopmin",
        .summary = "Removes the member with the lowest score; blocks until there is one.",
        .complexity = "O(log(N))",
        .since = "5.0.0",
        .group = GROUP_SORTED_SET,
        .arity = -3,
        .flags = CMD_WRITE | CMD_FAST | CMD_BLOCKING,
        .function = zset_bzpopmin,
        .key_specs = {KEY_RANGE(1, -2, 1, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = bzpopmax_arguments,
    },
    {
        .name = "zadd",
        .summary = "Adds members with their scores, or updates their scores.",
        .complexity = "O(log(N)) for each member",
        .since = "1.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -4,
        .flags = CMD_WRITE | CMD_DENYOOM | CMD_FAST,
        .function = zset_zadd,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_UPDATE)},
        .arguments = zadd_arguments,
        .history = zadd_history,
    },
    {
        .name = "zcard",
        .summary = "Counts the members of a sorted set.",
        .complexity = "O(1)",
        .since = "1.2.0",
        .group = GROUP_SORTED_SET,
        .arity = 2,
        .flags = CMD_READONLY | CMD_FAST,
        .runs = RUN_HEAD_ONLY,
        .function = zset_zcard,
        .key_specs = {KEY_AT(1, KEY_RO)},
        .arguments = zcard_arguments,
    },
    {
        .name = "zcount",
        .summary = "Counts the members with scores in a range.",
        .complexity = "O(log(N))",
        .since = "2.0.0",
        .group = GROUP_SORTED_SET,
        .arity = 4,
        .flags = CMD_READONLY | CMD_FAST,
        .function = zset_zcount,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zcount_arguments,
    },
    {
        .name = "zincrby",
        .summary = "Adds to the score of a member.",
        .complexity = "O(log(N))",
        .since = "1.2.0",
        .group = GROUP_SORTED_SET,
        .arity = 4,
        .flags = CMD_WRITE | CMD_DENYOOM | CMD_FAST,
        .function = zset_zincrby,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_UPDATE)},
        .arguments = zincrby_arguments,
    },
    {
        .name = "zlexcount",
        .summary = "Counts the members in a lexicographical range; all scores must be equal.",
        .complexity = "O(log(N))",
        .since = "2.8.9",
        .group = GROUP_SORTED_SET,
        .arity = 4,
        .flags = CMD_READONLY | CMD_FAST,
        .function = zset_zlexcount,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zlexcount_arguments,
    },
    {
        .name = "zmpop",
        .summary = "Removes members from the first non-empty sorted set and returns them.",
        .complexity = "O(K + M * log(N)) in the numbers of keys and of members removed",
        .since = "7.0.0",
        .group = GROUP_SORTED_SET,
        .arity = -4,
        .flags = CMD_WRITE,
        .function = zset_zmpop,
        .key_specs = {KEYS_COUNTED_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = zmpop_arguments,
    },
    {
        .name = "zmscore",
        .summary = "Returns the scores of members.",
        .complexity = "O(N) in the number of members named",
        .since = "6.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -3,
        .flags = CMD_READONLY | CMD_FAST,
        .function = zset_zmscore,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zmscore_arguments,
    },
    {
        .name = "zpopmax",
        .summary = "Removes the members with the highest scores and returns them.",
        .complexity = "O(M * log(N)) in the number of members removed",
        .since = "5.0.0",
        .group = GROUP_SORTED_SET,
        .arity = -2,
        .flags = CMD_WRITE | CMD_FAST,
        .function = zset_zpopmax,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = zpopmax_arguments,
    },
    {
        .name = "zpopmin",
        .summary = "Removes the members with the lowest scores and returns them.",
        .complexity = "O(M * log(N)) in the number of members removed",
        .since = "5.0.0",
        .group = GROUP_SORTED_SET,
        .arity = -2,
        .flags = CMD_WRITE | CMD_FAST,
        .function = zset_zpopmin,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = zpopmax_arguments,
    },
    {
        .name = "zrandmember",
        .summary = "Returns random members of a sorted set.",
        .complexity = "O(N) in the number of members returned",
        .since = "6.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -2,
        .flags = CMD_READONLY,
        .function = zset_zrandmember,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zrandmember_arguments,
        .tips = nondeterministic_output_tips,
    },
    {
        .name = "zrange",
        .summary = "Returns the members in a range of ranks, scores or names.",
        .complexity = "O(log(N) + M) in the sizes of the set and of the result",
        .since = "1.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -4,
        .flags = CMD_READONLY,
        .function = zset_zrange,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zrange_arguments,
        .history = zrange_history,
    },
    {
        .name = "zrangebylex",
        .summary = "Returns the members in a lexicographical range; all scores must be equal.",
        .complexity = "O(log(N) + M) in the sizes of the set and of the result",
        .since = "2.8.9",
        .group = GROUP_SORTED_SET,
        .arity = -4,
        .flags = CMD_READONLY,
        .function = zset_zrangebylex,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zrangebylex_arguments,
        .deprecated_since = "6.2.0",
        .replaced_by = "`ZRANGE` with the `BYLEX` argument",
    },
    {
        .name = "zrangebyscore",
        .summary = "Returns the members with scores in a range.",
        .complexity = "O(log(N) + M) in the sizes of the set and of the result",
        .since = "1.0.5",
        .group = GROUP_SORTED_SET,
        .arity = -4,
        .flags = CMD_READONLY,
        .function = zset_zrangebyscore,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zrangebyscore_arguments,
        .history = zrangebyscore_history,
        .deprecated_since = "6.2.0",
        .replaced_by = "`ZRANGE` with the `BYSCORE` argument",
    },
    {
        .name = "zrangestore",
        .summary = "Stores the members in a range of another sorted set.",
        .complexity = "O(log(N) + M) in the sizes of the set and of the result",
        .since = "6.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -5,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = zset_zrangestore,
        .key_specs = {KEY_AT(1, KEY_OW | KEY_UPDATE), KEY_AT(2, KEY_RO | KEY_ACCESS)},
        .arguments = zrangestore_arguments,
    },
    {
        .name = "zrank",
        .summary = "Returns the rank of a member, counted from the lowest score.",
        .complexity = "O(log(N))",
        .since = "2.0.0",
        .group = GROUP_SORTED_SET,
        .arity = -3,
        .flags = CMD_READONLY | CMD_FAST,
        .function = zset_zrank,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zrank_arguments,
        .history = zrank_history,
    },
    {
        .name = "zrem",
        .summary = "Removes members of a sorted set, and the set when it becomes empty.",
        .complexity = "O(M * log(N)) in the number of members named",
        .since = "1.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -3,
        .flags = CMD_WRITE | CMD_FAST,
        .function = zset_zrem,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_DELETE)},
        .arguments = zmscore_arguments,
        .history = zrem_history,
    },
    {
        .name = "zremrangebylex",
        .summary = "Removes the members in a lexicographical range.",
        .complexity = "O(log(N) + M) in the sizes of the set and of the result",
        .since = "2.8.9",
        .group = GROUP_SORTED_SET,
        .arity = 4,
        .flags = CMD_WRITE,
        .function = zset_zremrangebylex,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_DELETE)},
        .arguments = zlexcount_arguments,
    },
    {
        .name = "zremrangebyrank",
        .summary = "Removes the members in a range of ranks.",
        .complexity = "O(log(N) + M) in the sizes of the set and of the result",
        .since = "2.0.0",
        .group = GROUP_SORTED_SET,
        .arity = 4,
        .flags = CMD_WRITE,
        .function = zset_zremrangebyrank,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_DELETE)},
        .arguments = zremrangebyrank_arguments,
    },
    {
        .name = "zremrangebyscore",
        .summary = "Removes the members with scores in a range.",
        .complexity = "O(log(N) + M) in the sizes of the set and of the result",
        .since = "1.2.0",
        .group = GROUP_SORTED_SET,
        .arity = 4,
        .flags = CMD_WRITE,
        .function = zset_zremrangebyscore,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_DELETE)},
        .arguments = zcount_arguments,
    },
    {
        .name = "zrevrange",
        .summary = "Returns the members in a range of ranks, the highest score first.",
        .complexity = "O(log(N) + M) in the sizes of the set and of the result",
        .since = "1.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -4,
        .flags = CMD_READONLY,
        .function = zset_zrevrange,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zrevrange_arguments,
        .deprecated_since = "6.2.0",
        .replaced_by = "`ZRANGE` with the `REV` argument",
    },
    {
        .name = "zrevrangebylex",
        .summary = "Returns the members in a lexicographical range in reverse order.",
        .complexity = "O(log(N) + M) in the sizes of the set and of the result",
        .since = "2.8.9",
        .group = GROUP_SORTED_SET,
        .arity = -4,
        .flags = CMD_READONLY,
        .function = zset_zrevrangebylex,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zrevrangebylex_arguments,
        .deprecated_since = "6.2.0",
        .replaced_by = "`ZRANGE` with the `REV` and `BYLEX` arguments",
    },
    {
        .name = "zrevrangebyscore",
        .summary = "Returns the members with scores in a range, the highest first.",
        .complexity = "O(log(N) + M) in the sizes of the set and of the result",
        .since = "2.2.0",
        .group = GROUP_SORTED_SET,
        .arity = -4,
        .flags = CMD_READONLY,
        .function = zset_zrevrangebyscore,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zrevrangebyscore_arguments,
        .deprecated_since = "6.2.0",
        .replaced_by = "`ZRANGE` with the `REV` and `BYSCORE` arguments",
    },
    {
        .name = "zrevrank",
        .summary = "Returns the rank of a member, counted from the highest score.",
        .complexity = "O(log(N))",
        .since = "2.0.0",
        .group = GROUP_SORTED_SET,
        .arity = -3,
        .flags = CMD_READONLY | CMD_FAST,
        .function = zset_zrevrank,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zrank_arguments,
        .history = zrevrank_history,
    },
    {
        .name = "zscan",
        .summary = "Iterates over the members of a sorted set.",
        .complexity = "O(1) for each call, O(N) for the whole set",
        .since = "2.8.0",
        .group = GROUP_SORTED_SET,
        .arity = -3,
        .flags = CMD_READONLY,
        .function = zset_zscan,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zscan_arguments,
        .tips = nondeterministic_output_tips,
    },
    {
        .name = "zscore",
        .summary = "Returns the score of a member.",
        .complexity = "O(1)",
        .since = "1.2.0",
        .group = GROUP_SORTED_SET,
        .arity = 3,
        .flags = CMD_READONLY | CMD_FAST,
        .function = zset_zscore,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = zscore_arguments,
    },
    {.name = NULL},
};
