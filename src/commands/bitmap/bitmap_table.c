/* The definitions of the bitmap commands. */
#include "commands/bitmap/bitmap_commands.h"
#include "commands/core/command_rows.h"

static const struct command_history bitcount_history[] = {
    {"7.0.0", "Option index_unit."},
    {NULL, NULL},
};

static const struct command_history bitop_history[] = {
    {"8.2.0", "Operations DIFF, DIFF1, ANDOR and ONE."},
    {NULL, NULL},
};

static const struct command_history bitpos_history[] = {
    {"7.0.0", "Option index_unit."},
    {NULL, NULL},
};

const struct command bitmap_commands[] = {
    {
        .name = "bitcount",
        .summary = "Counts the bits that are set.",
        .complexity = "O(N) in the size of the range",
        .since = "2.6.0",
        .group = GROUP_BITMAP,
        .arity = -2,
        .flags = CMD_READONLY,
        .runs = RUN_PARTS,
        .function = bitmap_bitcount,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .syntax = "key [start:integer [end:integer [BYTE | BIT]@7.0.0]]",
        .history = bitcount_history,
    },
    {
        .name = "bitfield",
        .summary = "Reads and changes integers of any width.",
        .complexity = "O(1) for each operation",
        .since = "3.2.0",
        .group = GROUP_BITMAP,
        .arity = -2,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .runs = RUN_PARTS,
        .function = bitmap_bitfield,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_UPDATE | KEY_VARIABLE_FLAGS)},
        .syntax = "key [<GET encoding offset | "
                  "[OVERFLOW <WRAP | SAT | FAIL>] <SET encoding offset value:integer | "
                  "INCRBY encoding offset increment:integer>> [...]]",
        .key_flags = bitmap_bitfield_key_flags,
    },
    {
        .name = "bitfield_ro",
        .summary = "Reads integers of any width.",
        .complexity = "O(1) for each operation",
        .since = "6.0.0",
        .group = GROUP_BITMAP,
        .arity = -2,
        .flags = CMD_READONLY | CMD_FAST,
        .runs = RUN_PARTS,
        .function = bitmap_bitfield_ro,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .syntax = "key [GET encoding offset [GET encoding offset ...]]",
    },
    {
        .name = "bitop",
        .summary = "Stores the result of a bitwise operation on strings.",
        .complexity = "O(N) in the size of the longest string",
        .since = "2.6.0",
        .group = GROUP_BITMAP,
        .arity = -4,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = bitmap_bitop,
        .multikey = MULTIKEY_COPY_SOURCES,
        .key_specs = {KEY_AT(2, KEY_OW | KEY_UPDATE), KEY_RANGE(3, -1, 1, KEY_RO | KEY_ACCESS)},
        .syntax = "<AND | OR | XOR | NOT | DIFF@8.2.0 | DIFF1@8.2.0 | ANDOR@8.2.0 | ONE@8.2.0> "
                  "destkey:key key [key ...]",
        .history = bitop_history,
    },
    {
        .name = "bitpos",
        .summary = "Finds the first set or clear bit.",
        .complexity = "O(N) in the size of the range",
        .since = "2.8.7",
        .group = GROUP_BITMAP,
        .arity = -3,
        .flags = CMD_READONLY,
        .runs = RUN_PARTS,
        .function = bitmap_bitpos,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .syntax = "key bit:integer [start:integer [end:integer [BYTE | BIT]@7.0.0]]",
        .history = bitpos_history,
    },
    {
        .name = "getbit",
        .summary = "Returns a bit.",
        .complexity = "O(1)",
        .since = "2.2.0",
        .group = GROUP_BITMAP,
        .arity = 3,
        .flags = CMD_READONLY | CMD_FAST,
        .runs = RUN_PARTS,
        .function = bitmap_getbit,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .syntax = "key offset",
    },
    {
        .name = "setbit",
        .summary = "Sets or clears a bit and returns its old value.",
        .complexity = "O(1)",
        .since = "2.2.0",
        .group = GROUP_BITMAP,
        .arity = 4,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .runs = RUN_PARTS,
        .function = bitmap_setbit,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_ACCESS | KEY_UPDATE)},
        .syntax = "key offset value:integer",
    },
    {.name = NULL},
};
