/* The command FUNCTION. Each library is a catalog entry (data/keyspace/catalog.h), so
 * all nodes have it, snapshots contain it, and FLUSHALL keeps it. LOAD, DELETE, FLUSH and RESTORE
 * run on the leader of the first shard. The other subcommands show the libraries that this node has
 * applied, and the changes of their own transaction.
 */
#include "server/commands/function_commands.h"

#include <stdlib.h>
#include <strings.h>

#include "base/util/glob.h"
#include "base/util/mem.h"
#include "commands/core/help.h"
#include "commands/lua/library.h"
#include "data/keyspace/catalog.h"
#include "data/rdb/rdb.h"
#include "exec/commands/check_library.h"
#include "exec/commands/eval.h"
#include "exec/exec.h"
#include "exec/state/settings.h"
#include "server/request/requests.h"
#include "server/session/session.h"

enum {
    RDB_OPCODE_FUNCTION = 245,
    LIBRARIES_MAX = 1000, /* of one payload */
    ROW_OVERHEAD = 1024,  /* more than a row needs besides its name and data */
};

/* As a step of a transaction, FUNCTION LOAD may continue after its session has ended. */
static struct exec *exec_of(const struct call *c)
{
    return c->env != NULL ? exec_of_call(c) : c->session->sessions->exec;
}

static const struct catalog *catalog_of(const struct call *c)
{
    return exec_catalog(exec_of(c));
}

static void refuse_argument_count(struct call *c)
{
    call_error(c,
               "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try FUNCTION HELP.",
               (int)c->argv[1].size, (const char *)c->argv[1].data);
}

/* ---- adding libraries ---- */

enum policy { POLICY_APPEND, POLICY_REPLACE, POLICY_FLUSH };

/* A library that the command adds. */
struct addition {
    struct buf code, name;
    struct buf data; /* the data of the catalog entry that stores the library */
};

struct additions {
    struct addition *list;
    int count, capacity;
    enum policy policy;
};

static void add_library_code(struct additions *additions, struct bytes code)
{
    if (additions->count == additions->capacity) {
        additions->capacity = additions->capacity == 0 ? 4 : 2 * additions->capacity;
        additions->list =
            mem_realloc(additions->list, (size_t)additions->capacity * sizeof(*additions->list));
    }
    struct addition *addition = &additions->list[additions->count++];
    *addition = (struct addition){0};
    buf_append(&addition->code, code);
}

static void free_additions(struct additions *additions)
{
    for (int i = 0; i < additions->count; i++) {
        buf_free(&additions->list[i].code);
        buf_free(&additions->list[i].name);
        buf_free(&additions->list[i].data);
    }
    mem_free(additions->list);
}

static const struct addition *find_addition(const struct additions *additions, struct bytes name)
{
    for (int i = 0; i < additions->count; i++) {
        if (bytes_equal(buf_bytes(&additions->list[i].name), name))
            return &additions->list[i];
    }
    return NULL;
}

/* Compiles an addition, and fills in its name and data. Replies an error and returns false if the
 * code is invalid or the library exists. */
static bool compile_addition(struct call *c, const struct additions *additions, int number)
{
    struct addition *addition = &additions->list[number];
    struct bytes code = buf_bytes(&addition->code), ignored;
    struct buf error = {0}, parsed = {0};
    bool is_valid = script_parse_library_name(code, &parsed, &error);
    struct bytes name = buf_bytes(&parsed);
    bool exists = is_valid && additions->policy == POLICY_APPEND &&
                  catalog_find(catalog_of(c), CATALOG_LIBRARY, name, &ignored);
    if (exists || (is_valid && find_addition(additions, name) != NULL)) {
        buf_printf(&error,
                   call_is_word(c, 1, "load") ? "Library '%.*s' already exists"
                                              : "Library %.*s already exists",
                   (int)name.size, (const char *)name.data);
        is_valid = false;
    }
    is_valid = is_valid && library_check_code(exec_of(c), code, &addition->data, &error);
    if (!is_valid)
        call_error(c, "ERR %.*s", (int)error.size, (const char *)error.data);
    else
        buf_append(&addition->name, name);
    buf_free(&parsed);
    buf_free(&error);
    return is_valid;
}

/* Returns whether a library that this command neither adds nor deletes has a function with this
 * name. */
