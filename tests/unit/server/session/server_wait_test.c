/* Tests for the contract of server/session/wait.h. The command NAP lets its client wait as the test
 * has planned. */
#include "server_box.h"

#include "server/request/finish.h"

enum { CLIENTS = 3 };

/* The plan for the next NAP of one client, and what has happened to its waits. */
struct nap {
    struct waiting *waiting;
    struct session *client;
    const struct wait_kind *kind; /* NULL: NAP replies at once */
    uint64_t duration_ms;         /* 0: no deadline */
    bool is_delay, is_over;
    int repeats;          /* `resume` begins the same wait again so often */
    struct nap *unblocks; /* `resume` unblocks this client */
    int executions, checks, cancels;
    int resumed_as; /* 1: the first resumed wait of the test; 0: not resumed */
};

struct waiting {
    struct box box;
    struct waits *waits;
    struct nap naps[CLIENTS];
    int resumed_count;
};

static bool is_nap_over(struct session *session, void *state)
{
    struct nap *nap = state;
    (void)session;
    nap->checks++;
    return nap->is_over;
}

static void begin_nap(struct nap *nap)
{
    uint64_t deadline_us = nap->duration_ms == 0
                               ? WAIT_NO_DEADLINE
                               : nap->waiting->box.now.boot_us + nap->duration_ms * 1000;
    if (nap->is_delay)
        session_delay(nap->client, nap->kind, deadline_us);
    else
        session_wait(nap->client, nap->kind, nap, deadline_us);
}

static void resume_nap(struct session *session, void *state)
{
    struct nap *nap = state;
    nap->resumed_as = ++nap->waiting->resumed_count;
    if (nap->unblocks != NULL)
        assert_true(session_unblock(nap->unblocks->client, "ERR woken"));
    if (nap->repeats-- > 0) {
        begin_nap(nap);
        return;
    }
    struct reply reply = session_begin_reply(session);
    reply_ok(&reply);
    session_finish_delayed_reply(session);
}

static bool cancel_nap(struct session *session, void *state)
{
    (void)session;
    ((struct nap *)state)->cancels++;
    return true;
}

static bool unblock_nap(struct session *session, void *state, const char *error)
{
    (void)state;
    session_end_wait(session);
    session_fail_waiting_request(session, error);
    return true;
}

static const struct wait_kind polled = {.is_over = is_nap_over,
                                        .resume = resume_nap,
                                        .cancel = cancel_nap,
                                        .is_blocked = wait_is_always_blocked,
                                        .unblock = unblock_nap};
static const struct wait_kind passive = {.resume = resume_nap, .cancel = cancel_nap};
static const struct wait_kind delayed = {.is_blocked = wait_is_always_blocked};

static void execute_nap(struct call *c)
{
    struct nap *nap = call_context(c);
    while (nap->client != c->session)
        nap++;
    nap->executions++;
    if (nap->kind == NULL)
        reply_ok(&c->reply);
    else
        begin_nap(nap);
}

static const struct command nap_commands[] = {
    {.name = "nap",
     .summary = "Waits.",
     .complexity = "O(1)",
     .since = "1.0.0",
     .group = GROUP_CONNECTION,
     .arity = 1,
     .runs = RUN_LOCAL,
     .function = execute_nap},
    {0},
};

static int open_waiting(void **state)
{
    struct waiting *w = mem_zero(sizeof(*w));
    box_open(&w->box);
    command_table_add(w->box.table, nap_commands, w->naps);
    for (int i = 0; i < CLIENTS; i++)
        w->naps[i] = (struct nap){.waiting = w, .client = server_client_new(w->box.server)};
    w->waits = &w->naps[0].client->sessions->waits;
    *state = w;
    return 0;
}

static int close_waiting(void **state)
{
    struct waiting *w = *state;
    for (int i = 0; i < CLIENTS; i++) {
        if (w->naps[i].client != NULL)
            server_client_free(w->naps[i].client);
    }
    box_close(&w->box);
    mem_free(w);
    return 0;
}

