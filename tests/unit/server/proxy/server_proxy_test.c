/* Tests for server/proxy/proxy.c: this node executes requests of clients of another node. */
#include "server_box.h"

#include "router/forward/forward_server.h"
#include "router/forward/origin.h"

enum { ORIGIN = 9, EPOCH = 1, TERM = 1, LARGE = 8 << 20 };

struct served {
    struct box box;
    struct transport *transport;
    struct forward_server *forward_server;
    uint64_t last_number;
    size_t cut_size;    /* bytes that are missing at the end of the next requests */
    struct bytes token; /* of the next requests */
    struct buf batch;
    struct buf answer; /* the last result of take_answer, with a terminator */
};

static int open_served(void **state)
{
    struct served *s = mem_zero(sizeof(*s));
    struct forward_message enter = {
        .kind = FORWARD_ENTER, .epoch = EPOCH, .term = TERM, .incarnation = 5};
    struct forward_message message;
    box_open(&s->box);
    s->transport = transport_new();
    s->forward_server = forward_server_new(s->transport, FAKE_SHARDS);
    server_set_forward_server(s->box.server, s->forward_server);
    assert_true(transport_open_link(s->transport, ORIGIN));
    forward_server_set_leadership(s->forward_server, 0, TERM);
    assert_true(forward_server_receive(s->forward_server, ORIGIN, &enter));
    assert_true(forward_server_welcome_origins(s->forward_server, 0, 0));
    assert_true(transport_next_batch(s->transport, ORIGIN, &s->batch));
    struct bytes rest = buf_bytes(&s->batch);
    assert_true(forward_message_decode(&rest, &message) && message.kind == FORWARD_WELCOME);
    buf_clear(&s->batch);
    *state = s;
    return 0;
}

static int close_served(void **state)
{
    struct served *s = *state;
    box_close(&s->box);
    forward_server_free(s->forward_server);
    transport_free(s->transport);
    buf_free(&s->batch);
    buf_free(&s->answer);
    mem_free(s);
    return 0;
}

/* The origin node sends a command of one word and up to two arguments, or a transaction with
 * several. */
static void request(struct served *s, uint64_t client, const char *const *lines, int count)
{
    struct bytes words[8][3];
    struct forward_command commands[8];
    struct buf bytes = {0};
    for (int i = 0; i < count; i++) {
        commands[i] = (struct forward_command){.argv = words[i]};
        for (const char *at = lines[i]; *at != 0; at += *at == ' ') {
            size_t size = strcspn(at, " ");
            words[i][commands[i].argc++] = bytes_of((const uint8_t *)at, size);
            at += size;
        }
    }
    bool is_read = strncmp(lines[0], "GET", 3) == 0;
    struct forward_request out = {.flags = count > 1 ? FORWARD_IS_TRANSACTION
                                           : is_read ? FORWARD_IS_READ
                                                     : 0,
                                  .protocol = 2,
                                  .user = BYTES_LITERAL("default"),
                                  .token = s->token,
                                  .commands = commands,
                                  .command_count = count};
    forward_request_encode(&bytes, &out);
    bytes.size -= s->cut_size;
    struct forward_message message = {.kind = FORWARD_REQUEST,
                                      .epoch = EPOCH,
                                      .client = client,
                                      .number = ++s->last_number,
                                      .payload = buf_bytes(&bytes)};
    assert_true(forward_server_receive(s->forward_server, ORIGIN, &message));
    buf_free(&bytes);
    box_turn(&s->box);
}

#define REQUEST(s, client, ...)                                                                    \
    do {                                                                                           \
        const char *const lines[] = {__VA_ARGS__};                                                 \
        request(s, client, lines, COUNT_OF(lines));                                                \
    } while (0)

/* Returns the reply in the next answer to the origin node; NULL: there is none. */
static const char *take_answer(struct served *s)
{
    struct forward_message message;
    struct bytes none = {0};
    for (;;) {
        struct bytes rest = buf_bytes(&s->batch);
        enum transport_result result =
            transport_receive(s->transport, ORIGIN, s->batch.size > 0 ? &rest : &none, &message);
        if (result == TRANSPORT_MESSAGE) {
            buf_clear(&s->answer);
            buf_append(&s->answer, message.payload);
            buf_append_u8(&s->answer, 0);
        }
        size_t used = s->batch.size - (s->batch.size > 0 ? rest.size : 0);
        buf_consume(&s->batch, used);
        if (result == TRANSPORT_MESSAGE)
            return (const char *)s->answer.data;
        buf_free(&s->batch);
        if (!transport_next_batch(s->transport, ORIGIN, &s->batch))
            return NULL;
        transport_confirm_batch(s->transport, ORIGIN, s->batch.size);
        forward_server_retry_stalled_clients(s->forward_server);
    }
}

static void a_repeated_transaction_does_not_change_the_session_of_later_requests(void **state)
{
    struct served *s = *state;
    REQUEST(s, 1, "SET a 1", "SUBSCRIBE news", "CLIENT REPLY OFF");
    fake_exec_commit(s->box.exec);
    box_turn(&s->box);
    assert_non_null(take_answer(s));
    REQUEST(s, 1, "GET missing");
    assert_string_equal(take_answer(s), "$-1\r\n");
}

