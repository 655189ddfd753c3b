/* Names the request during which this node crashes. */
#include "node/internal.h"
#include "os/crash.h"
#include "server/account.h"

enum { QUEUED_SHOWN_MAX = 16 };

static void log_command(struct node *node, const char *title, struct queued command)
{
    char text[LOG_LINE_MAX];
    account_format_command(&command, text, sizeof(text));
    log_write(node->log, LOG_LEVEL_WARNING, "Crash: %s: %s", title, text);
}

static void log_request(struct node *node, const struct request *request)
{
    log_command(node, request->token == NULL ? "request" : "request with ONCE",
                (struct queued){request->command, request->argv, request->argc});
    if (request->origin != NULL)
        log_write(node->log, LOG_LEVEL_WARNING, "Crash: node %llu has forwarded the request",
                  (unsigned long long)request->origin->home);
    for (int i = 0; request->queue != NULL && i < request->queue_count && i < QUEUED_SHOWN_MAX; i++)
        log_command(node, "queued command", request->queue[i]);
    struct queued inner;
    if (exec_find_inner_command(request, &inner))
        log_command(node, "running command", inner);
}

/* Runs in the signal handler. All subjects of crashes are requests. */
static void report_crash(void *ctx, const void *subject, bool is_own_fault)
{
    (void)is_own_fault;
    log_request(ctx, subject);
}

void node_open_watchdog(struct node *node)
{
    if (node->options.has_threads)
        crash_set_reporter(report_crash, node);
}

void node_close_watchdog(struct node *node)
{
    if (node->options.has_threads)
        crash_set_reporter(NULL, NULL);
}
