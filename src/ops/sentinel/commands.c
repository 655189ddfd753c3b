/* The command table of sentinel-port. Clients of this port find no other command. */
#include "base/util/mem.h"
#include "commands/core/call.h"
#include "commands/core/help.h"
#include "ops/sentinel/internal.h"
#include "server/access/audit.h"
#include "server/request/finish.h"
#include "server/request/requests.h"

enum {
    /* Below the 100 ms that the documentation of redis-py uses as the timeout for sentinels. */
    VERIFY_MAX_US = 80000,
    /* The port may have no password, so a client gets little memory. */
    SUBSCRIPTIONS_MAX = 64,
    CHANNEL_SIZE_MAX = 256,
};

/* ---- requests for the master ---- */

/* A client notices the death of the master at the same time as this node. If the client receives
 * the dead address once more, some libraries retry only this address, for ever. So the reply waits
 * for a round trip to the named node, or for its successor. */
struct query {
    struct sentinel *sentinel;
    sentinel_reply_fn *write_reply;
};

static bool is_master_verified(struct sentinel *sentinel, const struct session *session)
{
    const struct topology_node *master = &sentinel->topology.master;
    if (master->node == 0 || !sentinel->monitor.has_majority)
        return true;
    return master->can_serve && monitor_verify_named(&sentinel->monitor, session->arrived_us);
}

static bool is_query_over(struct session *session, void *state)
{
    const struct query *query = state;
    return is_master_verified(query->sentinel, session);
}

static void answer_query(struct session *session, void *state)
{
    struct query *query = state;
    struct reply reply = session_begin_reply(session);
    query->write_reply(query->sentinel, session, &reply);
    mem_free(query);
    session_finish_delayed_reply(session);
}

static bool cancel_query(struct session *session, void *state)
{
    (void)session;
    mem_free(state);
    return true;
}

static struct sentinel *refreshed_sentinel(const struct call *c)
{
    struct sentinel *sentinel = call_context(c);
    sentinel_refresh(sentinel);
    return sentinel;
}

static void reply_now(struct call *c, sentinel_reply_fn *write_reply)
{
    write_reply(refreshed_sentinel(c), c->session, &c->reply);
}

static void reply_when_verified(struct call *c, sentinel_reply_fn *write_reply)
{
    static const struct wait_kind kind = {
        .name = "master", .is_over = is_query_over, .resume = answer_query, .cancel = cancel_query};
    struct sentinel *sentinel = refreshed_sentinel(c);
    if (is_master_verified(sentinel, c->session)) {
        write_reply(sentinel, c->session, &c->reply);
        return;
    }
    struct query *query = mem_alloc(sizeof(*query));
    *query = (struct query){sentinel, write_reply};
    session_wait(c->session, &kind, query, c->session->arrived_us + VERIFY_MAX_US);
}

/* ---- SENTINEL ---- */

static bool names_master(const struct call *c)
{
    return bytes_equal(c->argv[2],
                       bytes_of_string(c->session->sessions->config->sentinel_master_name));
}

static bool check_master_name(struct call *c)
{
    if (!names_master(c))
        call_error(c, "ERR No such master with that name");
    return names_master(c);
}

static void get_master_address(struct call *c)
{
    if (names_master(c))
        reply_when_verified(c, sentinel_reply_address);
    else
        reply_null_array(&c->reply);
}

static void list_masters(struct call *c)
{
    reply_when_verified(c, sentinel_reply_masters);
}

static void show_master(struct call *c)
{
    if (check_master_name(c))
        reply_when_verified(c, sentinel_reply_master);
}

static void list_replicas(struct call *c)
{
    if (check_master_name(c))
        reply_now(c, sentinel_reply_replicas);
}

static void list_sentinels(struct call *c)
{
    if (check_master_name(c))
        reply_now(c, sentinel_reply_sentinels);
}

static void check_quorum(struct call *c)
{
    if (check_master_name(c))
        reply_now(c, sentinel_reply_quorum);
}

static void show_id(struct call *c)
{
    reply_now(c, sentinel_reply_id);
}

static void fail_over(struct call *c)
{
    if (!check_master_name(c))
        return;
    struct sentinel *sentinel = refreshed_sentinel(c);
    uint64_t successor = monitor_find_successor(&sentinel->monitor);
    if (!c->session->peer.is_on_this_machine &&
        sentinel->cluster.config->sentinel_password[0] == 0) {
        call_error(c, "NOPERM Without sentinel-password, only clients on the machine of the node "
                      "may send SENTINEL FAILOVER");
    } else if (sentinel->topology.master.node == 0) {
        call_error(c, "ERR The cluster follows a Redis server; REPLICAOF NO ONE ends this");
    } else if (successor == 0 || !sentinel->monitor.has_majority) {
        call_error(c, "NOGOODSLAVE No other node with a sentinel-port can serve");
    } else {
        monitor_name(&sentinel->monitor, successor);
        audit_record_done(c->session, "sentinel|failover");
        sentinel_refresh(sentinel);
        reply_ok(&c->reply);
    }
}

