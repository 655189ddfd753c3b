#include "node/workers.h"

#include "base/util/assert.h"

enum {
    QUEUE_MAX = 16384,   /* maximum number of waiting jobs of one worker */
    MIGRATE_THREADS = 4, /* MIGRATE sends keys to this many servers at the same time */
    WORKER_COUNT = sizeof(struct workers) / sizeof(struct worker *),
};

struct all_workers {
    struct worker *at[WORKER_COUNT];
};

static struct all_workers list_workers(const struct workers *workers)
{
    return (struct all_workers){{workers->wal, workers->store, workers->readers, workers->freer,
                                 workers->migrate, workers->export, workers->archive,
                                 workers->history, workers->syncer, workers->keys, workers->ports}};
}

/* Creates a worker whose jobs clients wait for. */
static struct worker *new_worker(const char *name, int threads, int wake_fd)
{
    return wake_fd < 0 ? worker_new_manual(QUEUE_MAX)
                       : worker_new(name, threads, QUEUE_MAX, wake_fd);
}

/* Creates a worker with a low scheduling priority. The event loop and the log get the processor
 * first. */
static struct worker *new_background_worker(const char *name, int wake_fd)
{
    return wake_fd < 0 ? worker_new_manual(QUEUE_MAX)
                       : worker_new_background(name, 1, QUEUE_MAX, wake_fd);
}

void workers_open(struct workers *workers, int reader_threads, int wake_fd)
{
    workers->wal = new_worker("quoin-wal", 1, wake_fd);
    workers->syncer = new_worker("quoin-sync", 1, wake_fd);
    workers->store = new_background_worker("quoin-store", wake_fd);
    workers->readers = new_worker("quoin-read", reader_threads, wake_fd);
    workers->archive = new_worker("quoin-archive", 1, wake_fd);
    workers->history = new_worker("quoin-history", 1, wake_fd);
    workers->freer = new_background_worker("quoin-free", wake_fd);
    workers->migrate = new_worker("quoin-migrate", MIGRATE_THREADS, wake_fd);
    workers->export = new_background_worker("quoin-export", wake_fd);
    workers->keys = new_background_worker("quoin-keys", wake_fd);
    workers->ports = new_worker("quoin-ports", 1, wake_fd);
}

void workers_close(struct workers *workers)
{
    for (size_t i = 0; i < WORKER_COUNT; i++)
        worker_free(list_workers(workers).at[i]);
}

size_t workers_job_count(const struct workers *workers)
{
    size_t count = 0;
    for (size_t i = 0; i < WORKER_COUNT; i++)
        count += worker_job_count(list_workers(workers).at[i]);
    return count;
}

size_t workers_waiting_job_count(const struct workers *workers)
{
    size_t count = 0;
    for (size_t i = 0; i < WORKER_COUNT; i++)
        count += worker_waiting_job_count(list_workers(workers).at[i]);
    return count;
}

/* Simulators choose the position at random, to find errors that depend on the order of the jobs. */
void workers_run_job(struct workers *workers, size_t position)
{
    for (size_t i = 0; i < WORKER_COUNT; i++) {
        struct worker *worker = list_workers(workers).at[i];
        size_t waiting = worker_waiting_job_count(worker);
        if (position >= waiting) {
            position -= waiting;
            continue;
        }
        /* The workers of the log and of the store have one thread each, so their jobs run in
         * order. */
        bool ran = worker == workers->readers ? worker_run_job_at(worker, position)
                                              : worker_run_oldest_job(worker);
        ASSERT(ran);
        return;
    }
    UNREACHABLE(); /* `position` is lower than the number of waiting jobs */
}
