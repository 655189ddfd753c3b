/* Tests for server/session/output.c: order, gates and lost leadership, compared with a model. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <stdio.h>

#include "base/util/prng.h"
#include "fake_exec.h"
#include "server/session/output.h"

static void append(struct output *output, const char *text)
{
    buf_append_string(output_begin_raw_reply(output), text);
}

static void finish_at(struct output *output, uint32_t shard, uint64_t index)
{
    struct exec_gate gate = {.shard = shard, .term = 1, .index = index};
    output_finish_reply(output, &gate, 1);
}

static void expect_sendable(const struct output *output, const char *text)
{
    struct bytes bytes = output_sendable_bytes(output);
    assert_true(bytes_equal(bytes, bytes_of_string(text)));
}

/* Takes all output that may be sent. */
static void expect_sent(struct output *output, const char *text)
{
    struct buf sent = {0};
    for (struct bytes bytes; (bytes = output_sendable_bytes(output)).size > 0;) {
        buf_append(&sent, bytes);
        output_remove_sent(output, bytes.size);
    }
    assert_true(bytes_equal(buf_bytes(&sent), bytes_of_string(text)));
    buf_free(&sent);
}

static void a_reply_without_a_gate_is_sent_at_once(void **state)
{
    (void)state;
    struct output output = {0};
    append(&output, "one");
    expect_sendable(&output, "");
    output_finish_reply(&output, NULL, 0);
    expect_sendable(&output, "one");
    assert_false(output_is_gated(&output));
    output_free(&output);
}

static void a_push_ahead_is_sent_with_the_first_gated_reply(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    append(&output, "a");
    finish_at(&output, 1, 5);
    output_push(&output, BYTES_LITERAL("1"), NULL);
    assert_false(output_separates_pushes(&output));
    append(&output, "b");
    finish_at(&output, 1, 6);
    append(&output, "open");
    assert_true(output_separates_pushes(&output));
    output_push_ahead(&output, BYTES_LITERAL("2"));
    output_push_ahead(&output, BYTES_LITERAL("3"));
    exec->committed[1] = 5;
    assert_true(output_check_gates(&output, exec));
    expect_sent(&output, "23a1");
    output_push_ahead(&output, BYTES_LITERAL("4"));
    exec->committed[1] = 6;
    assert_true(output_check_gates(&output, exec));
    assert_false(output_separates_pushes(&output));
    output_finish_reply(&output, NULL, 0);
    expect_sent(&output, "4bopen");
    output_free(&output);
    fake_exec_free(exec);
}

static void a_push_ahead_never_precedes_a_change_of_the_protocol(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    append(&output, "a");
    output_note_protocol_change(&output);
    finish_at(&output, 1, 5);
    append(&output, "b");
    finish_at(&output, 1, 6);
    output_push_ahead(&output, BYTES_LITERAL("1"));
    exec->committed[1] = 6;
    assert_true(output_check_gates(&output, exec));
    expect_sent(&output, "a1b");
    append(&output, "c");
    output_note_protocol_change(&output);
    finish_at(&output, 1, 7);
    output_push_ahead(&output, BYTES_LITERAL("2"));
    exec->committed[1] = 7;
    assert_true(output_check_gates(&output, exec));
    append(&output, "d");
    finish_at(&output, 1, 8);
    exec->committed[1] = 8;
    assert_true(output_check_gates(&output, exec));
    expect_sent(&output, "cd");
    output_free(&output);
    fake_exec_free(exec);
}

static void nothing_is_sent_after_a_closed_gate(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    append(&output, "a");
    output_finish_reply(&output, NULL, 0);
    append(&output, "b");
    finish_at(&output, 1, 5);
    append(&output, "c");
    output_finish_reply(&output, NULL, 0);
    expect_sendable(&output, "a");
    exec->committed[1] = 4;
    assert_false(output_check_gates(&output, exec));
    expect_sendable(&output, "a");
    exec->committed[1] = 5;
    assert_true(output_check_gates(&output, exec));
    expect_sendable(&output, "abc");
    assert_false(output_is_gated(&output));
    output_free(&output);
    fake_exec_free(exec);
}

static void an_open_gate_after_a_closed_one_releases_nothing(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    append(&output, "a");
    finish_at(&output, 0, 1);
    append(&output, "b");
    finish_at(&output, 1, 1);
    exec->committed[1] = 9;
    assert_false(output_check_gates(&output, exec));
    expect_sendable(&output, "");
    exec->committed[0] = 1;
    assert_true(output_check_gates(&output, exec));
    expect_sendable(&output, "ab");
    output_free(&output);
    fake_exec_free(exec);
}

