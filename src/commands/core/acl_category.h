/* The ACL categories of a command. As in Redis, they depend on the command's flags and group. The
 * field acl_extra of struct command adds categories ("@dangerous") or removes them ("-@keyspace").
 *
 *   flags   WRITE @write · READONLY @read · ADMIN @admin @dangerous · PUBSUB @pubsub ·
 *           BLOCKING @blocking · FAST @fast, else @slow
 *   group   generic @keyspace, string @string, …; server, cluster, sentinel: none
 *
 * A command of the group scripting never has the category @read. A command that only has
 * subcommands has no category for its group. */
#pragma once

#include "commands/core/command.h"

/* All categories, in the order in which Redis lists them. CATEGORY has the arguments of GROUP in
 * data/value/registry.h; these categories have no group of their own. */
#define ACL_CATEGORIES(CATEGORY)                                                                   \
    CATEGORY(, , ACL_KEYSPACE, "keyspace")                                                         \
    CATEGORY(, , ACL_READ, "read")                                                                 \
    CATEGORY(, , ACL_WRITE, "write")                                                               \
    DATA_TYPES(DATA_SKIP, CATEGORY, DATA_SKIP)                                                     \
    CATEGORY(, , ACL_PUBSUB, "pubsub")                                                             \
    CATEGORY(, , ACL_ADMIN, "admin")                                                               \
    CATEGORY(, , ACL_FAST, "fast")                                                                 \
    CATEGORY(, , ACL_SLOW, "slow")                                                                 \
    CATEGORY(, , ACL_BLOCKING, "blocking")                                                         \
    CATEGORY(, , ACL_DANGEROUS, "dangerous")                                                       \
    CATEGORY(, , ACL_CONNECTION, "connection")                                                     \
    CATEGORY(, , ACL_TRANSACTION, "transaction")                                                   \
    CATEGORY(, , ACL_SCRIPTING, "scripting")

#define ACL_POSITION(group, group_name, category, name) category##_POSITION,
#define ACL_BIT(group, group_name, category, name)      category = 1 << category##_POSITION,

enum { ACL_CATEGORIES(ACL_POSITION) ACL_CATEGORY_COUNT };

/* One bit for each category. */
enum acl_category { ACL_CATEGORIES(ACL_BIT) };

_Static_assert(ACL_CATEGORY_COUNT < 32, "sets of categories are bits of an int");

/* Returns the categories of a command, as bits of enum acl_category. Asserts that acl_extra
 * contains only existing categories. O(size of acl_extra). */
uint32_t acl_command_categories(const struct command *command);

/* Returns the name of the category with bit number `position`, without '@'. position must be below
 * ACL_CATEGORY_COUNT. */
const char *acl_category_name(int position);

/* Finds a category by its name without '@', ignoring case. Returns its bit, or 0 if there is no
 * such category. "all" is not a category. */
uint32_t acl_category_find(struct bytes name);
