/* The definitions of the list commands. */
#include "commands/core/command_rows.h"
#include "commands/list/list_commands.h"

static const struct argument blmove_arguments_wherefrom[] = {
    ARGUMENT_WORD("left", "LEFT", 0),
    ARGUMENT_WORD("right", "RIGHT", 0),
    ARGUMENTS_END,
};

static const struct argument blmove_arguments[] = {
    ARGUMENT("source", ARG_KEY),
    {.name = "destination", .type = ARG_KEY, .key_spec = 1},
    {.name = "wherefrom", .type = ARG_ONEOF, .parts = blmove_arguments_wherefrom},
    {.name = "whereto", .type = ARG_ONEOF, .parts = blmove_arguments_wherefrom},
    ARGUMENT("timeout", ARG_DOUBLE),
    ARGUMENTS_END,
};

static const struct argument blmpop_arguments[] = {
    ARGUMENT("timeout", ARG_DOUBLE),
    ARGUMENT("numkeys", ARG_INTEGER),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    {.name = "where", .type = ARG_ONEOF, .parts = blmove_arguments_wherefrom},
    ARGUMENT_AFTER("COUNT", "count", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument blpop_arguments[] = {
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    ARGUMENT("timeout", ARG_DOUBLE),
    ARGUMENTS_END,
};

static const struct argument brpoplpush_arguments[] = {
    ARGUMENT("source", ARG_KEY),
    {.name = "destination", .type = ARG_KEY, .key_spec = 1},
    ARGUMENT("timeout", ARG_DOUBLE),
    ARGUMENTS_END,
};

static const struct argument lindex_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("index", ARG_INTEGER),
    ARGUMENTS_END,
};

static const struct argument linsert_arguments_where[] = {
    ARGUMENT_WORD("before", "BEFORE", 0),
    ARGUMENT_WORD("after", "AFTER", 0),
    ARGUMENTS_END,
};

static const struct argument linsert_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    {.name = "where", .type = ARG_ONEOF, .parts = linsert_arguments_where},
    ARGUMENT("pivot", ARG_STRING),
    ARGUMENT("element", ARG_STRING),
    ARGUMENTS_END,
};

static const struct argument llen_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENTS_END,
};

static const struct argument lmove_arguments[] = {
    ARGUMENT("source", ARG_KEY),
    {.name = "destination", .type = ARG_KEY, .key_spec = 1},
    {.name = "wherefrom", .type = ARG_ONEOF, .parts = blmove_arguments_wherefrom},
    {.name = "whereto", .type = ARG_ONEOF, .parts = blmove_arguments_wherefrom},
    ARGUMENTS_END,
};

static const struct argument movem_selectors[] = {
    ARGUMENT_AFTER("COUNT", "count", ARG_INTEGER, 0),
    ARGUMENT_AFTER("EXACTLY", "exactly", ARG_INTEGER, 0),
    ARGUMENTS_END,
};

static const struct argument movem_orderings[] = {
    ARGUMENT_WORD("obo", "OBO", 0),
    ARGUMENT_WORD("bulk", "BULK", 0),
    ARGUMENTS_END,
};

static const struct argument movem_amount[] = {
    {.name = "selector", .type = ARG_ONEOF, .parts = movem_selectors},
    {.name = "ordering", .type = ARG_ONEOF, .parts = movem_orderings},
    ARGUMENTS_END,
};

static const struct argument lmovem_arguments[] = {
    ARGUMENT("source", ARG_KEY),
    {.name = "destination", .type = ARG_KEY, .key_spec = 1},
    {.name = "wherefrom", .type = ARG_ONEOF, .parts = blmove_arguments_wherefrom},
    {.name = "whereto", .type = ARG_ONEOF, .parts = blmove_arguments_wherefrom},
    {.name = "how-many", .type = ARG_BLOCK, .flags = ARG_OPTIONAL, .parts = movem_amount},
    ARGUMENTS_END,
};

static const struct argument blmovem_arguments[] = {
    ARGUMENT("source", ARG_KEY),
    {.name = "destination", .type = ARG_KEY, .key_spec = 1},
    {.name = "wherefrom", .type = ARG_ONEOF, .parts = blmove_arguments_wherefrom},
    {.name = "whereto", .type = ARG_ONEOF, .parts = blmove_arguments_wherefrom},
    ARGUMENT("timeout", ARG_DOUBLE),
    {.name = "how-many", .type = ARG_BLOCK, .flags = ARG_OPTIONAL, .parts = movem_amount},
    ARGUMENTS_END,
};

