#include "ops/observe/health_command.h"

#include <inttypes.h>
#include <stdio.h>

#include "exec/catalog/upstream_entries.h"
#include "ops/observe/findings.h"
#include "ops/observe/internal.h"
#include "ops/observe/query_wait.h"
#include "ops/observe/reply_fields.h"

/* ---- the reply ---- */

static const char *const SEVERITY_NAMES[] = {
    [SEVERITY_NOTE] = "note", [SEVERITY_WARNING] = "warning", [SEVERITY_CRITICAL] = "critical"};

static void reply_findings(struct reply *reply, const struct findings *findings)
{
    reply_bulk_string(reply, "findings");
    reply_array(reply, findings->count);
    for (size_t i = 0; i < findings->count; i++) {
        const struct finding *finding = &findings->all[i];
        reply_map(reply, 7);
        reply_string_field(reply, "severity", SEVERITY_NAMES[finding->severity]);
        reply_string_field(reply, "code", finding->code);
        field_number_or_null(reply, "node", finding->node != 0, finding->node);
        reply_string_field(reply, "problem", finding->problem);
        reply_string_field(reply, "advice", finding->advice);
        reply_string_field(reply, "guide", finding->guide);
        reply_bulk_string(reply, "prevents_ready");
        reply_bool(reply, finding->prevents_ready);
    }
}

static void reply_address(struct reply *reply, const char *name, struct bytes host, uint16_t port)
{
    struct buf address = {0};
    buf_append(&address, host);
    buf_printf(&address, ":%u", port);
    field_text(reply, name, buf_bytes(&address));
    buf_free(&address);
}

static void reply_node(struct reply *reply, const struct cluster_state *cluster,
                       const struct survey_node *node)
{
    static const char *const states[] = {[SURVEY_UP] = "up",
                                         [SURVEY_DOWN] = "down",
                                         [SURVEY_SILENT] = "silent",
                                         [SURVEY_UNKNOWN] = "unknown"};
    const struct node_info *info = &node->info;
    struct member member = cluster_with_current_address(cluster, &node->view.member);
    bool is_up = node->state == SURVEY_UP;
    reply_map(reply, 17);
    field_number(reply, "node", node->view.member.node);
    reply_address(reply, "address", bytes_of_string(member.host), member.port);
    reply_string_field(reply, "role", node->view.role);
    reply_string_field(reply, "state", states[node->state]);
    field_number(reply, "leads", node->view.leads);
    field_number_or_null(reply, "heard_ms_ago", node->view.silent_ms >= 0,
                         (uint64_t)node->view.silent_ms);
    field_text_or_null(reply, "version", info->quoin_version);
    field_number_or_null(reply, "uptime_s", is_up, info->uptime_in_seconds);
    field_text_or_null(reply, "sick", info->sick);
    field_text_or_null(reply, "appendfsync", info->appendfsync);
    field_number_or_null(reply, "clients", is_up, info->connected_clients);
    field_number_or_null(reply, "commands_per_s", is_up, info->instantaneous_ops_per_sec);
    field_number_or_null(reply, "memory", is_up, info->used_memory);
    field_number_or_null(reply, "maxmemory", is_up, info->maxmemory);
    field_number_or_null(reply, "data_size", is_up, info->data_size);
    field_number_or_null(reply, "disk_free", is_up, info->disk_free);
    field_number_or_null(reply, "disk_reserve", is_up, info->disk_reserve);
}

static void reply_shard(struct reply *reply, const struct survey *survey, uint32_t shard)
{
    const struct survey_node *leader = survey_find_leader(survey, shard);
    const struct shard_info *info = &(leader != NULL ? leader : survey->self)->info.shards[shard];
    reply_map(reply, 8);
    field_number(reply, "shard", shard);
    field_number_or_null(reply, "leader", info->leader != 0, info->leader);
    field_number(reply, "term", info->term);
    field_number(reply, "last", info->last);
    field_number(reply, "commit", info->commit);
    field_number(reply, "applied", info->applied);
    field_text(reply, "writes", info->writes);
    reply_bulk_string(reply, "followers");
    reply_array(reply, info->follower_count);
    for (size_t i = 0; i < info->follower_count; i++) {
        reply_map(reply, 4);
        field_number(reply, "node", info->followers[i].node);
        field_text(reply, "state", info->followers[i].state);
        field_number(reply, "lag", info->followers[i].lag);
        field_number(reply, "behind_ms", info->followers[i].behind_ms);
    }
}

static void reply_snapshots(struct reply *reply, const struct survey *survey)
{
    reply_bulk_string(reply, "snapshots");
    size_t head_at = reply_defer(reply), count = 0;
    for (uint32_t shard = 0; shard < survey->self->info.shard_count; shard++) {
        const struct survey_node *leader = survey_find_leader(survey, shard);
        if (leader == NULL || leader->info.shards[shard].snapshot.to == 0)
            continue;
        const struct shard_info *info = &leader->info.shards[shard];
        count++;
        reply_map(reply, 6);
        field_number(reply, "shard", shard);
        field_number(reply, "from", leader->view.member.node);
        field_number(reply, "to", info->snapshot.to);
        field_number(reply, "bytes", info->snapshot.sent_bytes);
        field_number(reply, "expected_bytes", info->data_size);
        field_number(reply, "elapsed_ms", info->snapshot.elapsed_ms);
    }
    reply_defer_array(reply, head_at, count);
}

