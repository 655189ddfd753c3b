/* The command table of ACL, and the subcommands WHOAMI, CAT, GENPASS, LOG and HELP. */
#include "server/commands/acl_commands.h"

#include "base/codec/hex.h"
#include "base/os/random.h"
#include "commands/acl/log.h"
#include "commands/core/acl_category.h"
#include "commands/core/call.h"
#include "commands/core/help.h"
#include "server/session/session.h"

static void acl_whoami(struct call *c)
{
    reply_bulk(&c->reply, buf_bytes(&c->session->login.user->name));
}

static void reply_categories(struct call *c)
{
    reply_array(&c->reply, ACL_CATEGORY_COUNT);
    for (int i = 0; i < ACL_CATEGORY_COUNT; i++)
        reply_bulk_string(&c->reply, acl_category_name(i));
}

/* Replies with the names of those commands that belong to the category: the command itself and its
 * subcommands. Returns the number of names. */
static size_t reply_names_in_category(struct call *c, const struct command *command,
                                      uint32_t category)
{
    size_t count = 0;
    if ((acl_command_categories(command) & category) != 0) {
        reply_bulk_string(&c->reply, command->name);
        count++;
    }
    const struct command *sub = command->subcommands;
    for (; sub != NULL && sub->name != NULL; sub++) {
        if ((acl_command_categories(sub) & category) == 0)
            continue;
        struct buf name = {0};
        command_append_name(sub, command, &name);
        reply_bulk(&c->reply, buf_bytes(&name));
        buf_free(&name);
        count++;
    }
    return count;
}

static void acl_cat(struct call *c)
{
    const struct command_table *table = command_table_before_renames(c->session->sessions->table);
    if (c->argc == 2) {
        reply_categories(c);
        return;
    }
    uint32_t category = c->argc == 3 ? acl_category_find(c->argv[2]) : 0;
    if (category == 0) {
        if (c->argc == 3)
            call_error(c, "ERR Unknown category '%.*s'", (int)c->argv[2].size,
                       (const char *)c->argv[2].data);
        else
            call_error(c,
                       "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try ACL "
                       "HELP.",
                       (int)c->argv[1].size, (const char *)c->argv[1].data);
        return;
    }
    size_t count = 0;
    size_t mark = reply_defer(&c->reply);
    for (size_t i = 0; i < command_table_count(table); i++)
        count += reply_names_in_category(c, command_table_at(table, i), category);
    reply_defer_array(&c->reply, mark, count);
}

/* ---- GENPASS ---- */

static void acl_genpass(struct call *c)
{
    enum { BITS_MAX = 4096, BITS = 256 };
    int64_t bits = BITS;
    uint8_t random[BITS_MAX / 8];
    char text[BITS_MAX / 4];
    if (c->argc > 3) {
        call_error(c, "ERR wrong number of arguments for 'acl|genpass' command");
        return;
    }
    if (c->argc == 3 && !call_parse_int(c, 2, &bits))
        return;
    if (bits <= 0 || bits > BITS_MAX) {
        call_error(c, "ERR ACL GENPASS argument must be the number of bits for the output "
                      "password, a positive number up to 4096");
        return;
    }
    random_fill(random, sizeof(random) / 2); /* random_fill accepts at most 256 bytes */
    random_fill(random + sizeof(random) / 2, sizeof(random) / 2);
    hex_format(bytes_of(random, sizeof(random)), text);
    reply_bulk(&c->reply, bytes_of(text, ((size_t)bits + 3) / 4));
}

/* ---- LOG ---- */

