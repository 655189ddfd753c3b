/* Gives each command and subcommand a number, so that a set of commands can be stored as a bit
 * set. */
#pragma once

#include "commands/core/command.h"

struct acl_catalogue;

/* Creates a catalogue of all commands that the table has now. The commands are borrowed. */
struct acl_catalogue *acl_catalogue_new(const struct command_table *table);
void acl_catalogue_free(struct acl_catalogue *catalogue); /* NULL is legal */

/* acl_command_id returns the number of a command in the catalogue. The numbers are 0 to
 * acl_command_count - 1. */
uint32_t acl_command_id(const struct acl_catalogue *catalogue, const struct command *command);
uint32_t acl_command_count(const struct acl_catalogue *catalogue);
const struct command *acl_command_at(const struct acl_catalogue *catalogue, uint32_t id);

/* Finds a command by a name such as "get", "config" or "config|get". For a subcommand, sets
 * *container to its container command. Returns NULL if the command does not exist. */
const struct command *acl_find_command(const struct acl_catalogue *catalogue, struct bytes name,
                                       const struct command **container);
