/* Records the effects of forwarded requests in the log (forward/home.h explains why). */
#pragma once

#include "exec/internal.h"

/* To be called when a request is complete, before the open entry can close. If another node has
 * forwarded the request, and the entry at `index` is open and may contain its changes, the entry
 * also gets the reply of the request. No effect for all other requests. */
void exec_record_effect(struct exec_shard *es, struct request *request, uint64_t index);

/* If the run has published messages, but changed nothing, its effect needs an entry of its own. The
 * messages and the reply then wait for this entry. To be called when the run has ended, before its
 * gates are collected. No effect unless another node has forwarded the request. */
void exec_add_entry_for_messages(struct run *run);

/* The same for a run whose reply is complete and whose entry closes before the run ends. */
void exec_record_effect_of_run(struct run *run);