static void a_reply_with_several_gates_waits_for_all_of_them(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    const struct exec_gate gates[] = {{.term = 1, .index = 3},
                                      {.shard = 1, .term = 1, .index = 2},
                                      {.shard = 2, .term = 1, .index = 1}};
    append(&output, "all");
    output_finish_reply(&output, gates, 3);
    exec->committed[0] = 3;
    exec->committed[2] = 1;
    (void)output_check_gates(&output, exec);
    expect_sendable(&output, "");
    exec->committed[1] = 2;
    assert_true(output_check_gates(&output, exec));
    expect_sendable(&output, "all");
    output_free(&output);
    fake_exec_free(exec);
}

static void replies_at_one_gate_share_a_barrier(void **state)
{
    (void)state;
    struct output output = {0};
    for (int i = 0; i < 1000; i++) {
        append(&output, "+OK\r\n");
        finish_at(&output, 2, 77);
    }
    assert_int_equal(output.barrier_count, 1);
    append(&output, "+OK\r\n");
    finish_at(&output, 2, 78);
    assert_int_equal(output.barrier_count, 2);
    output_free(&output);
}

/* A blocking command may truncate its reply to the start, so the offset of the start must remain
 * valid. */
static void a_reply_that_has_begun_keeps_its_place_before_its_first_byte(void **state)
{
    (void)state;
    struct output output = {0};
    append(&output, "before");
    output_finish_reply(&output, NULL, 0);
    struct buf *out = output_begin_raw_reply(&output);
    size_t begin = out->size;
    output_remove_sent(&output, output_sendable_bytes(&output).size);
    append(&output, "half an answer");
    out->size = begin;
    append(&output, "error");
    output_finish_reply(&output, NULL, 0);
    expect_sendable(&output, "error");
    output_free(&output);
}

static void a_reply_that_has_begun_and_stays_empty_holds_no_memory(void **state)
{
    (void)state;
    struct output output = {0};
    append(&output, "before");
    output_finish_reply(&output, NULL, 0);
    (void)output_begin_raw_reply(&output);
    output_remove_sent(&output, output_sendable_bytes(&output).size);
    output_finish_reply(&output, NULL, 0);
    assert_int_equal(output_unsent_size(&output), 0);
    assert_int_equal(output.buf.capacity, 0);
    output_free(&output);
}

static void a_discarded_reply_leaves_no_byte_and_no_barrier(void **state)
{
    (void)state;
    struct output output = {0};
    append(&output, "kept");
    output_finish_reply(&output, NULL, 0);
    append(&output, "dropped");
    assert_true(bytes_equal(output_get_unfinished_reply(&output), BYTES_LITERAL("dropped")));
    output_clear_unfinished_reply(&output);
    finish_at(&output, 0, 1);
    assert_false(output_is_gated(&output));
    expect_sendable(&output, "kept");
    assert_int_equal(output_unsent_size(&output), 4);
    output_free(&output);
}

static void an_open_reply_does_not_move_while_others_are_sent(void **state)
{
    (void)state;
    static char chunk[OUTPUT_STEP];
    struct output output = {0};
    buf_append(output_begin_raw_reply(&output), bytes_of(chunk, sizeof(chunk)));
    output_finish_reply(&output, NULL, 0);
    append(&output, "half ");
    size_t at = output.buf.size;
    output_remove_sent(&output, sizeof(chunk));
    append(&output, "and half");
    assert_int_equal(output.buf.size, at + 8);
    expect_sendable(&output, "");
    output_finish_reply(&output, NULL, 0);
    expect_sendable(&output, "half and half");
    output_free(&output);
}

static size_t memory_after_sending(size_t reply_size)
{
    struct output output = {0};
    (void)buf_extend(output_begin_raw_reply(&output), reply_size);
    output_finish_reply(&output, NULL, 0);
    output_remove_sent(&output, reply_size);
    size_t memory = output_memory(&output);
    output_free_if_empty(&output);
    assert_int_equal(output_memory(&output), 0);
    output_free(&output);
    return memory;
}

static void memory_grows_in_steps_and_is_returned_when_empty(void **state)
{
    (void)state;
    struct output output = {0};
    assert_int_equal(output_memory(&output), 0);
    append(&output, "xy");
    output_finish_reply(&output, NULL, 0);
    assert_int_equal(output_memory(&output), OUTPUT_STEP);
    output_free_if_empty(&output);
    output_remove_sent(&output, 1);
    assert_int_equal(output_memory(&output), OUTPUT_STEP); /* something is in it */
    output_remove_sent(&output, 1);
    assert_int_equal(output_memory(&output), 0);
    output_free(&output);
    assert_int_equal(memory_after_sending(OUTPUT_STEP), 0);
    assert_int_equal(memory_after_sending(OUTPUT_STEP + 1), 2 * OUTPUT_STEP); /* for the next one */
    assert_int_equal(memory_after_sending(OUTPUT_KEPT_MAX), OUTPUT_KEPT_MAX);
    assert_int_equal(memory_after_sending(OUTPUT_KEPT_MAX + 1), 0);
}

