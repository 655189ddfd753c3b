/* Finds the requests that may be follower reads (exec/request/follower_reads.h). */
#pragma once

struct session;

/* Sets request->read_run for the current request, unless an earlier one of its run has. */
void read_run_find(struct session *session);
