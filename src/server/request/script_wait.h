/* Lets a client wait until the scripts of its SCRIPT command are stored, deleted or ended on all
 * nodes. */
#pragma once

#include "commands/call.h"

struct session;
struct script_change;
struct script_kill;
struct server;

/* Writes the reply of the command when the wait has succeeded. `argv` contains the arguments of the
 * command. */
typedef void script_reply_fn(struct server *server, const struct bytes *argv, int argc,
                             struct reply *reply);

script_reply_fn script_wait_reply_ok;

/* Waits until the change is applied on this node, and then until the other nodes have applied it,
 * too. Then calls `finish`. If the change fails or takes too long, the client receives an error.
 * Takes ownership of the change. */
void script_wait_for_change(struct call *c, struct script_change *change, script_reply_fn *finish);

/* Waits until it is known for each script in argv[2] … whether it is stored. */
void script_wait_for_scripts(struct call *c, script_reply_fn *finish);

/* Waits until the other nodes have answered SCRIPT KILL or FUNCTION KILL. Takes ownership of
 * `kill`. */
void script_wait_for_kill(struct call *c, struct script_kill *kill);
