/* The position of an upstream as a change of a part. An imported transaction stores it in each of
 * its shards, so that it is atomic with the keys (ops/import/README.md).
 *
 * A whole part changes the record in its open entry. Any other part keeps the position, adds it to
 * its P row, and changes the record at its finish. The coordinator has locked the position. */
#pragma once

#include "commands/core/command.h"

struct part;

/* The argument is a position, with the version that it replaces. The reply is a bulk string with
 * the new version as le64. If the shard has another version, the transaction fails. */
extern const struct command part_position_command;

/* These functions have no effect if the part has no position. */
void part_append_position_row(const struct part *part, struct buf *rows);
/* REQUIRES: the changes of the part have just become those of the open entry. */
void part_release_position(const struct part *part);