/* The client sends NAP and PING, and gets no reply yet. */
static struct nap *nap(struct waiting *w, int client, const struct wait_kind *kind,
                       uint64_t duration_ms)
{
    struct nap *plan = &w->naps[client];
    plan->kind = kind;
    plan->duration_ms = duration_ms;
    plan->is_delay = kind == &delayed;
    box_feed(plan->client, "nap\r\nping\r\n");
    box_turn(&w->box);
    assert_string_equal(box_take(&w->box, plan->client), "");
    return plan;
}

/* The request after a wait is executed in the next turn. */
static void expect_output(const struct nap *plan, const char *output)
{
    box_turn(&plan->waiting->box);
    box_turn(&plan->waiting->box);
    assert_string_equal(box_take(&plan->waiting->box, plan->client), output);
}

static void a_wait_that_is_over_is_resumed_once_and_before_the_next_request(void **state)
{
    struct waiting *w = *state;
    struct nap *one = nap(w, 0, &polled, 0);
    expect_output(one, "");
    assert_int_equal(one->checks, 3); /* once in each turn */
    one->is_over = true;
    expect_output(one, "+OK\r\n+PONG\r\n");
    assert_int_equal(w->resumed_count, 1);
    assert_int_equal(one->executions, 1);
    assert_false(waits_need_check(w->waits));
}

static void a_wait_ends_at_its_deadline_and_the_loop_sleeps_until_then(void **state)
{
    struct waiting *w = *state;
    struct nap *late = nap(w, 0, &passive, 50), *early = nap(w, 1, &polled, 20);
    assert_true(session_has_deadline(late->client));
    assert_int_equal(server_max_sleep_us(w->box.server), 20 * 1000);
    box_sleep(&w->box, 19);
    expect_output(early, "");
    box_sleep(&w->box, 1);
    expect_output(early, "+OK\r\n+PONG\r\n");
    assert_int_equal(server_max_sleep_us(w->box.server), 30 * 1000);
    session_set_deadline(late->client, w->box.now.boot_us + 1000);
    assert_int_equal(server_max_sleep_us(w->box.server), 1000);
    box_sleep(&w->box, 1);
    expect_output(late, "+OK\r\n+PONG\r\n");
    assert_int_equal(w->waits->deadline_us, WAIT_NO_DEADLINE);
}

static void no_turn_visits_paused_clients_or_other_waits_that_only_an_event_ends(void **state)
{
    struct waiting *w = *state;
    struct nap *one = nap(w, 0, &passive, 0);
    BOX_EXPECT(&w->box, w->naps[1].client, "client pause 1000 write\r\nset a 1\r\n", "+OK\r\n");
    assert_false(session_has_deadline(one->client));
    assert_false(waits_need_check(w->waits));
    assert_int_equal(waits_count_blocked(w->waits), 1);
}

static void end_all_resumes_the_waits_of_one_kind_and_the_oldest_first(void **state)
{
    struct waiting *w = *state;
    struct nap *first = nap(w, 2, &passive, 0), *other = nap(w, 1, &polled, 0);
    struct nap *second = nap(w, 0, &passive, 0);
    waits_end_all(w->waits, &passive);
    assert_int_equal(first->resumed_as, 1);
    assert_int_equal(second->resumed_as, 2);
    expect_output(other, "");
    waits_end_all(w->waits, &polled);
    expect_output(other, "+OK\r\n+PONG\r\n");
}

static void a_wait_that_resume_begins_is_not_ended_by_the_same_call(void **state)
{
    struct waiting *w = *state;
    struct nap *one = nap(w, 0, &polled, 10), *two = nap(w, 1, &passive, 0);
    one->repeats = two->repeats = 1;
    one->is_over = true;
    box_sleep(&w->box, 5);
    assert_int_equal(w->resumed_count, 1);
    assert_int_equal(w->waits->deadline_us, w->box.now.boot_us + 10 * 1000);
    waits_end_all(w->waits, &passive);
    assert_int_equal(w->resumed_count, 2);
    expect_output(one, "+OK\r\n+PONG\r\n");
    expect_output(two, "");
}

