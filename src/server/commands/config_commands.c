/* CONFIG GET, SET, REWRITE and RESETSTAT. base/config/ checks and stores the values. Most
 * directives need nothing else, because the program reads their value at each use. For the others,
 * this file applies the new value: it opens listening sockets, and changes keepalive on existing
 * connections. The directives of the whole cluster become catalog entries
 * (server/commands/settings.h). */
#include "server/commands/config_commands.h"

#include "base/metrics/metrics.h"
#include "base/util/mem.h"
#include "commands/core/call.h"
#include "commands/core/help.h"
#include "exec/state/leader.h"
#include "server/commands/settings.h"
#include "server/request/catalog_wait.h"
#include "server/resp/accept.h"
#include "server/resp/tls_settings.h"
#include "server/session/session.h"

static void config_get_matching(struct call *c)
{
    const struct config *config = c->session->sessions->config;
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

/* The directives that CONFIG SET changes on this node. Names and values alternate in `pairs`. */
struct change {
    struct config_context *context;
    const struct bytes *pairs;
    size_t count;
};

/* Returns the position of this directive in the pairs, or -1 if it is missing. */
static int find_directive(const struct change *change, const char *name)
{
    for (int i = 0; i < 2 * (int)change->count; i += 2) {
        if (bytes_is_word(change->pairs[i], name))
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
static int find_tls_directive(const struct change *change)
{
    struct bytes prefix = BYTES_LITERAL("tls-");
    for (int i = 0; i < 2 * (int)change->count; i += 2) {
        if (change->pairs[i].size > prefix.size &&
            bytes_equal_nocase(bytes_of(change->pairs[i].data, prefix.size), prefix))
            return i;
    }
    return -1;
}

/* Returns whether CONFIG SET may change the port; if not, *error has the reason. In a cluster, the
 * other nodes and redirected clients use the port that is in the Raft log, which CONFIG SET cannot
 * change. With port 0, the log has the number of tls-port. */
static bool may_set_port(const struct change *change, struct buf *error)
{
    const struct config *config = change->context->sessions->config;
    const char *name =
        config->port == 0 && find_directive(change, "tls-port") >= 0 ? "tls-port" : "port";
    if (config->cluster_secret[0] == '\0' || find_directive(change, name) < 0)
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
static bool may_set_password(const struct change *change, struct buf *error)
{
    if (find_directive(change, "requirepass") < 0 ||
        !users_is_standard_user_stored(&change->context->sessions->users))
        return true;
    write_config_set_error(
        error, "requirepass",
        "ACL SETUSER has changed the user default; use ACL SETUSER default resetpass "
        ">password");
    return false;
}

/* Loads the certificates and the other settings of TLS, also if the names of the files are the same
 * as before. */
static bool load_certificates(const struct change *change, struct buf *error)
{
    int at = find_tls_directive(change);
    struct buf why = {0};
    bool is_loaded = at < 0 || tls_settings_load(change->context->acceptor, true, &why);
    if (!is_loaded)
        buf_printf(error, SET_FAILED "Unable to update TLS configuration: %.*s",
                   (int)change->pairs[at].size, (const char *)change->pairs[at].data, (int)why.size,
                   (const char *)why.data);
    buf_free(&why);
    return is_loaded;
}

/* Listens on the new ports or addresses. Existing connections are kept. */
static bool reopen_listeners(const struct change *change, struct buf *error)
{
    static const char *const names[] = {"port", "tls-port", "bind"};
    struct config_context *context = change->context;
    const char *why, *name = NULL;
    for (size_t i = 0; i < COUNT_OF(names) && name == NULL; i++)
        name = find_directive(change, names[i]) >= 0 ? names[i] : NULL;
    if (context->acceptor->loop == NULL || name == NULL)
        return true;
    acceptor_close(context->acceptor);
    if (acceptor_listen(context->acceptor, &why))
        return true;
    log_write(context->sessions->log, LOG_LEVEL_WARNING, "CONFIG SET: %s", why);
    write_config_set_error(error, name,
                           strcmp(name, "bind") == 0
                               ? "Failed to bind to specified addresses."
                               : "Unable to listen on this port. Check server logs.");
    return false;
}

/* Restores the configuration after new values could not be applied. */
static void restore_config(const struct change *change, const struct config *before)
{
    struct config_context *context = change->context;
    const char *why;
    config_copy_directives(context->sessions->config, before, change->pairs, change->count);
    if (context->acceptor->is_listening || context->acceptor->loop == NULL)
        return;
    struct buf error = {0};
    if (!tls_settings_load(context->acceptor, true, &error))
        log_write(context->sessions->log, LOG_LEVEL_WARNING, "CONFIG SET: %.*s", (int)error.size,
                  (const char *)error.data);
    buf_free(&error);
    if (!acceptor_listen(context->acceptor, &why))
        log_write(context->sessions->log, LOG_LEVEL_WARNING,
                  "The server accepts no new connections: %s. Change port or bind with CONFIG SET",
                  why);
}

static bool set_directives(const struct change *change, struct buf *error)
{
    struct config *config = change->context->sessions->config;
    const struct bytes *pairs = change->pairs;
    size_t count = change->count;
    struct config before;
    config_init(&before);
    config_copy_directives(&before, config, pairs, count);
    bool is_set = may_set_port(change, error) && may_set_password(change, error) &&
                  config_set(config, pairs, count, error) == CONFIG_OK;
    if (is_set && !(load_certificates(change, error) && reopen_listeners(change, error))) {
        restore_config(change, &before);
        is_set = false;
    }
    config_fini(&before);
    return is_set;
}

/* Logs a line for each directive in the arguments that has no effect in Quoin, unless it was
 * already logged. */
static void log_ignored_directives(const struct change *change)
{
    struct config_context *context = change->context;
    struct buf notes = {0};
    config_append_ignored_notes(context->sessions->config, change->pairs, change->count, &notes);
    for (struct bytes rest = buf_bytes(&notes); rest.size > 0;) {
        struct bytes note = bytes_take_until(&rest, '\n');
        log_write(context->sessions->log, LOG_LEVEL_NOTICE, "CONFIG SET %.*s", (int)note.size,
                  (const char *)note.data);
    }
    buf_free(&notes);
}

void config_context_apply(void *context)
{
    const struct config_context *own = context;
    users_apply_requirepass(&own->sessions->users);
    if (own->owner->apply_config != NULL)
        own->owner->apply_config(own->owner->context);
}

/* Changes all directives or none. */
static bool change_this_node(const struct change *change, struct buf *error)
{
    struct config_context *context = change->context;
    int64_t keepalive = context->sessions->config->tcp_keepalive;
    if (!set_directives(change, error))
        return false;
    log_ignored_directives(change);
    settings_note_local_change(context->settings, change->pairs, change->count);
    config_context_apply(context);
    if (context->sessions->config->tcp_keepalive != keepalive)
        connections_apply_keepalive(context->acceptor->connections);
    return true;
}

/* The directives of this node are changed first, because their certificates and ports can only be
 * checked by using them. The catalog entries cannot be refused for their values any more. */
static void change_cluster(struct call *c, const struct change *all, struct buf *error)
{
    struct config_context *context = all->context;
    if (config_check(context->sessions->config, all->pairs, all->count, error) != CONFIG_OK ||
        !catalog_wait_may_change_cluster(c, "CONFIG SET of a directive of the whole cluster"))
        return;
    struct bytes *pairs = mem_alloc(2 * all->count * sizeof(*pairs));
    struct change own = {context, pairs, 0};
    for (size_t i = 0; i < all->count; i++) {
        if (!config_is_of_cluster(all->pairs[2 * i]))
            memcpy(&pairs[2 * own.count++], &all->pairs[2 * i], 2 * sizeof(*pairs));
    }
    bool is_changed = own.count == 0 || change_this_node(&own, error);
    mem_free(pairs);
    struct write_wait_options options = {
        .note = own.count == 0 ? NULL : ". But the directives of this node were set"};
    struct catalog_author author = catalog_wait_get_author(c, "config");
    if (is_changed)
        catalog_wait_for_write(
            c, settings_submit(context->settings, all->pairs, all->count, &author), options);
}

static void config_set_pairs(struct call *c)
{
    struct config_context *context = call_context(c);
    struct change all = {context, c->argv + 2, (size_t)(c->argc - 2) / 2};
    struct buf error = {0};
    if (c->argc % 2 != 0)
        call_error_syntax(c);
    else if (settings_need_catalog(context->settings, all.pairs, all.count,
                                   leader_is_single_node(context->sessions->exec)))
        change_cluster(c, &all, &error);
    else if (change_this_node(&all, &error))
        reply_ok(&c->reply);
    if (error.size > 0)
        call_error(c, "%.*s", (int)error.size, (const char *)error.data);
    buf_free(&error);
}

static void config_resetstat(struct call *c)
{
    metrics_reset(((struct config_context *)call_context(c))->metrics);
    reply_ok(&c->reply);
}

static void config_rewrite_file(struct call *c)
{
    struct buf error = {0};
    if (config_rewrite(c->session->sessions->config, &error) == CONFIG_OK)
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
        .syntax = "parameter [parameter ...]",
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
        .syntax = "parameter value [parameter value ...]",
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