static void outputs_share_the_buffers_of_a_pool(void **state)
{
    (void)state;
    struct buf_pool pool = {0};
    struct output first = {.pool = &pool}, second = {.pool = &pool};
    append(&first, "x");
    output_finish_reply(&first, NULL, 0);
    const uint8_t *memory = first.buf.data;
    output_remove_sent(&first, 1);
    assert_int_equal(pool.count, 1);
    append(&second, "y");
    assert_ptr_equal(second.buf.data, memory);
    assert_int_equal(pool.count, 0);
    output_free(&second);
    assert_int_equal(pool.count, 1);
    output_free(&first);
    buf_pool_free(&pool);
}

static void a_pool_keeps_a_limited_number_of_buffers(void **state)
{
    (void)state;
    struct buf_pool pool = {0};
    struct buf bufs[BUF_POOL_SPARES_MAX + 1] = {{0}};
    for (size_t i = 0; i < COUNT_OF(bufs); i++)
        buf_pool_allocate(&pool, &bufs[i]);
    for (size_t i = 0; i < COUNT_OF(bufs); i++) {
        buf_pool_release(&pool, &bufs[i]);
        assert_int_equal(pool.count, i < BUF_POOL_SPARES_MAX ? i + 1 : BUF_POOL_SPARES_MAX);
        assert_null(bufs[i].data);
    }
    buf_pool_trim(&pool); /* all buffers were in use since the last call */
    assert_int_equal(pool.count, BUF_POOL_SPARES_MAX);
    buf_pool_allocate(&pool, &bufs[0]);
    buf_pool_release(&pool, &bufs[0]);
    buf_pool_trim(&pool);
    assert_int_equal(pool.count, BUF_POOL_SPARES_KEPT);
    struct buf grown = {0};
    buf_pool_free(&pool);
    buf_pool_allocate(&pool, &grown);
    (void)buf_extend(&grown, BUF_POOL_SIZE + 1);
    buf_pool_release(&pool, &grown); /* another size is not kept */
    assert_int_equal(pool.count, 0);
    assert_null(grown.data);
}

static void a_buffer_that_is_never_empty_does_not_grow_for_ever(void **state)
{
    (void)state;
    struct output output = {0};
    static char reply[1000];
    buf_append(output_begin_raw_reply(&output), bytes_of(reply, sizeof(reply)));
    output_finish_reply(&output, NULL, 0);
    for (int i = 0; i < 100000; i++) {
        buf_append(output_begin_raw_reply(&output), bytes_of(reply, sizeof(reply)));
        output_finish_reply(&output, NULL, 0);
        output_remove_sent(&output, sizeof(reply));
    }
    assert_true(output_memory(&output) <= 4 * OUTPUT_STEP);
    assert_int_equal(output_unsent_size(&output), sizeof(reply));
    output_free(&output);
}

/* ---- gates of a lost leadership ---- */

#define TRYAGAIN                                                                                   \
    "-TRYAGAIN Leadership was lost before this write was committed; nothing was changed\r\n"
#define INDETERMINATE                                                                              \
    "-INDETERMINATE Leadership was lost; this write may or may not have been committed\r\n"
#define UNCONFIRMED "-TRYAGAIN Leadership was lost before this read was confirmed\r\n"

static void only_replies_at_a_lost_gate_become_errors_and_order_is_kept(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    append(&output, "+one\r\n");
    finish_at(&output, 0, 1);
    append(&output, "+two\r\n");
    finish_at(&output, 1, 5);
    append(&output, "$3\r\ntwo\r\n");
    finish_at(&output, 1, 5);
    append(&output, "+three\r\n");
    finish_at(&output, 2, 7);
    append(&output, "+four\r\n");
    finish_at(&output, 3, 9);
    exec->lost[1] = EXEC_GATE_REPLACED;
    exec->lost[2] = EXEC_GATE_UNKNOWN;
    assert_false(output_check_gates(&output, exec)); /* the first one may still be committed */
    expect_sendable(&output, "");
    exec->committed[0] = 1;
    assert_true(output_check_gates(&output, exec));
    expect_sendable(&output, "+one\r\n" TRYAGAIN TRYAGAIN INDETERMINATE);
    exec->committed[3] = 9;
    assert_true(output_check_gates(&output, exec));
    expect_sendable(&output, "+one\r\n" TRYAGAIN TRYAGAIN INDETERMINATE "+four\r\n");
    assert_false(output_is_gated(&output));
    output_free(&output);
    fake_exec_free(exec);
}

