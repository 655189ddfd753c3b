/* CONFIG GET, SET, REWRITE and RESETSTAT. config/ checks and stores the values. Most directives
 * need nothing else, because the program reads their value at each use. For the others, this file
 * applies the new value: it opens listening sockets, and changes keepalive on existing
 * connections. */
#include "server/commands/config_commands.h"

#include "commands/call.h"
#include "commands/command_rows.h"
#include "commands/help.h"
#include "metrics/metrics.h"
#include "server/state.h"
#include "server/resp/tls_settings.h"

static void config_get_matching(struct call *c)
{
    const struct config *config = c->session->server->config;
    size_t cursor = 0, count = 0;
    const char *name;
    struct buf value = {0};
    size_t mark = reply_defer(&c->reply);
    while (config_get_next(config, c->argv + 2, (size_t)(c->argc - 2), &cursor, &name, &value)) {
        reply_bulk_string(&c->reply, name);
        reply_bulk(&c->reply, buf_bytes(&value));
        buf_clear(&value);
        count++;
    }
    reply_defer_map(&c->reply, mark, count);
    buf_free(&value);
}

/* Returns the position of this directive in the arguments of CONFIG SET, or -1 if it is missing. */
static int find_directive(const struct call *c, const char *name)
{
    for (int i = 2; i < c->argc; i += 2) {
        if (call_is_word(c, i, name))
            return i;
    }
    return -1;
}

#define SET_FAILED "ERR CONFIG SET failed (possibly related to argument '%.*s') - "

static void write_config_set_error(struct buf *error, const char *name, const char *why)
{
    buf_printf(error, SET_FAILED "%s", (int)strlen(name), name, why);
}

/* Returns the position of the first directive for TLS, or -1 if there is none. */
static int find_tls_directive(const struct call *c)
{
    struct bytes prefix = BYTES_LITERAL("tls-");
    for (int i = 2; i < c->argc; i += 2) {
        if (c->argv[i].size > prefix.size &&
            bytes_equal_nocase(bytes_of(c->argv[i].data, prefix.size), prefix))
            return i;
    }
    return -1;
}

/* Returns whether CONFIG SET may change the port; if not, *error has the reason. In a cluster, the
 * other nodes and redirected clients use the port that is in the Raft log, which CONFIG SET cannot
 * change. With port 0, the log has the number of tls-port. */
static bool may_set_port(const struct call *c, struct buf *error)
{
    const struct config *config = c->session->server->config;
    const char *name =
        config->port == 0 && find_directive(c, "tls-port") >= 0 ? "tls-port" : "port";
    if (config->cluster_secret[0] == '\0' || find_directive(c, name) < 0)
        return true;
    write_config_set_error(
        error, name,
        "the port of a cluster member is in the Raft log; remove the node with RAFT "
        "REMOVE and add it again with the new port");
    return false;
}

/* Returns whether CONFIG SET may change requirepass; if not, *error has the reason. The passwords
 * of a user that ACL SETUSER has changed are not in the configuration. After a restart, the old
 * passwords would be valid again. */
static bool may_set_password(const struct call *c, struct buf *error)
{
    if (find_directive(c, "requirepass") < 0 || !users_is_standard_user_stored(c->session->server))
        return true;
    write_config_set_error(
        error, "requirepass",
        "ACL SETUSER has changed the user default; use ACL SETUSER default resetpass "
        ">password");
    return false;
}

/* Loads the certificates and the other settings of TLS, also if the names of the files are the same
 * as before. */
static bool load_certificates(const struct call *c, struct buf *error)
{
    int at = find_tls_directive(c);
    struct buf why = {0};
    bool is_loaded = at < 0 || tls_settings_load(c->session->server, &why);
    if (!is_loaded)
        buf_printf(error, SET_FAILED "Unable to update TLS configuration: %.*s",
                   (int)c->argv[at].size, (const char *)c->argv[at].data, (int)why.size,
                   (const char *)why.data);
    buf_free(&why);
    return is_loaded;
}

