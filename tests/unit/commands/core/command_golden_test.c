/* Compares every row of every command table with tests/lib/commands_golden.tsv. That file contains
 * name, arity and flags as Redis 7.2 declares them, and key positions and ACL categories as COMMAND
 * INFO of a Redis 7.0.15 server returns them ('?' for later commands). For commands that are newer
 * than Redis 7.4, everything is from their pages at redis.io and valkey.io. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "exec/commands/register.h"
#include "ops/admin/admin.h"
#include "base/util/assert.h"
#include "commands/core/acl_category.h"
#include "commands/registry/register.h"
#include "commands/core/command.h"
#include "commands/core/command_reply.h"
#include "commands/core/syntax.h"
#include "ops/observe/observe.h"
#include "server/server.h"

static const char golden_path[] = "tests/lib/commands_golden.tsv";

/* All commands of the server. */
static struct command_table *all_commands(void)
{
    struct command_table *table = command_table_new();
    command_table_add_all(table);
    exec_register_commands(table);
    server_free(server_new(table));
    admin_free(admin_new(table, NULL)); /* No command is executed. */
    observe_free(observe_new(table));
    return table;
}

/* Rows that deliberately differ from Redis, and commands that Redis does not have. */
static const struct difference {
    const char *name;
    const char *column; /* "row": neither the command nor its subcommands exist in Redis */
    const char *reason;
} differences[] = {
    {"client|explain", "row", "of Quoin alone"},
    {"once", "row", "of Quoin alone"},
    {"changes", "row", "of Quoin alone"},
    {"backup", "row", "of Quoin alone"},
    {"raft", "row", "of Quoin alone"},
    {"observe", "row", "of Quoin alone"},
    {"accesskey", "row", "of Quoin alone"},
    {"sqs", "row", "of Quoin alone"},
    {"dynamo", "row", "of Quoin alone"},
    {"s3", "row", "of Quoin alone"},
    {NULL, NULL, NULL},
};

enum { FIELD_COUNT = 7, FIELD_SIZE_MAX = 128, GOLDEN_ROWS_MAX = 512, ROW_TEXT_MAX = 1024 };

static const char *const columns[FIELD_COUNT] = {"name", "arity", "flags",     "first",
                                                 "last", "step",  "categories"};

/* Flags in alphabetical order, as in the golden file. */
static const struct {
    const char *name;
    uint32_t flag;
} flag_names[] = {
    {"admin", CMD_ADMIN},
    {"allow_busy", CMD_ALLOW_BUSY},
    {"asking", CMD_ASKING},
    {"blocking", CMD_BLOCKING},
    {"denyoom", CMD_DENYOOM},
    {"fast", CMD_FAST},
    {"loading", CMD_LOADING},
    {"may_replicate", CMD_MAY_REPLICATE},
    {"no_async_loading", CMD_NO_ASYNC_LOADING},
    {"no_auth", CMD_NO_AUTH},
    {"no_mandatory_keys", CMD_NO_MANDATORY_KEYS},
    {"no_multi", CMD_NO_MULTI},
    {"noscript", CMD_NOSCRIPT},
    {"protected", CMD_PROTECTED},
    {"pubsub", CMD_PUBSUB},
    {"readonly", CMD_READONLY},
    {"sentinel", CMD_SENTINEL},
    {"skip_monitor", CMD_SKIP_MONITOR},
    {"skip_slowlog", CMD_SKIP_SLOWLOG},
    {"stale", CMD_STALE},
    {"touches_arbitrary_keys", CMD_TOUCHES_ARBITRARY_KEYS},
    {"write", CMD_WRITE},
};

struct row {
    char fields[FIELD_COUNT][FIELD_SIZE_MAX];
};

struct golden {
    struct row *rows;
    size_t count;
};

static void split(const char *line, struct row *row)
{
    for (int i = 0; i < FIELD_COUNT; i++) {
        size_t size = strcspn(line, "\t\n");
        assert_true(size < FIELD_SIZE_MAX);
        memcpy(row->fields[i], line, size);
        row->fields[i][size] = '\0';
        assert_int_equal(line[size], i == FIELD_COUNT - 1 ? '\n' : '\t');
        line += size + 1;
    }
}