/* A read can always be repeated, whether the write that it saw was committed or not. */
static void a_read_at_a_lost_gate_gets_tryagain(void **state)
{
    (void)state;
    static const enum exec_gate_state FATES[] = {EXEC_GATE_REPLACED, EXEC_GATE_UNKNOWN};
    for (size_t i = 0; i < COUNT_OF(FATES); i++) {
        struct exec *exec = fake_exec_new();
        struct output output = {0};
        struct exec_gate gate = {.shard = 1, .term = 1, .index = 5, .is_read = true};
        append(&output, "+set\r\n");
        finish_at(&output, 1, 5);
        append(&output, "$3\r\nnew\r\n");
        output_finish_reply(&output, &gate, 1);
        append(&output, "$3\r\nnew\r\n");
        output_finish_reply(&output, &gate, 1);
        exec->lost[1] = FATES[i];
        assert_true(output_check_gates(&output, exec));
        if (FATES[i] == EXEC_GATE_REPLACED)
            expect_sendable(&output, TRYAGAIN UNCONFIRMED UNCONFIRMED);
        else
            expect_sendable(&output, INDETERMINATE UNCONFIRMED UNCONFIRMED);
        output_free(&output);
        fake_exec_free(exec);
    }
}

/* Otherwise a client would assume that MULTI or SELECT has failed, and continue in the wrong
 * state. */
static void a_reply_without_a_gate_survives_the_loss_of_those_around_it(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    append(&output, "+set\r\n");
    finish_at(&output, 1, 5);
    append(&output, "+multi\r\n");
    output_finish_reply(&output, NULL, 0);
    append(&output, "+queued\r\n");
    output_finish_reply(&output, NULL, 0);
    append(&output, "*1\r\n+exec\r\n");
    finish_at(&output, 1, 5);
    assert_int_equal(output.barrier_count, 3); /* both replies without a gate share one barrier */
    exec->lost[1] = EXEC_GATE_REPLACED;
    assert_true(output_check_gates(&output, exec));
    expect_sendable(&output, TRYAGAIN "+multi\r\n+queued\r\n" TRYAGAIN);
    output_free(&output);
    fake_exec_free(exec);
}

static const struct exec_gate BOTH[] = {{.term = 1, .index = 3},
                                        {.shard = 1, .term = 1, .index = 2}};

/* A write to all shards when one shard has lost its leader: neither "committed" nor "nothing was
 * changed" is true. */
static void a_reply_of_which_one_gate_opens_and_one_is_replaced_is_indeterminate(void **state)
{
    (void)state;
    for (uint32_t lost = 0; lost < 2; lost++) {
        struct exec *exec = fake_exec_new();
        struct output output = {0};
        append(&output, "+flushed\r\n");
        output_finish_reply(&output, BOTH, 2);
        append(&output, "+after\r\n");
        finish_at(&output, 1 - lost, 2);
        exec->lost[lost] = EXEC_GATE_REPLACED;
        exec->committed[1 - lost] = 3;
        assert_true(output_check_gates(&output, exec));
        expect_sendable(&output, INDETERMINATE "+after\r\n");
        output_free(&output);
        fake_exec_free(exec);
    }
}

static void one_lost_gate_of_a_reply_is_detected_despite_an_earlier_reply(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    append(&output, "+set\r\n");
    output_finish_reply(&output, BOTH, 1);
    /* Waits for the same entry of the first shard, and for one of another shard. */
    append(&output, "+flushed\r\n");
    output_finish_reply(&output, BOTH, 2);
    append(&output, "+after\r\n"); /* waits only for the entry of the other shard */
    output_finish_reply(&output, BOTH + 1, 1);
    exec->lost[0] = EXEC_GATE_REPLACED;
    (void)output_check_gates(&output, exec);
    exec->committed[1] = 2;
    (void)output_check_gates(&output, exec);
    expect_sendable(&output, TRYAGAIN INDETERMINATE "+after\r\n");
    output_free(&output);
    fake_exec_free(exec);
}

static void a_reply_with_a_lost_gate_does_not_wait_for_its_others(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    append(&output, "+flushed\r\n");
    output_finish_reply(&output, BOTH, 2);
    exec->lost[0] = EXEC_GATE_UNKNOWN;
    assert_true(output_check_gates(&output, exec));
    expect_sendable(&output, INDETERMINATE);
    output_free(&output);
    fake_exec_free(exec);
}

/* The writer of an open reply keeps offsets into the buffer, so replies before it must not be
 * changed in place. */