static const struct argument lmpop_arguments[] = {
    ARGUMENT("numkeys", ARG_INTEGER),
    {.name = "key", .type = ARG_KEY, .flags = ARG_MULTIPLE},
    {.name = "where", .type = ARG_ONEOF, .parts = blmove_arguments_wherefrom},
    ARGUMENT_AFTER("COUNT", "count", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument lpop_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    {.name = "count", .type = ARG_INTEGER, .flags = ARG_OPTIONAL, .since = "6.2.0"},
    ARGUMENTS_END,
};

static const struct command_history lpop_history[] = {
    {"6.2.0", "Option count."},
    {NULL, NULL},
};

static const struct argument lpos_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("element", ARG_STRING),
    ARGUMENT_AFTER("RANK", "rank", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENT_AFTER("COUNT", "num-matches", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENT_AFTER("MAXLEN", "len", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument lpush_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    {.name = "element", .type = ARG_STRING, .flags = ARG_MULTIPLE},
    ARGUMENTS_END,
};

static const struct command_history lpush_history[] = {
    {"2.4.0", "Several elements at once."},
    {NULL, NULL},
};

static const struct command_history lpushx_history[] = {
    {"4.0.0", "Several elements at once."},
    {NULL, NULL},
};

static const struct argument lrange_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("start", ARG_INTEGER),
    ARGUMENT("stop", ARG_INTEGER),
    ARGUMENTS_END,
};

static const struct argument lrem_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("count", ARG_INTEGER),
    ARGUMENT("element", ARG_STRING),
    ARGUMENTS_END,
};

static const struct argument lset_arguments[] = {
    ARGUMENT("key", ARG_KEY),
    ARGUMENT("index", ARG_INTEGER),
    ARGUMENT("element", ARG_STRING),
    ARGUMENTS_END,
};

static const struct command_history rpop_history[] = {
    {"6.2.0", "Option count."},
    {NULL, NULL},
};

static const struct argument rpoplpush_arguments[] = {
    ARGUMENT("source", ARG_KEY),
    {.name = "destination", .type = ARG_KEY, .key_spec = 1},
    ARGUMENTS_END,
};

static const struct command_history rpush_history[] = {
    {"2.4.0", "Several elements at once."},
    {NULL, NULL},
};

static const struct command_history rpushx_history[] = {
    {"4.0.0", "Several elements at once."},
    {NULL, NULL},
};

const struct command list_commands[] = {
    {
        .name = "blmove",
        .summary = "Moves an element from one list to another; blocks until there is one.",
        .complexity = "O(1)",
        .since = "6.2.0",
        .group = GROUP_LIST,
        .arity = 6,
        .flags = CMD_WRITE | CMD_DENYOOM | CMD_BLOCKING,
        .function = list_blmove,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE), KEY_AT(2, KEY_RW | KEY_INSERT)},
        .arguments = blmove_arguments,
    },
    {
        .name = "blmovem",
        .summary = "Moves elements from one list to another; blocks until there are enough.",
        .complexity = "O(N) in the number of elements moved",
        .since = "8.10.0",
        .group = GROUP_LIST,
        .arity = -6,
        .flags = CMD_WRITE | CMD_DENYOOM | CMD_BLOCKING,
        .function = list_blmovem,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE), KEY_AT(2, KEY_RW | KEY_INSERT)},
        .arguments = blmovem_arguments,
    },
    {
        .name = "blmpop",
        .summary = "Removes elements from the first non-empty list; blocks until there is one.",
        .complexity = "O(N + M) in the numbers of keys and of elements removed",
        .since = "7.0.0",
        .group = GROUP_LIST,
        .arity = -5,
        .flags = CMD_WRITE | CMD_BLOCKING,
        .function = list_blmpop,
        .key_specs = {KEYS_COUNTED_AT(2, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = blmpop_arguments,
    },
    {
        .name = "blpop",
        .summary =
            "Removes the first element of the first non-empty list; blocks until there is one.",
        .complexity = "O(N) in the number of keys",
        .since = "2.0.0",
        .group = GROUP_LIST,
        .arity = -3,
        .flags = CMD_WRITE | CMD_BLOCKING,
        .function = list_blpop,
        .key_specs = {KEY_RANGE(1, -2, 1, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = blpop_arguments,
    },
    {
        .name = "brpop",
        .summary =
            "Removes the last element of the first non-empty list; blocks until there is one.",
        .complexity = "O(N) in the number of keys",
        .since = "2.0.0",
        .group = GROUP_LIST,
        .arity = -3,
        .flags = CMD_WRITE | CMD_BLOCKING,
        .function = list_brpop,
        .key_specs = {KEY_RANGE(1, -2, 1, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = blpop_arguments,
    },
    {
        .name = "brpoplpush",
        .summary =
            "Moves the last element of a list to the head of another; blocks until there is one.",
        .complexity = "O(1)",
        .since = "2.2.0",
        .group = GROUP_LIST,
        .arity = 4,
        .flags = CMD_WRITE | CMD_DENYOOM | CMD_BLOCKING,
        .function = list_brpoplpush,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE), KEY_AT(2, KEY_RW | KEY_INSERT)},
        .arguments = brpoplpush_arguments,
        .deprecated_since = "6.2.0",
        .replaced_by = "`BLMOVE` with the `RIGHT` and `LEFT` arguments",
    },
    {
        .name = "lindex",
        .summary = "Returns the element at an index.",
        .complexity = "O(N) in the number of nodes before it; O(1) at the ends",
        .since = "1.0.0",
        .group = GROUP_LIST,
        .arity = 3,
        .flags = CMD_READONLY,
        .function = list_lindex,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = lindex_arguments,
    },
    {
        .name = "linsert",
        .summary = "Inserts an element before or after another.",
        .complexity = "O(N) in the number of elements before it",
        .since = "2.2.0",
        .group = GROUP_LIST,
        .arity = 5,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = list_linsert,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_INSERT)},
        .arguments = linsert_arguments,
    },
    {
        .name = "llen",
        .summary = "Counts the elements of a list.",
        .complexity = "O(1)",
        .since = "1.0.0",
        .group = GROUP_LIST,
        .arity = 2,
        .flags = CMD_READONLY | CMD_FAST,
        .runs = RUN_HEAD_ONLY,
        .function = list_llen,
        .key_specs = {KEY_AT(1, KEY_RO)},
        .arguments = llen_arguments,
    },
    {
        .name = "lmove",
        .summary = "Moves an element from an end of one list to an end of another.",
        .complexity = "O(1)",
        .since = "6.2.0",
        .group = GROUP_LIST,
        .arity = 5,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = list_lmove,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE), KEY_AT(2, KEY_RW | KEY_INSERT)},
        .arguments = lmove_arguments,
    },
    {
        .name = "lmovem",
        .summary = "Moves elements from an end of one list to an end of another.",
        .complexity = "O(N) in the number of elements moved",
        .since = "8.10.0",
        .group = GROUP_LIST,
        .arity = -5,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = list_lmovem,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE), KEY_AT(2, KEY_RW | KEY_INSERT)},
        .arguments = lmovem_arguments,
    },
    {
        .name = "lmpop",
        .summary = "Removes elements from the first non-empty list and returns them.",
        .complexity = "O(N + M) in the numbers of keys and of elements removed",
        .since = "7.0.0",
        .group = GROUP_LIST,
        .arity = -4,
        .flags = CMD_WRITE,
        .function = list_lmpop,
        .key_specs = {KEYS_COUNTED_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = lmpop_arguments,
    },
    {
        .name = "lpop",
        .summary = "Removes the first elements of a list and returns them.",
        .complexity = "O(N) in the number of elements removed",
        .since = "1.0.0",
        .group = GROUP_LIST,
        .arity = -2,
        .flags = CMD_WRITE | CMD_FAST,
        .function = list_lpop,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = lpop_arguments,
        .history = lpop_history,
    },
    {
        .name = "lpos",
        .summary = "Returns the indexes of matching elements.",
        .complexity = "O(N) in the number of elements",
        .since = "6.0.6",
        .group = GROUP_LIST,
        .arity = -3,
        .flags = CMD_READONLY,
        .function = list_lpos,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = lpos_arguments,
    },
    {
        .name = "lpush",
        .summary = "Inserts elements at the head of a list; creates the list if necessary.",
        .complexity = "O(1) for each element",
        .since = "1.0.0",
        .group = GROUP_LIST,
        .arity = -3,
        .flags = CMD_WRITE | CMD_DENYOOM | CMD_FAST,
        .function = list_lpush,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_INSERT)},
        .arguments = lpush_arguments,
        .history = lpush_history,
    },
    {
        .name = "lpushx",
        .summary = "Inserts elements at the head of a list if it exists.",
        .complexity = "O(1) for each element",
        .since = "2.2.0",
        .group = GROUP_LIST,
        .arity = -3,
        .flags = CMD_WRITE | CMD_DENYOOM | CMD_FAST,
        .function = list_lpushx,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_INSERT)},
        .arguments = lpush_arguments,
        .history = lpushx_history,
    },
    {
        .name = "lrange",
        .summary = "Returns the elements in a range of indexes.",
        .complexity = "O(S + N) in the distance of the range from the nearer end and its size",
        .since = "1.0.0",
        .group = GROUP_LIST,
        .arity = 4,
        .flags = CMD_READONLY,
        .function = list_lrange,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .arguments = lrange_arguments,
    },
    {
        .name = "lrem",
        .summary = "Removes the elements that equal a value.",
        .complexity = "O(N + M) in the size of the list and the number removed",
        .since = "1.0.0",
        .group = GROUP_LIST,
        .arity = 4,
        .flags = CMD_WRITE,
        .function = list_lrem,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_DELETE)},
        .arguments = lrem_arguments,
    },
    {
        .name = "lset",
        .summary = "Replaces the element at an index.",
        .complexity = "O(N) in the number of nodes before it; O(1) at the ends",
        .since = "1.0.0",
        .group = GROUP_LIST,
        .arity = 4,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = list_lset,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_UPDATE)},
        .arguments = lset_arguments,
    },
    {
        .name = "ltrim",
        .summary = "Removes all elements outside a range of indexes.",
        .complexity = "O(N) in the number removed",
        .since = "1.0.0",
        .group = GROUP_LIST,
        .arity = 4,
        .flags = CMD_WRITE,
        .function = list_ltrim,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_DELETE)},
        .arguments = lrange_arguments,
    },
    {
        .name = "rpop",
        .summary = "Removes the last elements of a list and returns them.",
        .complexity = "O(N) in the number of elements removed",
        .since = "1.0.0",
        .group = GROUP_LIST,
        .arity = -2,
        .flags = CMD_WRITE | CMD_FAST,
        .function = list_rpop,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE)},
        .arguments = lpop_arguments,
        .history = rpop_history,
    },
    {
        .name = "rpoplpush",
        .summary = "Moves the last element of a list to the head of another.",
        .complexity = "O(1)",
        .since = "1.2.0",
        .group = GROUP_LIST,
        .arity = 3,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = list_rpoplpush,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_DELETE), KEY_AT(2, KEY_RW | KEY_INSERT)},
        .arguments = rpoplpush_arguments,
        .deprecated_since = "6.2.0",
        .replaced_by = "`LMOVE` with the `RIGHT` and `LEFT` arguments",
    },
    {
        .name = "rpush",
        .summary = "Appends elements to a list; creates the list if necessary.",
        .complexity = "O(1) for each element",
        .since = "1.0.0",
        .group = GROUP_LIST,
        .arity = -3,
        .flags = CMD_WRITE | CMD_DENYOOM | CMD_FAST,
        .function = list_rpush,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_INSERT)},
        .arguments = lpush_arguments,
        .history = rpush_history,
    },
    {
        .name = "rpushx",
        .summary = "Appends elements to a list if it exists.",
        .complexity = "O(1) for each element",
        .since = "2.2.0",
        .group = GROUP_LIST,
        .arity = -3,
        .flags = CMD_WRITE | CMD_DENYOOM | CMD_FAST,
        .function = list_rpushx,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_INSERT)},
        .arguments = lpush_arguments,
        .history = rpushx_history,
    },
    {.name = NULL},
};
