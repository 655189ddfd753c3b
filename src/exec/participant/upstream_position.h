/* The position of an upstream as a change of a participant. An imported transaction stores it in
 * each of its shards, so that it is atomic with the keys (ops/import/README.md).
 *
 * A whole participant changes the catalog entry in its open entry. Any other participant keeps the
 * position, adds it to its P row, and changes the catalog entry at its finish. The coordinator has
 * locked the position. */
#pragma once

#include "commands/core/command.h"

struct participant;

/* The argument is a position, with the version that it replaces. The reply is a bulk string with
 * the new version as le64. If the shard has another version, the transaction fails. */
extern const struct command participant_position_command;

/* These functions have no effect if the participant has no position. */
void participant_append_position_row(const struct participant *participant, struct buf *rows);
/* REQUIRES: the changes of the participant have just become those of the open entry. */
void participant_release_position(const struct participant *participant);
