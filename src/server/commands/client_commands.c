/* The command table of CLIENT, and the subcommands for the caller's own connection. */
#include "server/commands/client_commands.h"
#include "server/push/tracking.h"

#include "commands/core/call.h"
#include "commands/core/help.h"
#include "server/access/client_line.h"
#include "server/commands/client_names.h"
#include "server/request/run.h"
#include "server/session/session.h"

static void client_id(struct call *c)
{
    reply_int(&c->reply, (int64_t)c->session->id);
}

static void client_getname(struct call *c)
{
    if (c->session->labels[LABEL_NAME] == NULL)
        reply_null(&c->reply);
    else
        reply_bulk_string(&c->reply, c->session->labels[LABEL_NAME]);
}

static void client_setname(struct call *c)
{
    if (client_names_set(c, c->argv[2]))
        reply_ok(&c->reply);
}

static void client_setinfo(struct call *c)
{
    struct session *session = c->session;
    bool is_name = call_is_word(c, 2, "lib-name");
    if (!is_name && !call_is_word(c, 2, "lib-ver")) {
        call_error(c, "ERR Unrecognized option '%.*s'", (int)c->argv[2].size,
                   (const char *)c->argv[2].data);
        return;
    }
    if (!bytes_are_visible_ascii(c->argv[3])) {
        call_error(c, "ERR %.*s cannot contain spaces, newlines or special characters.",
                   (int)c->argv[2].size, (const char *)c->argv[2].data);
        return;
    }
    session_set_label(session, is_name ? LABEL_LIB_NAME : LABEL_LIB_VERSION, c->argv[3]);
    reply_ok(&c->reply);
}

/* CLIENT CAPA, a command of Valkey 8: the client declares which features it supports. Unknown names
 * are ignored, so that a client may declare features of newer servers. */
static void client_capa(struct call *c)
{
    for (int i = 2; i < c->argc; i++) {
        if (call_is_word(c, i, "redirect"))
            session_set_option(c->session, SESSION_FOLLOWS_REDIRECTS, true);
    }
    reply_ok(&c->reply);
}

static void client_info(struct call *c)
{
    struct buf line = {0};
    client_append_line(c->session, c->database, &line);
    buf_append_u8(&line, '\n');
    reply_verbatim(&c->reply, "txt", buf_bytes(&line));
    buf_free(&line);
}

/* CLIENT REPLY. OFF and SKIP also suppress the reply to this command itself. Inside a transaction,
 * the command replies anyway, because the array of EXEC needs an element for each command. The new
 * mode then applies to the whole reply of EXEC. */
static void client_reply(struct call *c)
{
    struct session *session = c->session;
    bool is_on = call_is_word(c, 2, "on");
    if (is_on) {
        session_set_reply_mode(session, REPLY_ON);
    } else if (call_is_word(c, 2, "off")) {
        session_set_reply_mode(session, REPLY_OFF);
    } else if (call_is_word(c, 2, "skip")) {
        if (session->reply_mode != REPLY_OFF)
            session_set_reply_mode(session, REPLY_SKIP_NEXT);
    } else {
        call_error_syntax(c);
    }
    if (is_on || (c->in_transaction && !c->has_failed))
        reply_ok(&c->reply);
}

/* Parses ON or OFF, and replies. Returns false after an error. */
static bool parse_switch(struct call *c, bool *is_on)
{
    *is_on = call_is_word(c, 2, "on");
    if (!*is_on && !call_is_word(c, 2, "off")) {
        call_error_syntax(c);
        return false;
    }
    reply_ok(&c->reply);
    return true;
}

static void client_no_evict(struct call *c)
{
    bool is_on;
    if (parse_switch(c, &is_on))
        session_set_option(c->session, SESSION_NO_EVICT, is_on);
}

static void client_no_touch(struct call *c)
{
    bool is_on;
    if (!parse_switch(c, &is_on))
        return;
    session_set_no_touch(c->session, is_on);
    c->keeps_access = is_on; /* for the next commands of the same transaction */
}

