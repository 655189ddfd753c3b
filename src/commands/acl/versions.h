/* A stored user must not name a command that another node may not know (UPGRADES.md). That node
 * would give the user no permissions. Release 0.1.0 even ignores the rule and all later ones: with
 * "+@all -observe -flushall", it would permit FLUSHALL. */
#pragma once

#include "commands/acl/user.h"

struct acl_new_command {
    const char *name; /* as in a rule, such as "observe", "client|list" or "@sqs" */
    uint16_t version; /* that has introduced it (base/util/version.h) */
};

/* Returns a command that a rule of the user names and that `version` lacks, or NULL. */
const struct acl_new_command *acl_find_newer_command(const struct acl_user *user, uint16_t version);
