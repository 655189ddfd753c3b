/* The requests that apply a batch of an upstream to one shard, and a joint batch to several shards
 * (base/codec/upstream.h). Their commands are in no table, so that no client can send them. */
#pragma once

#include "commands/core/command.h"

extern const struct command exec_upstream_batch_command, exec_joint_batch_command;