static bool is_function_in_other_library(const struct call *c, const struct additions *additions,
                                         struct bytes name)
{
    struct bytes library;
    return additions->policy != POLICY_FLUSH &&
           library_find_by_function(exec_of(c), name, &library) &&
           find_addition(additions, library) == NULL;
}

static int compare_names(const void *a, const void *b)
{
    const struct bytes *first = a, *second = b;
    size_t size = first->size < second->size ? first->size : second->size;
    int order = strncasecmp((const char *)first->data, (const char *)second->data, size);
    return order != 0 ? order : (first->size > second->size) - (first->size < second->size);
}

/* Replies an error and returns false if two functions would have the same name. */
static bool check_function_names(struct call *c, const struct additions *additions)
{
    struct buf names = {0}; /* struct bytes */
    struct script_function function;
    const struct bytes *twice = NULL;
    for (int i = 0; i < additions->count; i++) {
        struct script_library_reader reader =
            script_read_library(buf_bytes(&additions->list[i].data));
        while (script_read_next_function(&reader, &function))
            buf_append(&names, bytes_of(&function.name, sizeof(function.name)));
    }
    struct bytes *list = (struct bytes *)(void *)names.data;
    size_t count = names.size / sizeof(*list);
    if (count > 0)
        qsort(list, count, sizeof(*list), compare_names);
    for (size_t i = 0; i < count && twice == NULL; i++) {
        if (is_function_in_other_library(c, additions, list[i]) ||
            (i > 0 && compare_names(&list[i - 1], &list[i]) == 0))
            twice = &list[i];
    }
    if (twice != NULL)
        call_error(c, "ERR Function %.*s already exists", (int)twice->size,
                   (const char *)twice->data);
    buf_free(&names);
    return twice == NULL;
}

/* Checks everything first, so that either all libraries are added or none. */
static bool check_additions(struct call *c, const struct additions *additions)
{
    for (int i = 0; i < additions->count; i++) {
        if (!compile_addition(c, additions, i))
            return false;
    }
    return check_function_names(c, additions);
}

/* Deletes the libraries that the additions replace. NULL: deletes all. */
static void delete_libraries(struct call *c, const struct additions *additions)
{
    const struct catalog *catalog = catalog_of(c);
    const struct catalog_entry *entry = NULL, *next = catalog_next(catalog, CATALOG_LIBRARY, NULL);
    while ((entry = next) != NULL) {
        next = catalog_next(catalog, CATALOG_LIBRARY, entry);
        if (additions == NULL || find_addition(additions, buf_bytes(&entry->name)) != NULL)
            call_delete_catalog_entry(c, CATALOG_LIBRARY, buf_bytes(&entry->name));
    }
}

/* Returns an upper limit of the size of all changes in the log entry. */
static size_t size_of_changes(const struct call *c, const struct additions *additions)
{
    size_t size = 0;
    const struct catalog_entry *entry = NULL;
    while ((entry = catalog_next(catalog_of(c), CATALOG_LIBRARY, entry)) != NULL)
        size += entry->name.size + ROW_OVERHEAD;
    for (int i = 0; i < additions->count; i++) {
        size_t added = additions->list[i].name.size + additions->list[i].data.size;
        size += added + added / 32 + ROW_OVERHEAD;
    }
    return size;
}

static bool write_library_entries(struct call *c, const struct additions *additions)
{
    if (!call_check_entry_size(c, size_of_changes(c, additions)))
        return false;
    /* A consumer of the change stream loads the libraries one by one. A function may have moved
     * from one library to another, so the old libraries must be deleted first. */
    if (additions->policy == POLICY_FLUSH)
        delete_libraries(c, NULL);
    else if (additions->count > 1)
        delete_libraries(c, additions);
    for (int i = 0; i < additions->count; i++) {
        const struct addition *addition = &additions->list[i];
        struct bytes data = buf_bytes(&addition->data);
        bool is_put =
            call_put_library(c, buf_bytes(&addition->name), data, script_read_library_code(data));
        ASSERT(is_put);
    }
    return true;
}

static void function_load(struct call *c)
{
    struct additions additions = {0};
    for (int i = 2; i < c->argc - 1; i++) {
        if (!call_is_word(c, i, "replace")) {
            call_error(c, "ERR Unknown option given: %.*s", (int)c->argv[i].size,
                       (const char *)c->argv[i].data);
            return;
        }
        additions.policy = POLICY_REPLACE;
    }
    add_library_code(&additions, c->argv[c->argc - 1]);
    if (check_additions(c, &additions) && write_library_entries(c, &additions))
        reply_bulk(&c->reply, buf_bytes(&additions.list[0].name));
    free_additions(&additions);
}

