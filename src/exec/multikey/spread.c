#include "exec/multikey/spread.h"

#include "exec/multikey/rules.h"
#include "exec/multikey/scratch.h"

static spread_rule_fn *const RULES[] = {
    [MULTIKEY_MGET] = spread_mget,
    [MULTIKEY_MSET] = spread_mset,
    [MULTIKEY_SUM] = spread_sum,
    [MULTIKEY_POP] = spread_pop,
    [MULTIKEY_STREAMS] = spread_read_streams,
    [MULTIKEY_MOVE_ELEMENTS] = spread_move_elements,
    [MULTIKEY_MOVE_MEMBER] = spread_move_member,
    [MULTIKEY_STORE_RESULT] = spread_store_result,
    [MULTIKEY_COPY_SOURCES] = spread_copy_sources,
    [MULTIKEY_COPY] = spread_copy_command,
    [MULTIKEY_SORT] = spread_sort,
    [MULTIKEY_MIGRATE] = spread_migrate,
};

bool spread_run(struct txn *txn, struct call *c)
{
    spread_rule_fn *rule = RULES[c->command->multikey];
    struct command_key_list list;
    command_key_list_init(&list, c->command, c->argv, c->argc);
    ASSERT(rule != NULL && list.count > 0);
    struct spread spread = {txn, c, list.keys, list.count};
    /* After its timeout, a command replies nil whatever its keys contain. */
    bool continues = c->block.is_timed_out ? scratch_run_without_keys(&spread) : rule(&spread);
    command_key_list_fini(&list);
    return continues;
}