static void client_help(struct call *c)
{
    static const char *const lines[] = {
        "CACHING (YES|NO)",
        "    Track or do not track the keys of the next command (OPTIN and OPTOUT).",
        "CAPA <capability> [<capability> ...]",
        "    Declare what the client supports. Capabilities are:",
        "    * REDIRECT",
        "      The error REDIRECT, which sends the client to the leader.",
        "EXPLAIN <client-id>",
        "    Return what the request and the replies of a connection wait for.",
        "GETNAME",
        "    Return the name of the current connection.",
        "GETREDIR",
        "    Return the client ID that receives invalidation messages; -1 without tracking.",
        "ID",
        "    Return the ID of the current connection.",
        "INFO",
        "    Return information about the current connection.",
        "KILL <ip:port>",
        "    Close the connection from this address.",
        "KILL <filter> <value> [<filter> <value> [...]]",
        "    Close the connections that match all filters. Filters are:",
        "    * ID <client-id> [<client-id> ...]",
        "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
        "    * USER <username>",
        "    * ADDR (<ip:port>|<unixsocket>:0), IP <ip>: the address of the client.",
        "    * LADDR (<ip:port>|<unixsocket>:0): the local address.",
        "    * NAME <name>, LIB-NAME <name>, LIB-VER <version>, DB <index>",
        "    * FLAGS <letters>, CAPA <letters>: the connection has all of them.",
        "    * Each filter above with the prefix NOT-: the connection does not match it.",
        "    * MAXAGE <seconds>, IDLE <seconds>: it is at least that old, or idle that long.",
        "    * SKIPME (YES|NO): leave out the current connection (default: yes).",
        "LIST [<filter> <value> [...]]",
        "    Return information about connections. The filters are those of KILL, but the",
        "    default of SKIPME is no.",
        "NO-EVICT (ON|OFF)",
        "    Exclude the current connection from client eviction.",
        "NO-TOUCH (ON|OFF)",
        "    Commands of this connection do not change the access time of keys.",
        "PAUSE <timeout> [WRITE|ALL]",
        "    Delay all commands, or only writes, for <timeout> milliseconds.",
        "REPLY (ON|OFF|SKIP)",
        "    Turn replies to the current connection on or off, or skip the next one.",
        "SETINFO <option> <value>",
        "    Set information about the client library. Options are:",
        "    * LIB-NAME: its name.",
        "    * LIB-VER: its version.",
        "SETNAME <name>",
        "    Set the name of the current connection.",
        "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]] [OPTIN] [OPTOUT] "
        "[NOLOOP]",
        "    Receive invalidation messages for keys that this connection has read.",
        "TRACKINGINFO",
        "    Return the state of tracking of this connection.",
        "UNBLOCK <clientid> [TIMEOUT|ERROR]",
        "    Unblock a client that waits in a blocking command.",
        "UNPAUSE",
        "    End CLIENT PAUSE.",
        NULL,
    };
    help_reply(c, "CLIENT", lines);
}

/* The filters of CLIENT LIST and CLIENT KILL, with a separator between them. */
/* clang-format off */
#define FILTERS(sep)                                                                               \
    "[TYPE <NORMAL | MASTER | REPLICA | PUBSUB>]" sep                                              \
    "[NOT-TYPE <NORMAL | MASTER | REPLICA | PUBSUB>]" sep                                          \
    "[ID client-id:integer [client-id ...]]" sep                                                   \
    "[NOT-ID not-client-id:integer [not-client-id ...]]" sep                                       \
    "[USER username]" sep "[NOT-USER not-username]" sep                                            \
    "[ADDR addr]" sep "[NOT-ADDR not-addr]" sep                                                    \
    "[LADDR laddr]" sep "[NOT-LADDR not-laddr]" sep                                                \
    "[IP ip]" sep "[NOT-IP not-ip]" sep                                                            \
    "[NAME name]" sep "[NOT-NAME not-name]" sep                                                    \
    "[LIB-NAME lib-name]" sep "[NOT-LIB-NAME not-lib-name]" sep                                    \
    "[LIB-VER lib-ver]" sep "[NOT-LIB-VER not-lib-ver]" sep                                        \
    "[DB db:integer]" sep "[NOT-DB not-db:integer]" sep                                            \
    "[FLAGS flags]" sep "[NOT-FLAGS not-flags]" sep                                                \
    "[CAPA capa]" sep "[NOT-CAPA not-capa]" sep                                                    \
    "[MAXAGE maxage:integer]" sep "[IDLE idle:integer]" sep "[SKIPME <YES | NO>]"
/* clang-format on */

static const char *const varying_tips[] = {"nondeterministic_output", NULL};
static const char *const name_tips[] = {"request_policy:all_nodes", "response_policy:all_succeeded",
                                        NULL};

#define SELF_FLAGS  (CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_SENTINEL)
#define ADMIN_FLAGS (SELF_FLAGS | CMD_ADMIN)

#define CLIENT_ROW_RUNS(runs_, name_, since_, arity_, flags_, function_, complexity_, summary_)    \
    .name = (name_), .since = (since_), .arity = (arity_), .flags = (flags_), .runs = (runs_),     \
    .function = (function_), .complexity = (complexity_), .summary = (summary_),                   \
    .group = GROUP_CONNECTION
#define CLIENT_ROW(...) CLIENT_ROW_RUNS(RUN_LOCAL, __VA_ARGS__)
/* Clients send these commands before each request of a pipeline. */
#define UNORDERED_ROW(...) CLIENT_ROW_RUNS(RUN_LOCAL | RUN_UNORDERED, __VA_ARGS__)