/* Listens on the new ports or addresses. Existing connections are kept. */
static bool reopen_listeners(const struct call *c, struct buf *error)
{
    static const char *const names[] = {"port", "tls-port", "bind"};
    struct server *server = c->session->server;
    const char *why, *name = NULL;
    for (size_t i = 0; i < COUNT_OF(names) && name == NULL; i++)
        name = find_directive(c, names[i]) >= 0 ? names[i] : NULL;
    if (server->loop == NULL || name == NULL || server_reopen_listeners(server, &why))
        return true;
    log_write(server->log, LOG_LEVEL_WARNING, "CONFIG SET: %s", why);
    write_config_set_error(error, name,
                           strcmp(name, "bind") == 0
                               ? "Failed to bind to specified addresses."
                               : "Unable to listen on this port. Check server logs.");
    return false;
}

/* Restores the configuration after new values could not be applied. */
static void restore_config(const struct call *c, const struct config *before)
{
    struct server *server = c->session->server;
    const char *why;
    config_copy_directives(server->config, before, c->argv + 2, (size_t)(c->argc - 2) / 2);
    if (server->is_listening || server->loop == NULL)
        return;
    struct buf error = {0};
    if (!tls_settings_load(server, &error))
        log_write(server->log, LOG_LEVEL_WARNING, "CONFIG SET: %.*s", (int)error.size,
                  (const char *)error.data);
    buf_free(&error);
    if (!server_listen(server, &why))
        log_write(server->log, LOG_LEVEL_WARNING,
                  "The server accepts no new connections: %s. Change port or bind with CONFIG SET",
                  why);
}

static bool set_directives(struct call *c, struct buf *error)
{
    ASSERT(c->argc % 2 == 0);
    struct config *config = c->session->server->config;
    const struct bytes *pairs = c->argv + 2;
    size_t count = (size_t)(c->argc - 2) / 2;
    struct config before;
    config_init(&before);
    config_copy_directives(&before, config, pairs, count);
    bool is_set = may_set_port(c, error) && may_set_password(c, error) &&
                  config_set(config, pairs, count, error) == CONFIG_OK;
    if (is_set && !(load_certificates(c, error) && reopen_listeners(c, error))) {
        restore_config(c, &before);
        is_set = false;
    }
    config_fini(&before);
    return is_set;
}

/* Logs a line for each directive in the arguments that has no effect in Quoin, unless it was
 * already logged. */
static void log_ignored_directives(const struct call *c)
{
    struct server *server = c->session->server;
    struct buf notes = {0};
    config_append_ignored_notes(server->config, c->argv + 2, (size_t)(c->argc - 2) / 2, &notes);
    for (struct bytes rest = buf_bytes(&notes); rest.size > 0;) {
        const uint8_t *end = memchr(rest.data, '\n', rest.size);
        ASSERT(end != NULL);
        size_t size = (size_t)(end - rest.data);
        log_write(server->log, LOG_LEVEL_NOTICE, "CONFIG SET %.*s", (int)size,
                  (const char *)rest.data);
        rest = bytes_of(end + 1, rest.size - size - 1);
    }
    buf_free(&notes);
}

static void config_set_pairs(struct call *c)
{
    struct server *server = c->session->server;
    int64_t keepalive = server->config->tcp_keepalive;
    struct buf error = {0};
    if (c->argc % 2 != 0) {
        call_error_syntax(c);
    } else if (!set_directives(c, &error)) {
        call_error(c, "%.*s", (int)error.size, (const char *)error.data);
    } else {
        log_ignored_directives(c);
        server_apply_config(server);
        if (server->config->tcp_keepalive != keepalive)
            connections_apply_keepalive(&server->connections);
        if (server->config_fn != NULL)
            server->config_fn(server->config_ctx);
        reply_ok(&c->reply);
    }
    buf_free(&error);
}

