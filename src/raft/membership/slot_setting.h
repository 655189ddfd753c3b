/* What the directives key-group and cluster-enabled demand of the slot rules. They decide the rules
 * of a new cluster. An existing cluster keeps its rules, and a node that demands others is
 * refused. */
#pragma once

#include "base/codec/slot_rules.h"

struct slot_setting {
    struct slot_rules rules; /* for a new cluster; also with one shard, which may be split */
    bool names_groups;       /* The operator has chosen the groups, or none. */
    bool is_cluster_enabled; /* Clients compute slots themselves, so there must be no groups. */
};

/* Reads the words of key-group; without words, the groups are those of common libraries. On false,
 * appends the reason to `error`. */
MUST_USE bool slot_setting_parse(const char *const *words, size_t count, bool is_cluster_enabled,
                                 struct slot_setting *out, struct buf *error);

/* Returns whether a node with this setting may belong to a cluster with these rules. If not,
 * appends the reason to `error`. */
MUST_USE bool slot_setting_accepts(const struct slot_setting *setting,
                                   const struct slot_rules *rules, struct buf *error);