static int golden_load(void **state)
{
    struct golden *golden = test_calloc(1, sizeof(*golden));
    golden->rows = test_calloc(GOLDEN_ROWS_MAX, sizeof(golden->rows[0]));
    FILE *file = fopen(golden_path, "re");
    if (file == NULL) {
        print_error("cannot read %s: run from the top of the tree\n", golden_path);
        return -1;
    }
    char line[ROW_TEXT_MAX];
    while (fgets(line, sizeof(line), file) != NULL) {
        assert_true(golden->count < GOLDEN_ROWS_MAX);
        split(line, &golden->rows[golden->count++]);
    }
    (void)fclose(file);
    *state = golden;
    return 0;
}

static int golden_free(void **state)
{
    struct golden *golden = *state;
    test_free(golden->rows);
    test_free(golden);
    return 0;
}

static const struct row *golden_find(const struct golden *golden, const char *name)
{
    for (size_t i = 1; i < golden->count; i++) {
        if (strcmp(golden->rows[i].fields[0], name) == 0)
            return &golden->rows[i];
    }
    return NULL;
}

static const struct difference *find_difference(const char *name, const char *column)
{
    for (const struct difference *d = differences; d->name != NULL; d++) {
        size_t size = strlen(d->name);
        if (strncmp(d->name, name, size) == 0 && strcmp(d->column, column) == 0 &&
            (name[size] == '\0' || (name[size] == '|' && strcmp(column, "row") == 0)))
            return d;
    }
    return NULL;
}

static void add_word(char *out, const char *word)
{
    size_t size = strlen(out);
    int added = snprintf(out + size, FIELD_SIZE_MAX - size, size == 0 ? "%s" : ",%s", word);
    assert_true(added > 0 && size + (size_t)added < FIELD_SIZE_MAX);
}

static void write_flags(const struct command *command, char *out)
{
    out[0] = '\0';
    for (size_t i = 0; i < COUNT_OF(flag_names); i++) {
        if ((command->flags & flag_names[i].flag) != 0)
            add_word(out, flag_names[i].name);
    }
    if (out[0] == '\0')
        add_word(out, "-");
}

static int by_name(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void write_categories(const struct command *command, char *out)
{
    const char *names[ACL_CATEGORY_COUNT];
    size_t count = 0;
    uint32_t categories = acl_command_categories(command);
    for (int i = 0; i < ACL_CATEGORY_COUNT; i++) {
        if ((categories & (uint32_t)1 << i) != 0)
            names[count++] = acl_category_name(i);
    }
    qsort(names, count, sizeof(names[0]), by_name);
    out[0] = '\0';
    for (size_t i = 0; i < count; i++)
        add_word(out, names[i]);
}

/* Formats a row like the golden file. */
static struct row row_of(const struct command *container, const struct command *command)
{
    struct row row;
    struct command_key_range range = command_key_range(command);
    (void)command_full_name(row.fields[0], container, command);
    (void)snprintf(row.fields[1], FIELD_SIZE_MAX, "%d", command->arity);
    write_flags(command, row.fields[2]);
    (void)snprintf(row.fields[3], FIELD_SIZE_MAX, "%d", range.first);
    (void)snprintf(row.fields[4], FIELD_SIZE_MAX, "%d", range.last);
    (void)snprintf(row.fields[5], FIELD_SIZE_MAX, "%d", range.step);
    write_categories(command, row.fields[6]);
    return row;
}

/* Counts differences that are not listed, and listed differences that do not exist. */
static int check_row(const struct golden *golden, const struct command *container,
                     const struct command *command)
{
    struct row ours = row_of(container, command);
    const char *name = ours.fields[0];
    const struct row *theirs = golden_find(golden, name);
    int wrong = 0;
    if ((theirs == NULL) != (find_difference(name, "row") != NULL)) {
        print_error("%s: is %s golden row\n", name, theirs == NULL ? "without a" : "listed with a");
        wrong++;
    }
    for (int i = 1; theirs != NULL && i < FIELD_COUNT; i++) {
        bool differs =
            strcmp(theirs->fields[i], "?") != 0 && strcmp(theirs->fields[i], ours.fields[i]) != 0;
        if (differs == (find_difference(name, columns[i]) != NULL))
            continue;
        print_error("%s: %s is %s, Redis has %s\n", name, columns[i], ours.fields[i],
                    theirs->fields[i]);
        wrong++;
    }
    return wrong;
}

static void the_golden_file_has_the_columns_that_are_compared(void **state)
{
    const struct golden *golden = *state;
    assert_true(golden->count > 300);
    for (int i = 0; i < FIELD_COUNT; i++)
        assert_string_equal(golden->rows[0].fields[i], columns[i]);
}

static void every_row_is_as_in_redis_or_listed_with_a_reason(void **state)
{
    int wrong = 0;
    struct command_table *table = all_commands();
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command *row = command_table_at(table, i);
        wrong += check_row(*state, NULL, row);
        const struct command *sub = row->subcommands;
        for (; sub != NULL && sub->name != NULL; sub++)
            wrong += check_row(*state, row, sub);
    }
    command_table_free(table);
    assert_int_equal(wrong, 0);
}