static const struct command client_subcommands[] = {
    {CLIENT_ROW("id", "5.0.0", 2, SELF_FLAGS, client_id, "O(1)", "Returns the connection's ID.")},
    {CLIENT_ROW("getname", "2.6.9", 2, SELF_FLAGS, client_getname, "O(1)",
                "Returns the connection's name.")},
    {CLIENT_ROW("setname", "2.6.9", 3, SELF_FLAGS, client_setname, "O(1)",
                "Sets the connection's name."),
     .syntax = "connection-name", .tips = name_tips},
    {CLIENT_ROW("setinfo", "7.2.0", 4, SELF_FLAGS, client_setinfo, "O(1)",
                "Sets the name or version of the client library."),
     .syntax = "<LIB-NAME libname | LIB-VER libver>", .tips = name_tips},
    {CLIENT_ROW("info", "6.2.0", 2, SELF_FLAGS, client_info, "O(1)",
                "Returns information about the connection."),
     .tips = varying_tips},
    {CLIENT_ROW("list", "2.4.0", -2, ADMIN_FLAGS, client_admin_list,
                "O(N) where N is the number of client connections",
                "Returns information about all connections."),
     .traits = TRAIT_REPORTS, .syntax = FILTERS(" "), .tips = varying_tips},
    {CLIENT_ROW("kill", "2.4.0", -3, ADMIN_FLAGS, client_admin_kill,
                "O(N) where N is the number of client connections", "Closes connections."),
     .syntax = "<old-format | <" FILTERS(" | ") "> [...]>"},
    {UNORDERED_ROW("reply", "3.2.0", 3, SELF_FLAGS, client_reply, "O(1)",
                   "Turns replies on or off."),
     .syntax = "<ON | OFF | SKIP>"},
    {CLIENT_ROW("no-evict", "7.0.0", 3, ADMIN_FLAGS, client_no_evict, "O(1)",
                "Excludes the connection from client eviction."),
     .syntax = "<ON | OFF>"},
    {CLIENT_ROW("no-touch", "7.2.0", 3, SELF_FLAGS & ~(uint32_t)CMD_SENTINEL, client_no_touch,
                "O(1)", "Sets whether the connection's commands change the access time of keys."),
     .syntax = "<ON | OFF>"},
    {UNORDERED_ROW("caching", "6.0.0", 3, SELF_FLAGS, client_caching, "O(1)",
                   "Tracks or does not track the keys of the next command."),
     .traits = TRAIT_SETS_CACHING, .syntax = "<YES | NO>"},
    {CLIENT_ROW("capa", "8.0.0", -3, CMD_NOSCRIPT | CMD_LOADING | CMD_STALE, client_capa, "O(1)",
                "Declares what the client supports."),
     .syntax = "capability [capability ...]"},
    {CLIENT_ROW("tracking", "6.0.0", -3, SELF_FLAGS, client_tracking, "O(1)",
                "Turns invalidation messages for keys that the client has read on or off."),
     .traits = TRAIT_REVEALS,
     .syntax = "<ON | OFF> [REDIRECT client-id:integer] [PREFIX prefix [PREFIX prefix ...]] "
               "[BCAST] [OPTIN] [OPTOUT] [NOLOOP]"},
    {CLIENT_ROW("trackinginfo", "6.2.0", 2, SELF_FLAGS, client_trackinginfo, "O(1)",
                "Returns the state of tracking of the connection.")},
    {CLIENT_ROW("getredir", "6.0.0", 2, SELF_FLAGS, client_getredir, "O(1)",
                "Returns the client ID that receives invalidation messages.")},
    {CLIENT_ROW("pause", "3.0.0", -3, ADMIN_FLAGS, client_admin_pause, "O(1)",
                "Delays commands for some time."),
     .syntax = "timeout:integer [WRITE | ALL]@6.2.0"},
    {CLIENT_ROW("unpause", "6.2.0", 2, ADMIN_FLAGS, client_admin_unpause,
                "O(N) Where N is the number of paused clients", "Ends CLIENT PAUSE.")},
    {CLIENT_ROW("unblock", "5.0.0", -3, ADMIN_FLAGS, client_admin_unblock,
                "O(log N) where N is the number of client connections",
                "Unblocks a client that waits in a blocking command."),
     .syntax = "client-id:integer [TIMEOUT | ERROR]"},
    {CLIENT_ROW("explain", "7.2.0", 3, ADMIN_FLAGS, client_admin_explain, "O(1)",
                "Returns what the request and the replies of a client wait for."),
     .syntax = "client-id:integer", .tips = varying_tips},
    {CLIENT_ROW("help", "5.0.0", 2, CMD_LOADING | CMD_STALE | CMD_SENTINEL, client_help, "O(1)",
                "Explains the subcommands.")},
    {0},
};

const struct command client_commands[] = {
    {
        .name = "client",
        .summary = "A container for client connection commands.",
        .complexity = "Depends on subcommand.",
        .since = "2.4.0",
        .group = GROUP_CONNECTION,
        .arity = -2,
        .flags = CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .subcommands = client_subcommands,
    },
    {0},
};
