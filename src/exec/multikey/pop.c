/* BLPOP, LMPOP, BZPOPMIN and the like: one or two rounds find the first key that exists, and the
 * last one runs the command with only this key. Also the wait of all blocking commands. */
#include "exec/coordinator/attempts.h"
#include "exec/multikey/internal_commands.h"
#include "exec/multikey/rules.h"
#include "exec/multikey/scratch.h"

/* Returns the key that decides the reply, or NULL. A request that was blocked remains so until one
 * of its keys has the type that it awaits (call_should_examine_keys). */
static const struct scratch_key *choose_key(const struct scratch *scratch)
{
    const struct call *c = scratch->spread->c;
    uint8_t awaited_type = c->command->group == GROUP_LIST ? TYPE_LIST : TYPE_ZSET;
    const struct scratch_key *chosen = NULL;
    for (const struct scratch_key *key = scratch->first; key != NULL; key = key->next) {
        if (chosen == NULL && key->excerpt.type != TYPE_NONE)
            chosen = key;
        if (chosen != NULL && (!c->block.was_blocked || key->excerpt.type == awaited_type))
            return chosen;
    }
    return NULL;
}

static bool pop_from_key(const struct spread *spread, struct bytes key)
{
    struct call *c = spread->c;
    int first = spread->keys[0].position, end = first + spread->key_count;
    if (end == c->argc) /* numkeys has taken the last option for a key, which is an error. */
        return scratch_run_without_keys(spread);
    struct bytes *argv = spread_copy_arguments(spread, first, 1 + c->argc - end);
    if (c->command->key_specs[0].find == KEY_FIND_KEYNUM)
        argv[first - 1] = BYTES_LITERAL("1");
    argv[first] = key;
    memcpy(argv + first + 1, c->argv + end, (size_t)(c->argc - end) * sizeof(*argv));
    struct txn_call call =
        spread_make_call(spread, key, txn_reply_flags(c), argv, first + 1 + c->argc - end);
    if (!txn_execute(spread->txn, &call, 1))
        return false;
    txn_pass_reply(c, &call.result);
    return true;
}

/* Returns the number of keys for the first round. The leading keys of the first shard need no
 * message, and if one of them exists, no other shard is used. Workers with the same lists also
 * wait for each other there, instead of dying at each other's locks. A request that may already
 * have locks or reservations in other shards gains nothing. */
static int count_leading_keys(const struct spread *spread)
{
    const struct call *c = spread->c;
    if (c->in_transaction || c->block.was_blocked)
        return spread->key_count;
    uint32_t first = txn_shard_of_key(spread->txn, spread_key(spread, 0));
    int count = 1;
    while (count < spread->key_count &&
           txn_shard_of_key(spread->txn, spread_key(spread, count)) == first)
        count++;
    return count;
}

static bool fetch_heads(struct scratch *scratch, int from, int end)
{
    for (int i = from; i < end; i++)
        scratch_add_key(scratch, scratch_need_of(scratch->spread, i, EXCERPT_HEAD));
    return scratch_fetch(scratch);
}

bool spread_pop(struct spread *spread)
{
    struct scratch scratch;
    int leading = count_leading_keys(spread);
    scratch_init(&scratch, spread);
    txn_declare_lazily(spread->txn, NULL);
    bool continues = fetch_heads(&scratch, 0, leading);
    if (continues && leading < spread->key_count && choose_key(&scratch) == NULL)
        continues = fetch_heads(&scratch, leading, spread->key_count);
    if (continues) {
        const struct scratch_key *key = choose_key(&scratch);
        continues =
            key != NULL ? pop_from_key(spread, key->need.key) : scratch_run_without_keys(spread);
    }
    scratch_fini(&scratch);
    return continues;
}

bool spread_block(const struct spread *spread, const struct call_block *block)
{
    struct call *c = spread->c;
    struct spread awaited = *spread;
    /* A move does not wait for its destination, which is its last key. */
    awaited.key_count -= (spread->keys[spread->key_count - 1].flags & KEY_INSERT) != 0;
    uint8_t wait[AWAIT_SIZE] = {[AWAIT_TYPE] = block->awaited_type,
                                [AWAIT_GROUP] = block->awaits_group,
                                [AWAIT_CLAIMS] = block->awaits_claims,
                                [AWAIT_LEAVES_DATA] = block->leaves_data};
    struct bytes head[] = {BYTES_LITERAL(AWAIT_COMMAND), bytes_of(wait, sizeof(wait)),
                           block->awaited_group};
    struct split split = spread_split_keys(
        &awaited, (struct split_form){.head = head,
                                      .head_count = COUNT_OF(head),
                                      .width = 1,
                                      .flags = TXN_COMMAND_INTERNAL | TXN_COMMAND_MAY_BLOCK});
    if (!spread_execute_checked(spread, split.calls, split.count))
        return false;
    if (block->retry_ms > 0)
        call_retry_after(c, block->retry_ms);
    bool is_blocked = call_block(
        c, block->timeout_ms, block->has_new_state ? buf_bytes(block->state_out) : c->block.state);
    ASSERT(is_blocked); /* The scratch run had the same conditions. */
    return true;
}
