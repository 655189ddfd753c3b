/* The execution of record writes (exec/catalog/writer.h). */
#pragma once

struct exec;

/* On a node without a home: writes the submitted changes to the open entry of shard 0, if this is
 * possible now. To be called in each turn, before the entries are proposed. */
void exec_execute_own_record_writes(struct exec *exec);