static void a_lost_reply_is_replaced_while_the_next_one_is_being_written(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    append(&output, "+one\r\n");
    finish_at(&output, 0, 1);
    append(&output, "+two\r\n");
    finish_at(&output, 1, 1);
    struct buf *out = output_begin_raw_reply(&output);
    size_t begin = out->size;
    append(&output, "half an answ");
    exec->committed[0] = 1;
    exec->lost[1] = EXEC_GATE_REPLACED;
    assert_true(output_check_gates(&output, exec));
    expect_sent(&output, "+one\r\n" TRYAGAIN);
    assert_false(output_check_gates(&output, exec));
    out->size = begin;
    append(&output, "+three\r\n");
    output_finish_reply(&output, NULL, 0);
    expect_sent(&output, "+three\r\n");
    assert_int_equal(output_unsent_size(&output), 0);
    output_free(&output);
    fake_exec_free(exec);
}

/* The error is shorter than the reply that it replaces, so the stream becomes shorter than the
 * bytes before the open reply. */
static void an_open_reply_can_be_cleared_after_a_long_one_was_replaced(void **state)
{
    (void)state;
    static const char long_reply[1000];
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    buf_append(output_begin_raw_reply(&output), bytes_of(long_reply, sizeof(long_reply)));
    finish_at(&output, 1, 5);
    append(&output, "dropped");
    exec->lost[1] = EXEC_GATE_REPLACED;
    assert_true(output_check_gates(&output, exec));
    assert_true(bytes_equal(output_get_unfinished_reply(&output), BYTES_LITERAL("dropped")));
    output_clear_unfinished_reply(&output);
    output_finish_reply(&output, NULL, 0);
    expect_sent(&output, TRYAGAIN);
    assert_int_equal(output_unsent_size(&output), 0);
    output_free(&output);
    fake_exec_free(exec);
}

/* ---- pushes ---- */

static void push(struct output *output, const char *text)
{
    output_push(output, bytes_of_string(text), NULL);
}

static void push_at(struct output *output, uint32_t shard, const char *text)
{
    struct exec_gate gate = {.shard = shard, .term = 1, .index = 1};
    output_push(output, bytes_of_string(text), &gate);
}

static void a_push_is_sent_while_a_reply_is_open_and_does_not_move_it(void **state)
{
    (void)state;
    struct output output = {0};
    append(&output, "first ");
    output_finish_reply(&output, NULL, 0);
    struct buf *out = output_begin_raw_reply(&output);
    size_t begin = out->size;
    push(&output, "push ");
    append(&output, "half ");
    push(&output, "another ");
    assert_true(bytes_equal(output_get_unfinished_reply(&output), BYTES_LITERAL("half ")));
    expect_sent(&output, "first push another ");
    push(&output, "third ");
    assert_int_equal(out->size, begin + strlen("half "));
    out->size = begin;
    append(&output, "whole");
    output_finish_reply(&output, NULL, 0);
    push(&output, " last");
    expect_sent(&output, "third whole last");
    assert_int_equal(output_unsent_size(&output), 0);
    assert_int_equal(output_memory(&output), 0);
    output_free(&output);
}

static void a_push_waits_for_its_gate_and_for_the_replies_before_it(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    append(&output, "set ");
    finish_at(&output, 0, 1);
    push(&output, "message ");
    push_at(&output, 1, "event ");
    append(&output, "ping ");
    output_finish_reply(&output, NULL, 0);
    expect_sent(&output, "");
    exec->committed[0] = 1;
    assert_true(output_check_gates(&output, exec));
    expect_sent(&output, "set message ");
    exec->committed[1] = 1;
    assert_true(output_check_gates(&output, exec));
    expect_sent(&output, "event ping ");
    output_free(&output);
    fake_exec_free(exec);
}

/* If leadership is lost, a reply becomes an error, but a push is dropped. */
static void a_push_at_a_lost_gate_is_dropped_and_a_reply_becomes_an_error(void **state)
{
    (void)state;
    for (int is_open = 0; is_open < 2; is_open++) {
        struct exec *exec = fake_exec_new();
        struct output output = {0};
        push_at(&output, 1, "event one ");
        append(&output, "+set\r\n");
        finish_at(&output, 1, 1);
        push_at(&output, 1, "event two ");
        push(&output, "message ");
        if (is_open)
            append(&output, "open");
        exec->lost[1] = EXEC_GATE_UNKNOWN;
        assert_true(output_check_gates(&output, exec));
        expect_sent(&output, INDETERMINATE "message ");
        if (is_open)
            output_finish_reply(&output, NULL, 0);
        expect_sent(&output, is_open ? "open" : "");
        assert_int_equal(output_unsent_size(&output), 0);
        output_free(&output);
        fake_exec_free(exec);
    }
}

