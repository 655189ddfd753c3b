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
    const struct call *c = scratch->multikey->c;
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

static bool pop_from_key(const struct multikey *multikey, struct bytes key)
{
    struct call *c = multikey->c;
    int first = multikey->keys[0].position, end = first + multikey->key_count;
    if (end == c->argc) /* numkeys has taken the last option for a key, which is an error. */
        return scratch_run_without_keys(multikey);
    struct bytes *argv = multikey_copy_arguments(multikey, first, 1 + c->argc - end);
    if (c->command->key_specs[0].find == KEY_FIND_KEYNUM)
        argv[first - 1] = BYTES_LITERAL("1");
    argv[first] = key;
    memcpy(argv + first + 1, c->argv + end, (size_t)(c->argc - end) * sizeof(*argv));
    struct txn_call call =
        multikey_make_call(multikey, key, txn_reply_flags(c), argv, first + 1 + c->argc - end);
    if (!txn_execute(multikey->txn, &call, 1))
        return false;
    txn_pass_reply(c, &call.result);
    return true;
}

/* Returns the number of keys for the first round. The leading keys of the first shard need no
 * message, and if one of them exists, no other shard is used. Workers with the same lists also
 * wait for each other there, instead of dying at each other's locks. A request that may already
 * have locks or reservations in other shards gains nothing. */
static int count_leading_keys(const struct multikey *multikey)
{
    const struct call *c = multikey->c;
    if (c->in_transaction || c->block.was_blocked)
        return multikey->key_count;
    uint32_t first = txn_shard_of_key(multikey->txn, multikey_key(multikey, 0));
    int count = 1;
    while (count < multikey->key_count &&
           txn_shard_of_key(multikey->txn, multikey_key(multikey, count)) == first)
        count++;
    return count;
}

static bool fetch_heads(struct scratch *scratch, int from, int end)
{
    for (int i = from; i < end; i++)
        scratch_add_key(scratch, scratch_need_of(scratch->multikey, i, EXCERPT_HEAD));
    return scratch_fetch(scratch);
}

bool multikey_pop(struct multikey *multikey)
{
    struct scratch scratch;
    int leading = count_leading_keys(multikey);
    scratch_init(&scratch, multikey);
    txn_declare_lazily(multikey->txn, NULL);
    bool continues = fetch_heads(&scratch, 0, leading);
    if (continues && leading < multikey->key_count && choose_key(&scratch) == NULL)
        continues = fetch_heads(&scratch, leading, multikey->key_count);
    if (continues) {
        const struct scratch_key *key = choose_key(&scratch);
        continues = key != NULL ? pop_from_key(multikey, key->need.key)
                                : scratch_run_without_keys(multikey);
    }
    scratch_fini(&scratch);
    return continues;
}

bool multikey_block(const struct multikey *multikey, const struct call_block *block)
{
    struct call *c = multikey->c;
    struct multikey awaited = *multikey;
    /* A move does not wait for its destination, which is its last key. */
    awaited.key_count -= (multikey->keys[multikey->key_count - 1].flags & KEY_INSERT) != 0;
    uint8_t wait[AWAIT_SIZE] = {[AWAIT_TYPE] = block->awaited_type,
                                [AWAIT_GROUP] = block->awaits_group,
                                [AWAIT_CLAIMS] = block->awaits_claims,
                                [AWAIT_LEAVES_DATA] = block->leaves_data};
    struct bytes head[] = {BYTES_LITERAL(AWAIT_COMMAND), bytes_of(wait, sizeof(wait)),
                           block->awaited_group};
    struct split split = multikey_split_keys(
        &awaited, (struct split_form){.head = head,
                                      .head_count = COUNT_OF(head),
                                      .width = 1,
                                      .flags = TXN_COMMAND_INTERNAL | TXN_COMMAND_MAY_BLOCK});
    if (!multikey_execute_checked(multikey, split.calls, split.count))
        return false;
    if (block->retry_ms > 0)
        call_retry_after(c, block->retry_ms);
    bool is_blocked = call_block(
        c, block->timeout_ms, block->has_new_state ? buf_bytes(block->state_out) : c->block.state);
    ASSERT(is_blocked); /* The scratch run had the same conditions. */
    return true;
}
