/* The table of the rules for commands over several shards, and the commands that participants
 * execute for them. tests/protocol/multikey_test.py compares their results with those of one
 * shard. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "commands/registry/register.h"
#include "exec/commands/register.h"
#include "exec/multikey/excerpt.h"
#include "exec/multikey/multikey.h"
#include "server/server.h"

static bool may_have_several_keys(const struct command *command)
{
    const struct key_spec *first = &command->key_specs[0];
    if (first->begin == KEY_BEGIN_NONE || (first->flags & KEY_NOT_KEY) != 0)
        return false;
    return command->key_specs[1].begin != KEY_BEGIN_NONE || command->key_options != NULL ||
           first->find != KEY_FIND_RANGE || first->last != 0;
}

/* The coordinator executes scripts, ONCE and WATCH itself. */
static bool needs_rule(const struct command *command)
{
    return may_have_several_keys(command) && (command->runs & (RUN_SCRIPT | RUN_WRAPS)) == 0 &&
           !command_has_trait(command, TRAIT_WATCHES);
}

static int check_rule(const struct command *command)
{
    if (needs_rule(command) && command->multikey == MULTIKEY_NONE)
        fail_msg("%s may have several keys, but its row has no .multikey", command->name);
    return needs_rule(command);
}

static void multikey_each_command_with_several_keys_has_a_rule(void **state)
{
    (void)state;
    struct command_table *table = command_table_new();
    command_table_add_all(table);
    exec_register_commands(table);
    server_free(server_new(table));
    int count = 0;
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command *command = command_table_at(table, i);
        count += check_rule(command);
        for (const struct command *sub = command->subcommands; sub != NULL && sub->name != NULL;
             sub++)
            count += check_rule(sub);
    }
    assert_true(count >= 55);
    command_table_free(table);
}

static bool has_undeclared_keys(const struct command_table *table, const char *line)
{
    struct bytes argv[16];
    int argc = 0;
    for (const char *at = line; *at != 0; at += strspn(at, " ")) {
        argv[argc] = bytes_of(at, strcspn(at, " "));
        at += argv[argc++].size;
    }
    return multikey_has_undeclared_keys(command_table_find(table, argv[0]), argv, argc);
}

static void multikey_only_patterns_of_by_and_get_name_undeclared_keys(void **state)
{
    (void)state;
    struct command_table *table = command_table_new();
    command_table_add_all(table);
    assert_true(has_undeclared_keys(table, "SORT a BY w*"));
    assert_true(has_undeclared_keys(table, "SORT_RO a LIMIT 0 1 GET # get h*->f"));
    assert_false(has_undeclared_keys(table, "SORT a* BY nosort GET # STORE b*"));
    assert_false(has_undeclared_keys(table, "SORT a STORE by w*"));
    assert_false(has_undeclared_keys(table, "SORT a BY"));
    assert_false(has_undeclared_keys(table, "MGET a BY w*"));
    command_table_free(table);
}

static void multikey_an_invalid_excerpt_is_refused(void **state)
{
    (void)state;
    struct bytes valid = BYTES_LITERAL("$16\r\nab\3\0\0\0\1\7\0\0\0\0\0\0\0\1\r\n");
    struct excerpt excerpt;
    assert_true(excerpt_decode(valid, &excerpt));
    assert_true(bytes_equal(excerpt.payload, BYTES_LITERAL("ab")));
    assert_true(excerpt.count == 3 && excerpt.is_whole);
    assert_int_equal(excerpt.expire_ms, 7);
    assert_int_equal(excerpt.type, 1);
    for (size_t size = 0; size < valid.size; size++)
        assert_false(excerpt_decode(bytes_of(valid.data, size), &excerpt));
    assert_false(excerpt_decode(BYTES_LITERAL("$2\r\nab\r\n"), &excerpt));
    assert_false(
        excerpt_decode(BYTES_LITERAL("$14\r\n\0\0\0\0\0\0\0\0\0\0\0\0\xff\1\r\n"), &excerpt));
    assert_false(excerpt_decode(BYTES_LITERAL("$18446744073709551615\r\nab\r\n"), &excerpt));
    assert_true(excerpt_decode(BYTES_LITERAL("$-1\r\n"), &excerpt));
    assert_int_equal(excerpt.type, TYPE_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(multikey_each_command_with_several_keys_has_a_rule),
        cmocka_unit_test(multikey_only_patterns_of_by_and_get_name_undeclared_keys),
        cmocka_unit_test(multikey_an_invalid_excerpt_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