/* Without a quorum, entries are not committed, and the replies that show them wait. */
static void results_that_wait_for_the_log_have_a_limited_size(void **state)
{
    enum { COUNT = 40 };
    struct served *s = *state;
    char *value = mem_alloc(LARGE + 1);
    memset(value, 'v', LARGE);
    value[LARGE] = 0;
    struct buf set = {0};
    buf_append_string(&set, "SET a ");
    buf_append_string(&set, value);
    buf_append_u8(&set, 0);
    REQUEST(s, 1, (const char *)set.data);
    uint64_t before = s->box.exec->runs;
    for (uint64_t client = 1; client <= COUNT; client++)
        REQUEST(s, client, "GET a");
    assert_null(take_answer(s));
    assert_in_range(s->box.exec->runs - before, 1, FORWARD_SERVER_ANSWERS_MAX / LARGE + 1);
    fake_exec_commit(s->box.exec);
    box_turn(&s->box);
    assert_string_equal(take_answer(s), "+OK\r\n");
    for (int i = 0; i < COUNT; i++) {
        const char *answer = take_answer(s);
        for (int turns = 0; answer == NULL && turns < 3; turns++) {
            box_turn(&s->box);
            answer = take_answer(s);
        }
        assert_non_null(answer);
        assert_true(strlen(answer) > LARGE);
    }
    mem_free(value);
    buf_free(&set);
}

/* The key d is in the shard of the proxy, and a is in another one. */
static void a_committed_transaction_that_showed_a_lost_entry_is_not_to_be_repeated(void **state)
{
    struct served *s = *state;
    struct exec *exec = s->box.exec;
    REQUEST(s, 1, "SET d 1", "SET a 1");
    exec->committed[0] = exec->last[0];
    box_turn(&s->box);
    assert_null(take_answer(s));
    exec->lost[1] = EXEC_GATE_REPLACED;
    box_turn(&s->box);
    const char *answer = take_answer(s);
    assert_non_null(answer);
    assert_memory_equal(answer, "-INDETERMINATE ", strlen("-INDETERMINATE "));
}

static void a_request_that_would_close_a_connection_does_not_end_the_proxy(void **state)
{
    struct served *s = *state;
    const char *const closing[] = {"QUIT", "POST /", "Host: localhost"};
    for (size_t i = 0; i < COUNT_OF(closing); i++) {
        request(s, 1, &closing[i], 1);
        assert_non_null(take_answer(s));
        REQUEST(s, 1, "GET missing");
        assert_string_equal(take_answer(s), "$-1\r\n");
    }
    assert_int_equal(server_client_count(s->box.server), 0);
}

static void an_incomplete_request_has_no_effect_and_the_next_one_is_executed(void **state)
{
    struct served *s = *state;
    const char *error = "-ERR Protocol error: the forwarded request is invalid\r\n";
    for (s->cut_size = 1; s->cut_size < 20; s->cut_size++) {
        REQUEST(s, 1, "SET a 1");
        assert_string_equal(take_answer(s), error);
        REQUEST(s, 1, "SET a 1", "SET b 2");
        assert_string_equal(take_answer(s), error);
    }
    s->cut_size = 0;
    REQUEST(s, 1, "GET a");
    assert_string_equal(take_answer(s), "$-1\r\n");
}

static void a_transaction_with_a_command_that_cannot_be_queued_is_discarded(void **state)
{
    struct served *s = *state;
    const char *const invalid[] = {"NOSUCH", "SET a", "EXEC", "WATCH a", "ONCE t GET", "CLIENT"};
    for (size_t i = 0; i < COUNT_OF(invalid); i++) {
        REQUEST(s, 1, "SET a 1", invalid[i]);
        assert_string_equal(take_answer(s),
                            "-EXECABORT Transaction discarded because of previous errors.\r\n");
        REQUEST(s, 1, "GET a");
        assert_string_equal(take_answer(s), "$-1\r\n");
    }
}

static void rename_command(struct served *s, const char *name, const char *new_name)
{
    assert_int_equal(
        command_table_rename(s->box.table, bytes_of_string(name), bytes_of_string(new_name)),
        COMMAND_RENAME_OK);
}

static void transactions_and_tokens_work_with_other_names_for_exec_and_once(void **state)
{
    struct served *s = *state;
    rename_command(s, "exec", "commit");
    rename_command(s, "once", "single");
    for (int has_token = 0; has_token <= 1; has_token++) {
        s->token = bytes_of_string(has_token ? "t" : "");
        REQUEST(s, 1, "GET a", "GET b");
        assert_string_equal(take_answer(s), "*2\r\n$-1\r\n$-1\r\n");
        REQUEST(s, 1, "GET a");
        assert_string_equal(take_answer(s), "$-1\r\n");
    }
}

#define SERVED_TEST(name) cmocka_unit_test_setup_teardown(name, open_served, close_served)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SERVED_TEST(a_repeated_transaction_does_not_change_the_session_of_later_requests),
        SERVED_TEST(results_that_wait_for_the_log_have_a_limited_size),
        SERVED_TEST(a_committed_transaction_that_showed_a_lost_entry_is_not_to_be_repeated),
        SERVED_TEST(a_request_that_would_close_a_connection_does_not_end_the_proxy),
        SERVED_TEST(an_incomplete_request_has_no_effect_and_the_next_one_is_executed),
        SERVED_TEST(a_transaction_with_a_command_that_cannot_be_queued_is_discarded),
        SERVED_TEST(transactions_and_tokens_work_with_other_names_for_exec_and_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
