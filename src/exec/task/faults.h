/* Page faults: a command needs pages of a paged value that are not in memory.
 *
 * If the command has changed nothing and runs alone, it is aborted and starts again after the load.
 * Meanwhile other requests use the shard. In all other cases, and after several such rounds, the
 * task is suspended and holds the shard, so that the command always ends. */
#pragma once

#include "exec/task/task.h"

/* These functions implement call_env.load_pages and call_env.report_damaged_pages. */
enum call_page_result faults_load_pages(struct call *c, struct paged *paged,
                                        struct page_read **reads, size_t count);
void faults_report_damaged_pages(struct call *c);

/* Returns whether the task may end now without a reply, to start again after a load. */
bool faults_may_restart_task(const struct task *task);