static void pushes_to_a_client_that_never_drains_keep_the_memory_of_what_is_unsent(void **state)
{
    (void)state;
    static char message[1000];
    struct output output = {0};
    append(&output, "open");
    memset(message, 'm', sizeof(message));
    for (int i = 0; i < 20000; i++) {
        output_push(&output, bytes_of(message, sizeof(message)), NULL);
        if (i >= 50)
            output_remove_sent(&output, sizeof(message));
    }
    assert_int_equal(output_unsent_size(&output), 50 * sizeof(message) + 4);
    assert_true(output_memory(&output) <= 8 * 50 * sizeof(message));
    output_free(&output);
}

/* The limit of a reply includes all unsent items before it, in both buffers. */
static void the_bound_of_a_reply_counts_the_pushes_that_wait(void **state)
{
    (void)state;
    struct output output = {0};
    append(&output, "x");
    push(&output, "0123456789");
    output_finish_reply(&output, NULL, 0);
    struct reply reply = output_begin_reply(&output, 2, 20);
    reply_simple(&reply, "1234"); /* 7 bytes, with 11 in front */
    assert_false(output_is_truncated(&output));
    reply_simple(&reply, "1234");
    reply_simple(&reply, "1234");
    assert_true(output_is_truncated(&output));
    output_free(&output);
}

/* The connection checks its output also while a script is suspended. */
static void an_open_reply_above_a_limit_of_the_server_may_still_become_an_error(void **state)
{
    (void)state;
    struct output output = {0};
    struct reply reply = output_begin_reply(&output, 2, 0);
    reply_limit_size(&reply, 5);
    reply_simple(&reply, "1234");
    assert_true(output_is_truncated(&output));
    assert_false(output_stays_truncated(&output));
    output_finish_reply(&output, NULL, 0);
    assert_true(output_stays_truncated(&output));
    output_free(&output);
}

static void a_lost_reply_is_replaced_after_earlier_ones_were_sent(void **state)
{
    (void)state;
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    char big[3 * OUTPUT_STEP];
    memset(big, 'x', sizeof(big) - 1);
    big[sizeof(big) - 1] = 0;
    append(&output, big);
    output_finish_reply(&output, NULL, 0);
    append(&output, "%1\r\n+a\r\n_\r\n"); /* a map of RESP3 */
    finish_at(&output, 1, 1);
    append(&output, "+b\r\n");
    finish_at(&output, 2, 1);
    output_remove_sent(&output, 2 * OUTPUT_STEP);
    append(&output, "+c\r\n"); /* moves the remaining items to `front` */
    finish_at(&output, 3, 1);
    exec->lost[1] = EXEC_GATE_UNKNOWN;
    exec->lost[3] = EXEC_GATE_REPLACED;
    assert_true(output_check_gates(&output, exec));
    output_remove_sent(&output, OUTPUT_STEP - 1);
    expect_sent(&output, INDETERMINATE);
    exec->committed[2] = 1;
    assert_true(output_check_gates(&output, exec));
    expect_sent(&output, "+b\r\n" TRYAGAIN);
    assert_int_equal(output_unsent_size(&output), 0);
    output_free(&output);
    fake_exec_free(exec);
}

static const char *fate_of(const struct exec_gate *gates, int count, const struct exec *exec)
{
    bool is_lost = false, is_unknown = count > 1;
    for (int i = 0; i < count; i++) {
        enum exec_gate_state gate = gate_get_state(exec, gates[i]);
        is_lost |= gate != EXEC_GATE_OPEN;
        is_unknown |= gate == EXEC_GATE_UNKNOWN;
    }
    return !is_lost ? NULL : is_unknown ? INDETERMINATE : TRYAGAIN;
}

/* Random pipelines, in which some shards lose their leader. The result of each reply depends
 * only on its own gates. */
static void each_reply_of_a_pipeline_depends_on_its_own_gates_only(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 500; seed++) {
        struct prng prng = prng_init(seed);
        struct exec *exec = fake_exec_new();
        struct output output = {0};
        struct buf expected = {0};
        for (uint32_t shard = 0; shard < FAKE_SHARDS; shard++) {
            exec->lost[shard] = prng_chance(&prng, 500000) ? EXEC_GATE_REPLACED : EXEC_GATE_UNKNOWN;
            exec->committed[shard] = prng_between(&prng, 0, 4);
        }
        for (uint64_t i = prng_between(&prng, 1, 40); i > 0; i--) {
            struct exec_gate gates[3];
            char text[32];
            int count = (int)prng_below(&prng, 4);
            uint32_t first = (uint32_t)prng_below(&prng, 2);
            for (int g = 0; g < count; g++)
                gates[g] = (struct exec_gate){
                    .shard = first + (uint32_t)g, .term = 1, .index = prng_between(&prng, 1, 5)};
            (void)snprintf(text, sizeof(text), ":%llu\r\n", (unsigned long long)(i * i * i));
            append(&output, text);
            output_finish_reply(&output, gates, count);
            const char *fate = fate_of(gates, count, exec);
            buf_append_string(&expected, fate != NULL ? fate : text);
        }
        (void)output_check_gates(&output, exec);
        assert_true(bytes_equal(output_sendable_bytes(&output), buf_bytes(&expected)));
        assert_false(output_is_gated(&output));
        buf_free(&expected);
        output_free(&output);
        fake_exec_free(exec);
    }
}

