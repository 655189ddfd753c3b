#include "import_thread.h"

#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../node/cluster.h"
#include "base/os/fiber.h"
#include "base/os/worker.h"
#include "ops/import/mailbox.h"
#include "ops/import/upstream.h"

enum { STACK_SIZE = 1 << 20 };

struct thread {
    int wake_fd;           /* Nobody reads it, but it identifies the node. */
    struct worker *worker; /* a manual one; NULL: the node has had no attempt since its start */
    struct fiber *fiber;   /* runs the job of the worker; NULL: there is none */
};

/* The redirected functions have no context. */
static struct {
    struct cluster *cluster; /* NULL: the run has no import */
    void (*accept)(void *context, int fd);
    void *context;
    struct fiber_pool *fibers;
    struct thread all[CLUSTER_NODES_MAX];
    struct thread *current; /* the thread that is running; NULL: none */
} threads;

void import_threads_init(struct cluster *cluster, void (*accept)(void *context, int fd),
                         void *context)
{
    threads.cluster = cluster;
    threads.accept = accept;
    threads.context = context;
    threads.fibers = fiber_pool_new(STACK_SIZE);
    for (int at = 0; at < CLUSTER_NODES_MAX; at++) {
        threads.all[at] = (struct thread){.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
        ASSERT(threads.all[at].wake_fd >= 0);
    }
}

void import_threads_fini(void)
{
    for (int at = 0; at < CLUSTER_NODES_MAX; at++)
        (void)close(threads.all[at].wake_fd);
    fiber_pool_free(threads.fibers);
    threads.cluster = NULL;
}

static void run_job(void *worker)
{
    (void)worker_run_oldest_job(worker);
}

static void resume(struct thread *thread)
{
    if (thread->fiber == NULL && worker_waiting_job_count(thread->worker) > 0)
        thread->fiber = fiber_new(threads.fibers, run_job, thread->worker);
    threads.current = thread;
    if (thread->fiber != NULL && !fiber_resume(thread->fiber))
        thread->fiber = NULL;
    threads.current = NULL;
}

void import_threads_step(void)
{
    const struct cluster *cluster = threads.cluster;
    for (int at = 0; at < cluster->node_count; at++) {
        if (threads.all[at].worker != NULL && cluster->now_us >= cluster->nodes[at].paused_until_us)
            resume(&threads.all[at]);
    }
}

/* ---- the redirected calls ---- */

// NOLINTBEGIN(bugprone-reserved-identifier, cert-dcl37-c, cert-dcl51-cpp)
#define REDIRECTED(type, name, parameters)                                                         \
    type __real_##name parameters;                                                                 \
    type __wrap_##name parameters;                                                                 \
    type __wrap_##name parameters

REDIRECTED(bool, upstream_open,
           (struct upstream * upstream, const struct upstream_options *options, struct buf *error))
{
    struct upstream_options changed = *options;
    if (threads.cluster != NULL)
        changed.wake_fd = threads.all[options->cluster.identity->node_id - 1].wake_fd;
    return __real_upstream_open(upstream, &changed, error);
}

REDIRECTED(struct worker *, worker_new,
           (const char *name, int count, size_t queue_max, int wake_fd))
{
    for (int at = 0; threads.cluster != NULL && at < CLUSTER_NODES_MAX; at++) {
        if (threads.all[at].wake_fd == wake_fd)
            return threads.all[at].worker = worker_new_manual(queue_max);
    }
    return __real_worker_new(name, count, queue_max, wake_fd);
}

/* The thread has the order to abort, so it ends without waiting for the node or the master. */
REDIRECTED(void, worker_free, (struct worker * worker))
{
    for (int at = 0; worker != NULL && at < CLUSTER_NODES_MAX; at++) {
        struct thread *thread = &threads.all[at];
        if (thread->worker != worker)
            continue;
        resume(thread);
        ASSERT(thread->fiber == NULL);
        thread->worker = NULL;
    }
    __real_worker_free(worker);
}

REDIRECTED(void, mailbox_wait, (struct mailbox * mailbox, int fd, short events, int timeout_ms))
{
    (void)mailbox, (void)fd, (void)events, (void)timeout_ms;
    fiber_yield(threads.current->fiber);
}

REDIRECTED(uint64_t, clock_boot_us, (void))
{
    return threads.current != NULL ? threads.cluster->now_us : __real_clock_boot_us();
}

REDIRECTED(int, dial_begin, (const struct sockaddr_storage *address))
{
    int ends[2];
    if (threads.current == NULL)
        return __real_dial_begin(address);
    int result = socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends);
    ASSERT(result == 0);
    threads.accept(threads.context, ends[1]);
    return ends[0];
}
// NOLINTEND(bugprone-reserved-identifier, cert-dcl37-c, cert-dcl51-cpp)
