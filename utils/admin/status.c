/* The node that -u names judges the cluster (OBSERVE HEALTH), and this file prints its findings.
 * Other nodes are not queried from here, because their addresses may be reachable only within the
 * cluster. */
#include "status.h"

#include <inttypes.h>

#include "client.h"
#include "json.h"

#define TEXT(bytes) (int)(bytes).size, (bytes).size == 0 ? "" : (const char *)(bytes).data

struct status {
    const struct client_reply *health, *findings, *nodes, *shards;
    bool is_for_readiness; /* only the problems that keep this node from voting or serving count */
};

static struct bytes text_of(const struct client_reply *map, const char *name)
{
    return client_field(map, name)->text;
}

static uint64_t number_of(const struct client_reply *map, const char *name) /* 0 for null */
{
    return (uint64_t)client_field(map, name)->integer;
}

static bool is_problem(const struct status *status, const struct client_reply *finding)
{
    return status->is_for_readiness ? number_of(finding, "prevents_ready") != 0
                                    : !bytes_is_word(text_of(finding, "severity"), "note");
}

static bool is_shown(const struct status *status, const struct client_reply *finding)
{
    return !status->is_for_readiness || is_problem(status, finding);
}

static bool has_problem(const struct status *status)
{
    for (size_t i = 0; i < status->findings->count; i++) {
        if (is_problem(status, &status->findings->elements[i]))
            return true;
    }
    return false;
}

/* ---- output ---- */

static void print_progress(const struct client_reply *health)
{
    const struct client_reply *snapshots = client_field(health, "snapshots");
    const struct client_reply *import = client_field(health, "import");
    for (size_t i = 0; i < snapshots->count; i++) {
        const struct client_reply *one = &snapshots->elements[i];
        uint64_t sent = number_of(one, "bytes"), expected = number_of(one, "expected_bytes");
        (void)printf("snapshot of shard %" PRIu64 " for node %" PRIu64
                     ": %.1f of about %.1f MB in %" PRIu64 " s\n",
                     number_of(one, "shard"), number_of(one, "to"), (double)sent / 1e6,
                     (double)(sent > expected ? sent : expected) / 1e6,
                     number_of(one, "elapsed_ms") / 1000);
    }
    if (text_of(import, "source").size > 0)
        (void)printf("import from %.*s: %.*s, link %.*s, %" PRIu64 " keys, offset %" PRIu64
                     " of %" PRIu64 " received\n",
                     TEXT(text_of(import, "source")), TEXT(text_of(import, "state")),
                     TEXT(text_of(import, "link")), number_of(import, "keys"),
                     number_of(import, "offset"), number_of(import, "read_offset"));
}

/* Only for the shards that some nodes lack, after RAFT GROW. */
static void print_replicas(const struct status *status, const struct client_reply *shard)
{
    const struct client_reply *followers = client_field(shard, "followers");
    if (followers->count == 0 || followers->count + 1 >= status->nodes->count)
        return;
    (void)printf("shard %" PRIu64 " is on nodes %" PRIu64 " (leader)", number_of(shard, "shard"),
                 number_of(shard, "leader"));
    for (size_t i = 0; i < followers->count; i++)
        (void)printf(", %" PRIu64, number_of(&followers->elements[i], "node"));
    (void)printf("\n");
}

static void print_text(const struct status *status)
{
    (void)printf("cluster %.*s, as node %" PRIu64 " sees it\n",
                 TEXT(text_of(status->health, "cluster")), number_of(status->health, "node"));
    for (size_t i = 0; i < status->nodes->count; i++) {
        const struct client_reply *node = &status->nodes->elements[i];
        (void)printf("node %" PRIu64 " at %.*s: %.*s, leads %" PRIu64 " of %zu shards\n",
                     number_of(node, "node"), TEXT(text_of(node, "address")),
                     TEXT(text_of(node, "role")), number_of(node, "leads"), status->shards->count);
    }
    for (size_t i = 0; i < status->shards->count; i++)
        print_replicas(status, &status->shards->elements[i]);
    print_progress(status->health);
    for (size_t i = 0; i < status->findings->count; i++) {
        const struct client_reply *finding = &status->findings->elements[i];
        if (is_shown(status, finding))
            (void)printf("%s: %.*s\n  %.*s See conf/guide/%.*s\n",
                         is_problem(status, finding) ? "problem" : "note",
                         TEXT(text_of(finding, "problem")), TEXT(text_of(finding, "advice")),
                         TEXT(text_of(finding, "guide")));
    }
    (void)printf("%s%s\n", has_problem(status) ? "not " : "",
                 status->is_for_readiness ? "ready" : "healthy");
}

static void put_member(struct json *json, const struct client_reply *node)
{
    json_begin(json, NULL, '{');
    json_number(json, "node", number_of(node, "node"));
    json_text(json, "address", text_of(node, "address"));
    json_text(json, "role", text_of(node, "role"));
    json_number(json, "leads", number_of(node, "leads"));
    json_boolean(json, "is_reachable", !bytes_is_word(text_of(node, "state"), "down"));
    json_end(json, '}');
}

