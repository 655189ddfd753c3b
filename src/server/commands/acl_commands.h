/* The command ACL. acl_users.c has the subcommands that read or change users.
 * server/session/users.h declares the users. */
#pragma once

#include "commands/core/command.h"

extern const struct command acl_commands[], access_key_commands[];

/* Deletes the access keys of a user, in a command with RUN_CHANGES_CATALOG. O(catalog entries). */
void acl_delete_access_keys(struct call *c, struct bytes user);

/* These subcommands change ACL users, which are catalog entries. The first shard stores all
 * catalog entries, so the subcommands run on that shard. */
void acl_setuser(struct call *c);
void acl_deluser(struct call *c);

void acl_load(struct call *c);
void acl_getuser(struct call *c);
void acl_list(struct call *c);
void acl_users(struct call *c);
void acl_dryrun(struct call *c);
void acl_save(struct call *c);
