/* The command DEBUG, which tests use. server/ checks whether the client may use it. A subcommand of
 * Redis that has no counterpart in Quoin, such as DICT-RESIZING, returns an error. */
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <time.h>

#include "base/util/number.h"
#include "exec/background/background.h"
#include "exec/commands/debug.h"
#include "exec/commands/tables.h"
#include "exec/state/state.h"
#include "exec/task/task.h"

/* Stops the whole loop, as in Redis. Tests use the command to simulate a node that hangs. */
static void debug_sleep(struct call *c)
{
    double seconds;
    if (!number_parse_double(c->argv[2], &seconds) || seconds < 0 || seconds > 86400) {
        call_error_not_float(c);
        return;
    }
    struct timespec left = {.tv_sec = (time_t)seconds,
                            .tv_nsec = (long)((seconds - (double)(time_t)seconds) * 1e9)};
    while (nanosleep(&left, &left) != 0 && errno == EINTR)
        continue;
    reply_ok(&c->reply);
}

static void debug_active_expiry(struct call *c)
{
    background_set_active_expiry(task_of(c)->exec, !bytes_equal(c->argv[2], BYTES_LITERAL("0")));
    reply_ok(&c->reply);
}

/* With a low number, ordinary commands lend their shard, so that tests reach this state often. */
static void debug_long_work(struct call *c)
{
    int64_t work;
    if (!call_parse_int_range(c, 2, 1, INT_MAX, &work, NULL))
        return;
    task_of(c)->exec->env.long_work_min = (uint64_t)work;
    reply_ok(&c->reply);
}

/* ---- PROTOCOL ---- */

static void reply_example_map(struct reply *reply)
{
    reply_map(reply, 3);
    for (int i = 0; i < 3; i++) {
        reply_int(reply, i);
        reply_bool(reply, i == 1);
    }
}

static void reply_example_numbers(struct reply *reply)
{
    for (int i = 0; i < 3; i++)
        reply_int(reply, i);
}

/* In protocol 2, only the reply after the attribute is sent. */
static void reply_example_attribute(struct reply *reply)
{
    if (reply->protocol == 3)
        reply_append(reply, BYTES_LITERAL("|1\r\n$14\r\nkey-popularity\r\n*2\r\n$7\r\nkey:123"
                                          "\r\n:90\r\n"));
    reply_bulk_string(reply, "Some real reply following the attribute");
}

static void reply_example_push(struct call *c)
{
    if (c->reply.protocol == 2) {
        call_error(c, "ERR RESP2 is not supported by this command");
        return;
    }
    reply_bulk_string(&c->reply, "Some real reply following the push reply");
    reply_push(&c->reply, 2);
    reply_bulk_string(&c->reply, "server-cpu-usage");
    reply_int(&c->reply, 42);
}

static void reply_example_big_number(struct reply *reply)
{
    if (reply->protocol == 3)
        reply_append(reply, BYTES_LITERAL("(1234567999999999999999999999999999999\r\n"));
    else
        reply_bulk_string(reply, "1234567999999999999999999999999999999");
}

/* Replies a value of each type of RESP3, for the tests of client libraries. The values are those of
 * Redis. */
static void debug_protocol(struct call *c)
{
    struct reply *reply = &c->reply;
    if (call_is_word(c, 2, "string")) {
        reply_bulk_string(reply, "Hello World");
    } else if (call_is_word(c, 2, "integer")) {
        reply_int(reply, 12345);
    } else if (call_is_word(c, 2, "double")) {
        reply_double(reply, 3.141);
    } else if (call_is_word(c, 2, "null")) {
        reply_null(reply);
    } else if (call_is_word(c, 2, "array")) {
        reply_array(reply, 3);
        reply_example_numbers(reply);
    } else if (call_is_word(c, 2, "set")) {
        reply_set(reply, 3);
        reply_example_numbers(reply);
    } else if (call_is_word(c, 2, "map")) {
        reply_example_map(reply);
    } else if (call_is_word(c, 2, "attrib")) {
        reply_example_attribute(reply);
    } else if (call_is_word(c, 2, "push")) {
        reply_example_push(c);
    } else if (call_is_word(c, 2, "verbatim")) {
        reply_verbatim(reply, "txt", BYTES_LITERAL("This is a verbatim\nstring"));
    } else if (call_is_word(c, 2, "true") || call_is_word(c, 2, "false")) {
        reply_bool(reply, call_is_word(c, 2, "true"));
    } else if (call_is_word(c, 2, "bignum")) {
        reply_example_big_number(reply);
    } else {
        call_error(c, "ERR Wrong protocol type name. Please use one of the following: "
                      "string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|"
                      "false");
    }
}

/* ---- small subcommands ---- */