static void reply_acl_log_entry(struct call *c, const struct acl_entry *entry)
{
    static const char *const reasons[] = {"", "command", "key", "auth", "channel"};
    uint64_t now_ms = c->session->sessions->now.wall_us / 1000;
    struct buf age = {0};
    ASSERT((size_t)entry->denial < COUNT_OF(reasons));
    buf_printf(&age, "%.3f", (double)(now_ms - entry->created_ms) / 1000);
    reply_map(&c->reply, 10);
    reply_bulk_string(&c->reply, "count");
    reply_int(&c->reply, (int64_t)entry->count);
    reply_bulk_string(&c->reply, "reason");
    reply_bulk_string(&c->reply, reasons[entry->denial]);
    reply_bulk_string(&c->reply, "context");
    reply_bulk_string(&c->reply, entry->context);
    reply_bulk_string(&c->reply, "object");
    reply_bulk(&c->reply, buf_bytes(&entry->object));
    reply_bulk_string(&c->reply, "username");
    reply_bulk(&c->reply, buf_bytes(&entry->user));
    reply_bulk_string(&c->reply, "age-seconds");
    reply_double_text(&c->reply, buf_bytes(&age));
    reply_bulk_string(&c->reply, "client-info");
    reply_bulk(&c->reply, buf_bytes(&entry->client));
    reply_bulk_string(&c->reply, "entry-id");
    reply_int(&c->reply, (int64_t)entry->id);
    reply_bulk_string(&c->reply, "timestamp-created");
    reply_int(&c->reply, (int64_t)entry->created_ms);
    reply_bulk_string(&c->reply, "timestamp-last-updated");
    reply_int(&c->reply, (int64_t)entry->updated_ms);
    buf_free(&age);
}

static void acl_log(struct call *c)
{
    enum { SHOWN = 10 };
    struct acl_log *log = c->session->sessions->users.log;
    int64_t shown = SHOWN;
    if (c->argc == 3 && call_is_word(c, 2, "reset")) {
        acl_log_clear(log);
        reply_ok(&c->reply);
        return;
    }
    if (c->argc > 3) {
        call_error(c, "ERR wrong number of arguments for 'acl|log' command");
        return;
    }
    if (c->argc == 3 && !call_parse_int(c, 2, &shown))
        return;
    size_t count = acl_log_count(log);
    if (shown < 0 || (uint64_t)shown < count)
        count = shown < 0 ? 0 : (size_t)shown;
    reply_array(&c->reply, count);
    for (size_t i = 0; i < count; i++)
        reply_acl_log_entry(c, acl_log_at(log, i));
}

static void acl_help(struct call *c)
{
    static const char *const lines[] = {
        "CAT [<category>]",
        "    List all commands that belong to <category>, or all command categories when no",
        "    category is given.",
        "DELUSER <username> [<username> ...]",
        "    Delete users and close their connections.",
        "DRYRUN <username> <command> [<arg> ...]",
        "    Return whether the user may run the command, without running it.",
        "GETUSER <username>",
        "    Return the flags, passwords and permissions of a user.",
        "GENPASS [<bits>]",
        "    Return a random password, of 256 bits unless given.",
        "LIST",
        "    List all users with their rules, as they are written in a file.",
        "LOAD",
        "    Replace the users of the cluster by those of the ACL file.",
        "LOG [<count> | RESET]",
        "    List recent denials, or forget them.",
        "SAVE",
        "    Write the users to the ACL file.",
        "SETUSER <username> <rule> [<rule> ...]",
        "    Create or change a user.",
        "USERS",
        "    List the names of all users.",
        "WHOAMI",
        "    Return the user of the current connection.",
        NULL,
    };
    help_reply(c, "ACL", lines);
}

#define ACL_FLAGS (CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_SENTINEL)

