/* FAILOVER. Its context is the struct cluster_state. */
#pragma once

#include "commands/call.h"

void failover_command(struct call *c);
