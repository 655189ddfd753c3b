/* The counters, the memory and the databases of exec/ as metrics. */
#pragma once

struct exec;
struct metrics;

void exec_add_metrics(struct exec *exec, struct metrics *metrics);