/* ---- a model: a list of items with their gates, and the number of sent bytes ---- */

enum { MODEL_REPLIES = 400, MODEL_GATES = 3, MODEL_STEPS = 3000 };

struct model_reply {
    uint8_t letter;
    size_t size;
    struct exec_gate gates[MODEL_GATES];
    int gate_count;
};

struct model {
    struct model_reply replies[MODEL_REPLIES];
    size_t count;
    uint64_t taken;
};

static bool reply_is_open(const struct model_reply *reply, const struct exec *exec)
{
    for (int i = 0; i < reply->gate_count; i++) {
        if (!gate_is_open(exec, reply->gates[i]))
            return false;
    }
    return true;
}

/* All bytes that may have been sent so far. */
static void model_stream(const struct model *model, const struct exec *exec, struct buf *out)
{
    buf_clear(out);
    for (size_t i = 0; i < model->count && reply_is_open(&model->replies[i], exec); i++)
        memset(buf_extend(out, model->replies[i].size), model->replies[i].letter,
               model->replies[i].size);
}

static void step_push(struct model *model, struct output *output, struct exec *exec,
                      struct prng *prng)
{
    uint8_t item[64];
    struct model_reply *push_item = &model->replies[model->count++];
    *push_item = (struct model_reply){.letter = (uint8_t)('A' + model->count % 26),
                                      .size = prng_between(prng, 1, sizeof(item)),
                                      .gate_count = (int)prng_below(prng, 2)};
    uint32_t shard = (uint32_t)prng_below(prng, FAKE_SHARDS);
    exec->last[shard] += prng_below(prng, 2);
    push_item->gates[0] = (struct exec_gate){.shard = shard, .term = 1, .index = exec->last[shard]};
    memset(item, push_item->letter, push_item->size);
    output_push(output, bytes_of(item, push_item->size),
                push_item->gate_count == 0 ? NULL : &push_item->gates[0]);
}

static void step_append(struct model *model, struct output *output, struct exec *exec,
                        struct prng *prng)
{
    struct model_reply *reply = &model->replies[model->count];
    *reply =
        (struct model_reply){.letter = (uint8_t)('a' + model->count % 26),
                             .size = prng_between(prng, 1, prng_chance(prng, 50000) ? 60000 : 40),
                             .gate_count = (int)prng_below(prng, MODEL_GATES + 1)};
    for (int i = 0; i < reply->gate_count; i++) {
        uint32_t shard = (uint32_t)prng_below(prng, FAKE_SHARDS);
        exec->last[shard] += prng_below(prng, 2);
        reply->gates[i] = (struct exec_gate){.shard = shard, .term = 1, .index = exec->last[shard]};
    }
    struct buf *out = output_begin_raw_reply(output);
    size_t begin = out->size, half = prng_below(prng, reply->size);
    struct model_reply open = *reply;
    memset(buf_extend(out, half), reply->letter, half);
    while (prng_chance(prng, 300000) && model->count < MODEL_REPLIES - 1)
        step_push(model, output, exec, prng);
    assert_int_equal(out->size, begin + half);
    reply = &model->replies[model->count];
    *reply = open;
    memset(buf_extend(out, reply->size - half), reply->letter, reply->size - half);
    if (prng_chance(prng, 100000)) {
        output_clear_unfinished_reply(output);
        return;
    }
    output_finish_reply(output, reply->gates, reply->gate_count);
    model->count++;
}

static void step_commit(struct output *output, struct exec *exec, struct prng *prng)
{
    uint32_t shard = (uint32_t)prng_below(prng, FAKE_SHARDS);
    exec->committed[shard] = prng_between(prng, exec->committed[shard], exec->last[shard]);
    (void)output_check_gates(output, exec);
}

