/* The table that gives each command with several keys its rule, and what the rules share. */
#include "exec/spread/spread.h"

#include "base/number.h"
#include "codec/resp_size.h"
#include "exec/spread/rules.h"
#include "exec/spread/scratch.h"

/* The most frequent commands are the first ones, because the search is linear. */
static const struct {
    const char *name;
    spread_rule_fn *run;
} RULES[] = {
    {"mget", spread_mget},
    {"mset", spread_mset},
    {"del", spread_sum},
    {"unlink", spread_sum},
    {"exists", spread_sum},
    {"touch", spread_sum},

    {"brpop", spread_pop},
    {"blpop", spread_pop},
    {"lmpop", spread_pop},
    {"blmpop", spread_pop},
    {"bzpopmin", spread_pop},
    {"bzpopmax", spread_pop},
    {"zmpop", spread_pop},
    {"bzmpop", spread_pop},
    {"xread", spread_read_streams},
    {"xreadgroup", spread_read_streams},

    {"lmove", spread_move_elements},
    {"blmove", spread_move_elements},
    {"rpoplpush", spread_move_elements},
    {"brpoplpush", spread_move_elements},
    {"lmovem", spread_move_elements},
    {"blmovem", spread_move_elements},
    {"smove", spread_move_member},
    {"zrangestore", spread_store_result},
    {"geosearchstore", spread_store_result},
    {"georadius", spread_store_result},
    {"georadiusbymember", spread_store_result},

    {"msetnx", spread_copy_sources},
    {"msetex", spread_copy_sources},
    {"rename", spread_copy_sources},
    {"renamenx", spread_copy_sources},
    {"copy", spread_copy_command},
    {"sinter", spread_copy_sources},
    {"sintercard", spread_copy_sources},
    {"sinterstore", spread_copy_sources},
    {"sunion", spread_copy_sources},
    {"sunioncard", spread_copy_sources},
    {"sunionstore", spread_copy_sources},
    {"sdiff", spread_copy_sources},
    {"sdiffcard", spread_copy_sources},
    {"sdiffstore", spread_copy_sources},
    {"zinter", spread_copy_sources},
    {"zintercard", spread_copy_sources},
    {"zinterstore", spread_copy_sources},
    {"zunion", spread_copy_sources},
    {"zunionstore", spread_copy_sources},
    {"zdiff", spread_copy_sources},
    {"zdiffstore", spread_copy_sources},
    {"bitop", spread_copy_sources},
    {"pfcount", spread_copy_sources},
    {"pfmerge", spread_copy_sources},
    {"lcs", spread_copy_sources},
    {"sort", spread_sort},
    {"sort_ro", spread_sort},
    {"migrate", spread_migrate},
};

static spread_rule_fn *find_rule(const struct command *command)
{
    for (size_t i = 0; i < COUNT_OF(RULES); i++) {
        if (RULES[i].name[0] == command->name[0] && strcmp(RULES[i].name, command->name) == 0)
            return RULES[i].run;
    }
    return NULL;
}

bool spread_has_rule(const struct command *command)
{
    return find_rule(command) != NULL;
}

bool spread_run(struct txn *txn, struct call *c)
{
    spread_rule_fn *rule = find_rule(c->command);
    struct command_key_list list;
    command_key_list_init(&list, c->command, c->argv, c->argc);
    ASSERT(rule != NULL && list.count > 0);
    struct spread spread = {txn, c, list.keys, list.count};
    /* After its timeout, a command replies nil whatever its keys contain. */
    bool continues = c->block.is_timed_out ? scratch_run_without_keys(&spread) : rule(&spread);
    command_key_list_fini(&list);
    return continues;
}

bool spread_has_undeclared_keys(const struct command *command, const struct bytes *argv, int argc)
{
    if (!command_has_trait(command, TRAIT_KEY_PATTERNS))
        return false;
    for (int at = command->options_at, option;
         (option = spread_next_option(command, argv, argc, &at)) != 0;) {
        struct bytes value = argv[option + 1];
        if ((bytes_is_word(argv[option], "by") || bytes_is_word(argv[option], "get")) &&
            value.size > 0 && memchr(value.data, '*', value.size) != NULL)
            return true;
    }
    return false;
}

/* ---- what the rules share ---- */

struct bytes spread_command_name(const struct call *c)
{
    const char *name = c->command->name;
    return bytes_is_word(c->argv[0], name) ? c->argv[0] : bytes_of(name, strlen(name));
}

struct bytes *spread_copy_arguments(const struct spread *spread, int count, int more)
{
    struct bytes *argv = txn_allocate(spread->txn, (size_t)(count + more) * sizeof(*argv));
    memcpy(argv, spread->c->argv, (size_t)count * sizeof(*argv));
    argv[0] = spread_command_name(spread->c);
    return argv;
}

struct txn_call spread_make_call(const struct spread *spread, struct bytes key, uint8_t flags,
                                 const struct bytes *argv, int argc)
{
    struct bytes *copy = txn_allocate(spread->txn, (size_t)argc * sizeof(*copy));
    memcpy(copy, argv, (size_t)argc * sizeof(*copy));
    return (struct txn_call){.shard = txn_shard_of_key(spread->txn, key),
                             .database = (uint8_t)spread->c->database,
                             .flags = flags,
                             .argv = copy,
                             .argc = argc};
}

struct bytes spread_format_number(const struct spread *spread, int64_t number)
{
    char *text = txn_allocate(spread->txn, NUMBER_INTEGER_SIZE_MAX);
    return bytes_of(text, number_format_i64(text, number));
}

bool spread_execute_checked(const struct spread *spread, struct txn_call *calls, size_t count)
{
    if (count > 0 && !txn_execute(spread->txn, calls, count))
        return false;
    for (size_t i = 0; i < count; i++) {
        struct bytes rest = calls[i].result.reply, line;
        if ((calls[i].result.flags & TXN_RESULT_FAILED) == 0)
            continue;
        if (!resp_take_line(&rest, &line))
            return spread_fail_bad_reply(spread);
        txn_fail(spread->txn, bytes_of(line.data + 1, line.size - 1));
        return false;
    }
    return true;
}

bool spread_fail_bad_reply(const struct spread *spread)
{
    txn_fail(spread->txn,
             BYTES_LITERAL("ERR the leader of another shard has sent an invalid result"));
    return false;
}

bool spread_take_bulk(struct bytes *rest, struct bytes *content)
{
    struct bytes after = *rest, line;
    uint64_t size;
    if (!resp_take_line(&after, &line) || line.data[0] != '$' ||
        !number_parse_u64(bytes_of(line.data + 1, line.size - 1), &size) || after.size < 2 ||
        size > after.size - 2)
        return false;
    *content = bytes_of(after.data, size);
    *rest = bytes_of(after.data + size + 2, after.size - size - 2);
    return true;
}

int spread_next_option(const struct command *command, const struct bytes *argv, int argc, int *at)
{
    for (; *at < argc; ++*at) {
        const struct key_option *option = command->key_options;
        while (option->word != NULL && !bytes_is_word(argv[*at], option->word))
            option++;
        if (option->word == NULL)
            continue;
        int position = *at;
        *at = option->value_count == 0 ? argc : position + 1 + option->value_count;
        return option->value_count > 0 && *at <= argc ? position : 0;
    }
    return 0;
}
