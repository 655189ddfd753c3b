/* A coordinator receives invalid answers (L11). The test is the leader of shard 1, which has the
 * keys with the tag {a}. The box leads shard 0, and coordinates. */
#include "exec_rival.h"

#include "base/util/version.h"
#include "exec/state/state.h"
#include "raft/rpc/rpc.h"
#include "exec/txn/wire.h"

enum { TURNS_MAX = 100 };

#define INVALID "has sent an invalid result"

struct world {
    struct fixture *f;
    struct rpc *tables[PUPPET_RIVAL + 1];
    struct txn_wire *wire; /* of the test */
    uint64_t causal_us;
    /* The answer to a STEP. It has this result for each command, or the bytes of `payload`. */
    struct txn_result result;
    struct bytes payload;
    bool votes_early;
};

static bool pass_request(void *ctx, uint64_t node, uint8_t kind, struct bytes payload)
{
    struct world *w = ctx;
    const struct rpc_message request = {
        .node = SHARD_NODE_ID + PUPPET_RIVAL - node, .kind = kind, .payload = payload};
    (void)rpc_receive_request(w->tables[node], &request, 0);
    return true;
}

static void drop_answer(void *ctx, const struct rpc_message *request, struct bytes payload)
{
    (void)ctx, (void)request, (void)payload;
}

static bool answer_as_participant(void *ctx, uint64_t node, const struct txn_message *message)
{
    struct world *w = ctx;
    struct txn_message answer = {.kind = TXN_VOTE, .id = message->id, .shard = 1, .term = 1};
    struct buf results = {0};
    struct txn_command command;
    if (message->kind != TXN_STEP && message->kind != TXN_PREPARE)
        return true;
    if (message->kind == TXN_PREPARE || w->votes_early)
        assert_true(txn_wire_send(w->wire, node, &answer));
    for (struct bytes rest = message->payload; txn_command_next(&rest, &command);)
        txn_result_append(&results, &w->result);
    answer.kind = TXN_RESULT;
    answer.payload = w->payload.data != NULL ? w->payload : buf_bytes(&results);
    if (message->kind == TXN_STEP)
        assert_true(txn_wire_send(w->wire, node, &answer));
    buf_free(&results);
    return true;
}

static void connect_wire(struct world *w, uint64_t node, struct txn_wire *wire)
{
    w->tables[node] = rpc_new((struct rpc_wire){pass_request, drop_answer, w}, &w->f->box.log);
    txn_wire_connect(wire, w->tables[node]);
    rpc_receive_link(w->tables[node], SHARD_NODE_ID + PUPPET_RIVAL - node, true);
}

static int setup(void **state)
{
    struct world *w = *state = mem_zero(sizeof(*w));
    w->f = fixture_new(2);
    w->f->box.limits.tokens_max = 10000;
    w->f->box.limits.token_ttl_ms = 1000000;
    exec_set_limits(w->f->box.exec, w->f->box.limits);
    call(w->f, &w->f->a, "SET {b}string 1");
    call(w->f, &w->f->a, "RPUSH {b}list 1 2");
    call(w->f, &w->f->a, "SADD {b}set 1 2");
    w->wire = txn_wire_new(&w->causal_us);
    txn_wire_set_participants(w->wire, (struct txn_receiver){answer_as_participant, NULL, w});
    connect_wire(w, SHARD_NODE_ID, w->f->box.exec->txn_wire);
    connect_wire(w, PUPPET_RIVAL, w->wire);
    lose(w->f, 1);
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    fixture_free(w->f);
    txn_wire_free(w->wire);
    rpc_free(w->tables[SHARD_NODE_ID]);
    rpc_free(w->tables[PUPPET_RIVAL]);
    mem_free(w);
    return 0;
}

static void keep_leading(struct world *w)
{
    struct raft_message message = {.kind = RAFT_HEARTBEAT,
                                   .term = raft_term_now(shard_of(w->f, 1)->raft),
                                   .heartbeat = {.round = 1}};
    rival_sends(w->f, 1, &message);
}

static const char *coordinate(struct world *w, const char *line)
{
    send(w->f, &w->f->a, line);
    for (int turns = 0; !w->f->a.is_done; turns++) {
        if (turns == TURNS_MAX)
            fail_msg("%s has no reply", line);
        txn_wire_flush(w->f->box.exec->txn_wire);
        txn_wire_deliver(w->wire);
        txn_wire_flush(w->wire);
        keep_leading(w);
        box_turn(&w->f->box);
    }
    box_wait(&w->f->box, &w->f->a);
    return box_reply(&w->f->a);
}

