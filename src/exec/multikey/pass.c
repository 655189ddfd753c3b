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
static bool move_replied_elements(const struct spread *spread, struct list_move move,
                                  struct bytes reply)
{
    size_t count;
    if (!resp_read_head(&reply, RESP_ARRAY, &count))
        count = 1;
    struct bytes *push = txn_allocate(spread->txn, (count + 2) * sizeof(*push));
    push[0] = move.to_head ? BYTES_LITERAL("lpush") : BYTES_LITERAL("rpush");
    push[1] = spread_key(spread, TARGET);
    for (size_t i = 0; i < count; i++) {
        if (resp_read_bulk(&reply, &push[2 + (move.to_head ? count - 1 - i : i)]))
            continue;
        ASSERT(reply_is_truncated(&spread->c->reply));
        txn_fail(spread->txn,
                 BYTES_LITERAL("ERR the moved elements exceed client-output-buffer-limit"));
        return false;
    }
    struct bytes pop[] = {move.from_head ? BYTES_LITERAL("lpop") : BYTES_LITERAL("rpop"),
                          spread_key(spread, SOURCE), spread_format_number(spread, (int64_t)count)};
    struct txn_call calls[2];
    calls[move.has_array] =
        spread_make_call(spread, push[1], TXN_COMMAND_QUIET, push, (int)count + 2);
    calls[!move.has_array] =
        spread_make_call(spread, pop[1], TXN_COMMAND_QUIET, pop, COUNT_OF(pop));
    return spread_execute_checked(spread, calls, COUNT_OF(calls));
}

bool spread_move_elements(struct spread *spread)
{
    struct list_move move = read_list_move(spread->c);
    struct bytes count = spread_format_number(spread, move.count);
    struct scratch_need source =
        scratch_need_of(spread, SOURCE, move.from_head ? EXCERPT_LEFT : EXCERPT_RIGHT);
    source.arguments = &count;
    source.argument_count = 1;
    struct scratch scratch;
    scratch_init(&scratch, spread);
    scratch_add_key(&scratch, source);
    scratch_add_key(&scratch, scratch_need_of(spread, TARGET, EXCERPT_HEAD));
    bool continues = scratch_fetch(&scratch) && scratch_run(&scratch) && scratch_report(&scratch) &&
                     (!scratch.first->is_changed ||
                      move_replied_elements(spread, move, buf_bytes(&scratch.reply)));
    scratch_fini(&scratch);
    return continues;
}

/* ---- SMOVE ---- */

static bool move_member(const struct spread *spread)
{
    struct bytes member = spread->c->argv[3];
    struct bytes remove[] = {BYTES_LITERAL("srem"), spread_key(spread, SOURCE), member};
    struct bytes add[] = {BYTES_LITERAL("sadd"), spread_key(spread, TARGET), member};
    struct txn_call calls[] = {
        spread_make_call(spread, remove[1], TXN_COMMAND_QUIET, remove, COUNT_OF(remove)),
        spread_make_call(spread, add[1], TXN_COMMAND_QUIET, add, COUNT_OF(add)),
    };
    return spread_execute_checked(spread, calls, COUNT_OF(calls));
}

bool spread_move_member(struct spread *spread)
{
    struct scratch scratch;
    scratch_init(&scratch, spread);
    for (int i = SOURCE; i <= TARGET; i++) {
        struct scratch_need need = scratch_need_of(spread, i, EXCERPT_MEMBER);
        need.arguments = &spread->c->argv[3];
        need.argument_count = 1;
        scratch_add_key(&scratch, need);
    }
    bool continues = scratch_fetch(&scratch) && scratch_run(&scratch) && scratch_report(&scratch) &&
                     (!scratch.first->is_changed || move_member(spread));
    scratch_fini(&scratch);
    return continues;
}

/* ---- ZRANGESTORE, GEOSEARCHSTORE, and GEORADIUS and SORT with STORE ---- */

/* Stores the payload that the source has replied. An empty payload is an empty result. */
static bool store_payload(const struct spread *spread, struct bytes key, struct bytes payload)
{
    struct call *c = spread->c;
    struct bytes store[] = {BYTES_LITERAL(STORE_COMMAND), key, payload, spread_command_name(c)};
    struct txn_call call = spread_make_call(spread, key, TXN_COMMAND_INTERNAL | txn_reply_flags(c),
                                            store, COUNT_OF(store));
    if (!spread_execute_checked(spread, &call, 1))
        return false;
    txn_pass_reply(c, &call.result);
    return true;
}

/* The shard of the source runs the internal form of the command, which replies its result. */
bool spread_store_result(struct spread *spread)
{
    struct call *c = spread->c;
    int source = (spread->keys[0].flags & KEY_RO) != 0 ? 0 : 1, target = 1 - source;
    /* Of the options STORE and STOREDIST of GEORADIUS, the last one counts. */
    if (spread->key_count > 2 && spread->keys[2].position > spread->keys[target].position)
        target = 2;
    struct txn_call call = spread_make_call(spread, spread_key(spread, source),
                                            TXN_COMMAND_INTERNAL | txn_reply_flags(c),
                                            spread_copy_arguments(spread, c->argc, 0), c->argc);
    if (!txn_execute(spread->txn, &call, 1))
        return false;
    struct bytes rest = call.result.reply, payload;
    if (!resp_read_bulk(&rest, &payload)) { /* an error */
        txn_pass_reply(c, &call.result);
        return true;
    }
    if (payload.size <= EXCERPTS_SIZE_MAX)
        return store_payload(spread, spread_key(spread, target), payload);
    txn_fail(spread->txn, BYTES_LITERAL(EXCERPTS_TOO_LARGE));
    return false;
}