/* Replies an error with the text of the client. */
static void debug_error(struct call *c)
{
    call_error(c, "%.*s",
               (int)(c->argv[2].size < REPLY_ERROR_MAX ? c->argv[2].size : REPLY_ERROR_MAX),
               (const char *)c->argv[2].data);
}

static void debug_log(struct call *c)
{
    int size = (int)(c->argv[2].size < LOG_LINE_MAX ? c->argv[2].size : LOG_LINE_MAX);
    log_write(task_of(c)->exec->log, LOG_LEVEL_WARNING, "DEBUG LOG: %.*s", size,
              (const char *)c->argv[2].data);
    reply_ok(&c->reply);
}

/* Ends the process like a crash. Tests of failover use this; no acknowledged write is lost. */
static void debug_segfault(struct call *c)
{
    (void)c;
    (void)raise(SIGSEGV);
}

static void debug_help(struct call *c);

/* exec/request/gather_plan.c names the subcommands that need more than shard 0. */
static const struct subcommand {
    const char *name;
    int argc_min, argc_max;
    void (*function)(struct call *c);
    const char *arguments;
    const char *help;
} subcommands[] = {
    {"digest", 2, 2, debug_digest, "", "Return a digest of all databases."},
    {"digest-value", 2, INT_MAX, debug_digest_value, " [<key> ...]",
     "Return digests of the values of keys."},
    {"error", 3, 3, debug_error, " <string>", "Return an error with this text."},
    {"fault", 3, 4, debug_fault, " <assert|bus|fpe|hang|ill|kill|segv|stack> [HELPER]",
     "Crash or hang in this way, on the event loop or on a helper thread."},
    {"help", 2, 2, debug_help, "", "Print this help."},
    {"loadaof", 2, INT_MAX, debug_reload, "", "The same as RELOAD."},
    {"log", 3, 3, debug_log, " <message>", "Write a message to the server log."},
    {"long-work", 3, 3, debug_long_work, " <elements>",
     "Execute commands on a helper thread if they use so many elements."},
    {"object", 3, 4, debug_object, " <key> [fast]",
     "Show low level info about the value of a key."},
    {"populate", 3, 5, debug_populate, " <count> [<prefix>] [<size>]",
     "Create strings named <prefix>:<number>, with the prefix 'key' by default."},
    {"protocol", 3, 3, debug_protocol, " <type>",
     "Return a test value: string, integer, double, bignum, null, array, set, map, attrib, push, "
     "verbatim, true or false."},
    {"reload", 2, INT_MAX, debug_reload, "",
     "Flush everything to disk, drop it from memory and load it back."},
    {"segfault", 2, 2, debug_segfault, "", "Crash the server."},
    {"set-active-expire", 3, 3, debug_active_expiry, " <0|1>",
     "Setting it to 0 disables the deletion of expired keys that nobody asks for."},
    {"sleep", 3, 3, debug_sleep, " <seconds>", "Stop the server for <seconds>. Decimals allowed."},
};

static void reply_help_line(struct reply *reply, const char *before, const char *text,
                            const char *after)
{
    struct buf line = {0};
    buf_printf(&line, "%s%s%s", before, text, after);
    buf_append_u8(&line, 0);
    reply_simple(reply, (const char *)line.data);
    buf_free(&line);
}

static void debug_help(struct call *c)
{
    reply_array(&c->reply, 1 + 2 * COUNT_OF(subcommands));
    reply_simple(&c->reply, "DEBUG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
    for (size_t i = 0; i < COUNT_OF(subcommands); i++) {
        char name[32];
        size_t size = strlen(subcommands[i].name);
        ASSERT(size < sizeof(name));
        for (size_t at = 0; at <= size; at++)
            name[at] = (char)toupper((unsigned char)subcommands[i].name[at]);
        reply_help_line(&c->reply, "", name, subcommands[i].arguments);
        reply_help_line(&c->reply, "    ", subcommands[i].help, "");
    }
}

static void debug_command(struct call *c)
{
    ASSERT(task_of(c) != NULL);
    for (size_t i = 0; i < COUNT_OF(subcommands); i++) {
        if (call_is_word(c, 1, subcommands[i].name) && c->argc >= subcommands[i].argc_min &&
            c->argc <= subcommands[i].argc_max) {
            subcommands[i].function(c);
            return;
        }
    }
    call_error(c, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try DEBUG HELP.",
               (int)(c->argv[1].size < 128 ? c->argv[1].size : 128), (const char *)c->argv[1].data);
}

const struct command exec_debug_commands[] = {
    {.name = "debug",
     .summary = "A container for debugging commands.",
     .complexity = "Depends on subcommand.",
     .since = "1.0.0",
     .group = GROUP_SERVER,
     .arity = -2,
     .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_PROTECTED,
     .runs = RUN_ALL_SHARDS | RUN_SUSPENDS,
     .function = debug_command},
    {0},
};
