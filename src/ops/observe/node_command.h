/* OBSERVE NODE, which runs a command with TRAIT_REPORTS on any member.
 *
 * The rules are those of a forwarded request: the node of the client has checked the login, and
 * both nodes check the permissions of the user with this name. */
#pragma once

#include "commands/core/call.h"

enum {
    NODE_COMMAND_SIZE_MAX = 64 * 1024, /* of the command with its arguments, as it is sent */
    NODE_REPLY_SIZE_MAX = 4 * 1024 * 1024,
};

struct requests;

void observe_node_command(struct call *c); /* the context is the struct observe */

/* Executes the command in a question of another node, and appends its reply to `out`. Returns false
 * if the question is malformed. */
MUST_USE bool node_command_serve(struct requests *requests, struct bytes bytes, struct buf *out);