/* The output that may be sent must be exactly what the model allows next. */
static void step_take(struct model *model, struct output *output, struct exec *exec,
                      struct prng *prng, struct buf *stream)
{
    (void)output_check_gates(output, exec);
    model_stream(model, exec, stream);
    struct bytes sendable;
    bool takes_all = prng_chance(prng, 500000);
    while ((sendable = output_sendable_bytes(output)).size > 0) {
        assert_true(model->taken + sendable.size <= stream->size);
        assert_memory_equal(sendable.data, stream->data + model->taken, sendable.size);
        size_t size = takes_all ? sendable.size : prng_between(prng, 0, sendable.size);
        output_remove_sent(output, size);
        model->taken += size;
        if (size < sendable.size || !takes_all)
            return;
    }
    assert_int_equal(model->taken, stream->size);
}

static void run_model(uint64_t seed)
{
    static struct model model;
    struct prng prng = prng_init(seed);
    struct exec *exec = fake_exec_new();
    struct output output = {0};
    struct buf stream = {0};
    uint64_t append_share = prng_between(&prng, 1, 8), commit_share = prng_between(&prng, 1, 8);
    model = (struct model){0};
    for (int i = 0; i < MODEL_STEPS; i++) {
        uint64_t draw = prng_below(&prng, append_share + commit_share + 3);
        if (draw < append_share && model.count < MODEL_REPLIES)
            step_append(&model, &output, exec, &prng);
        else if (draw < append_share + commit_share)
            step_commit(&output, exec, &prng);
        else
            step_take(&model, &output, exec, &prng, &stream);
    }
    fake_exec_commit(exec);
    while (output_unsent_size(&output) > 0)
        step_take(&model, &output, exec, &prng, &stream);
    assert_int_equal(model.taken, stream.size);
    assert_false(output_is_gated(&output));
    buf_free(&stream);
    output_free(&output);
    fake_exec_free(exec);
}

static void the_sent_bytes_equal_those_of_the_model(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++)
        run_model(seed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reply_without_a_gate_is_sent_at_once),
        cmocka_unit_test(a_push_ahead_is_sent_with_the_first_gated_reply),
        cmocka_unit_test(a_push_ahead_never_precedes_a_change_of_the_protocol),
        cmocka_unit_test(nothing_is_sent_after_a_closed_gate),
        cmocka_unit_test(an_open_gate_after_a_closed_one_releases_nothing),
        cmocka_unit_test(a_reply_with_several_gates_waits_for_all_of_them),
        cmocka_unit_test(replies_at_one_gate_share_a_barrier),
        cmocka_unit_test(a_reply_that_has_begun_keeps_its_place_before_its_first_byte),
        cmocka_unit_test(a_reply_that_has_begun_and_stays_empty_holds_no_memory),
        cmocka_unit_test(a_discarded_reply_leaves_no_byte_and_no_barrier),
        cmocka_unit_test(an_open_reply_does_not_move_while_others_are_sent),
        cmocka_unit_test(memory_grows_in_steps_and_is_returned_when_empty),
        cmocka_unit_test(outputs_share_the_buffers_of_a_pool),
        cmocka_unit_test(a_pool_keeps_a_limited_number_of_buffers),
        cmocka_unit_test(a_buffer_that_is_never_empty_does_not_grow_for_ever),
        cmocka_unit_test(only_replies_at_a_lost_gate_become_errors_and_order_is_kept),
        cmocka_unit_test(a_read_at_a_lost_gate_gets_tryagain),
        cmocka_unit_test(a_reply_without_a_gate_survives_the_loss_of_those_around_it),
        cmocka_unit_test(a_reply_of_which_one_gate_opens_and_one_is_replaced_is_indeterminate),
        cmocka_unit_test(one_lost_gate_of_a_reply_is_detected_despite_an_earlier_reply),
        cmocka_unit_test(a_reply_with_a_lost_gate_does_not_wait_for_its_others),
        cmocka_unit_test(a_lost_reply_is_replaced_while_the_next_one_is_being_written),
        cmocka_unit_test(an_open_reply_can_be_cleared_after_a_long_one_was_replaced),
        cmocka_unit_test(a_push_is_sent_while_a_reply_is_open_and_does_not_move_it),
        cmocka_unit_test(a_push_waits_for_its_gate_and_for_the_replies_before_it),
        cmocka_unit_test(a_push_at_a_lost_gate_is_dropped_and_a_reply_becomes_an_error),
        cmocka_unit_test(pushes_to_a_client_that_never_drains_keep_the_memory_of_what_is_unsent),
        cmocka_unit_test(the_bound_of_a_reply_counts_the_pushes_that_wait),
        cmocka_unit_test(an_open_reply_above_a_limit_of_the_server_may_still_become_an_error),
        cmocka_unit_test(a_lost_reply_is_replaced_after_earlier_ones_were_sent),
        cmocka_unit_test(each_reply_of_a_pipeline_depends_on_its_own_gates_only),
        cmocka_unit_test(the_sent_bytes_equal_those_of_the_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
