/* The status is the view of the node that -u names: RAFT MEMBERS and INFO. Other nodes are not
 * queried, because their addresses may be reachable only within the cluster. */
#include "status.h"

#include <inttypes.h>
#include <stdarg.h>

#include "base/number.h"
#include "client.h"
#include "json.h"

#define TEXT(bytes) (int)(bytes).size, (const char *)(bytes).data

enum { SILENT_MS = 2000 }; /* a member without a message for this long is a problem */

struct status {
    struct bytes info;                  /* the text of INFO */
    const struct client_reply *members; /* the reply to RAFT MEMBERS */
    bool is_for_readiness; /* only the problems that keep this node from voting or serving count */
    struct buf problems;   /* lines, each with a terminator */
};

/* ---- the text of INFO ---- */

/* Returns the value after `name` and `sign` in a list with this separator; empty if there is no
 * such name. */
static struct bytes find_value(struct bytes list, char separator, const char *name, char sign)
{
    size_t skip = strlen(name) + 1;
    while (list.size > 0) {
        const uint8_t *end = memchr(list.data, separator, list.size);
        size_t size = end == NULL ? list.size : (size_t)(end - list.data);
        if (size >= skip && bytes_start_with(list, bytes_of_string(name)) &&
            list.data[skip - 1] == sign)
            return bytes_of(list.data + skip, size - skip - (list.data[size - 1] == '\r'));
        size += end != NULL;
        list = bytes_of(list.data + size, list.size - size);
    }
    return BYTES_LITERAL("");
}

static struct bytes info_value(const struct status *status, const char *name)
{
    return find_value(status->info, '\n', name, ':');
}

static uint64_t number_of(struct bytes text)
{
    uint64_t number = 0;
    return number_parse_u64(text, &number) ? number : 0;
}

static struct bytes shard_value(const struct status *status, uint64_t shard, const char *name)
{
    char line[32];
    (void)snprintf(line, sizeof(line), "shard%" PRIu64, shard);
    return find_value(info_value(status, line), ',', name, '=');
}

static uint64_t count_shards(const struct status *status)
{
    return number_of(info_value(status, "shards"));
}

/* ---- problems ---- */

static void add_problem(struct status *status, const char *format, ...) PRINTF_LIKE(2, 3);

static void add_problem(struct status *status, const char *format, ...)
{
    char line[512];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    buf_append(&status->problems, bytes_of(line, strlen(line) + 1));
}

static bool is_reachable(const struct client_reply *member)
{
    int64_t silent_ms = client_field(member, "heard-ms-ago")->integer;
    return client_field(member, "linked")->integer == 1 && silent_ms >= 0 && silent_ms < SILENT_MS;
}

static void add_unreachable_node(struct status *status, int64_t node)
{
    char line[32];
    (void)snprintf(line, sizeof(line), "link%" PRId64, node);
    struct bytes reason = find_value(info_value(status, line), ',', "error", '=');
    add_problem(status, "node %" PRId64 " is not reachable", node);
    if (reason.size > 0)
        add_problem(status, "the link to node %" PRId64 " has failed: %.*s", node, TEXT(reason));
}

/* A node that is not a voter is not ready either. Otherwise a tool that replaces the nodes one by
 * one would continue with the next node, and the cluster would lose its majority. */
static void find_problems_of_members(struct status *status)
{
    bool is_member = false;
    for (size_t i = 0; i < status->members->count; i++) {
        const struct client_reply *member = &status->members->elements[i];
        int64_t node = client_field(member, "node")->integer;
        struct bytes role = client_field(member, "role")->text;
        bool is_queried = (uint64_t)node == number_of(info_value(status, "node"));
        is_member |= is_queried;
        if (status->is_for_readiness && !is_queried)
            continue;
        if (!is_reachable(member))
            add_unreachable_node(status, node);
        else if (!bytes_is_word(role, "voter"))
            add_problem(status, "node %" PRId64 " is not a voter: %.*s", node, TEXT(role));
    }
    if (!is_member)
        add_problem(status, "this node is not in its member list: it is joining, or was removed");
}

static void find_problems_of_import(struct status *status)
{
    struct bytes reason = info_value(status, "import_last_error");
    if (number_of(info_value(status, "loading")) != 0)
        add_problem(status, "clients get LOADING, because an import from Redis is incomplete");
    if (!status->is_for_readiness && reason.size > 0)
        add_problem(status, "the import from Redis is interrupted: %.*s", TEXT(reason));
}

static void find_problems(struct status *status)
{
    struct bytes sickness = info_value(status, "sick");
    if (number_of(info_value(status, "has_majority")) == 0)
        add_problem(status, "this node has no majority; see conf/guide/recovery.md");
    if (!status->is_for_readiness && !bytes_is_word(sickness, "none"))
        add_problem(status, "this node is sick: %.*s", TEXT(sickness));
    if (number_of(info_value(status, "writes_refused")) != 0)
        add_problem(status, "writes are refused, because a disk is full");
    find_problems_of_import(status);
    find_problems_of_members(status);
    for (uint64_t shard = 0; shard < count_shards(status); shard++) {
        if (number_of(shard_value(status, shard, "leader")) == 0)
            add_problem(status, "shard %" PRIu64 " has no leader", shard);
        else if (bytes_is_word(shard_value(status, shard, "writes"), "stalled"))
            add_problem(status, "the writes of shard %" PRIu64 " are stalled", shard);
    }
}

