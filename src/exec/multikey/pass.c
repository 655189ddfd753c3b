/* The rule "pass": the source stays in its shard, and only what the command takes from it is sent
 * to the shard of the destination. So the costs do not depend on the sizes of the two values. */
#include "base/resp/resp_reader.h"
#include "base/util/number.h"
#include "exec/multikey/internal_commands.h"
#include "exec/multikey/rules.h"
#include "exec/multikey/scratch.h"

enum { SOURCE = 0, TARGET = 1 }; /* the keys of the moves */

/* ---- LMOVE, LMOVEM, RPOPLPUSH and their blocking forms ---- */

/* The command function checks the arguments later. If they are invalid, nothing is moved. */
struct list_move {
    bool from_head, to_head;
    int64_t count;
    bool has_array; /* LMOVEM: the reply is an array, and the source changes before the target */
};

static struct list_move read_list_move(const struct call *c)
{
    struct list_move move = {.to_head = true, .count = 1, .has_array = c->command->arity < 0};
    if (c->argc < 5) /* RPOPLPUSH */
        return move;
    move.from_head = call_is_word(c, 3, "left");
    move.to_head = call_is_word(c, 4, "left");
    if (c->argc >= 8 && (!number_parse_i64(c->argv[c->argc - 2], &move.count) || move.count < 1))
        move.count = 1;
    return move;
}

/* Makes the changes of the scratch run. Its reply has the elements in their new order. */
static bool move_replied_elements(const struct multikey *multikey, struct list_move move,
                                  struct bytes reply)
{
    size_t count;
    if (!txn_keep_copies(multikey->txn, reply.size, reply.size))
        return false;
    if (!resp_read_head(&reply, RESP_ARRAY, &count))
        count = 1;
    struct bytes *push = txn_allocate(multikey->txn, (count + 2) * sizeof(*push));
    push[0] = move.to_head ? BYTES_LITERAL("lpush") : BYTES_LITERAL("rpush");
    push[1] = multikey_key(multikey, TARGET);
    for (size_t i = 0; i < count; i++) {
        if (resp_read_bulk(&reply, &push[2 + (move.to_head ? count - 1 - i : i)]))
            continue;
        ASSERT(reply_is_truncated(&multikey->c->reply));
        txn_fail(multikey->txn,
                 BYTES_LITERAL("ERR the moved elements exceed client-output-buffer-limit"));
        return false;
    }
    struct bytes pop[] = {move.from_head ? BYTES_LITERAL("lpop") : BYTES_LITERAL("rpop"),
                          multikey_key(multikey, SOURCE),
                          multikey_format_number(multikey, (int64_t)count)};
    struct txn_call calls[2];
    calls[move.has_array] =
        multikey_make_call(multikey, push[1], TXN_COMMAND_QUIET, push, (int)count + 2);
    calls[!move.has_array] =
        multikey_make_call(multikey, pop[1], TXN_COMMAND_QUIET, pop, COUNT_OF(pop));
    return multikey_execute_checked(multikey, calls, COUNT_OF(calls));
}

bool multikey_move_elements(struct multikey *multikey)
{
    struct list_move move = read_list_move(multikey->c);
    struct bytes count = multikey_format_number(multikey, move.count);
    struct scratch_need source =
        scratch_need_of(multikey, SOURCE, move.from_head ? EXCERPT_LEFT : EXCERPT_RIGHT);
    source.arguments = &count;
    source.argument_count = 1;
    struct scratch scratch;
    scratch_init(&scratch, multikey);
    scratch_add_key(&scratch, source);
    scratch_add_key(&scratch, scratch_need_of(multikey, TARGET, EXCERPT_HEAD));
    bool continues = scratch_fetch(&scratch) && scratch_run(&scratch) && scratch_report(&scratch) &&
                     (!scratch.first->is_changed ||
                      move_replied_elements(multikey, move, buf_bytes(&scratch.reply)));
    scratch_fini(&scratch);
    return continues;
}

/* ---- SMOVE ---- */

static bool move_member(const struct multikey *multikey)
{
    struct bytes member = multikey->c->argv[3];
    struct bytes remove[] = {BYTES_LITERAL("srem"), multikey_key(multikey, SOURCE), member};
    struct bytes add[] = {BYTES_LITERAL("sadd"), multikey_key(multikey, TARGET), member};
    struct txn_call calls[] = {
        multikey_make_call(multikey, remove[1], TXN_COMMAND_QUIET, remove, COUNT_OF(remove)),
        multikey_make_call(multikey, add[1], TXN_COMMAND_QUIET, add, COUNT_OF(add)),
    };
    return multikey_execute_checked(multikey, calls, COUNT_OF(calls));
}

bool multikey_move_member(struct multikey *multikey)
{
    struct scratch scratch;
    scratch_init(&scratch, multikey);
    for (int i = SOURCE; i <= TARGET; i++) {
        struct scratch_need need = scratch_need_of(multikey, i, EXCERPT_MEMBER);
        need.arguments = &multikey->c->argv[3];
        need.argument_count = 1;
        scratch_add_key(&scratch, need);
    }
    bool continues = scratch_fetch(&scratch) && scratch_run(&scratch) && scratch_report(&scratch) &&
                     (!scratch.first->is_changed || move_member(multikey));
    scratch_fini(&scratch);
    return continues;
}

/* ---- ZRANGESTORE, GEOSEARCHSTORE, and GEORADIUS and SORT with STORE ---- */

/* Stores the payload that the source has replied. An empty payload is an empty result. */
static bool store_payload(const struct multikey *multikey, struct bytes key, struct bytes payload)
{
    struct call *c = multikey->c;
    struct bytes store[] = {BYTES_LITERAL(STORE_COMMAND), key, payload, multikey_command_name(c)};
    struct txn_call call = multikey_make_call(
        multikey, key, TXN_COMMAND_INTERNAL | txn_reply_flags(c), store, COUNT_OF(store));
    if (!multikey_execute_checked(multikey, &call, 1))
        return false;
    txn_pass_reply(c, &call.result);
    return true;
}

/* The shard of the source runs the internal form of the command, which replies its result. */
bool multikey_store_result(struct multikey *multikey)
{
    struct call *c = multikey->c;
    int source = (multikey->keys[0].flags & KEY_RO) != 0 ? 0 : 1, target = 1 - source;
    /* Of the options STORE and STOREDIST of GEORADIUS, the last one counts. */
    if (multikey->key_count > 2 && multikey->keys[2].position > multikey->keys[target].position)
        target = 2;
    struct txn_call call = multikey_make_call(
        multikey, multikey_key(multikey, source), TXN_COMMAND_INTERNAL | txn_reply_flags(c),
        multikey_copy_arguments(multikey, c->argc, 0), c->argc);
    if (!txn_execute(multikey->txn, &call, 1))
        return false;
    struct bytes rest = call.result.reply, payload;
    if (!resp_read_bulk(&rest, &payload)) { /* an error */
        txn_pass_reply(c, &call.result);
        return true;
    }
    if (payload.size <= EXCERPTS_SIZE_MAX)
        return txn_keep_copies(multikey->txn, payload.size, payload.size) &&
               store_payload(multikey, multikey_key(multikey, target), payload);
    txn_fail(multikey->txn, BYTES_LITERAL(EXCERPTS_TOO_LARGE));
    return false;
}
