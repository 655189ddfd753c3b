#include "exec/multikey/relocation.h"

#include "base/codec/fields.h"
#include "base/codec/row_key.h"
#include "base/resp/resp_reader.h"
#include "commands/core/call_run.h"
#include "data/keyspace/cache_held.h"
#include "exec/participant/staging.h"
#include "exec/participant/step.h"
#include "exec/task/walk.h"

enum {
    SLICE_ROWS = 8192,
    /* walk_read_values ends a slice after 1 MiB, so a slice of this size has a large element. */
    LARGE_SLICE_SIZE = 2 << 20,
    /* Measured on a single node: elements of 8 and 28 MiB took 72 and 200 MiB until logged. */
    SLICE_COPIES = 8,
};

/* ---- the commands of the participants ---- */

static void refuse_invalid_step(struct call *c)
{
    call_error_and_fail_task(c, "ERR the leader of another shard has sent an invalid step");
}

/* Only a faulty coordinator sends these commands to a whole participant (L11). */
static bool check_participant(struct call *c)
{
    if (!cache_diverts_changes(c->shard.cache))
        refuse_invalid_step(c);
    return !c->has_failed;
}

static void reply_rows(struct call *c, struct bytes first, struct bytes rows)
{
    struct buf text = {0};
    put_sized(&text, first);
    buf_append(&text, rows);
    reply_bulk(&c->reply, buf_bytes(&text));
    buf_free(&text);
}

void relocation_take_value(struct call *c)
{
    struct buf head = {0}, rows = {0};
    if (!check_participant(c))
        return;
    if (call_take_value(c, c->argv[1], &head, &rows))
        reply_rows(c, buf_bytes(&head), buf_bytes(&rows));
    else if (!c->is_aborted)
        refuse_invalid_step(c);
    buf_free(&head);
    buf_free(&rows);
}

/* The rows stay although the key is deleted, because its G row is held. */
void relocation_read_rows(struct call *c)
{
    struct task *task = task_of(c);
    struct row_key key;
    struct buf end = {0};
    struct walk_rows slice;
    if (!row_key_decode(c->argv[2], &key) || key.kind != ROW_KIND_ELEMENT) {
        refuse_invalid_step(c);
        return;
    }
    row_key_append_element_prefix(&end, key.object);
    row_key_advance_past_prefix(&end);
    uint64_t element_size_max = LARGE_SLICE_SIZE + call_memory_left(c) / SLICE_COPIES;
    if (walk_read_values(task, c->argv[2], buf_bytes(&end), SLICE_ROWS, element_size_max, &slice)) {
        step_note_progress(task->request);
        if (slice.is_next_too_large)
            call_exceed_budget(c);
        else if (slice.rows.size < LARGE_SLICE_SIZE ||
                 call_check_memory(c, SLICE_COPIES * slice.rows.size))
            reply_rows(c, slice.is_complete ? bytes_of(NULL, 0) : buf_bytes(&slice.next),
                       buf_bytes(&slice.rows));
        walk_rows_free(&slice);
    } else {
        call_abort(c); /* call_run replies with IOERR. */
    }
    buf_free(&end);
}

void relocation_stage_rows(struct call *c)
{
    struct request *request = task_of(c)->request;
    if (!check_participant(c))
        return;
    if (!staging_add_rows(step_get_participant(request), c->argv[2])) {
        refuse_invalid_step(c);
        return;
    }
    step_note_progress(request);
    reply_ok(&c->reply);
}

void relocation_adopt_value(struct call *c)
{
    struct head head;
    if (!check_participant(c))
        return;
    if (c->argv[2].size <= OBJECT_KEY_MAX && head_row_decode(c->argv[3], &head) &&
        staging_end_value(step_get_participant(task_of(c)->request), &head) &&
        call_adopt_value(c, c->argv[1], c->argv[2], &head))
        reply_ok(&c->reply);
    else if (!c->is_aborted)
        refuse_invalid_step(c);
}

/* ---- the coordinator ---- */

struct relocation {
    const struct multikey *multikey;
    struct bytes source, target;
    struct buf next; /* the key of the next row to read; empty: the object has no more rows */
    struct buf rows; /* were read, and are not staged yet */
};

static struct txn_call make_call(const struct relocation *relocation, const struct bytes *argv,
                                 int argc)
{
    return multikey_make_call(relocation->multikey, argv[1],
                              TXN_COMMAND_INTERNAL | TXN_COMMAND_QUIET, argv, argc);
}