static void check_complete(const struct command *command)
{
    assert_non_null(command->summary);
    assert_non_null(command->since);
    assert_non_null(command->complexity);
    assert_true(command->function != NULL || command->subcommands != NULL);
    assert_true(command->replaced_by == NULL || command->deprecated_since != NULL);
    /* Specs at a keyword only inform clients; the options after it find the keys. */
    for (int i = 0; i < COMMAND_KEY_SPECS_MAX; i++)
        assert_true(command->key_specs[i].begin != KEY_BEGIN_KEYWORD || command->key_options);
}

static bool keys_have_specs(const struct command *command, const struct argument *argument)
{
    for (size_t i = 0; i < argument->part_count; i++) {
        if (!keys_have_specs(command, &argument->parts[i]))
            return false;
    }
    return argument->type != ARG_KEY ||
           (argument->key_spec < COMMAND_KEY_SPECS_MAX &&
            command->key_specs[argument->key_spec].begin != KEY_BEGIN_NONE);
}

/* Returns the number of mistakes in the syntax of a row. */
static int check_syntax(const struct command *container, const struct command *command)
{
    char name[COMMAND_NAME_SIZE_MAX];
    struct syntax syntax;
    (void)command_full_name(name, container, command);
    if (command->syntax == NULL)
        return 0;
    if (!syntax_parse(&syntax, command->syntax))
        print_error("%s: column %zu of its syntax: %s\n%s\n%*s\n", name, syntax.error_column,
                    syntax.error, command->syntax, (int)syntax.error_column, "^");
    else if (!keys_have_specs(command, syntax.root))
        print_error("%s: a key of its syntax has no key spec\n%s\n", name, command->syntax);
    else
        return 0;
    return 1;
}

static void every_row_is_documented_and_its_syntax_fits_its_keys(void **state)
{
    (void)state;
    int wrong = 0;
    struct command_table *table = all_commands();
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command *row = command_table_at(table, i);
        check_complete(row);
        wrong += check_syntax(NULL, row);
        const struct command *sub = row->subcommands;
        for (; sub != NULL && sub->name != NULL; sub++) {
            check_complete(sub);
            wrong += check_syntax(row, sub);
        }
    }
    command_table_free(table);
    assert_int_equal(wrong, 0);
}

static void every_command_is_found_by_its_name(void **state)
{
    (void)state;
    struct command_table *table = all_commands();
    assert_true(command_table_count(table) > 200);
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command *row = command_table_at(table, i);
        assert_ptr_equal(command_table_find(table, bytes_of_string(row->name)), row);
    }
    command_table_free(table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_golden_file_has_the_columns_that_are_compared),
        cmocka_unit_test(every_row_is_as_in_redis_or_listed_with_a_reason),
        cmocka_unit_test(every_row_is_documented_and_its_syntax_fits_its_keys),
        cmocka_unit_test(every_command_is_found_by_its_name),
    };
    return cmocka_run_group_tests(tests, golden_load, golden_free);
}
