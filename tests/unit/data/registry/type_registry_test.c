/* Checks each entry of data/value/registry.h in all layers that use it. A new type is tested here
 * without a change of this file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "commands/core/acl_category.h"
#include "commands/registry/register.h"
#include "data/rdb/codec.h"
#include "rdb_samples.h"
#include "data/registry/types.h"

#define CODEC_ROW(constant, number, type, codec)        &(codec),
#define GROUP_ROW(group, name, category, category_name) {group, category, category_name},
#define COMMANDS_ROW(rows)                              rows,

static const struct rdb_codec *const CODECS[] = {DATA_TYPES(CODEC_ROW, DATA_SKIP, DATA_SKIP)};
static const struct command *const FAMILIES[] = {DATA_TYPES(DATA_SKIP, DATA_SKIP, COMMANDS_ROW)};

static const struct {
    enum command_group group;
    uint32_t category;
    const char *category_name;
} GROUPS[] = {DATA_TYPES(DATA_SKIP, GROUP_ROW, DATA_SKIP)};

static void each_type_has_all_required_functions_and_its_own_name(void **state)
{
    (void)state;
    struct type_env env = type_env_default(1);
    for (uint8_t number = TYPE_STRING + 1; number < TYPE_COUNT; number++) {
        const struct type *type = type_of(number);
        assert_int_equal(type_by_name(bytes_of_string(type->name)), number);
        assert_true(type->memory && type->copy && type->encoding && type->digest && type->check);
        assert_true(type->inline_size && type->decode_inline);
        bool is_always_paged = type->paged != NULL && type->begin_load == NULL;
        bool has_rows = type->create_head != NULL;
        assert_true(has_rows || !(type->emit || type->begin_load || type->paged));
        assert_true(is_always_paged || type->encode_inline);
        assert_true(is_always_paged || !has_rows ||
                    (type->emit && type->begin_load && type->load_row && type->finish_load));
        assert_int_equal(type->encode_head == NULL, type->decode_head == NULL);
        assert_int_equal(type->due_ms == NULL, type->expire == NULL);
        struct value *empty = type->create(&env);
        assert_true(empty->type == number && empty->count == 0 && empty->form != VALUE_FORM_HEAD);
        value_free(empty);
        if (!has_rows)
            continue;
        struct value *head = type->create_head(7);
        assert_true(head->type == number && head->count == 7 && head->form == VALUE_FORM_HEAD);
        value_free(head);
    }
}

static void no_two_codecs_accept_the_same_input(void **state)
{
    (void)state;
    for (int format = 0; format <= UINT8_MAX; format++) {
        int count = format == RDB_STRING;
        for (size_t i = 0; i < COUNT_OF(CODECS); i++)
            count += CODECS[i]->accepts((uint8_t)format, bytes_of(NULL, 0));
        assert_in_range(count, 0, 1);
    }
}

/* In an RDB file, the next key follows the value. */
static void a_value_is_read_to_its_end_and_no_further(void **state)
{
    (void)state;
    struct type_env env = type_env_default(1);
    for (size_t i = 0; i < COUNT_OF(RDB_SAMPLES); i++) {
        const struct rdb_sample *sample = &RDB_SAMPLES[i];
        struct buf input = {0};
        struct rdb_reader reader = {0};
        buf_append(&input, bytes_of(sample->body, sample->size));
        buf_append_string(&input, "next");
        struct bytes rest = buf_bytes(&input);
        struct edit edit = edit_begin_detached(
            rdb_reader_begin(&reader, sample->type, RDB_VERSION_VALKEY, rest), &env);
        for (enum rdb_step step; (step = rdb_reader_step(&reader, &rest, &edit)) != RDB_STEP_DONE;)
            assert_int_not_equal(step, RDB_STEP_FAILED);
        assert_true(bytes_equal(rest, BYTES_LITERAL("next")));
        value_free(edit.value);
        rdb_reader_free(&reader);
        buf_free(&input);
    }
}

static void each_group_has_commands_and_an_acl_category(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(GROUPS); i++) {
        const struct command row = {.group = GROUPS[i].group};
        assert_int_equal(acl_command_categories(&row), GROUPS[i].category | ACL_SLOW);
        assert_int_equal(acl_category_find(bytes_of_string(GROUPS[i].category_name)),
                         GROUPS[i].category);
        bool has_commands = false;
        for (size_t family = 0; family < COUNT_OF(FAMILIES); family++)
            has_commands |= FAMILIES[family][0].group == GROUPS[i].group;
        assert_true(has_commands);
    }
}

static void the_table_contains_the_commands_of_each_type(void **state)
{
    (void)state;
    struct command_table *table = command_table_new();
    command_table_add_all(table);
    for (size_t i = 0; i < COUNT_OF(FAMILIES); i++) {
        for (const struct command *row = FAMILIES[i]; row->name != NULL; row++)
            assert_ptr_equal(command_table_find(table, bytes_of_string(row->name)), row);
    }
    command_table_free(table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_type_has_all_required_functions_and_its_own_name),
        cmocka_unit_test(no_two_codecs_accept_the_same_input),
        cmocka_unit_test(a_value_is_read_to_its_end_and_no_further),
        cmocka_unit_test(each_group_has_commands_and_an_acl_category),
        cmocka_unit_test(the_table_contains_the_commands_of_each_type),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
