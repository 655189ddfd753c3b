/* A table may replace a deleted one with the same name, whose partition key was another attribute.
 * The retry of a write to this *predecessor* may fit both tables, but its token is in the shard of
 * the former key. So as long as such tokens live, each write to the new table first searches for
 * its token (route.h). */
#pragma once

#include "commands/core/call.h"
#include "data/table/table.h"

/* These functions append to a list of changes for service_define. The first one also sets
 * table->has_predecessor, in rare cases without need. */
void predecessors_note_creation(struct call *c, struct dynamo_table *table, struct buf *changes);
void predecessors_note_deletion(struct call *c, const struct dynamo_table *table,
                                struct buf *changes);

bool predecessor_may_have_tokens(const struct call *c, const struct dynamo_table *table);