static const struct command acl_subcommands[] = {
    {
        .name = "whoami",
        .summary = "Returns the user of the connection.",
        .complexity = "O(1)",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = ACL_FLAGS,
        .runs = RUN_LOCAL,
        .function = acl_whoami,
    },
    {
        .name = "cat",
        .summary = "Lists the categories of commands, or the commands of one.",
        .complexity = "O(1) since the categories and commands are a fixed set.",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .flags = ACL_FLAGS,
        .runs = RUN_LOCAL,
        .function = acl_cat,
        .syntax = "[category]",
    },
    {
        .name = "deluser",
        .summary = "Deletes users and closes their connections.",
        .complexity = "O(N) where N is the number of connections",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = -3,
        .flags = ACL_FLAGS | CMD_ADMIN,
        .runs = RUN_CHANGES_CATALOG | RUN_MAKES_ROOM,
        .secrets = SECRETS_ARGUMENTS,
        .secrets_at = 2,
        .function = acl_deluser,
        .syntax = "username [username ...]",
    },
    {
        .name = "dryrun",
        .summary = "Tells whether a user may run a command.",
        .complexity = "O(1)",
        .since = "7.0.0",
        .group = GROUP_SERVER,
        .arity = -4,
        .flags = ACL_FLAGS | CMD_ADMIN,
        .runs = RUN_LOCAL,
        .secrets = SECRETS_ARGUMENTS,
        /* The command that is tried may be AUTH. */
        .secrets_at = 4,
        .traits = TRAIT_SHOWS_CATALOG,
        .function = acl_dryrun,
        .syntax = "username command [arg [arg ...]]",
    },
    {
        .name = "genpass",
        .summary = "Makes a random password.",
        .complexity = "O(1)",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .flags = ACL_FLAGS,
        .runs = RUN_LOCAL,
        .function = acl_genpass,
        .syntax = "[bits:integer]",
    },
    {
        .name = "getuser",
        .summary = "Returns the permissions of a user.",
        .complexity = "O(N) where N is the number of rules of the user",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = 3,
        .flags = ACL_FLAGS | CMD_ADMIN,
        .runs = RUN_LOCAL,
        .secrets = SECRETS_ARGUMENTS,
        .secrets_at = 2,
        .traits = TRAIT_SHOWS_CATALOG,
        .function = acl_getuser,
        .syntax = "username",
    },
    {
        .name = "list",
        .summary = "Lists users with their rules.",
        .complexity = "O(N) where N is the number of users",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = ACL_FLAGS | CMD_ADMIN,
        .runs = RUN_LOCAL,
        .traits = TRAIT_SHOWS_CATALOG,
        .function = acl_list,
    },
    {
        .name = "load",
        .summary = "Replaces all users by those of the ACL file.",
        .complexity = "O(N) where N is the number of users",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = ACL_FLAGS | CMD_ADMIN,
        .runs = RUN_LOCAL,
        .function = acl_load,
    },
    {
        .name = "log",
        .summary = "Lists recent denials.",
        .complexity = "O(N) where N is the number of entries shown",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .flags = ACL_FLAGS | CMD_ADMIN,
        .runs = RUN_LOCAL,
        .function = acl_log,
        .syntax = "[count | RESET]",
    },
    {
        .name = "save",
        .summary = "Writes all users to the ACL file.",
        .complexity = "O(N) where N is the number of users",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = ACL_FLAGS | CMD_ADMIN,
        .runs = RUN_LOCAL,
        .function = acl_save,
    },
    {
        .name = "setuser",
        .summary = "Creates or changes a user.",
        .complexity = "O(N) where N is the number of rules",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = -3,
        .flags = ACL_FLAGS | CMD_ADMIN,
        .runs = RUN_CHANGES_CATALOG | RUN_MAKES_ROOM,
        .secrets = SECRETS_ARGUMENTS,
        .secrets_at = 2,
        .function = acl_setuser,
        .syntax = "username [rule [rule ...]]",
    },
    {
        .name = "users",
        .summary = "Lists the names of all users.",
        .complexity = "O(N) where N is the number of users",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = ACL_FLAGS | CMD_ADMIN,
        .runs = RUN_LOCAL,
        .traits = TRAIT_SHOWS_CATALOG,
        .function = acl_users,
    },
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE | CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .function = acl_help,
    },
    {0},
};

const struct command acl_commands[] = {
    {
        .name = "acl",
        .summary = "A container for Access List Control commands.",
        .complexity = "Depends on subcommand.",
        .since = "6.0.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .flags = CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REVEALS,
        .subcommands = acl_subcommands,
    },
    {0},
};