static uint64_t count_malformed(const struct world *w)
{
    return rpc_count_malformed(w->tables[SHARD_NODE_ID]);
}

static void invalid_results_fail_the_transaction_and_are_counted(void **state)
{
    struct world *w = *state;
    w->result.reply = BYTES_LITERAL("+OK\r\n");
    const struct bytes payloads[] = {BYTES_LITERAL(""), BYTES_LITERAL("x")};
    for (size_t i = 0; i < COUNT_OF(payloads); i++) {
        w->payload = payloads[i];
        assert_non_null(strstr(coordinate(w, "MSET {b}string 2 {a}k 2"), INVALID));
        assert_int_equal(count_malformed(w), i + 1);
    }
    w->payload = bytes_of(NULL, 0);
    w->result.events = BYTES_LITERAL("x");
    assert_non_null(strstr(coordinate(w, "MSET {b}string 2 {a}k 2"), INVALID));
    assert_int_equal(count_malformed(w), 3);
    assert_string_equal(call(w->f, &w->f->b, "INCRBY {b}string 0"), ":1\r\n");
}

static void a_vote_without_a_prepare_is_ignored_and_counted(void **state)
{
    struct world *w = *state;
    w->result.reply = BYTES_LITERAL(":1\r\n");
    w->votes_early = true;
    assert_string_equal(coordinate(w, "EXISTS {b}string {a}k"), ":2\r\n");
    assert_int_equal(count_malformed(w), 1);
}

static void coordinate_in_each_way(struct world *w, const char *line)
{
    static const uint8_t flags[] = {0, TXN_RESULT_FAILED, TXN_RESULT_FAILS_TASK,
                                    TXN_RESULT_BLOCKED};
    for (size_t i = 0; i <= COUNT_OF(flags); i++) {
        const uint64_t unique = w->f->box.now.boot_us;
        const struct bytes token = bytes_of(&unique, sizeof(unique));
        bool has_token = i == COUNT_OF(flags) && strcmp(line, "FLUSHDB") != 0;
        w->result.flags = flags[i % COUNT_OF(flags)];
        w->f->a.token = has_token ? &token : NULL;
        (void)coordinate(w, line);
        w->f->a.token = NULL;
        box_turn(&w->f->box);
        assert_int_equal(w->f->box.exec->locking.lock_count, 0);
    }
}

/* The coordinator cannot know whether a reply is true. It must end the request, and unlock. */
static void no_reply_of_a_participant_stops_a_coordinator(void **state)
{
    struct world *w = *state;
    static const char *const lines[] = {
        "MGET {b}string {a}k",
        "DEL {b}none {a}k",
        "MSETNX {b}none 1 {a}k 1",
        "COPY {b}string {a}k",
        "RENAME {b}none {a}k",
        "SUNIONSTORE {b}new {b}set {a}k",
        "LMOVE {b}list {a}k LEFT LEFT",
        "SMOVE {b}set {a}k 3",
        "ZRANGESTORE {b}new {a}k 0 -1",
        "SORT {b}list BY {a}* GET {a}*",
        "LMPOP 2 {b}none {a}k LEFT",
        "XREAD STREAMS {b}none {a}k 0 0",
        "EVAL return(redis.pcall('GET',KEYS[2])) 2 {b}string {a}k",
        "EVAL return(redis.pcall('MGET',unpack(KEYS))) 2 {b}string {a}k",
        "EVAL return(redis.pcall('KEYS','*')) 1 {b}string",
        "EVAL return(redis.pcall('SCAN',0)) 1 {b}string",
        "EVAL return(redis.pcall('DBSIZE')) 1 {b}string",
        "FLUSHDB",
    };
    static const char *const replies[] = {
        "",
        "-",
        "x",
        "\r\n",
        "-\r\n",
        ":x\r\n",
        ":-1\r\n",
        "$-1\r\n",
        "$9\r\nx\r\n",
        "$1\r\nx\r\n",
        "*-1\r\n",
        "*0\r\n",
        "*9\r\n:1\r\n",
        "*1\r\n*1\r\n",
        "+OK\r\n+OK\r\n",
        ",x\r\n",
        "=1\r\nx\r\n",
        "%-2\r\n",
        "$12\r\nabc\1\1\1\1\1\1\1\1\1\r\n",
    };
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        for (size_t j = 0; j < COUNT_OF(replies); j++) {
            w->result.reply = bytes_of_string(replies[j]);
            coordinate_in_each_way(w, lines[i]);
        }
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(invalid_results_fail_the_transaction_and_are_counted),
        TEST(a_vote_without_a_prepare_is_ignored_and_counted),
        TEST(no_reply_of_a_participant_stops_a_coordinator),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