static void resume_may_end_the_wait_that_would_be_checked_next(void **state)
{
    struct waiting *w = *state;
    for (int i = 0; i < CLIENTS; i++)
        (void)nap(w, i, &polled, 10);
    w->naps[0].unblocks = &w->naps[1];
    box_sleep(&w->box, 10);
    assert_int_equal(w->naps[1].resumed_as, 0);
    assert_int_equal(w->naps[2].resumed_as, 2);
    expect_output(&w->naps[1], "-ERR woken\r\n+PONG\r\n");
}

static void the_wait_of_a_session_that_ends_is_cancelled_and_never_resumed(void **state)
{
    struct waiting *w = *state;
    struct nap *killed = nap(w, 0, &polled, 0), *freed = nap(w, 1, &passive, 0);
    killed->is_over = true;
    session_close_soon(killed->client);
    server_handle_applied_entries(w->box.server);
    waits_end_all(w->waits, &polled);
    server_write(w->box.server);
    server_client_free(freed->client);
    freed->client = NULL;
    waits_end_all(w->waits, &passive);
    assert_int_equal(killed->cancels, 1);
    assert_int_equal(freed->cancels, 1);
    assert_int_equal(w->resumed_count, 0);
}

static void only_the_kind_decides_whether_a_client_is_blocked(void **state)
{
    struct waiting *w = *state;
    struct nap *blocked = nap(w, 0, &polled, 0), *other = nap(w, 1, &passive, 0);
    assert_true(session_is_blocked(blocked->client));
    assert_false(session_is_blocked(other->client) || session_is_blocked(w->naps[2].client));
    assert_int_equal(waits_count_blocked(w->waits), 1);
    BOX_EXPECT(&w->box, w->naps[2].client, "client unblock 2 error\r\n", ":0\r\n");
    BOX_EXPECT(&w->box, w->naps[2].client, "client unblock 1 error\r\n", ":1\r\n");
    expect_output(blocked, "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n+PONG\r\n");
    expect_output(other, "");
}

static void a_delayed_request_is_executed_anew(void **state)
{
    struct waiting *w = *state;
    struct nap *one = nap(w, 0, &delayed, 10);
    session_make_runnable(one->client);
    expect_output(one, "");
    assert_int_equal(one->executions, 2);
    box_sleep(&w->box, 10);
    expect_output(one, "");
    assert_int_equal(one->executions, 3);
    one->kind = NULL;
    waits_end_all(w->waits, &delayed);
    expect_output(one, "+OK\r\n+PONG\r\n");
    assert_int_equal(one->executions, 4);
}

static void closing_drops_a_delayed_request_but_answers_one_that_has_begun(void **state)
{
    struct waiting *w = *state;
    struct nap *dropped = nap(w, 0, &delayed, 0), *begun = nap(w, 1, &polled, 0);
    session_close_after_output(dropped->client);
    session_close_after_output(begun->client);
    waits_end_all(w->waits, &delayed);
    expect_output(dropped, "");
    assert_int_equal(dropped->executions, 1);
    assert_true(server_client_is_closed(dropped->client));
    assert_false(server_client_is_closed(begun->client));
    begun->is_over = true;
    expect_output(begun, "+OK\r\n");
    assert_true(server_client_is_closed(begun->client));
}

#define WAITING_TEST(name) cmocka_unit_test_setup_teardown(name, open_waiting, close_waiting)

int main(void)
{
    const struct CMUnitTest tests[] = {
        WAITING_TEST(a_wait_that_is_over_is_resumed_once_and_before_the_next_request),
        WAITING_TEST(a_wait_ends_at_its_deadline_and_the_loop_sleeps_until_then),
        WAITING_TEST(no_turn_visits_paused_clients_or_other_waits_that_only_an_event_ends),
        WAITING_TEST(end_all_resumes_the_waits_of_one_kind_and_the_oldest_first),
        WAITING_TEST(a_wait_that_resume_begins_is_not_ended_by_the_same_call),
        WAITING_TEST(resume_may_end_the_wait_that_would_be_checked_next),
        WAITING_TEST(the_wait_of_a_session_that_ends_is_cancelled_and_never_resumed),
        WAITING_TEST(only_the_kind_decides_whether_a_client_is_blocked),
        WAITING_TEST(a_delayed_request_is_executed_anew),
        WAITING_TEST(closing_drops_a_delayed_request_but_answers_one_that_has_begun),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
