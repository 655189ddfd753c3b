/* The definitions of the generic commands that use the values of keys, such as SORT and DUMP. */
#include "commands/core/command_rows.h"
#include "commands/generic/generic_commands.h"

static const char *const nondeterministic_output_tips[] = {"nondeterministic_output", NULL};

static const struct command_history restore_history[] = {
    {"3.0.0", "Option REPLACE."},
    {"5.0.0", "Options ABSTTL, IDLETIME and FREQ."},
    {NULL, NULL},
};

static const struct key_option sort_options[] = {
    {.word = "limit", .value_count = 2},
    {.word = "by", .value_count = 1},
    {.word = "get", .value_count = 1},
    {.word = "store", .value_count = 1, .keys = OPTION_KEY, .flags = KEY_OW | KEY_UPDATE},
    {.word = NULL},
};

static const struct key_option sort_ro_options[] = {
    {.word = "limit", .value_count = 2},
    {.word = "by", .value_count = 1},
    {.word = "get", .value_count = 1},
    {.word = NULL},
};

const struct command generic_value_commands[] = {
    {
        .name = "dump",
        .summary = "Returns a value in serialized form.",
        .complexity = "O(N) in its size",
        .since = "2.6.0",
        .group = GROUP_GENERIC,
        .arity = 2,
        .flags = CMD_READONLY,
        .function = generic_dump,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .syntax = "key",
        .tips = nondeterministic_output_tips,
    },
    {
        .name = "restore",
        .summary = "Creates a key from a value in serialized form.",
        .complexity = "O(N) in its size",
        .since = "2.6.0",
        .group = GROUP_GENERIC,
        .arity = -4,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = generic_restore,
        .key_specs = {KEY_AT(1, KEY_OW | KEY_UPDATE)},
        .syntax = "key ttl:integer serialized-value [REPLACE]@3.0.0 [ABSTTL]@5.0.0 "
                  "[IDLETIME seconds]@5.0.0 [FREQ frequency:integer]@5.0.0",
        .history = restore_history,
        .acl_extra = "@dangerous",
    },
    {
        .name = "restore-asking",
        .summary = "The form of RESTORE that MIGRATE sends in a Redis Cluster.",
        .complexity = "O(N) in the size of the value",
        .since = "3.0.0",
        .group = GROUP_SERVER,
        .arity = -4,
        .flags = CMD_WRITE | CMD_DENYOOM | CMD_ASKING,
        .function = generic_restore,
        .key_specs = {KEY_AT(1, KEY_OW | KEY_UPDATE)},
        .syntax = "key ttl:integer serialized-value [REPLACE] [ABSTTL]@5.0.0 "
                  "[IDLETIME seconds]@5.0.0 [FREQ frequency:integer]@5.0.0",
        .acl_extra = "@keyspace @dangerous",
    },
    {
        .name = "sort",
        .summary = "Sorts the elements of a value, or stores them sorted.",
        .complexity = "O(N + M * log(M)) in the numbers of elements and of those returned",
        .since = "1.0.0",
        .group = GROUP_GENERIC,
        .arity = -2,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .runs = RUN_SUSPENDS,
        .traits = TRAIT_KEY_PATTERNS,
        .function = generic_sort,
        .multikey = MULTIKEY_SORT,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS),
                      {.begin = KEY_BEGIN_UNKNOWN,
                       .find = KEY_FIND_UNKNOWN,
                       .flags = KEY_RO | KEY_ACCESS,
                       .notes = "keys named by BY and GET are not included"},
                      {.begin = KEY_BEGIN_UNKNOWN,
                       .find = KEY_FIND_UNKNOWN,
                       .flags = KEY_OW | KEY_UPDATE,
                       .notes = "the key of STORE may follow any other option"}},
        .key_options = sort_options,
        .options_at = 2,
        .syntax = "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] "
                  "[ASC | DESC] [ALPHA] [STORE destination#2]",
        .acl_extra = "-@keyspace @dangerous @list @set @sortedset",
    },
    {
        .name = "sort_ro",
        .summary = "Sorts the elements of a value.",
        .complexity = "O(N + M * log(M)) in the numbers of elements and of those returned",
        .since = "7.0.0",
        .group = GROUP_GENERIC,
        .arity = -2,
        .flags = CMD_READONLY,
        .runs = RUN_SUSPENDS,
        .traits = TRAIT_KEY_PATTERNS,
        .function = generic_sort_ro,
        .multikey = MULTIKEY_SORT,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS),
                      {.begin = KEY_BEGIN_UNKNOWN,
                       .find = KEY_FIND_UNKNOWN,
                       .flags = KEY_RO | KEY_ACCESS,
                       .notes = "keys named by BY and GET are not included"}},
        .key_options = sort_ro_options,
        .options_at = 2,
        .syntax = "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] "
                  "[ASC | DESC] [ALPHA]",
        .acl_extra = "-@keyspace @dangerous @list @set @sortedset",
    },
    {.name = NULL},
};
