/* RAFT MEMBERS. Its context is the struct admin. */
#pragma once

#include "commands/call.h"

void raft_members_command(struct call *c);
