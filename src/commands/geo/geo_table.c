/* The definitions of the geo commands. */
#include "commands/core/command_rows.h"
#include "commands/geo/geo_commands.h"

static const struct command_history geoadd_history[] = {
    {"6.2.0", "Options condition and CH."},
    {NULL, NULL},
};

static const struct command_history georadius_history[] = {
    {"6.2.0", "Option ANY."},
    {NULL, NULL},
};

static const struct command_history georadius_ro_history[] = {
    {"6.2.0", "Option ANY."},
    {NULL, NULL},
};

static const struct key_option radius_options[] = {
    {.word = "count", .value_count = 1},
    {.word = "store", .value_count = 1, .keys = OPTION_KEY, .flags = KEY_OW | KEY_UPDATE},
    {.word = "storedist", .value_count = 1, .keys = OPTION_KEY, .flags = KEY_OW | KEY_UPDATE},
    {.word = NULL},
};

const struct command geo_commands[] = {
    {
        .name = "geoadd",
        .summary = "Adds members with their coordinates.",
        .complexity = "O(log(N)) for each member",
        .since = "3.2.0",
        .group = GROUP_GEO,
        .arity = -5,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = geo_geoadd,
        .key_specs = {KEY_AT(1, KEY_RW | KEY_UPDATE)},
        .syntax = "key [NX | XX]@6.2.0 [CH]@6.2.0 "
                  "longitude latitude member [longitude latitude member ...]",
        .history = geoadd_history,
    },
    {
        .name = "geodist",
        .summary = "Returns the distance between two members.",
        .complexity = "O(1)",
        .since = "3.2.0",
        .group = GROUP_GEO,
        .arity = -4,
        .flags = CMD_READONLY,
        .function = geo_geodist,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .syntax = "key member1 member2 [M | KM | FT | MI]",
    },
    {
        .name = "geohash",
        .summary = "Returns the geohashes of members.",
        .complexity = "O(N) in the number of members named",
        .since = "3.2.0",
        .group = GROUP_GEO,
        .arity = -2,
        .flags = CMD_READONLY,
        .function = geo_geohash,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .syntax = "key member [member ...]",
    },
    {
        .name = "geopos",
        .summary = "Returns the coordinates of members.",
        .complexity = "O(N) in the number of members named",
        .since = "3.2.0",
        .group = GROUP_GEO,
        .arity = -2,
        .flags = CMD_READONLY,
        .function = geo_geopos,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .syntax = "key member [member ...]",
    },
    {
        .name = "georadius",
        .summary = "Returns or stores the members within a distance of a point.",
        .complexity = "O(N + log(M)) in the number of members around the shape and in the set",
        .since = "3.2.0",
        .group = GROUP_GEO,
        .arity = -6,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = geo_georadius,
        .multikey = MULTIKEY_STORE_RESULT,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS),
                      {.begin = KEY_BEGIN_KEYWORD,
                       .begin_keyword = "STORE",
                       .begin_index = 6,
                       .last = 0,
                       .step = 1,
                       .flags = KEY_OW | KEY_UPDATE},
                      {.begin = KEY_BEGIN_KEYWORD,
                       .begin_keyword = "STOREDIST",
                       .begin_index = 6,
                       .last = 0,
                       .step = 1,
                       .flags = KEY_OW | KEY_UPDATE}},
        .key_options = radius_options,
        .options_at = 6,
        .syntax = "key longitude latitude radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] "
                  "[WITHHASH] [COUNT count [ANY]@6.2.0] [ASC | DESC] [STORE key] [STOREDIST key]",
        .history = georadius_history,
        .deprecated_since = "6.2.0",
        .replaced_by = "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` argument",
    },
    {
        .name = "georadius_ro",
        .summary = "Returns the members within a distance of a point.",
        .complexity = "O(N + log(M)) in the number of members around the shape and in the set",
        .since = "3.2.10",
        .group = GROUP_GEO,
        .arity = -6,
        .flags = CMD_READONLY,
        .function = geo_georadius_ro,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .syntax = "key longitude latitude radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] "
                  "[WITHHASH] [COUNT count [ANY]@6.2.0] [ASC | DESC]",
        .history = georadius_ro_history,
        .deprecated_since = "6.2.0",
        .replaced_by = "`GEOSEARCH` with the `BYRADIUS` argument",
    },
    {
        .name = "georadiusbymember",
        .summary = "Returns or stores the members within a distance of another member.",
        .complexity = "O(N + log(M)) in the number of members around the shape and in the set",
        .since = "3.2.0",
        .group = GROUP_GEO,
        .arity = -5,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = geo_georadiusbymember,
        .multikey = MULTIKEY_STORE_RESULT,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS),
                      {.begin = KEY_BEGIN_KEYWORD,
                       .begin_keyword = "STORE",
                       .begin_index = 5,
                       .last = 0,
                       .step = 1,
                       .flags = KEY_OW | KEY_UPDATE},
                      {.begin = KEY_BEGIN_KEYWORD,
                       .begin_keyword = "STOREDIST",
                       .begin_index = 5,
                       .last = 0,
                       .step = 1,
                       .flags = KEY_OW | KEY_UPDATE}},
        .key_options = radius_options,
        .options_at = 5,
        .syntax = "key member radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] "
                  "[COUNT count [ANY]] [ASC | DESC] [STORE key] [STOREDIST key]",
        .deprecated_since = "6.2.0",
        .replaced_by =
            "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` and `FROMMEMBER` arguments",
    },
    {
        .name = "georadiusbymember_ro",
        .summary = "Returns the members within a distance of another member.",
        .complexity = "O(N + log(M)) in the number of members around the shape and in the set",
        .since = "3.2.10",
        .group = GROUP_GEO,
        .arity = -5,
        .flags = CMD_READONLY,
        .function = geo_georadiusbymember_ro,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .syntax = "key member radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] "
                  "[COUNT count [ANY]] [ASC | DESC]",
        .deprecated_since = "6.2.0",
        .replaced_by = "`GEOSEARCH` with the `BYRADIUS` and `FROMMEMBER` arguments",
    },
    {
        .name = "geosearch",
        .summary = "Returns the members in a circle, a box or a polygon.",
        .complexity = "O(N + log(M)) in the number of members around the shape and in the set",
        .since = "6.2.0",
        .group = GROUP_GEO,
        .arity = -7,
        .flags = CMD_READONLY,
        .function = geo_geosearch,
        .key_specs = {KEY_AT(1, KEY_RO | KEY_ACCESS)},
        .syntax = "key [FROMMEMBER member | FROMLONLAT longitude latitude] "
                  "<BYRADIUS radius <M | KM | FT | MI> | "
                  "BYBOX width:double height:double <M | KM | FT | MI> | "
                  "BYPOLYGON numvertices:integer longitude latitude [longitude latitude ...]> "
                  "[ASC | DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]",
    },
    {
        .name = "geosearchstore",
        .summary = "Stores the members in a circle, a box or a polygon.",
        .complexity = "O(N + log(M)) in the number of members around the shape and in the set",
        .since = "6.2.0",
        .group = GROUP_GEO,
        .arity = -8,
        .flags = CMD_WRITE | CMD_DENYOOM,
        .function = geo_geosearchstore,
        .multikey = MULTIKEY_STORE_RESULT,
        .key_specs = {KEY_AT(1, KEY_OW | KEY_UPDATE), KEY_AT(2, KEY_RO | KEY_ACCESS)},
        .syntax = "destination source [FROMMEMBER member | FROMLONLAT longitude latitude] "
                  "<BYRADIUS radius <M | KM | FT | MI> | "
                  "BYBOX width:double height:double <M | KM | FT | MI> | "
                  "BYPOLYGON numvertices:integer longitude latitude [longitude latitude ...]> "
                  "[ASC | DESC] [COUNT count [ANY]] [STOREDIST]",
    },
    {.name = NULL},
};
