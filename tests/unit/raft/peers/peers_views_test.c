/* Tests for membership views: links to members that only the newer logs of other nodes name. */
#include "peers_box.h"

static struct box box;

static int begin(void **state)
{
    (void)state;
    box_begin(&box, 3);
    return 0;
}

static int end(void **state)
{
    (void)state;
    box_end(&box);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

/* Creates the view of a log that ends with this term and index. Members are positions in the
 * box. */
struct log_of {
    struct members members;
    struct peers_view view;
};

static void make_log(struct log_of *log, raft_term term, raft_index index, const char *nodes)
{
    *log = (struct log_of){.view = {.last_term = term, .last_index = index}};
    log->view.members = &log->members;
    for (; *nodes != 0; nodes++) {
        size_t at = (size_t)(*nodes - '1');
        struct member *member = &log->members.at[log->members.count++];
        *member = (struct member){.node = at + 1, .is_voter = true, .store_id = 101 + at};
        if (at < box.count)
            member->peer_port = box.nodes[at].port;
        member->port = (uint16_t)(at + 1);
        (void)snprintf(member->host, sizeof(member->host), "127.0.0.1");
    }
}

/* Opens a node that has links only to the members in its own log. */
static void open_with(size_t at, const struct log_of *log)
{
    struct members members = log->members;
    box_open(&box, at);
    peers_set_view(box.nodes[at].peers, &log->view);
    for (size_t other = 0; other < box.count; other++) {
        if (members_find(&members, other + 1) == NULL)
            peers_remove_member(box.nodes[at].peers, other + 1);
    }
}

static bool knows(size_t at, size_t other)
{
    struct peers_status status;
    return peers_status(box.nodes[at].peers, other + 1, &status);
}

static bool are_linked(size_t a, size_t b)
{
    return knows(a, b) && knows(b, a) && box_linked(&box, a, b) && box_linked(&box, b, a);
}

static void a_member_that_only_a_newer_log_names_is_linked(void **state)
{
    (void)state;
    struct log_of old, new;
    make_log(&new, 4, 20, "12");
    for (size_t away = 0; away < 2; away++) { /* once as dialler, once as acceptor */
        make_log(&old, 3, 100, away == 0 ? "13" : "23");
        open_with(away, &old);
        open_with(1 - away, &new);
        BOX_UNTIL(&box, are_linked(0, 1));
        struct peers_status status = box_status(&box, away, 1 - away);
        assert_int_equal(status.member.client_port, 2 - away);
        box_close(&box, 0);
        box_close(&box, 1);
    }
}

/* This also holds for a removed node, whose log ends before its removal. */
static void a_member_that_only_an_older_log_names_is_refused(void **state)
{
    (void)state;
    struct log_of old, new;
    make_log(&old, 4, 19, "123");
    make_log(&new, 4, 20, "13");
    open_with(0, &new);
    open_with(1, &old);
    BOX_UNTIL(&box, strstr(box_status(&box, 1, 0).error,
                           "refused by the other node: the dialling node is not a member") != NULL);
    assert_false(knows(0, 1));
    make_log(&old, 4, 20, "123"); /* The log has the same length, so it is not newer. */
    peers_set_view(box.nodes[1].peers, &old.view);
    uint64_t refused = box_status(&box, 1, 0).refused;
    BOX_UNTIL(&box, box_status(&box, 1, 0).refused > refused + 1);
    assert_false(knows(0, 1));
}

static void views_of_nodes_without_the_secret_are_ignored(void **state)
{
    (void)state;
    struct log_of old, new;
    make_log(&old, 3, 100, "13");
    make_log(&new, 4, 20, "12");
    open_with(0, &old);
    box.nodes[1].options.secret = BYTES_LITERAL("another secret");
    open_with(1, &new);
    BOX_UNTIL(&box, box_logged(&box, "different cluster-secret"));
    assert_false(knows(0, 1));
}

static void a_view_expires_when_the_local_log_is_as_new(void **state)
{
    (void)state;
    struct log_of old, new;
    make_log(&old, 3, 100, "13");
    make_log(&new, 4, 20, "12");
    open_with(0, &old);
    open_with(1, &new);
    BOX_UNTIL(&box, are_linked(0, 1));
    peers_remove_member(box.nodes[0].peers,
                        2); /* The node does the same for a peer that is on none of its lists. */
    make_log(&old, 4, 19, "13");
    peers_set_view(box.nodes[0].peers, &old.view);
    assert_true(are_linked(0, 1));
    make_log(&old, 4, 20, "13");
    peers_set_view(box.nodes[0].peers, &old.view);
    assert_false(knows(0, 1));
}

/* A node was removed and added again with a new disk while node 1 or node 2 was away. */
static void the_store_id_of_the_newer_log_is_used(void **state)
{
    (void)state;
    struct log_of old, new;
    for (size_t away = 0; away < 2; away++) {
        struct members *members = &new.members;
        make_log(&old, 3, 100, "12");
        make_log(&new, 4, 20, "12");
        box.nodes[1 - away].options.store_id = 555;
        members->at[1 - away].store_id = 555;
        open_with(away, &old);
        open_with(1 - away, &new);
        BOX_UNTIL(&box, are_linked(0, 1));
        BOX_UNTIL(&box, box_count(&box, away, PEERS_IN_LINK_UP) > 0);
        assert_int_equal(box_find(&box, away, PEERS_IN_LINK_UP, 0)->input.store_id, 555);
        box_close(&box, 0);
        box_close(&box, 1);
        box.nodes[1 - away].options.store_id = 102 - away;
    }
}

/* The directories of nodes 1 and 2 are new and form a cluster with node 3, which still belongs to
 * an older one. The members that its log names are the nodes of before. */
static void nodes_without_a_cluster_ignore_the_view_of_a_cluster_that_refuses_them(void **state)
{
    (void)state;
    enum { HANDSHAKES = 3 };
    struct log_of none, old;
    make_log(&none, 0, 0, "");
    make_log(&old, 4, 20, "123");
    for (size_t at = 0; at < 2; at++) {
        box.nodes[at].options.cluster_id = 0;
        box.nodes[at].options.store_id = 501 + at;
        box_open(&box, at);
        peers_set_view(box.nodes[at].peers, &none.view);
        for (size_t other = 0; other < box.count; other++) {
            struct peers_member member = box_member(&box, other);
            member.store_id = 0;
            if (other != at)
                assert_int_equal(peers_set_member(box.nodes[at].peers, &member), PEERS_OK);
        }
    }
    open_with(2, &old);
    for (size_t at = 0; at < 2; at++)
        BOX_UNTIL(&box, box_status(&box, at, 2).refused >= HANDSHAKES &&
                            box_status(&box, 2, at).refused >= HANDSHAKES);
    BOX_UNTIL(&box, are_linked(0, 1));
    assert_int_equal(box_status(&box, 0, 1).member.store_id, 0);
    assert_int_equal(box_status(&box, 1, 0).member.store_id, 0);
}

/* An empty log has no last term, and no log has a term behind the last one: such a view would never
 * expire. */
static void a_view_at_an_impossible_position_is_refused(void **state)
{
    (void)state;
    static const struct peers_view positions[] = {
        {.last_term = 4, .last_index = 0}, {.last_term = RAFT_TERM_MAX + 1, .last_index = 5}};
    struct log_of old, impossible;
    make_log(&old, 3, 100, "12");
    for (size_t i = 0; i < 2 * COUNT_OF(positions); i++) {
        size_t at = i % 2; /* The view is sent in the verdict or in the proof. */
        const struct peers_view *position = &positions[i / 2];
        make_log(&impossible, position->last_term, position->last_index, "123");
        open_with(at, &old);
        open_with(1 - at, &impossible);
        BOX_UNTIL(&box, strstr(box_status(&box, at, 1 - at).error, "invalid handshake") != NULL);
        assert_false(are_linked(0, 1));
        box_close(&box, 0);
        box_close(&box, 1);
    }
}

/* ---- limits, without sockets ---- */

static struct peers *open_wire(uint64_t node, const struct log_of *log)
{
    struct peers *peers;
    struct buf error = {0};
    struct peers_options options = box.nodes[0].options;
    options.loop = NULL;
    options.node = node;
    options.store_id = 100 + node;
    assert_true(peers_open(&peers, &options, 1, &error));
    peers_set_view(peers, &log->view);
    return peers;
}

/* Each sender's view has eight new nodes and is newer than the previous view. */
static void nodes_that_only_views_name_are_limited(void **state)
{
    (void)state;
    enum { TELLERS = 6, NAMED = 8, REPORTED_MAX = 16 };
    struct log_of own, log;
    make_log(&own, 1, 1, "1");
    struct peers *peers = open_wire(1, &own);
    struct peers_member self = {.node = 1, .store_id = 101, .host = "127.0.0.1", .port = 1};
    for (uint64_t i = 0; i < TELLERS; i++) {
        make_log(&log, 2 + i, 5, "23456789");
        for (uint64_t at = 0; at < NAMED; at++)
            log.members.at[at].node = 100 + i * NAMED + at;
        struct peers *sender = open_wire(100 + i * NAMED, &log);
        assert_int_equal(peers_set_member(sender, &self), PEERS_OK);
        assert_false(peers_wire_handshake(sender, peers)); /* it has the larger id */
        peers_tick(peers, (struct turn_time){.boot_us = 2 + i});
        peers_close(sender);
        size_t count = (i + 1) * NAMED;
        assert_int_equal(peers_count(peers), count < REPORTED_MAX ? count : REPORTED_MAX);
    }
    assert_int_equal(peers_node_at(peers, REPORTED_MAX - 1),
                     100 + TELLERS * NAMED - 1); /* the newest */
    make_log(&own, 2 + TELLERS, 5, "1");
    peers_set_view(peers, &own.view);
    assert_int_equal(peers_count(peers), 0);
    peers_close(peers);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_member_that_only_a_newer_log_names_is_linked),
        TEST(a_member_that_only_an_older_log_names_is_refused),
        TEST(views_of_nodes_without_the_secret_are_ignored),
        TEST(a_view_expires_when_the_local_log_is_as_new),
        TEST(the_store_id_of_the_newer_log_is_used),
        TEST(nodes_without_a_cluster_ignore_the_view_of_a_cluster_that_refuses_them),
        TEST(nodes_that_only_views_name_are_limited),
        TEST(a_view_at_an_impossible_position_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
