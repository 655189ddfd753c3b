/* Tests for server/request/forwarding.c: requests that another node executes, with a fake
 * origin. */
#include "fake_origin.h"
#include "server_box.h"

#include "server/session/session.h"
#include "server/request/order.h"

struct remote {
    struct box box;
    struct origin *origin;
    struct session *client;
};

static int open_remote(void **state)
{
    struct remote *r = mem_zero(sizeof(*r));
    box_open(&r->box);
    r->origin = fake_origin_new();
    r->box.exec->elsewhere = "other:7000";
    server_set_origin(r->box.server, r->origin);
    r->client = server_client_new(r->box.server);
    *state = r;
    return 0;
}

static int close_remote(void **state)
{
    struct remote *r = *state;
    server_client_free(r->client);
    box_close(&r->box);
    fake_origin_free(r->origin);
    mem_free(r);
    return 0;
}

static void feed(struct remote *r, const char *text)
{
    box_feed(r->client, text);
    box_turn(&r->box);
}

/* Asserts which requests were sent since the last call. */
static void expect_sent(struct remote *r, size_t *from, const char *const *texts, size_t count)
{
    assert_int_equal(r->origin->count - *from, count);
    for (size_t i = 0; i < count; i++)
        assert_string_equal((const char *)r->origin->sent[*from + i].text.data, texts[i]);
    *from += count;
}

#define EXPECT_SENT(r, from, ...)                                                                  \
    do {                                                                                           \
        const char *const texts[] = {__VA_ARGS__};                                                 \
        expect_sent(r, from, texts, COUNT_OF(texts));                                              \
    } while (0)

static void expect_replies(struct remote *r, const char *text)
{
    box_turn(&r->box);
    assert_string_equal(box_take(&r->box, r->client), text);
}

static void a_pipeline_is_sent_at_once_and_answered_in_order(void **state)
{
    struct remote *r = *state;
    size_t from = 0;
    feed(r, "SET a 1\r\nGET a\r\nGET b\r\n");
    EXPECT_SENT(r, &from, "SET a 1", "GET a", "GET b");
    expect_replies(r, "");
    (void)fake_origin_answer(r->origin, "+OK\r\n");
    (void)fake_origin_answer(r->origin, "$1\r\n1\r\n");
    expect_replies(r, "+OK\r\n$1\r\n1\r\n");
    (void)fake_origin_answer(r->origin, "$-1\r\n");
    expect_replies(r, "$-1\r\n");
}

/* The read may wait in exec until the leadership is lost, and the write with it. */
static void no_replica_may_answer_a_read_while_an_earlier_write_may_be_lost(void **state)
{
    struct remote *r = *state;
    r->box.exec->elsewhere = NULL;
    session_set_option(r->client, SESSION_READONLY, true);
    feed(r, "SET a 1\r\nGET a\r\n");
    assert_false(r->client->request->accepts_stale);
    fake_exec_commit(r->box.exec);
    expect_replies(r, "+OK\r\n$1\r\n1\r\n");
    feed(r, "GET a\r\n");
    assert_true(r->client->request->accepts_stale);
}

static void a_command_of_this_node_waits_for_earlier_replies(void **state)
{
    struct remote *r = *state;
    size_t from = 0;
    feed(r, "GET a\r\nPING\r\nGET b\r\nNOSUCHCOMMAND\r\n");
    EXPECT_SENT(r, &from, "GET a");
    expect_replies(r, "");
    (void)fake_origin_answer(r->origin, "$1\r\n1\r\n");
    expect_replies(r, "$1\r\n1\r\n+PONG\r\n");
    EXPECT_SENT(r, &from, "GET b");
    (void)fake_origin_answer(r->origin, "$1\r\n2\r\n");
    expect_replies(r, "$1\r\n2\r\n-ERR unknown command 'NOSUCHCOMMAND', with args beginning "
                      "with: \r\n");
}