static void reply_import(struct reply *reply, const struct cluster_state *cluster,
                         const struct survey *survey)
{
    static const char *const links[] = {
        [UPSTREAM_DOWN] = "down", [UPSTREAM_SYNCING] = "syncing", [UPSTREAM_UP] = "up"};
    const struct upstream_position *position = &survey->import;
    struct upstream_target target;
    following_get_target(cluster->exec, &target);
    bool is_loading = survey->self->info.loading != 0;
    if (target.kind == UPSTREAM_NONE && !is_loading) {
        field_null(reply, "import");
        return;
    }
    reply_bulk_string(reply, "import");
    reply_map(reply, 7);
    if (target.kind == UPSTREAM_SERVER)
        reply_address(reply, "source", target.text, target.port);
    else if (target.kind == UPSTREAM_FILES)
        reply_string_field(reply, "source", "append-only files");
    else
        field_null(reply, "source");
    reply_string_field(reply, "state",
                       target.kind == UPSTREAM_NONE ? "abandoned"
                       : is_loading                 ? "loading"
                                                    : "following");
    reply_string_field(reply, "link", links[position->link]);
    field_number(reply, "keys", survey->self->info.keys);
    field_number(reply, "offset", position->offset);
    field_number(reply, "read_offset", position->read_offset);
    field_text_or_null(reply, "error", bytes_of_string(position->problem));
}

/* The time is a catalog entry, which a node that lags may not have applied yet. */
static void reply_backup(struct reply *reply, const struct survey *survey, uint64_t now_s)
{
    uint64_t time_s = 0, in_progress = 0;
    for (size_t i = 0; i < survey->count; i++) {
        const struct node_info *info = &survey->nodes[i].info;
        time_s = info->backup_last_time > time_s ? info->backup_last_time : time_s;
        in_progress += info->backups_in_progress;
    }
    reply_bulk_string(reply, "backup");
    reply_map(reply, 3);
    field_number_or_null(reply, "time", time_s != 0, time_s * 1000);
    field_number_or_null(reply, "age_s", time_s != 0, now_s > time_s ? now_s - time_s : 0);
    field_number(reply, "in_progress", in_progress);
}

static void reply_survey(struct reply *reply, const struct cluster_state *cluster,
                         const struct survey *survey)
{
    struct findings findings = findings_of(survey);
    enum severity worst = findings.count == 0 ? SEVERITY_NOTE : findings.all[0].severity;
    char cluster_id[17];
    (void)snprintf(cluster_id, sizeof(cluster_id), "%016" PRIx64, cluster->identity->cluster_id);
    reply_map(reply, 10);
    reply_string_field(reply, "verdict", worst == SEVERITY_NOTE ? "ok" : SEVERITY_NAMES[worst]);
    field_number(reply, "node", cluster->identity->node_id);
    reply_string_field(reply, "cluster", cluster_id);
    field_number(reply, "time", cluster->now->wall_us / 1000);
    reply_findings(reply, &findings);
    findings_free(&findings);
    reply_bulk_string(reply, "nodes");
    reply_array(reply, survey->count);
    for (size_t i = 0; i < survey->count; i++)
        reply_node(reply, cluster, &survey->nodes[i]);
    reply_bulk_string(reply, "shards");
    reply_array(reply, cluster->replicas->shard_count);
    for (uint32_t shard = 0; shard < cluster->replicas->shard_count; shard++)
        reply_shard(reply, survey, shard);
    reply_snapshots(reply, survey);
    reply_import(reply, cluster, survey);
    reply_backup(reply, survey, cluster->now->wall_us / 1000000);
}

/* ---- the command ---- */

static void finish_survey(void *context, const struct query *query, struct reply *reply)
{
    const struct observe *observe = context;
    struct buf own_info = {0};
    node_info_append(observe->metrics, observe->sessions, &own_info);
    struct survey *survey = survey_new(&observe->cluster, query, buf_bytes(&own_info));
    reply_survey(reply, &observe->cluster, survey);
    survey_free(survey);
    buf_free(&own_info);
}

void observe_health_command(struct call *c)
{
    struct observe *observe = call_context(c);
    if (c->argc > 3 || (c->argc == 3 && !call_is_word(c, 2, "local"))) {
        call_error_syntax(c);
        return;
    }
    struct query *query = query_new(&observe->queries);
    if (c->argc == 2)
        survey_query_members(&observe->cluster, query, QUESTION_INFO);
    query_wait(query, c, finish_survey);
}
