/* FAILOVER. Its context is the struct cluster_state. */
#pragma once

#include "commands/core/call.h"

void failover_command(struct call *c);