/* ---- DUMP and RESTORE ---- */

static void function_dump(struct call *c)
{
    struct buf payload = {0};
    const struct catalog_entry *entry = NULL;
    enum catalog_view view = exec_catalog_view(c);
    while ((entry = catalog_next_in_view(catalog_of(c), view, CATALOG_LIBRARY, entry)) != NULL) {
        buf_append_u8(&payload, RDB_OPCODE_FUNCTION);
        rdb_put_string(&payload, script_read_library_code(catalog_entry_data_in_view(entry, view)));
    }
    rdb_put_footer(&payload, RDB_VERSION_WRITTEN);
    reply_bulk(&c->reply, buf_bytes(&payload));
    buf_free(&payload);
}

static bool read_libraries_from_payload(struct call *c, struct bytes payload,
                                        struct additions *additions)
{
    uint16_t version;
    uint8_t opcode;
    size_t size = 0;
    if (!rdb_read_footer(&payload, &version)) {
        call_error(c, "ERR DUMP payload version or checksum are wrong");
        return false;
    }
    while (payload.size > 0) {
        struct buf code = {0};
        bool is_function = rdb_read_u8(&payload, &opcode) && opcode == RDB_OPCODE_FUNCTION;
        bool is_read = is_function && rdb_read_string(&payload, &code);
        if (is_read)
            add_library_code(additions, buf_bytes(&code));
        size += code.size;
        buf_free(&code);
        if (additions->count > LIBRARIES_MAX) {
            call_error(c, "ERR the payload has more than %d libraries", LIBRARIES_MAX);
            return false;
        }
        if (!call_check_entry_size(c, size))
            return false;
        if (is_read)
            continue;
        call_error(c, is_function ? "ERR Failed loading functions payload"
                                  : "ERR given type is not a function");
        return false;
    }
    return true;
}

static void function_restore(struct call *c)
{
    struct additions additions = {0};
    if (c->argc > 4) {
        refuse_argument_count(c);
        return;
    }
    if (c->argc == 4 && call_is_word(c, 3, "replace")) {
        additions.policy = POLICY_REPLACE;
    } else if (c->argc == 4 && call_is_word(c, 3, "flush")) {
        additions.policy = POLICY_FLUSH;
    } else if (c->argc == 4 && !call_is_word(c, 3, "append")) {
        call_error(c, "ERR Wrong restore policy given, value should be either FLUSH, APPEND or "
                      "REPLACE.");
        return;
    }
    if (read_libraries_from_payload(c, c->argv[2], &additions) && check_additions(c, &additions) &&
        write_library_entries(c, &additions))
        reply_ok(&c->reply);
    free_additions(&additions);
}

/* ---- DELETE and FLUSH ---- */

static void function_delete(struct call *c)
{
    struct bytes ignored;
    if (!catalog_find(catalog_of(c), CATALOG_LIBRARY, c->argv[2], &ignored)) {
        call_error(c, "ERR Library not found");
        return;
    }
    call_delete_catalog_entry(c, CATALOG_LIBRARY, c->argv[2]);
    reply_ok(&c->reply);
}