/* Returns the problem after `previous`, or the first one if previous is NULL; NULL at the end. */
static const char *next_problem(const struct status *status, const char *previous)
{
    const char *first = (const char *)status->problems.data;
    size_t at = previous == NULL ? 0 : (size_t)(previous - first) + strlen(previous) + 1;
    return at < status->problems.size ? first + at : NULL;
}

/* ---- output ---- */

static void print_text(const struct status *status)
{
    (void)printf("cluster %.*s, as node %.*s sees it\n", TEXT(info_value(status, "cluster_id")),
                 TEXT(info_value(status, "node")));
    for (size_t i = 0; i < status->members->count; i++) {
        const struct client_reply *member = &status->members->elements[i];
        (void)printf("node %" PRId64 " at %.*s: %.*s, leads %" PRId64 " of %" PRIu64 " shards\n",
                     client_field(member, "node")->integer,
                     TEXT(client_field(member, "address")->text),
                     TEXT(client_field(member, "role")->text),
                     client_field(member, "leads")->integer, count_shards(status));
    }
    for (const char *at = next_problem(status, NULL); at != NULL; at = next_problem(status, at))
        (void)printf("problem: %s\n", at);
    (void)printf("%s%s\n", status->problems.size == 0 ? "" : "not ",
                 status->is_for_readiness ? "ready" : "healthy");
}

static void put_member(struct json *json, const struct client_reply *member)
{
    json_begin(json, NULL, '{');
    json_number(json, "node", (uint64_t)client_field(member, "node")->integer);
    json_text(json, "address", client_field(member, "address")->text);
    json_text(json, "role", client_field(member, "role")->text);
    json_number(json, "leads", (uint64_t)client_field(member, "leads")->integer);
    json_boolean(json, "is_reachable", is_reachable(member));
    json_end(json, '}');
}

static void put_shard(struct json *json, const struct status *status, uint64_t shard)
{
    static const char *const names[] = {"leader", "term", "last", "commit", "applied"};
    json_begin(json, NULL, '{');
    json_number(json, "shard", shard);
    for (size_t i = 0; i < COUNT_OF(names); i++)
        json_number(json, names[i], number_of(shard_value(status, shard, names[i])));
    json_end(json, '}');
}

static void print_json(const struct status *status)
{
    struct json json = {.to = stdout};
    json_begin(&json, NULL, '{');
    json_text(&json, "cluster", info_value(status, "cluster_id"));
    json_number(&json, "node", number_of(info_value(status, "node")));
    json_begin(&json, "members", '[');
    for (size_t i = 0; i < status->members->count; i++)
        put_member(&json, &status->members->elements[i]);
    json_end(&json, ']');
    json_begin(&json, "shards", '[');
    for (uint64_t shard = 0; shard < count_shards(status); shard++)
        put_shard(&json, status, shard);
    json_end(&json, ']');
    json_begin(&json, "problems", '[');
    for (const char *at = next_problem(status, NULL); at != NULL; at = next_problem(status, at))
        json_string(&json, NULL, at);
    json_end(&json, ']');
    json_boolean(&json, "is_healthy", status->problems.size == 0);
    json_end(&json, '}');
}

/* ---- the subcommand ---- */

static bool query(struct client *client, struct buf *info, const struct client_reply **members,
                  struct buf *error)
{
    const struct client_reply *reply;
    if (client_connect(client, NULL, error) != CLIENT_OK ||
        client_call_text(client, &reply, error, "INFO raft persistence replication") != CLIENT_OK)
        return false;
    buf_append(info, reply->text);
    return client_call_text(client, members, error, "RAFT MEMBERS") == CLIENT_OK;
}

static enum tool_exit run_status(struct tool *tool)
{
    struct buf error = {0}, info = {0};
    struct status status = {.is_for_readiness = tool_option(tool, "--ready") != NULL};
    struct client *client = client_new(tool, &error);
    enum tool_exit code = TOOL_UNABLE;
    if (client == NULL || !query(client, &info, &status.members, &error)) {
        tool_fail_with(tool, code, &error);
    } else {
        status.info = buf_bytes(&info);
        find_problems(&status);
        (tool->is_json ? print_json : print_text)(&status);
        code = status.problems.size == 0 ? TOOL_OK : TOOL_PROBLEM;
    }
    client_free(client);
    buf_free(&status.problems);
    buf_free(&info);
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
        "Shows the cluster as one node sees it. The exit code is 0 if this node is not\n"
        "sick, all members are reachable voters, each shard has a leader, and no import\n"
        "from Redis is incomplete or interrupted.\n"
        "The user needs the commands INFO and RAFT MEMBERS.\n",
    .options = status_options,
    .connects = true,
    .run = run_status,
};
