/* XREAD and XREADGROUP. The first round fetches the streams without their entries. A scratch run
 * then finds the errors before anything changes, and describes the wait. The second round runs the
 * command for each stream, and the rows of these replies are joined. */
#include <inttypes.h>
#include <stdio.h>

#include "base/codec/fields.h"
#include "base/resp/resp_reader.h"
#include "base/util/number.h"
#include "exec/multikey/internal_commands.h"
#include "exec/multikey/rules.h"
#include "exec/multikey/scratch.h"
#include "exec/state/settings.h"

enum {
    STATE_ID_SIZE = 16, /* bytes of an id in the state of a blocked XREAD */
    ID_TEXT_SIZE = 2 * NUMBER_INTEGER_SIZE_MAX + 2,
};

static bool reads_group(const struct call *c)
{
    return (c->command->flags & CMD_WRITE) != 0;
}

static void add_streams(struct scratch *scratch)
{
    const struct call *c = scratch->multikey->c;
    const struct bytes *group = NULL;
    for (int at = c->command->options_at, option;
         (option = multikey_next_option(c->command, c->argv, c->argc, &at)) != 0;) {
        if (call_is_word(c, option, "group"))
            group = &c->argv[option + 1];
    }
    for (int i = 0; i < scratch->multikey->key_count; i++) {
        struct scratch_need need = scratch_need_of(scratch->multikey, i, EXCERPT_STREAM);
        need.arguments = group;
        need.argument_count = group != NULL;
        scratch_add_key(scratch, need);
    }
}

/* Returns whether the scratch run has the result already. A blocked XREAD ignores its keys until
 * one of them is a stream. */
static bool is_decided(const struct scratch *scratch)
{
    bool has_stream = false;
    for (const struct scratch_key *key = scratch->first; key != NULL; key = key->next)
        has_stream |= key->excerpt.type == TYPE_STREAM;
    return scratch->call.has_failed || !has_stream;
}

/* Returns the id after which a stream is read. A blocked request has stored what `$` meant. */
static struct bytes find_id(const struct multikey *multikey, int index)
{
    const struct call *c = multikey->c;
    if (reads_group(c) || c->block.state.size != (size_t)multikey->key_count * STATE_ID_SIZE)
        return c->argv[multikey->keys[index].position + multikey->key_count];
    struct fields id =
        fields_of(bytes_of(c->block.state.data + (size_t)index * STATE_ID_SIZE, STATE_ID_SIZE));
    uint64_t ms = read_u64(&id), seq = read_u64(&id);
    char *text = txn_allocate(multikey->txn, ID_TEXT_SIZE);
    return bytes_of(text, (size_t)snprintf(text, ID_TEXT_SIZE, "%" PRIu64 "-%" PRIu64, ms, seq));
}

static struct txn_call make_read(const struct multikey *multikey, int index)
{
    const struct call *c = multikey->c;
    int first = multikey->keys[0].position;
    struct bytes *argv = multikey_copy_arguments(multikey, first, 2);
    argv[first] = multikey_key(multikey, index);
    argv[first + 1] = find_id(multikey, index);
    uint8_t flags = txn_reply_flags(c) | (reads_group(c) ? TXN_COMMAND_INTERNAL : 0);
    return multikey_make_call(multikey, argv[first], flags, argv, first + 2);
}

/* Appends the row of a stream to the reply, and returns whether there is one. Otherwise the result
 * is nil, or the time after which an entry can be claimed, which may lower *retry_ms. */
static bool append_row(struct reply *reply, struct bytes result, int64_t *retry_ms)
{
    struct resp_item head;
    if (!resp_read(&result, &head))
        return false;
    if (head.type == RESP_INTEGER && head.number > 0 && head.number < *retry_ms)
        *retry_ms = head.number;
    reply_append(reply, result);
    return result.size > 0;
}

/* The command for each stream repeats the options. Returns false if the attempt has ended. */
static bool check_copies_of_options(const struct multikey *multikey)
{
    uint64_t max = exec_request_memory_max(txn_exec(multikey->txn));
    uint64_t cost = multikey_cost_of_arguments(multikey->c->argv, multikey->keys[0].position);
    if (max == 0 || cost * (uint64_t)(multikey->key_count - 1) <= max)
        return true;
    txn_fail(multikey->txn, BYTES_LITERAL(CALL_NO_MEMORY));
    return false;
}

static bool read_entries(const struct multikey *multikey, struct call_block block)
{
    struct reply *reply = &multikey->c->reply;
    size_t count = (size_t)multikey->key_count, rows = 0;
    if (!check_copies_of_options(multikey))
        return false;
    struct txn_call *calls = txn_allocate(multikey->txn, count * sizeof(*calls));
    for (int i = 0; i < multikey->key_count; i++)
        calls[i] = make_read(multikey, i);
    if (!txn_execute(multikey->txn, calls, count))
        return false;
    if (multikey_pass_error(multikey, calls, count))
        return true;
    struct buf table = {0};
    struct reply table_reply = {.out = &table, .protocol = reply->protocol, .bound = reply->bound};
    for (size_t i = 0; i < count; i++)
        rows += append_row(&table_reply, calls[i].result.reply, &block.retry_ms);
    if (rows > 0) {
        size_t head_at = reply_defer(reply);
        reply_append(reply, buf_bytes(&table));
        reply_defer_table(reply, head_at, rows);
    } else if (!block.is_blocked) {
        reply_null_array(reply);
    }
    buf_free(&table);
    return rows > 0 || !block.is_blocked || multikey_block(multikey, &block);
}

bool multikey_read_streams(struct multikey *multikey)
{
    struct scratch scratch;
    scratch_init(&scratch, multikey);
    add_streams(&scratch);
    bool continues = scratch_fetch(&scratch) && scratch_run(&scratch) &&
                     (is_decided(&scratch) ? scratch_report(&scratch)
                                           : read_entries(multikey, scratch.call.block));
    scratch_fini(&scratch);
    return continues;
}