static void show_help(struct call *c)
{
    static const char *const lines[] = {
        "CKQUORUM <name>",
        "    Return whether this node has contact to a majority.",
        "FAILOVER <name>",
        "    Name another node as the master.",
        "GET-MASTER-ADDR-BY-NAME <name>",
        "    Return the host and the port of a node that can serve.",
        "MASTER <name>",
        "    Describe the master.",
        "MASTERS",
        "    Return a list with this description.",
        "MYID",
        "    Return the id of the node that replies.",
        "REPLICAS <name>",
        "    Describe the nodes that are not the master.",
        "SENTINELS <name>",
        "    Describe the sentinel ports of the other nodes.",
        NULL,
    };
    help_reply(c, "SENTINEL", lines);
}

/* ---- other commands ---- */

static void show_info(struct call *c)
{
    reply_now(c, sentinel_reply_info);
}

static void show_role(struct call *c)
{
    reply_array(&c->reply, 2);
    reply_bulk_string(&c->reply, "sentinel");
    reply_array(&c->reply, 1);
    reply_bulk_string(&c->reply, c->session->sessions->config->sentinel_master_name);
}

static const struct command_table *data_table(const struct sentinel *sentinel)
{
    return command_table_before_renames(sentinel->requests->sessions->table);
}

static void subscribe_within_limits(struct call *c)
{
    uint32_t count = session_subscription_count(c->session, TOPIC_CHANNEL) +
                     session_subscription_count(c->session, TOPIC_PATTERN);
    bool fits = count + (uint32_t)c->argc - 1 <= SUBSCRIPTIONS_MAX;
    for (int i = 1; i < c->argc; i++)
        fits &= c->argv[i].size <= CHANNEL_SIZE_MAX;
    if (fits)
        command_table_find(data_table(call_context(c)), c->argv[0])->function(c);
    else
        call_error(c, "ERR a client of sentinel-port can have %d subscriptions of at most %d bytes",
                   SUBSCRIPTIONS_MAX, CHANNEL_SIZE_MAX);
}

/* ---- the table ---- */

/* This port has no COMMAND and no ACL, so the rows need no documentation. */
#define ROW(name_, arity_, function_)                                                              \
    {                                                                                              \
        .name = (name_), .arity = (arity_), .function = (function_), .runs = RUN_LOCAL,            \
        .group = GROUP_SENTINEL                                                                    \
    }

static const struct command subcommands[] = {
    ROW("ckquorum", 3, check_quorum),
    ROW("failover", 3, fail_over),
    ROW("get-master-addr-by-name", 3, get_master_address),
    ROW("help", 2, show_help),
    ROW("master", 3, show_master),
    ROW("masters", 2, list_masters),
    ROW("myid", 2, show_id),
    ROW("replicas", 3, list_replicas),
    ROW("sentinels", 3, list_sentinels),
    ROW("slaves", 3, list_replicas),
    {0},
};

static const struct command own_rows[] = {
    {.name = "sentinel",
     .arity = -2,
     .runs = RUN_LOCAL,
     .group = GROUP_SENTINEL,
     .subcommands = subcommands},
    ROW("info", -1, show_info),
    ROW("role", 1, show_role),
    {0},
};

static void copy_client_rows(struct sentinel *sentinel)
{
    static const char *const names[SENTINEL_CLIENT_COUNT] = {"getname", "id", "setinfo", "setname"};
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        const struct bytes words[] = {BYTES_LITERAL("client"), bytes_of_string(names[i])};
        const struct command *container;
        sentinel->client_rows[i] =
            *command_table_resolve(data_table(sentinel), words, 2, &container);
    }
}

/* The functions of these commands use only the session. */
static void copy_shared_rows(struct sentinel *sentinel)
{
    static const char *const names[SENTINEL_SHARED_COUNT] = {"auth", "client",     "hello",
                                                             "ping", "psubscribe", "punsubscribe",
                                                             "quit", "subscribe",  "unsubscribe"};
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        const struct command *row =
            command_table_find(data_table(sentinel), bytes_of_string(names[i]));
        bool subscribes = command_has_trait(row, TRAIT_CHANNELS | TRAIT_CHANNEL_PATTERNS);
        sentinel->shared_rows[i] = (struct command){
            .name = row->name,
            .group = row->group,
            .arity = row->arity,
            .flags = row->flags,
            .runs = row->runs,
            .traits = row->traits,
            .secrets = row->secrets,
            .secrets_at = row->secrets_at,
            .function = subscribes ? subscribe_within_limits : row->function,
            .subcommands = row->subcommands == NULL ? NULL : sentinel->client_rows,
        };
    }
}

void sentinel_create_commands(struct sentinel *sentinel)
{
    copy_client_rows(sentinel);
    copy_shared_rows(sentinel);
    sentinel->table = command_table_new();
    command_table_add(sentinel->table, sentinel->shared_rows, sentinel);
    command_table_add(sentinel->table, own_rows, sentinel);
}
