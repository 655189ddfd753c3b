#include "ops/observe/observe.h"

#include "base/util/mem.h"
#include "exec/background/big_keys.h"
#include "ops/observe/commands.h"
#include "ops/observe/events.h"
#include "ops/observe/findings.h"
#include "ops/observe/history.h"
#include "ops/observe/internal.h"
#include "ops/observe/node_command.h"
#include "ops/observe/node_info.h"
#include "server/request/requests.h"
#include "server/server.h"

struct observe *observe_new(struct command_table *table)
{
    struct observe *observe = mem_zero(sizeof(*observe));
    command_table_add(table, observe_commands, observe);
    return observe;
}

void observe_free(struct observe *observe)
{
    if (observe == NULL)
        return;
    finding_metrics_fini(&observe->finding_metrics);
    big_key_survey_fini(&observe->big_keys);
    queries_fini(&observe->queries);
    history_free(observe->history);
    events_free(observe->events);
    mem_free(observe);
}

void observe_keep_events(struct observe *observe, struct log *log)
{
    ASSERT(observe->events == NULL);
    observe->events = events_new(log);
}

static bool serve_question(void *context, struct bytes question, struct buf *out)
{
    const struct observe *observe = context;
    if (question.data[0] == QUESTION_COMMAND)
        return node_command_serve(observe->requests, question, out);
    if (question.data[0] == QUESTION_INFO)
        node_info_append(observe->metrics, observe->sessions, out);
    else if (question.data[0] == QUESTION_BIG_KEYS)
        big_key_list_append(out, big_keys_request(observe->cluster.exec));
    else
        return false;
    return true;
}

void observe_open(struct observe *observe, const struct observe_options *options)
{
    observe->cluster = *options->cluster;
    observe->metrics = options->metrics;
    observe->requests = server_requests(options->server);
    observe->sessions = observe->requests->sessions;
    finding_metrics_add(&observe->finding_metrics, options->metrics);
    const struct turn_time *now = observe->cluster.now;
    observe->started_ms = (now->wall_us - (now->boot_us - observe->cluster.start_us)) / 1000;
    observe->history = history_new(options->metrics, observe->sessions->stats, observe_commands);
    /* The answers are deferred, because messages are received before the node has applied new
     * catalog entries and has checked whether its users are stale. */
    struct query_kind kind = {
        .kind = RPC_OBSERVE, .name = "OBSERVE", .serve = serve_question, .is_deferred = true};
    queries_init(&observe->queries, options->rpc, kind, observe);
}

void observe_update(struct observe *observe)
{
    history_update(observe->history, *observe->cluster.now);
    queries_serve(&observe->queries);
    finding_metrics_update(observe);
    big_key_survey_update(observe);
}

void observe_explain_unreadiness(const struct observe *observe, struct buf *out)
{
    struct buf info = {0};
    node_info_append_brief(observe->metrics, &info);
    struct survey *survey = survey_new(&observe->cluster, NULL, buf_bytes(&info));
    struct findings findings = findings_of(survey);
    for (size_t i = 0; i < findings.count; i++) {
        if (findings.all[i].prevents_ready)
            buf_printf(out, "%s\n", findings.all[i].problem);
    }
    findings_free(&findings);
    survey_free(survey);
    buf_free(&info);
}
