/* Describes what must be equal on all nodes, although it comes from their own files. These lines
 * have the form of INFO, but only other members receive them:
 *
 *   stored_users:COUNT          users of ACL commands
 *   users:HASH                  the other users with their passwords, keyed by cluster-secret
 *   users_other:HASH            the same, keyed by cluster-secret-other
 *   settings:NAME=HASH,...      directives on which the replies depend */
#pragma once

#include "base/util/buf.h"

struct node_info;
struct sessions;

void fingerprints_append(const struct sessions *sessions, struct buf *out); /* O(users) */

/* Returns false while a change of the users has reached only one of the nodes. */
bool fingerprints_differ_in_users(const struct node_info *a, const struct node_info *b);

/* Appends the names of the directives that both nodes have with different values, with commas. */
void fingerprints_append_different_settings(const struct node_info *a, const struct node_info *b,
                                            struct buf *out);
