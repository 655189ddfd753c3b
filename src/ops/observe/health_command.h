/* OBSERVE HEALTH: surveys the members, and replies with the findings (FORMAT.md). */
#pragma once

#include "commands/core/call.h"

void observe_health_command(struct call *c); /* the context is the struct observe */
