/* What the arguments of HELLO say before it runs. A transaction may run it after its other
 * commands, or on another node, but their replies must have its protocol. */
#pragma once

#include "commands/core/command.h"

/* Returns whether every byte is a printable ASCII character other than space. */
bool hello_is_valid_name(struct bytes name);

/* Returns the protocol, 2 or 3, that the command will select. Returns 0 unless it is a valid HELLO
 * without a password, which cannot fail. */
uint8_t hello_selected_protocol(const struct command *command, const struct bytes *argv, int argc);