static void input_that_is_no_request_is_reported_after_earlier_replies(void **state)
{
    struct remote *r = *state;
    feed(r, "GET a\r\n*1\r\n!x\r\n");
    expect_replies(r, "");
    (void)fake_origin_answer(r->origin, "$1\r\n1\r\n");
    box_turn(&r->box);
    expect_replies(r, "$1\r\n1\r\n-ERR Protocol error: expected '$', got '!'\r\n");
    assert_true(server_client_is_closed(r->client));
}

static void a_client_that_ends_its_input_receives_all_replies(void **state)
{
    struct remote *r = *state;
    feed(r, "GET a\r\n");
    server_client_end_input(r->client);
    box_turn(&r->box);
    assert_false(server_client_is_closed(r->client));
    (void)fake_origin_answer(r->origin, "$1\r\n1\r\n");
    expect_replies(r, "$1\r\n1\r\n");
    box_turn(&r->box);
    assert_true(server_client_is_closed(r->client));
}

static void a_transaction_is_one_request(void **state)
{
    struct remote *r = *state;
    size_t from = 0;
    feed(r, "MULTI\r\nSELECT 1\r\nSET a 1\r\nEXEC\r\nGET a\r\n");
    EXPECT_SENT(r, &from, "SELECT 1; SET a 1");
    assert_int_equal(r->origin->sent[0].flags, FORWARD_IS_TRANSACTION);
    expect_replies(r, "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    fake_origin_answer(r->origin, "*2\r\n+OK\r\n+OK\r\n")->database = 1;
    expect_replies(r, "*2\r\n+OK\r\n+OK\r\n");
    box_turn(&r->box);
    EXPECT_SENT(r, &from, "GET a");
    assert_int_equal(r->origin->sent[1].database, 1);
    assert_null(r->client->transaction);
    (void)fake_origin_answer(r->origin, "$-1\r\n");
    expect_replies(r, "$-1\r\n");
}

static void connection_commands_of_a_transaction_run_on_this_node(void **state)
{
    struct remote *r = *state;
    size_t from = 0;
    feed(r, "MULTI\r\nSET a 1\r\nCLIENT SETNAME me\r\nGET a\r\nCLIENT GETNAME\r\nEXEC\r\n");
    EXPECT_SENT(r, &from, "SET a 1; GET a");
    expect_replies(r, "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n");
    assert_null(r->client->labels[LABEL_NAME]);
    (void)fake_origin_answer(r->origin, "*2\r\n+OK\r\n$1\r\n1\r\n");
    expect_replies(r, "*4\r\n+OK\r\n+OK\r\n$1\r\n1\r\n$2\r\nme\r\n");
    feed(r, "MULTI\r\nSET a 1\r\nCLIENT SETNAME you\r\nEXEC\r\n");
    (void)fake_origin_answer(r->origin, "-EXECABORT refused\r\n");
    expect_replies(r, "+OK\r\n+QUEUED\r\n+QUEUED\r\n-EXECABORT refused\r\n");
    assert_string_equal(r->client->labels[LABEL_NAME], "me");
}

static void a_command_for_all_shards_is_sent_to_each_of_them(void **state)
{
    struct remote *r = *state;
    struct request *request = r->client->request;
    r->box.exec->is_spanning = true;
    feed(r, "DEL a\r\n"); /* any command can play the role of DBSIZE */
    for (int i = 0; i < FAKE_SHARDS; i++) {
        assert_int_equal(r->origin->count, i + 1);
        assert_int_equal(r->origin->sent[i].shard, i);
        assert_int_equal(r->origin->sent[i].flags & FORWARD_ONE_SHARD, FORWARD_ONE_SHARD);
        expect_replies(r, "");
        (void)fake_origin_answer(r->origin, i == 0 ? ":10\r\n" : ":2\r\n");
        box_turn(&r->box);
    }
    expect_replies(r, ":16\r\n");
    assert_int_equal(request_only_shard(request), SHARD_ALL);
    r->box.exec->is_spanning = false;
    feed(r, "GET a\r\n");
    assert_int_equal(r->origin->sent[FAKE_SHARDS].flags, FORWARD_IS_READ);
    (void)fake_origin_answer(r->origin, "$-1\r\n");
    expect_replies(r, "$-1\r\n");
}

static void a_watch_gives_its_number_to_the_next_exec(void **state)
{
    struct remote *r = *state;
    size_t from = 0;
    feed(r, "WATCH a\r\nWATCH b\r\nMULTI\r\nSET a 1\r\nEXEC\r\nMULTI\r\nSET a 2\r\nEXEC\r\n");
    EXPECT_SENT(r, &from, "WATCH a");
    fake_origin_answer(r->origin, "+OK\r\n")->watch = 17;
    expect_replies(r, "+OK\r\n");
    EXPECT_SENT(r, &from, "WATCH b");
    assert_int_equal(r->origin->sent[1].watch, 17);
    fake_origin_answer(r->origin, "+OK\r\n")->watch = 18;
    expect_replies(r, "+OK\r\n+OK\r\n+QUEUED\r\n");
    EXPECT_SENT(r, &from, "SET a 1");
    assert_int_equal(r->origin->sent[2].watch, 17);
    assert_int_equal(r->origin->sent[2].flags, FORWARD_IS_TRANSACTION | FORWARD_HAS_WATCHES);
    (void)fake_origin_answer(r->origin, "*-1\r\n");
    expect_replies(r, "*-1\r\n+OK\r\n+QUEUED\r\n");
    EXPECT_SENT(r, &from, "SET a 2");
    assert_int_equal(r->origin->sent[3].flags, FORWARD_IS_TRANSACTION);
    (void)fake_origin_answer(r->origin, "*1\r\n+OK\r\n");
    expect_replies(r, "*1\r\n+OK\r\n");
}

static void a_blocking_command_watches_nothing(void **state)
{
    struct remote *r = *state;
    size_t from = 0;
    feed(r, "BLPOP a 1\r\n");
    EXPECT_SENT(r, &from, "BLPOP a 1");
    (void)fake_origin_answer(r->origin, "*-1\r\n");
    expect_replies(r, "*-1\r\n");
    feed(r, "WATCH a\r\n");
    EXPECT_SENT(r, &from, "WATCH a");
    (void)fake_origin_answer(r->origin, "-NOPERM no\r\n");
    expect_replies(r, "-NOPERM no\r\n");
    feed(r, "MULTI\r\nSET a 1\r\nEXEC\r\n");
    EXPECT_SENT(r, &from, "SET a 1");
    assert_int_equal(r->origin->sent[2].flags, FORWARD_IS_TRANSACTION);
    (void)fake_origin_answer(r->origin, "*1\r\n+OK\r\n");
    expect_replies(r, "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
}

/* The changes of the keys since the loss are unknown. */
static void a_watch_on_this_node_fails_after_the_leadership_was_lost(void **state)
{
    struct remote *r = *state;
    r->box.exec->elsewhere = NULL;
    feed(r, "WATCH a\r\n");
    r->box.exec->elsewhere = "other:7000";
    feed(r, "MULTI\r\nSET a 1\r\nEXEC\r\nMULTI\r\nSET a 2\r\nEXEC\r\n");
    expect_replies(r, "+OK\r\n+OK\r\n+QUEUED\r\n*-1\r\n+OK\r\n+QUEUED\r\n");
    assert_int_equal(r->origin->count, 1);
    (void)fake_origin_answer(r->origin, "*1\r\n+OK\r\n");
    expect_replies(r, "*1\r\n+OK\r\n");
}

static void errors_of_the_origin_have_the_codes_of_redis(void **state)
{
    struct remote *r = *state;
    feed(r, "SET a 1\r\nSET a 2\r\n");
    fake_origin_answer(r->origin, "")->result = ORIGIN_NOT_EXECUTED;
    fake_origin_answer(r->origin, "")->result = ORIGIN_UNKNOWN;
    expect_replies(r, "-CLUSTERDOWN No leader was elected within forward-timeout; nothing was "
                      "changed\r\n-INDETERMINATE This node could not find out whether "
                      "the write was committed\r\n");
}

/* ---- replies of this node that wait when it loses the leadership ---- */

static void lose_leadership(struct remote *r, enum exec_gate_state state)
{
    for (int i = 0; i < FAKE_SHARDS; i++)
        r->box.exec->lost[i] = state;
    r->box.exec->lost_leaderships++;
    r->box.exec->elsewhere = "other:7000";
}

static void a_replaced_write_is_sent_to_the_new_leader_before_later_requests(void **state)
{
    struct remote *r = *state;
    size_t from = 0;
    r->box.exec->elsewhere = NULL;
    feed(r, "SET a 1\r\nPING\r\nSET a 2\r\nGET a\r\n");
    expect_replies(r, "");
    lose_leadership(r, EXEC_GATE_CLOSED);
    feed(r, "SET a 3\r\n"); /* is held: the fate of the others is not known yet */
    assert_int_equal(r->origin->count, 0);
    lose_leadership(r, EXEC_GATE_REPLACED);
    box_turn(&r->box);
    EXPECT_SENT(r, &from, "SET a 1");
    (void)fake_origin_answer(r->origin, "+OK\r\n");
    expect_replies(r, "+OK\r\n+PONG\r\n");
    EXPECT_SENT(r, &from, "SET a 2", "GET a");
    (void)fake_origin_answer(r->origin, "+OK\r\n");
    expect_replies(r, "");
    (void)fake_origin_answer(r->origin, "$1\r\n2\r\n");
    expect_replies(r, "+OK\r\n$1\r\n2\r\n");
    box_turn(&r->box);
    box_turn(&r->box);
    EXPECT_SENT(r, &from, "SET a 3");
    (void)fake_origin_answer(r->origin, "+OK\r\n");
    expect_replies(r, "+OK\r\n");
}

static void a_repeated_subcommand_may_block_like_the_first_one(void **state)
{
    static const struct command inner[] = {
        {.name = "set", .arity = 3, .flags = CMD_WRITE | CMD_BLOCKING, .function = fake_function},
        {0}};
    static const struct command outer[] = {{.name = "outer", .arity = -2, .subcommands = inner},
                                           {0}};
    struct remote *r = *state;
    size_t from = 0;
    command_table_add(r->box.table, outer, NULL);
    r->box.exec->elsewhere = NULL;
    feed(r, "OUTER SET 1\r\n");
    lose_leadership(r, EXEC_GATE_REPLACED);
    box_turn(&r->box);
    EXPECT_SENT(r, &from, "OUTER SET 1");
    assert_true(r->origin->sent[0].may_block);
    (void)fake_origin_answer(r->origin, "+OK\r\n");
    expect_replies(r, "+OK\r\n");
}

/* The memory of a large request is kept, not copied. */
static void a_large_request_is_repeated_as_well(void **state)
{
    struct remote *r = *state;
    enum { SIZE = 300 * 1024 };
    struct buf text = {0};
    buf_printf(&text, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$%d\r\n", SIZE);
    memset(buf_extend(&text, SIZE), 'x', SIZE);
    buf_append_string(&text, "\r\n");
    r->box.exec->elsewhere = NULL;
    for (int i = 0; i < 2; i++) {
        feed(r, i == 0 ? "SET b 1\r\n" : "MULTI\r\n");
        assert_true(server_client_add_input(r->client, buf_bytes(&text)));
        box_turn(&r->box);
    }
    feed(r, "EXEC\r\n");
    assert_int_equal(r->client->output.kept.count, 3);
    assert_true(r->client->output.kept.bytes.size < SIZE);
    lose_leadership(r, EXEC_GATE_REPLACED);
    for (int i = 0; i < 3; i++) {
        box_turn(&r->box);
        assert_int_equal(r->origin->count, i + 1);
        assert_int_equal(r->origin->sent[i].text.size, i == 0 ? sizeof("SET b 1") : SIZE + 7);
        (void)fake_origin_answer(r->origin, i == 2 ? "*1\r\n+OK\r\n" : "+OK\r\n");
    }
    expect_replies(r, "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    buf_free(&text);
}

static void a_committed_write_is_not_sent_again(void **state)
{
    struct remote *r = *state;
    r->box.exec->elsewhere = NULL;
    feed(r, "SET a 1\r\n");
    lose_leadership(r, EXEC_GATE_CLOSED);
    fake_exec_commit(r->box.exec);
    expect_replies(r, "+OK\r\n");
    assert_int_equal(r->origin->count, 0);
    assert_int_equal(r->client->output.kept.count, 0);
}

static void a_write_with_an_unknown_result_is_not_sent_again(void **state)
{
    struct remote *r = *state;
    r->box.exec->elsewhere = NULL;
    feed(r, "SET a 1\r\n");
    lose_leadership(r, EXEC_GATE_UNKNOWN);
    box_turn(&r->box);
    assert_int_equal(r->origin->count, 0);
    expect_replies(r, "-INDETERMINATE Leadership was lost; this write may or may not have been "
                      "committed\r\n");
}

/* The repeated read would see the later write. */
static void a_read_is_not_sent_again_if_a_later_write_may_have_taken_effect(void **state)
{
    struct remote *r = *state;
    static const char unknown[] = "-INDETERMINATE Leadership was lost; this write may or may not "
                                  "have been committed\r\n";
    struct buf expected = {0};
    r->box.exec->elsewhere = NULL;
    feed(r, "SET d 1\r\nGET h\r\nSET d 2\r\n");
    lose_leadership(r, EXEC_GATE_UNKNOWN);
    box_turn(&r->box);
    assert_int_equal(r->origin->count, 0);
    buf_printf(&expected,
               "%s-CLUSTERDOWN Leadership was lost before this read was confirmed; it cannot be "
               "repeated, because a later write may have taken effect\r\n%s",
               unknown, unknown);
    buf_append_u8(&expected, 0);
    expect_replies(r, (const char *)expected.data);
    buf_free(&expected);
}

/* The reply of the GET shows a change of another client, whose log entry is not lost. */
static void a_read_after_a_replaced_write_is_sent_again_with_it(void **state)
{
    struct remote *r = *state;
    size_t from = 0;
    struct session *other = server_client_new(r->box.server);
    r->box.exec->elsewhere = NULL;
    box_feed(other, "SET h old\r\n");
    box_turn(&r->box);
    feed(r, "SET d 1\r\nGET h\r\n");
    r->box.exec->committed[0] = 1;
    lose_leadership(r, EXEC_GATE_REPLACED);
    box_turn(&r->box);
    EXPECT_SENT(r, &from, "SET d 1");
    (void)fake_origin_answer(r->origin, "+OK\r\n");
    box_turn(&r->box);
    box_turn(&r->box);
    EXPECT_SENT(r, &from, "GET h");
    (void)fake_origin_answer(r->origin, "$3\r\nnew\r\n");
    expect_replies(r, "+OK\r\n$3\r\nnew\r\n");
    server_client_free(other);
}

/* The client is not held while this node leads, so its next write would overtake the read. */
static void a_read_is_not_sent_again_if_no_majority_stores_its_entry(void **state)
{
    struct remote *r = *state;
    r->box.exec->elsewhere = NULL;
    feed(r, "SET d 1\r\nGET h\r\n");
    r->box.exec->is_stalled = true;
    expect_replies(r, "-INDETERMINATE stalled\r\n-CLUSTERDOWN stalled\r\n");
    assert_int_equal(r->origin->count, 0);
    assert_int_equal(r->client->output.kept.count, 0);
}

/* Lets WAITSET end while the GET before it is executed again. Both have the gate of the SET. */
static void end_request_during_repeat(struct remote *r, size_t *from)
{
    r->box.exec->elsewhere = NULL;
    feed(r, "SET d 1\r\nGET h\r\nWAITSET h 1\r\n");
    lose_leadership(r, EXEC_GATE_REPLACED);
    box_turn(&r->box);
    (void)fake_origin_answer(r->origin, "+OK\r\n");
    box_turn(&r->box);
    expect_replies(r, "+OK\r\n");
    EXPECT_SENT(r, from, "SET d 1", "GET h");
    assert_true(block_end_wait(r->box.exec, r->client->request, "ERR aborted"));
    expect_replies(r, "");
}

static void answer_repeated_requests(struct remote *r, size_t *from)
{
    (void)fake_origin_answer(r->origin, "$-1\r\n");
    expect_replies(r, "$-1\r\n");
    box_turn(&r->box);
    EXPECT_SENT(r, from, "WAITSET h 1");
    (void)fake_origin_answer(r->origin, "+OK\r\n");
    expect_replies(r, "+OK\r\n");
}

static void a_request_that_ends_during_a_repeat_is_repeated_after_it(void **state)
{
    size_t from = 0;
    end_request_during_repeat(*state, &from);
    answer_repeated_requests(*state, &from);
}

static void a_request_that_ends_during_a_repeat_does_not_release_later_ones(void **state)
{
    struct remote *r = *state;
    size_t from = 0;
    end_request_during_repeat(r, &from);
    r->box.exec->elsewhere = NULL; /* This node leads again. */
    uint64_t runs = r->box.exec->runs;
    feed(r, "SET d 2\r\n");
    assert_int_equal(r->box.exec->runs, runs);
    answer_repeated_requests(r, &from);
    box_turn(&r->box);
    assert_int_equal(r->box.exec->runs, runs + 1);
}

static void explain_shows_the_wait_and_the_barriers_of_a_client(void **state)
{
    struct remote *r = *state;
    struct session *other = server_client_new(r->box.server);
    r->box.exec->elsewhere = NULL;
    feed(r, "SET d 1\r\nPING\r\n");
    lose_leadership(r, EXEC_GATE_REPLACED);
    feed(r, "SET d 2\r\n");
    const char *text = box_ask(&r->box, other, "CLIENT EXPLAIN 1\r\n");
    assert_non_null(strstr(text, "request: waits-for=earlier-requests "));
    assert_non_null(strstr(text, "\noutput: unsent=7 sendable=0 held-pushes=0 barriers=2 kept=0 "
                                 "unsent-repeats=0\n"
                                 "barrier: items=1 gate=replaced shard=0 term=1 index=1 read=0 "
                                 "push=0 muted=0 repeated=1\n"
                                 "barrier: items=1 gate=none\n"));
    text = box_ask(&r->box, other, "CLIENT EXPLAIN 2\r\n");
    assert_non_null(strstr(text, "request: waits-for=nothing "));
    assert_string_equal(box_ask(&r->box, other, "CLIENT EXPLAIN 99\r\n"), "$-1\r\n");
    server_client_free(other);
}

static void a_replaced_transaction_is_repeated_as_a_whole(void **state)
{
    struct remote *r = *state;
    size_t from = 0;
    r->box.exec->elsewhere = NULL;
    feed(r, "MULTI\r\nSET a 1\r\nGET b\r\nEXEC\r\n");
    lose_leadership(r, EXEC_GATE_REPLACED);
    expect_replies(r, "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    EXPECT_SENT(r, &from, "SET a 1; GET b");
    assert_int_equal(r->origin->sent[0].flags, FORWARD_IS_TRANSACTION);
    (void)fake_origin_answer(r->origin, "*2\r\n+OK\r\n$-1\r\n");
    expect_replies(r, "*2\r\n+OK\r\n$-1\r\n");
}

/* ---- waiting, limits and clients that disconnect ---- */

static void all_clients_wait_while_the_origin_is_full(void **state)
{
    struct remote *r = *state;
    struct session *other = server_client_new(r->box.server);
    feed(r, "GET a\r\n");
    r->origin->refuses = true;
    box_feed(other, "GET b\r\n");
    feed(r, "GET c\r\n");
    assert_int_equal(r->origin->count, 1);
    r->origin->refuses = false;
    (void)fake_origin_answer(r->origin, "$-1\r\n");
    box_turn(&r->box);
    box_turn(&r->box);
    assert_int_equal(r->origin->count, 3);
    (void)fake_origin_answer(r->origin, "$-1\r\n");
    (void)fake_origin_answer(r->origin, "$-1\r\n");
    server_client_free(other);
}

/* No answer arrives for the requests of a client that has disconnected. */
static void clients_continue_when_the_client_that_filled_the_origin_disconnects(void **state)
{
    struct remote *r = *state;
    struct session *other = server_client_new(r->box.server);
    box_feed(other, "GET a\r\n");
    box_turn(&r->box);
    r->origin->refuses = true;
    feed(r, "GET b\r\n");
    assert_int_equal(r->origin->count, 1);
    r->origin->refuses = false;
    server_client_free(other);
    box_turn(&r->box);
    assert_int_equal(r->origin->count, 2);
}

/* A message of a channel can stop and continue a client while its next request is held. */
static void a_held_request_runs_once_although_the_client_was_stalled(void **state)
{
    struct remote *r = *state;
    struct session *other = server_client_new(r->box.server);
    struct session *third = server_client_new(r->box.server);
    struct buf message = {0};
    memset(buf_extend(&message, OUTPUT_STALL_BYTES + 1), 'm', OUTPUT_STALL_BYTES + 1);
    feed(r, "GET a\r\n");
    r->origin->refuses = true;
    box_feed(third, "GET b\r\n");
    box_turn(&r->box);
    box_feed(other, "PING\r\n");
    box_turn(&r->box);
    session_push_message(other, buf_bytes(&message), NULL);
    assert_int_equal(strlen(box_take(&r->box, other)), message.size);
    r->origin->refuses = false;
    (void)fake_origin_answer(r->origin, "$-1\r\n");
    box_turn(&r->box);
    box_turn(&r->box);
    assert_string_equal(box_take(&r->box, other), "+PONG\r\n");
    server_client_free(other);
    server_client_free(third);
    buf_free(&message);
}

/* Replies of this node may still be replaced, and then the earlier requests are sent again. */
static void a_command_for_another_node_waits_for_replies_of_this_node(void **state)
{
    struct remote *r = *state;
    size_t from = 0;
    r->box.exec->elsewhere = NULL;
    feed(r, "SET a 1\r\n");
    r->box.exec->elsewhere = "other:7000";
    feed(r, "WATCH b\r\n");
    assert_int_equal(r->origin->count, 0);
    fake_exec_commit(r->box.exec);
    expect_replies(r, "+OK\r\n");
    box_turn(&r->box);
    EXPECT_SENT(r, &from, "WATCH b");
    (void)fake_origin_answer(r->origin, "+OK\r\n");
    expect_replies(r, "+OK\r\n");
}

/* The request has changed nothing, and its origin node or its client may send it again. */
static void an_aborted_request_of_a_disconnected_client_publishes_nothing(void **state)
{
    struct remote *r = *state;
    struct session *other = server_client_new(r->box.server);
    r->box.exec->elsewhere = NULL;
    r->box.exec->keeps_tasks = true;
    feed(r, "SUBSCRIBE news\r\n");
    (void)box_take(&r->box, r->client);
    box_feed(other, "WAITSET a 1\r\n");
    box_turn(&r->box);
    struct exec_message message = {TOPIC_CHANNEL, BYTES_LITERAL("news"), BYTES_LITERAL("1")};
    assert_int_equal(order_publish(other, &message, true), 1);
    server_client_free(other);
    other->request->result.redirect.reason = EXEC_REDIRECT_LEADER;
    r->box.exec->lets_go = true;
    box_turn(&r->box);
    fake_exec_commit(r->box.exec);
    expect_replies(r, "");
}

/* Otherwise a pipeline of requests with large replies would fill the memory. */
static void large_replies_reduce_the_number_of_requests_under_way(void **state)
{
    struct remote *r = *state;
    struct buf large = {0};
    memset(buf_extend(&large, OUTPUT_STALL_BYTES / 2), 'x', OUTPUT_STALL_BYTES / 2);
    buf_append_u8(&large, 0);
    for (int i = 0; i < 10; i++)
        box_feed(r->client, "GET a\r\n");
    box_turn(&r->box);
    assert_int_equal(r->origin->count, 10);
    for (int i = 0; i < 10; i++)
        (void)fake_origin_answer(r->origin, (const char *)large.data);
    box_turn(&r->box);
    (void)box_take(&r->box, r->client);
    for (int i = 0; i < 10; i++)
        box_feed(r->client, "GET a\r\n");
    box_turn(&r->box);
    assert_int_equal(r->origin->count, 12);
    buf_free(&large);
}

static void the_origin_drops_the_requests_of_a_client_that_disconnects(void **state)
{
    struct remote *r = *state;
    struct session *other = server_client_new(r->box.server);
    uint64_t id = other->id;
    box_feed(other, "MULTI\r\nSET a 1\r\nEXEC\r\n");
    box_turn(&r->box);
    assert_int_equal(r->origin->count, 1);
    server_client_free(other);
    assert_int_equal(r->origin->forgotten, id);
    (void)fake_origin_answer(r->origin, "*1\r\n+OK\r\n");
    box_turn(&r->box);
}

static void muted_replies_of_other_nodes_are_dropped(void **state)
{
    struct remote *r = *state;
    feed(r, "CLIENT REPLY SKIP\r\nSET a 1\r\nGET a\r\n");
    (void)fake_origin_answer(r->origin, "+OK\r\n");
    box_turn(&r->box);
    box_turn(&r->box);
    (void)fake_origin_answer(r->origin, "$1\r\n1\r\n");
    expect_replies(r, "$1\r\n1\r\n");
}

#define REMOTE_TEST(name) cmocka_unit_test_setup_teardown(name, open_remote, close_remote)

int main(void)
{
    const struct CMUnitTest tests[] = {
        REMOTE_TEST(a_pipeline_is_sent_at_once_and_answered_in_order),
        REMOTE_TEST(no_replica_may_answer_a_read_while_an_earlier_write_may_be_lost),
        REMOTE_TEST(a_command_of_this_node_waits_for_earlier_replies),
        REMOTE_TEST(input_that_is_no_request_is_reported_after_earlier_replies),
        REMOTE_TEST(a_client_that_ends_its_input_receives_all_replies),
        REMOTE_TEST(a_transaction_is_one_request),
        REMOTE_TEST(connection_commands_of_a_transaction_run_on_this_node),
        REMOTE_TEST(a_command_for_all_shards_is_sent_to_each_of_them),
        REMOTE_TEST(a_watch_gives_its_number_to_the_next_exec),
        REMOTE_TEST(a_blocking_command_watches_nothing),
        REMOTE_TEST(a_watch_on_this_node_fails_after_the_leadership_was_lost),
        REMOTE_TEST(errors_of_the_origin_have_the_codes_of_redis),
        REMOTE_TEST(a_replaced_write_is_sent_to_the_new_leader_before_later_requests),
        REMOTE_TEST(a_repeated_subcommand_may_block_like_the_first_one),
        REMOTE_TEST(a_large_request_is_repeated_as_well),
        REMOTE_TEST(a_committed_write_is_not_sent_again),
        REMOTE_TEST(a_write_with_an_unknown_result_is_not_sent_again),
        REMOTE_TEST(a_read_is_not_sent_again_if_a_later_write_may_have_taken_effect),
        REMOTE_TEST(a_read_after_a_replaced_write_is_sent_again_with_it),
        REMOTE_TEST(a_read_is_not_sent_again_if_no_majority_stores_its_entry),
        REMOTE_TEST(a_request_that_ends_during_a_repeat_is_repeated_after_it),
        REMOTE_TEST(a_request_that_ends_during_a_repeat_does_not_release_later_ones),
        REMOTE_TEST(explain_shows_the_wait_and_the_barriers_of_a_client),
        REMOTE_TEST(a_replaced_transaction_is_repeated_as_a_whole),
        REMOTE_TEST(all_clients_wait_while_the_origin_is_full),
        REMOTE_TEST(clients_continue_when_the_client_that_filled_the_origin_disconnects),
        REMOTE_TEST(a_held_request_runs_once_although_the_client_was_stalled),
        REMOTE_TEST(an_aborted_request_of_a_disconnected_client_publishes_nothing),
        REMOTE_TEST(a_command_for_another_node_waits_for_replies_of_this_node),
        REMOTE_TEST(large_replies_reduce_the_number_of_requests_under_way),
        REMOTE_TEST(the_origin_drops_the_requests_of_a_client_that_disconnects),
        REMOTE_TEST(muted_replies_of_other_nodes_are_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