static void function_flush(struct call *c)
{
    if (c->argc > 3) {
        refuse_argument_count(c);
        return;
    }
    bool has_mode = c->argc == 3 && (call_is_word(c, 2, "sync") || call_is_word(c, 2, "async"));
    if (c->argc > 2 && !has_mode) {
        call_error(c, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
        return;
    }
    delete_libraries(c, NULL);
    reply_ok(&c->reply);
}

/* ---- LIST and STATS ---- */

static void reply_function(struct reply *reply, const struct script_function *function)
{
    size_t count = 0;
    reply_map(reply, 3);
    reply_bulk_string(reply, "name");
    reply_bulk(reply, function->name);
    reply_bulk_string(reply, "description");
    if (function->has_description)
        reply_bulk(reply, function->description);
    else
        reply_null(reply);
    reply_bulk_string(reply, "flags");
    size_t mark = reply_defer(reply);
    for (int i = 0; script_flag_names[i] != NULL; i++) {
        if ((function->flags & UINT32_C(1) << i) == 0)
            continue;
        reply_simple(reply, script_flag_names[i]);
        count++;
    }
    reply_defer_set(reply, mark, count);
}

static void reply_library(struct reply *reply, struct bytes name, struct bytes data, bool has_code)
{
    struct script_function function;
    struct script_library_reader reader = script_read_library(data);
    size_t count = 0;
    reply_map(reply, has_code ? 4 : 3);
    reply_bulk_string(reply, "library_name");
    reply_bulk(reply, name);
    reply_bulk_string(reply, "engine");
    reply_bulk_string(reply, "LUA");
    reply_bulk_string(reply, "functions");
    size_t mark = reply_defer(reply);
    for (; script_read_next_function(&reader, &function); count++)
        reply_function(reply, &function);
    reply_defer_array(reply, mark, count);
    if (!has_code)
        return;
    reply_bulk_string(reply, "library_code");
    reply_bulk(reply, script_read_library_code(data));
}

static void function_list(struct call *c)
{
    struct bytes pattern = {0};
    bool has_pattern = false, has_code = false;
    for (int i = 2; i < c->argc; i++) {
        if (!has_code && call_is_word(c, i, "withcode")) {
            has_code = true;
        } else if (!has_pattern && call_is_word(c, i, "libraryname")) {
            if (i + 1 == c->argc) {
                call_error(c, "ERR library name argument was not given");
                return;
            }
            has_pattern = true;
            pattern = c->argv[++i];
        } else {
            call_error(c, "ERR Unknown argument %.*s", (int)c->argv[i].size,
                       (const char *)c->argv[i].data);
            return;
        }
    }
    size_t mark = reply_defer(&c->reply), count = 0;
    const struct catalog_entry *entry = NULL;
    enum catalog_view view = exec_catalog_view(c);
    while ((entry = catalog_next_in_view(catalog_of(c), view, CATALOG_LIBRARY, entry)) != NULL) {
        if (has_pattern && !glob_match(pattern, buf_bytes(&entry->name), true))
            continue;
        reply_library(&c->reply, buf_bytes(&entry->name), catalog_entry_data_in_view(entry, view),
                      has_code);
        count++;
    }
    reply_defer_array(&c->reply, mark, count);
}

static void reply_running_function(struct call *c)
{
    struct exec_running_function running;
    if (!eval_get_running_function(exec_of(c), &running)) {
        reply_null(&c->reply);
        return;
    }
    reply_map(&c->reply, 3);
    reply_bulk_string(&c->reply, "name");
    reply_bulk(&c->reply, running.argv[1]);
    reply_bulk_string(&c->reply, "command");
    reply_array(&c->reply, (size_t)running.argc);
    for (int i = 0; i < running.argc; i++)
        reply_bulk(&c->reply, running.argv[i]);
    reply_bulk_string(&c->reply, "duration_ms");
    reply_int(&c->reply, (int64_t)(running.busy_us / 1000));
}

static struct function_counts count_functions(const struct catalog *catalog, enum catalog_view view)
{
    struct function_counts counts = {0};
    const struct catalog_entry *entry = NULL;
    while (catalog != NULL &&
           (entry = catalog_next_in_view(catalog, view, CATALOG_LIBRARY, entry)) != NULL) {
        struct script_library_reader reader =
            script_read_library(catalog_entry_data_in_view(entry, view));
        counts.libraries++;
        counts.functions += reader.functions_left;
    }
    return counts;
}

struct function_counts function_count_all(struct exec *exec)
{
    return count_functions(exec_catalog(exec), CATALOG_APPLIED);
}

static void function_stats(struct call *c)
{
    struct function_counts counts = count_functions(catalog_of(c), exec_catalog_view(c));
    reply_map(&c->reply, 2);
    reply_bulk_string(&c->reply, "running_script");
    reply_running_function(c);
    reply_bulk_string(&c->reply, "engines");
    reply_map(&c->reply, 1);
    reply_bulk_string(&c->reply, "LUA");
    reply_map(&c->reply, 2);
    reply_bulk_string(&c->reply, "libraries_count");
    reply_int(&c->reply, (int64_t)counts.libraries);
    reply_bulk_string(&c->reply, "functions_count");
    reply_int(&c->reply, (int64_t)counts.functions);
}

static void function_kill(struct call *c)
{
    script_kill_execute(&requests_of(c->session)->script_kills, c, true);
}

static void function_help(struct call *c)
{
    static const char *const lines[] = {
        "DELETE <library>",
        "    Delete a library and its functions.",
        "DUMP",
        "    Return all libraries as a payload for FUNCTION RESTORE.",
        "FLUSH [ASYNC|SYNC]",
        "    Delete all libraries.",
        "KILL",
        "    End the running functions of all nodes, and undo their changes.",
        "LIST [LIBRARYNAME <pattern>] [WITHCODE]",
        "    Return the libraries and their functions.",
        "LOAD [REPLACE] <code>",
        "    Add a library. Its first line is: #!lua name=<library>",
        "RESTORE <payload> [APPEND|FLUSH|REPLACE]",
        "    Add the libraries of a payload. FLUSH deletes all others; REPLACE replaces libraries.",
        "STATS",
        "    Return the function that is running, and the number of libraries and functions.",
        NULL,
    };
    help_reply(c, "FUNCTION", lines);
}

/* ---- command table ---- */

static const char *const kill_tips[] = {"request_policy:all_shards",
                                        "response_policy:one_succeeded", NULL};
static const char *const list_tips[] = {"nondeterministic_output_order", NULL};
static const char *const stats_tips[] = {"nondeterministic_output", "request_policy:all_shards",
                                         "response_policy:special", NULL};

#define SUBCOMMAND(name_, arity_, flags_, runs_, function_, complexity_, summary_)                 \
    .name = name_, .since = "7.0.0", .arity = arity_, .flags = (flags_), .runs = (runs_),          \
    .function = function_, .complexity = complexity_, .summary = summary_,                         \
    .group = GROUP_SCRIPTING

#define CHANGE (CMD_NOSCRIPT | CMD_WRITE)

static const struct command function_subcommands[] = {
    {SUBCOMMAND("delete", 3, CHANGE, RUN_CHANGES_CATALOG | RUN_MAKES_ROOM, function_delete, "O(1)",
                "Deletes a library and its functions."),
     .syntax = "library-name"},
    {SUBCOMMAND("dump", 2, CMD_NOSCRIPT, RUN_LOCAL, function_dump,
                "O(N) where N is the number of functions",
                "Returns all libraries in a form for FUNCTION RESTORE."),
     .traits = TRAIT_SHOWS_CATALOG},
    {SUBCOMMAND("flush", -2, CHANGE, RUN_CHANGES_CATALOG | RUN_MAKES_ROOM, function_flush,
                "O(N) where N is the number of functions deleted", "Deletes all libraries."),
     .syntax = "[ASYNC | SYNC]"},
    {SUBCOMMAND("help", 2, CMD_LOADING | CMD_STALE, RUN_LOCAL, function_help, "O(1)",
                "Explains the subcommands.")},
    {SUBCOMMAND("kill", 2, CMD_NOSCRIPT | CMD_ALLOW_BUSY, RUN_LOCAL, function_kill, "O(1)",
                "Ends a function that is running."),
     .tips = kill_tips},
    {SUBCOMMAND("list", -2, CMD_NOSCRIPT, RUN_LOCAL, function_list,
                "O(N) where N is the number of functions",
                "Returns the libraries and their functions."),
     .syntax = "[LIBRARYNAME library-name-pattern] [WITHCODE]", .tips = list_tips,
     .traits = TRAIT_SHOWS_CATALOG},
    {SUBCOMMAND("load", -3, CHANGE | CMD_DENYOOM, RUN_CHANGES_CATALOG | RUN_SUSPENDS, function_load,
                "O(1) (considering compilation time is redundant)", "Adds a library."),
     .syntax = "[REPLACE] function-code"},
    {SUBCOMMAND("restore", -3, CHANGE | CMD_DENYOOM, RUN_CHANGES_CATALOG | RUN_SUSPENDS,
                function_restore, "O(N) where N is the number of functions on the payload",
                "Adds the libraries of a payload of FUNCTION DUMP."),
     .syntax = "serialized-value [FLUSH | APPEND | REPLACE]"},
    {SUBCOMMAND("stats", 2, CMD_NOSCRIPT | CMD_ALLOW_BUSY, RUN_LOCAL, function_stats, "O(1)",
                "Returns the running function and the number of libraries."),
     .tips = stats_tips, .traits = TRAIT_SHOWS_CATALOG},
    {0},
};

const struct command function_commands[] = {
    {
        .name = "function",
        .summary = "A container for function commands.",
        .complexity = "Depends on subcommand.",
        .since = "7.0.0",
        .group = GROUP_SCRIPTING,
        .arity = -2,
        .runs = RUN_LOCAL,
        .subcommands = function_subcommands,
    },
    {0},
};