static void config_resetstat(struct call *c)
{
    metrics_reset(c->session->server->metrics);
    reply_ok(&c->reply);
}

static void config_rewrite_file(struct call *c)
{
    struct buf error = {0};
    if (config_rewrite(c->session->server->config, &error) == CONFIG_OK)
        reply_ok(&c->reply);
    else
        call_error(c, "%.*s", (int)error.size, (const char *)error.data);
    buf_free(&error);
}

static void config_help(struct call *c)
{
    static const char *const lines[] = {
        "GET <pattern>",
        "    Return the directives that match the glob-style <pattern>, and their values.",
        "SET <directive> <value>",
        "    Set a directive of the running server.",
        "RESETSTAT",
        "    Reset the statistics of INFO to zero.",
        "REWRITE",
        "    Save the current values in the configuration file.",
        NULL,
    };
    help_reply(c, "CONFIG", lines);
}

static const struct argument get_arguments[] = {
    {.name = "parameter", .type = ARG_STRING, .flags = ARG_MULTIPLE},
    ARGUMENTS_END,
};

static const struct argument set_parts[] = {
    ARGUMENT("parameter", ARG_STRING),
    ARGUMENT("value", ARG_STRING),
    ARGUMENTS_END,
};

static const struct argument set_arguments[] = {
    {.name = "data", .type = ARG_BLOCK, .flags = ARG_MULTIPLE, .parts = set_parts},
    ARGUMENTS_END,
};

static const struct command_history get_history[] = {
    {"7.0.0", "Added the ability to pass multiple pattern parameters in one call"},
    {0},
};

static const struct command_history set_history[] = {
    {"7.0.0", "Added the ability to set multiple parameters in one call."},
    {0},
};

static const char *const all_nodes_tips[] = {"request_policy:all_nodes",
                                             "response_policy:all_succeeded", NULL};

#define CONFIG_FLAGS (CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE)

static const struct command config_subcommands[] = {
    {
        .name = "get",
        .summary = "Returns directives and their values.",
        .complexity = "O(N) when N is the number of configuration parameters provided",
        .since = "2.0.0",
        .group = GROUP_SERVER,
        .arity = -3,
        .flags = CONFIG_FLAGS,
        .runs = RUN_LOCAL,
        .function = config_get_matching,
        .arguments = get_arguments,
        .history = get_history,
    },
    {
        .name = "set",
        .summary = "Changes directives of the running server.",
        .complexity = "O(N) when N is the number of configuration parameters provided",
        .since = "2.0.0",
        .group = GROUP_SERVER,
        .arity = -4,
        .flags = CONFIG_FLAGS,
        .runs = RUN_LOCAL,
        .secrets = SECRETS_DIRECTIVES,
        .secrets_at = 2,
        .function = config_set_pairs,
        .arguments = set_arguments,
        .history = set_history,
        .tips = all_nodes_tips,
    },
    {
        .name = "resetstat",
        .summary = "Resets the statistics to zero.",
        .complexity = "O(1)",
        .since = "2.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CONFIG_FLAGS,
        .runs = RUN_LOCAL,
        .function = config_resetstat,
        .tips = all_nodes_tips,
    },
    {
        .name = "rewrite",
        .summary = "Saves the current values in the configuration file.",
        .complexity = "O(1)",
        .since = "2.8.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CONFIG_FLAGS,
        .runs = RUN_LOCAL,
        .function = config_rewrite_file,
        .tips = all_nodes_tips,
    },
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "5.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = config_help,
    },
    {0},
};

const struct command config_commands[] = {
    {
        .name = "config",
        .summary = "A container for server configuration commands.",
        .complexity = "Depends on subcommand.",
        .since = "2.0.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .runs = RUN_LOCAL,
        .subcommands = config_subcommands,
    },
    {0},
};