static void put_shard(struct json *json, const struct client_reply *shard)
{
    static const char *const names[] = {"shard", "leader", "term", "last", "commit", "applied"};
    json_begin(json, NULL, '{');
    for (size_t i = 0; i < COUNT_OF(names); i++)
        json_number(json, names[i], number_of(shard, names[i]));
    const struct client_reply *followers = client_field(shard, "followers");
    json_begin(json, "followers", '[');
    for (size_t i = 0; i < followers->count; i++)
        json_number(json, NULL, number_of(&followers->elements[i], "node"));
    json_end(json, ']');
    json_end(json, '}');
}

static void put_finding(struct json *json, const struct client_reply *finding)
{
    static const char *const names[] = {"severity", "code", "problem", "advice", "guide"};
    json_begin(json, NULL, '{');
    for (size_t i = 0; i < COUNT_OF(names); i++)
        json_text(json, names[i], text_of(finding, names[i]));
    json_end(json, '}');
}

static void put_findings(struct json *json, const struct status *status)
{
    const struct client_reply *findings = status->findings->elements;
    json_begin(json, "problems", '[');
    for (size_t i = 0; i < status->findings->count; i++) {
        if (is_problem(status, &findings[i]))
            json_text(json, NULL, text_of(&findings[i], "problem"));
    }
    json_end(json, ']');
    json_begin(json, "findings", '[');
    for (size_t i = 0; i < status->findings->count; i++) {
        if (is_shown(status, &findings[i]))
            put_finding(json, &findings[i]);
    }
    json_end(json, ']');
}

/* Copies the numbers and texts of a map. */
static void put_map(struct json *json, const char *name, const struct client_reply *map)
{
    json_begin(json, name, '{');
    for (size_t i = 0; i + 1 < map->count; i += 2) {
        const struct client_reply *value = &map->elements[i + 1];
        char field[32];
        (void)snprintf(field, sizeof(field), "%.*s", TEXT(map->elements[i].text));
        if (value->type == CLIENT_INTEGER)
            json_number(json, field, (uint64_t)value->integer);
        else if (value->type == CLIENT_STRING)
            json_text(json, field, value->text);
    }
    json_end(json, '}');
}

static void put_progress(struct json *json, const struct client_reply *health)
{
    const struct client_reply *snapshots = client_field(health, "snapshots");
    json_begin(json, "snapshots", '[');
    for (size_t i = 0; i < snapshots->count; i++)
        put_map(json, NULL, &snapshots->elements[i]);
    json_end(json, ']');
    put_map(json, "import", client_field(health, "import"));
}

static void print_json(const struct status *status)
{
    struct json json = {.to = stdout};
    json_begin(&json, NULL, '{');
    json_text(&json, "cluster", text_of(status->health, "cluster"));
    json_number(&json, "node", number_of(status->health, "node"));
    json_begin(&json, "members", '[');
    for (size_t i = 0; i < status->nodes->count; i++)
        put_member(&json, &status->nodes->elements[i]);
    json_end(&json, ']');
    json_begin(&json, "shards", '[');
    for (size_t i = 0; i < status->shards->count; i++)
        put_shard(&json, &status->shards->elements[i]);
    json_end(&json, ']');
    put_progress(&json, status->health);
    put_findings(&json, status);
    json_boolean(&json, "is_healthy", !has_problem(status));
    json_end(&json, '}');
}

/* ---- the subcommand ---- */

/* A probe must not wait for other nodes, which have no say in the readiness of this one. */
static bool query(struct client *client, struct status *status, struct buf *error)
{
    if (client_connect(client, NULL, error) != CLIENT_OK)
        return false;
    enum client_err err = client_call_text(client, &status->health, error, "OBSERVE HEALTH%s",
                                           status->is_for_readiness ? " LOCAL" : "");
    if (err != CLIENT_OK)
        return false;
    status->findings = client_field(status->health, "findings");
    status->nodes = client_field(status->health, "nodes");
    status->shards = client_field(status->health, "shards");
    if (status->findings->type == CLIENT_ARRAY)
        return true;
    buf_printf(error, "%s: the reply to OBSERVE HEALTH has no findings", client_address(client));
    return false;
}

static enum tool_exit run_status(struct tool *tool)
{
    struct buf error = {0};
    struct status status = {.is_for_readiness = tool_option(tool, "--ready") != NULL};
    struct client *client = client_new(tool, &error);
    enum tool_exit code = TOOL_UNABLE;
    if (client == NULL || !query(client, &status, &error)) {
        tool_fail_with(tool, code, &error);
    } else {
        (tool->is_json ? print_json : print_text)(&status);
        code = has_problem(&status) ? TOOL_PROBLEM : TOOL_OK;
    }
    client_free(client);
    buf_free(&error);
    return code;
}

static const struct tool_option status_options[] = {
    {"--ready", NULL, "ignore sickness and other members, if this node is a voter and can serve",
     false},
    {0},
};

const struct tool_command status_command = {
    .name = "status",
    .summary = "show the members and the problems of a running cluster",
    .description =
        "Shows the problems of the cluster, and what to do about them. The exit code is 0\n"
        "if there is none: all members are healthy voters that keep up, each shard has a\n"
        "leader, and no import from Redis is incomplete or interrupted. Notes do not count.\n"
        "The user needs the command OBSERVE HEALTH.\n",
    .options = status_options,
    .connects = true,
    .run = run_status,
};
