/* Tests for nodes that wait for a cluster: when the smallest one founds it, and when the others
 * join. The links are real, and the clock runs ahead. A node that gets no turns is cut off
 * silently. */
#include "peers_box.h"

#include "raft/membership/formation.h"
#include "raft/membership/links.h"
#include "sim_disk.h"

enum { OLD_CLUSTER = 77, NEW_CLUSTER = 88, STEP_US = 10000 };

struct side {
    struct identity identity;
    struct formation_wait wait;
    struct disk *disk;
    bool is_cut;
};

static struct box box;
static struct side sides[BOX_NODES_MAX];
static char node_max_file[96];

static int begin(void **state)
{
    (void)state;
    box_begin(&box, 3);
    memset(sides, 0, sizeof(sides));
    (void)snprintf(node_max_file, sizeof(node_max_file), "%s.max", box.log_path);
    return 0;
}

static int end(void **state)
{
    (void)state;
    box_end(&box);
    for (size_t i = 0; i < BOX_NODES_MAX; i++) {
        if (sides[i].disk != NULL)
            sim_disk_free(sides[i].disk);
    }
    (void)unlink(node_max_file);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

static struct side *side(uint64_t node)
{
    return &sides[node - 1];
}

static struct peers *peers_of(uint64_t node)
{
    return box.nodes[node - 1].peers;
}

/* Each digit is a node. Its client port is 7000 + its number. */
static struct members members_of(const char *digits)
{
    struct members members = {0};
    for (; *digits != 0; digits++) {
        uint64_t node = (uint64_t)(*digits - '0');
        members.at[members.count++] = (struct member){.node = node,
                                                      .is_voter = true,
                                                      .host = "127.0.0.1",
                                                      .port = (uint16_t)(7000 + node),
                                                      .peer_port = box.nodes[node - 1].port};
    }
    return members;
}

static void open_links(uint64_t node, uint64_t cluster_id, const struct members *listed)
{
    struct peers_options *options = &box.nodes[node - 1].options;
    options->cluster_id = cluster_id;
    options->incarnation += 10;
    box_open(&box, node - 1);
    for (uint64_t other = 1; other <= BOX_NODES_MAX; other++) {
        peers_remove_member(peers_of(node), other);
        if (other != node && members_find(listed, other) != NULL)
            links_connect(peers_of(node), &box.log, members_find(listed, other));
    }
    side(node)->identity = (struct identity){.version = {VERSION_OLDEST, VERSION_OLDEST},
                                             .store_id = options->store_id,
                                             .cluster_id = cluster_id,
                                             .node_id = node,
                                             .shards = 1};
}

/* The texts have the nodes of the directives `cluster` and `join`. */
static void start_empty(uint64_t node, const char *cluster, const char *join)
{
    struct members listed = members_of(cluster), seeds = members_of(join);
    open_links(node, 0, &listed);
    for (uint32_t i = 0; i < seeds.count; i++)
        peers_add_seed(peers_of(node), &seeds.at[i]);
    peers_set_applying(peers_of(node), seeds.count > 0);
    side(node)->disk = sim_disk_new();
    struct formation_options options = {
        .identity = &side(node)->identity,
        .disk = side(node)->disk,
        .dir = "/",
        .node_max_file = access(node_max_file, F_OK) == 0 ? node_max_file : NULL,
        .peers = peers_of(node),
        .log = &box.log,
        .shards = 1,
        .allowed_version = VERSION_NEWEST,
    };
    formation_begin_waiting(&side(node)->wait, &options, &listed);
}

static void start_member(uint64_t node, uint64_t cluster_id, const char *digits, raft_index index)
{
    struct members listed = members_of(digits), *members = &side(node)->identity.members;
    for (uint32_t i = 0; i < listed.count; i++)
        listed.at[i].store_id = 100 + listed.at[i].node;
    open_links(node, cluster_id, &listed);
    *members = listed;
    peers_set_view(peers_of(node), &(struct peers_view){index > 0, index, members});
}

static void write_node_max(const char *text)
{
    FILE *file = fopen(node_max_file, "we");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static uint64_t cluster_of(uint64_t node)
{
    return side(node)->identity.cluster_id;
}

static void turn_as_member(uint64_t node)
{
    const struct members *members = &side(node)->identity.members;
    struct peers_input input;
    while (peers_next_input(peers_of(node), &input)) {
        if (input.kind == PEERS_IN_LINK_UP && input.link.channel == PEERS_FORWARD &&
            input.link.cluster_id == 0 && members_find(members, input.node) != NULL)
            formation_send_invitation(peers_of(node), &box.log, &side(node)->identity, members,
                                      input.node, input.link.store_id);
        if (input.kind != PEERS_IN_REQUEST && input.kind != PEERS_IN_ANSWER)
            peers_pass_to_rpc(peers_of(node), &input);
    }
}

static void turn(uint64_t node)
{
    struct formation_wait *wait = &side(node)->wait;
    struct buf error = {0};
    if (peers_of(node) == NULL || side(node)->is_cut)
        return;
    peers_process_events(peers_of(node), net_poll(box.nodes[node - 1].loop, 0));
    struct turn_time now = box_now(&box);
    peers_tick(peers_of(node), now);
    if (cluster_of(node) != 0) {
        turn_as_member(node);
    } else {
        assert_true(formation_continue_waiting(wait, now.boot_us, &error));
        if (formation_may_found_cluster(wait))
            assert_true(formation_found_cluster(wait, &error));
    }
    peers_flush(peers_of(node));
}

static void run_ms(uint64_t duration_ms)
{
    for (uint64_t passed_us = 0; passed_us < duration_ms * 1000; passed_us += STEP_US) {
        box.ahead_us += STEP_US;
        for (uint64_t node = 1; node <= BOX_NODES_MAX; node++)
            turn(node);
    }
}

#define RUN_UNTIL(condition)                                                                       \
    for (int steps_ = 0; !(condition); steps_++) {                                                 \
        if (steps_ == 3000)                                                                        \
            fail_msg("not in time: %s", #condition);                                               \
        run_ms(10);                                                                                \
    }

/* ---- listed nodes ---- */

static void nodes_that_wait_long_for_the_last_one_found_a_cluster_and_log_no_lost_link(void **state)
{
    (void)state;
    start_empty(1, "123", "");
    start_empty(2, "123", "");
    run_ms(7500);
    start_empty(3, "123", "");
    RUN_UNTIL(cluster_of(2) != 0 && cluster_of(3) != 0);
    run_ms(4000);
    assert_true(cluster_of(1) == cluster_of(2) && cluster_of(1) == cluster_of(3));
    assert_false(box_logged(&box, "link lost") || box_logged(&box, "Cluster port"));
}

/* Afterwards the founder has a link on which node 2 has stated that it has no cluster. */
static void let_a_linked_node_join_another_cluster(void)
{
    start_empty(1, "123", "");
    start_empty(2, "123", "");
    RUN_UNTIL(box_linked(&box, 0, 1) && box_linked(&box, 1, 0));
    side(2)->identity.cluster_id = OLD_CLUSTER;
    peers_set_cluster(peers_of(2), OLD_CLUSTER);
}

static void expect_no_founding_with_the_last_node(void)
{
    start_empty(3, "123", "");
    run_ms(6000);
    assert_int_equal(cluster_of(1), 0);
}

static void a_founder_does_not_rely_on_a_link_from_before_its_pause(void **state)
{
    (void)state;
    let_a_linked_node_join_another_cluster();
    side(1)->is_cut = true;
    run_ms(500); /* Heartbeats of node 2 now wait in the socket of node 1. */
    side(2)->is_cut = true;
    run_ms(10000);
    side(1)->is_cut = false;
    expect_no_founding_with_the_last_node();
}

static void a_founder_does_not_rely_on_a_link_that_was_cut_a_moment_ago(void **state)
{
    (void)state;
    let_a_linked_node_join_another_cluster();
    side(2)->is_cut = true;
    expect_no_founding_with_the_last_node();
}

static void a_founder_notices_that_a_linked_node_has_joined_a_cluster(void **state)
{
    (void)state;
    let_a_linked_node_join_another_cluster();
    expect_no_founding_with_the_last_node();
}

/* ---- seeds ---- */

static void no_cluster_is_founded_until_each_seed_has_answered(void **state)
{
    (void)state;
    start_empty(1, "1", "123");
    start_empty(2, "", "1");
    run_ms(6000);
    assert_int_equal(cluster_of(1), 0);
    assert_true(box_logged(&box, "None is founded until 127.0.0.1:7003 answers"));
    assert_false(box_logged(&box, "until 127.0.0.1:7001") ||
                 box_logged(&box, "until 127.0.0.1:7002"));
    start_empty(3, "", "1");
    RUN_UNTIL(cluster_of(1) != 0);
}

static void an_answer_of_a_seed_does_not_count_after_the_seed_is_cut_off(void **state)
{
    (void)state;
    start_empty(1, "1", "23");
    start_empty(2, "", "1");
    run_ms(500);
    side(2)->is_cut = true;
    start_empty(3, "", "1");
    run_ms(8000);
    assert_int_equal(cluster_of(1), 0);
}

/* The Helm chart lists nine seeds, however many pods exist. */
static void seeds_that_the_node_max_file_rules_out_need_not_answer(void **state)
{
    (void)state;
    write_node_max("2 2\n");
    start_empty(1, "1", "123");
    run_ms(6000);
    assert_int_equal(cluster_of(1), 0);
    assert_false(box_logged(&box, "remove the address"));
    start_empty(2, "", "123");
    RUN_UNTIL(cluster_of(1) != 0);
}

static void a_member_that_dials_the_founder_prevents_the_founding(void **state)
{
    (void)state;
    box.nodes[0].options.store_id = 555;
    start_member(3, OLD_CLUSTER, "13", 5);
    start_empty(1, "12", "");
    run_ms(1500);
    start_empty(2, "12", "");
    run_ms(6000);
    assert_int_equal(cluster_of(1), 0);
    assert_true(box_logged(&box, "Node 3 belongs to one"));
    assert_false(box_logged(&box, "has no log"));
    box_close(&box, 2);
    RUN_UNTIL(cluster_of(1) != 0);
}

static void a_seed_with_a_cluster_but_no_log_is_named_and_forgotten_with_its_volume(void **state)
{
    (void)state;
    write_node_max("2 2\n");
    start_member(2, OLD_CLUSTER, "", 0);
    start_empty(1, "1", "2");
    run_ms(6000);
    box_close(&box, 1);
    run_ms(6000);
    assert_int_equal(cluster_of(1), 0);
    write_node_max("1 1\n");
    RUN_UNTIL(cluster_of(1) != 0);
    assert_true(box_logged(&box, "Node 2 belongs to one, but has no log"));
}

/* ---- joining ---- */

static void a_node_that_has_refused_a_cluster_without_a_leader_joins_it_later(void **state)
{
    (void)state;
    start_member(2, OLD_CLUSTER, "2", 5);
    start_empty(3, "13", "2");
    RUN_UNTIL(peers_awaited_cluster(peers_of(3)) == OLD_CLUSTER);
    start_member(1, NEW_CLUSTER, "13", 1);
    run_ms(7000);
    assert_true(box_logged(&box, "waits for the older cluster"));
    assert_int_equal(cluster_of(3), 0);
    peers_set_has_leader(peers_of(1), true);
    RUN_UNTIL(cluster_of(3) == NEW_CLUSTER);
    assert_false(box_logged(&box, "send RAFT ADD"));
}

static void nodes_that_apply_to_a_cluster_cause_no_warning(void **state)
{
    (void)state;
    start_member(1, OLD_CLUSTER, "1", 5);
    start_empty(2, "", "123");
    start_empty(3, "", "123");
    log_set_level(&box.log, LOG_LEVEL_WARNING);
    run_ms(3000);
    assert_non_null(strstr(box_status(&box, 1, 0).error, "not a member"));
    assert_false(box_logged(&box, "refused"));
    for (uint64_t node = 1; node <= BOX_NODES_MAX; node++)
        assert_int_equal(peers_counters(peers_of(node)).connections_refused, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(nodes_that_wait_long_for_the_last_one_found_a_cluster_and_log_no_lost_link),
        TEST(a_founder_does_not_rely_on_a_link_from_before_its_pause),
        TEST(a_founder_does_not_rely_on_a_link_that_was_cut_a_moment_ago),
        TEST(a_founder_notices_that_a_linked_node_has_joined_a_cluster),
        TEST(no_cluster_is_founded_until_each_seed_has_answered),
        TEST(an_answer_of_a_seed_does_not_count_after_the_seed_is_cut_off),
        TEST(seeds_that_the_node_max_file_rules_out_need_not_answer),
        TEST(a_member_that_dials_the_founder_prevents_the_founding),
        TEST(a_seed_with_a_cluster_but_no_log_is_named_and_forgotten_with_its_volume),
        TEST(a_node_that_has_refused_a_cluster_without_a_leader_joins_it_later),
        TEST(nodes_that_apply_to_a_cluster_cause_no_warning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