static struct txn_call make_staging_call(const struct relocation *relocation)
{
    const struct bytes argv[] = {BYTES_LITERAL(STAGE_ROWS_COMMAND), relocation->target,
                                 buf_bytes(&relocation->rows)};
    return make_call(relocation, argv, COUNT_OF(argv));
}

static bool decode_rows(const struct txn_call *call, struct bytes *first, struct bytes *rows)
{
    struct bytes reply = call->result.reply;
    struct resp_item item;
    if (!resp_read(&reply, &item) || item.type != RESP_BULK)
        return false;
    struct fields fields = fields_of(item.text);
    *first = read_sized(&fields);
    return fields_take_rest(&fields, rows);
}

/* Reads a slice while the one before is staged. */
static bool pass_slice(struct relocation *relocation)
{
    const struct multikey *multikey = relocation->multikey;
    const struct txn_mark mark = txn_mark_memory(multikey->txn);
    const struct bytes argv[] = {BYTES_LITERAL(READ_ROWS_COMMAND), relocation->source,
                                 buf_bytes(&relocation->next)};
    struct txn_call calls[] = {make_call(relocation, argv, COUNT_OF(argv)),
                               make_staging_call(relocation)};
    struct bytes next, rows;
    if (!multikey_execute_checked(multikey, calls, relocation->rows.size > 0 ? 2 : 1))
        return false;
    if (!decode_rows(&calls[0], &next, &rows) ||
        (next.size > 0 && bytes_compare(next, argv[2]) <= 0))
        return multikey_fail_bad_reply(multikey);
    if (rows.size >= LARGE_SLICE_SIZE && !txn_keep_copies(multikey->txn, rows.size, 0))
        return false;
    buf_clear(&relocation->next);
    buf_append(&relocation->next, next);
    buf_clear(&relocation->rows);
    buf_append(&relocation->rows, rows);
    txn_free_memory_since(multikey->txn, mark);
    return true;
}

static bool pass_applied_rows(struct relocation *relocation, uint64_t id)
{
    if (id != 0)
        row_key_append_element_prefix(&relocation->next, id);
    while (relocation->next.size > 0) {
        if (!pass_slice(relocation))
            return false;
    }
    return true;
}

/* The adoption is a step of its own, which waits until the staged rows are applied. */
static bool finish_relocation(struct relocation *relocation, struct bytes head,
                              struct bytes held_rows)
{
    const struct bytes argv[] = {BYTES_LITERAL(ADOPT_VALUE_COMMAND), relocation->target,
                                 relocation->source, head};
    buf_append(&relocation->rows, held_rows);
    struct txn_call stage = make_staging_call(relocation);
    struct txn_call adopt = make_call(relocation, argv, COUNT_OF(argv));
    return multikey_execute_checked(relocation->multikey, &stage,
                                    relocation->rows.size > 0 ? 1 : 0) &&
           multikey_execute_checked(relocation->multikey, &adopt, 1);
}

bool relocation_is_possible(const struct multikey *multikey)
{
    const struct txn *txn = multikey->txn;
    return !txn_locks_whole_shard(txn, txn_shard_of_key(txn, multikey_key(multikey, 0))) &&
           !txn_locks_whole_shard(txn, txn_shard_of_key(txn, multikey_key(multikey, 1)));
}

bool relocation_run(const struct multikey *multikey)
{
    struct relocation relocation = {.multikey = multikey,
                                    .source = multikey_key(multikey, 0),
                                    .target = multikey_key(multikey, 1)};
    const struct bytes argv[] = {BYTES_LITERAL(TAKE_VALUE_COMMAND), relocation.source};
    struct txn_call take = make_call(&relocation, argv, COUNT_OF(argv));
    struct bytes head_value, held_rows;
    struct head head;
    if (!multikey_execute_checked(multikey, &take, 1))
        return false;
    if (!decode_rows(&take, &head_value, &held_rows) || !head_row_decode(head_value, &head))
        return multikey_fail_bad_reply(multikey);
    bool continues = pass_applied_rows(&relocation, head.object_id) &&
                     pass_applied_rows(&relocation, head.index_id) &&
                     finish_relocation(&relocation, head_value, held_rows);
    buf_free(&relocation.next);
    buf_free(&relocation.rows);
    return continues;
}
