/* The table that gives each command with several keys its rule. */
#include "exec/multikey/spread.h"

#include "exec/multikey/rules.h"
#include "exec/multikey/scratch.h"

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
