/* The helper threads of the node. Each kind of work has its own threads, so that slow jobs of one
 * kind do not delay the others. */
#pragma once

#include "base/os/worker.h"

struct workers {
    struct worker *wal;     /* writes and syncs the log; every reply may wait for it */
    struct worker *syncer;  /* syncs the log early, so that the syncs of `wal` are short */
    struct worker *store;   /* flushes to LevelDB */
    struct worker *readers; /* reads from LevelDB, and long commands */
    struct worker *archive; /* writes the archive; a flush may wait for it */
    struct worker *history; /* reads the archive; its disk must not delay the reads of clients */
    struct worker *freer;   /* frees big objects; during a split, it also waits for LevelDB */
    struct worker *migrate; /* connections to other servers */
    struct worker *export;  /* reads cuts, for saves, backups and replicas */
    struct worker *keys;    /* runs the key command, and copies files for a new key */
    struct worker *ports;   /* computes the digests of large bodies */
};

/* A completed job makes the eventfd wake_fd readable. With wake_fd -1 there are no threads, and
 * workers_run_job runs the jobs. */
void workers_open(struct workers *workers, int reader_threads, int wake_fd);
void workers_close(struct workers *workers); /* ends the threads; a zeroed struct is legal */

/* Returns how many jobs wait, are running, or are complete but not handled yet. */
size_t workers_job_count(const struct workers *workers);

/* For workers without threads: see node_waiting_jobs and node_run_job. */
size_t workers_waiting_job_count(const struct workers *workers);
void workers_run_job(struct workers *workers, size_t position);
