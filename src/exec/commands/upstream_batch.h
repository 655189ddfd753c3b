/* The request that applies a batch of an upstream to one shard (codec/upstream.h). Its command is
 * in no table, so that no client can send it. */
#pragma once

#include "commands/command.h"

extern const struct command exec_upstream_batch_command;
