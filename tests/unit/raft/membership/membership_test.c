/* Tests for raft/membership/. First the decisions of a leader as pure functions over lists of
 * members. Then the component on the leader of a group of three shards (trio.h). The tests create
 * its links. */
#include "trio.h"

#include "base/util/log.h"
#include "raft/membership/internal.h"
#include "raft/membership/plan.h"

/* ---- decisions as pure functions ---- */

/* Parses a list of members. "1v 2l" means: node 1 is a voter, node 2 a learner. Store ids are 70 +
 * node. */
static struct members members_of(const char *text)
{
    struct members members = {0};
    for (; *text != 0; text += text[2] == 0 ? 2 : 3) {
        uint64_t node = (uint64_t)(text[0] - '0');
        struct member member = trio_member(node);
        member.is_voter = text[1] == 'v';
        members.at[members.count++] = member;
    }
    return members;
}

/* Returns the result of plan_find_additions as text, such as "add 3, promote 2". */
static const char *additions(const char *first_text, const char *own_text)
{
    static _Thread_local char out[128];
    struct members first = members_of(first_text), own = members_of(own_text);
    struct plan_change changes[MEMBERS_MAX];
    size_t count = plan_find_additions(&first, &own, changes), size = 0;
    out[0] = 0;
    for (size_t i = 0; i < count; i++) {
        assert_false(changes[i].member.is_voter);
        size += (size_t)snprintf(out + size, sizeof(out) - size, "%s%s %u", i > 0 ? ", " : "",
                                 changes[i].kind == RAFT_ADD_LEARNER ? "add" : "promote",
                                 (unsigned)changes[i].member.node);
    }
    return out;
}

static void a_shard_lacks_the_members_and_voters_of_the_first_shard(void **state)
{
    (void)state;
    assert_string_equal(additions("1v 2v 3v", "1v 2v 3v"), "");
    assert_string_equal(additions("1v 2v 3v", "1v 2l"), "promote 2, add 3");
    assert_string_equal(additions("1v 2l", "1v"), "add 2");
    assert_string_equal(additions("1v 2l", "1v 2v 3v"), "");
}

static void a_node_with_another_data_directory_is_not_promoted_but_removed(void **state)
{
    (void)state;
    struct members first = members_of("1v 2v"), own = members_of("1v 2l");
    struct plan_change changes[MEMBERS_MAX], removal;
    first.at[1].store_id = 555;
    assert_int_equal(plan_find_additions(&first, &own, changes), 0);
    assert_true(plan_find_removal(&first, &own, &removal));
    assert_int_equal(removal.kind, RAFT_REMOVE);
    assert_int_equal(removal.member.node, 2);
    own.at[1].store_id = 0; /* unknown, so it may be the same store */
    assert_int_equal(plan_find_additions(&first, &own, changes), 1);
    assert_false(plan_find_removal(&first, &own, &removal));
}

static void addresses_and_the_store_ids_of_learners_are_copied_from_the_first_shard(void **state)
{
    (void)state;
    struct members first = members_of("1v 2l 3v"), own = members_of("1v 2v 3v");
    struct plan_change change;
    first.at[0].port++;
    first.at[1].store_id = 555;
    assert_false(plan_find_update(&first, &own, 1, &change)); /* a voter is never replaced */
    assert_true(plan_find_update(&first, &own, 3, &change));
    assert_int_equal(change.kind, RAFT_RESTATE);
    assert_int_equal(change.member.port, first.at[0].port);
    own.at[1].is_voter = false;
    assert_true(plan_find_update(&first, &own, 1, &change));
    assert_int_equal(change.kind, RAFT_REPLACE);
    assert_int_equal(change.member.store_id, 555);
}

static void members_that_the_first_shard_lacks_are_removed_and_others_demoted(void **state)
{
    (void)state;
    struct members first = members_of("1v 2l"), equal = members_of("1v 2l");
    struct members surplus = members_of("1v 3l 2l"), voting = members_of("1v 2v");
    struct plan_change removal;
    assert_false(plan_find_removal(&first, &equal, &removal));
    assert_true(plan_find_removal(&first, &surplus, &removal));
    assert_int_equal(removal.kind, RAFT_REMOVE);
    assert_int_equal(removal.member.node, 3);
    assert_true(plan_find_removal(&first, &voting, &removal));
    assert_int_equal(removal.kind, RAFT_DEMOTE);
    assert_int_equal(removal.member.node, 2);
}

static void a_voter_can_be_spared_if_the_others_are_a_quorum(void **state)
{
    (void)state;
    struct plan_peer peers[] = {{2, true, true}, {3, true, false}, {4, false, true}};
    assert_true(plan_has_quorum_without(peers, 3, 3));
    assert_false(plan_has_quorum_without(
        peers, 3, 2)); /* Of the two remaining voters, only the leader is reachable. */
    assert_true(plan_has_quorum_without(peers, 3, 4)); /* node 3 is a learner */
    assert_true(
        plan_has_quorum_without(peers, 1, 2)); /* The leader would be the only remaining voter. */
}

static void a_leader_is_moved_to_the_node_that_leads_least_by_two(void **state)
{
    (void)state;
    struct plan_load loads[] = {{1, 3, true}, {2, 2, true}, {3, 1, true}};
    assert_int_equal(plan_transfer_target(loads, 3, 1), 3);
    loads[2].is_well = false;
    assert_int_equal(plan_transfer_target(loads, 3, 1), 0);
    loads[1].leads = 1;
    assert_int_equal(plan_transfer_target(loads, 3, 1), 2);
    assert_int_equal(plan_transfer_target(loads, 3, 2), 0);
}

/* ---- the component on a leader ---- */

struct world {
    struct trio trio;
    struct trio_side *leader;
    struct log log;
    struct identity identity;
    struct peers *peers;
    struct membership *membership;
    uint64_t serial;
    bool has_open_entry;
};

static bool has_open_entry(void *context, uint32_t shard)
{
    const struct world *world = context;
    assert_int_equal(shard, 0);
    return world->has_open_entry;
}

static void open_membership(struct world *world, struct trio_side *side)
{
    struct membership_options options = {
        .replicas = &side->replicas,
        .peers = world->peers,
        .wal = side->wal,
        .log = &world->log,
        .identity = &world->identity,
        .has_open_entry = has_open_entry,
        .context = world,
    };
    struct member self = trio_member(side->node);
    world->membership = membership_new(&options);
    membership_set_own_address(world->membership, &self);
}

static struct world *world_new(void)
{
    struct world *world = mem_zero(sizeof(*world));
    struct buf error = {0};
    assert_true(log_init(&world->log, LOG_LEVEL_WARNING, "/dev/null"));
    trio_init(&world->trio, 3);
    world->leader = trio_serve(&world->trio);
    trio_turns(&world->trio, 20);
    world->identity = (struct identity){
        .version = {VERSION_NEWEST, VERSION_NEWEST},
        .store_id = 70 + world->leader->node,
        .cluster_id = 77,
        .node_id = world->leader->node,
        .shards = 1,
    };
    struct peers_options peers = {.log = &world->log,
                                  .cluster_id = 77,
                                  .node = world->leader->node,
                                  .store_id = 70 + world->leader->node,
                                  .incarnation = 1000,
                                  .secret = BYTES_LITERAL("a secret of the whole cluster"),
                                  .tick_us = 20000,
                                  .silent_us = 1ULL << 40,
                                  .busy_max_us = 1ULL << 40};
    assert_true(peers_open(&world->peers, &peers, world->trio.boot_us, &error));
    open_membership(world, world->leader);
    membership_update_links(world->membership);
    return world;
}

static void world_free(struct world *world)
{
    membership_free(world->membership);
    peers_close(world->peers);
    trio_fini(&world->trio);
    log_fini(&world->log);
    mem_free(world);
}

static void turns(struct world *world, int count)
{
    for (; count > 0; count--) {
        trio_turns(&world->trio, 1);
        membership_update_links(world->membership);
        membership_step(world->membership, world->trio.boot_us);
    }
}

/* The node's link reports that it belongs to the cluster. */
static void connect_formed(struct world *world, uint64_t node)
{
    struct peers_input input = {
        .kind = PEERS_IN_LINK_UP,
        .node = node,
        .store_id = 70 + node,
        .link = {.channel = PEERS_FORWARD, .cluster_id = 77, .store_id = 70 + node},
    };
    membership_handle_link_up(world->membership, &input);
}

static const struct member *member_at_leader(const struct world *world, uint64_t node)
{
    return members_find(shard_members(world->leader->shard), node);
}

static void a_node_becomes_a_learner_when_it_belongs_to_the_cluster(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct member member = trio_member(4);
    struct buf error = {0};
    struct peers_status status;
    assert_true(membership_add_node(world->membership, world->trio.boot_us, &member, &error));
    assert_true(peers_status(world->peers, 4, &status));
    assert_int_equal(membership_joining_count(world->membership), 1);
    turns(world, 30);
    assert_null(member_at_leader(world, 4));
    connect_formed(world, 4);
    turns(world, 30);
    assert_non_null(member_at_leader(world, 4));
    assert_false(member_at_leader(world, 4)->is_voter);
    assert_int_equal(member_at_leader(world, 4)->store_id, 74);
    turns(world, 30);
    assert_int_equal(membership_joining_count(world->membership), 0);
    assert_false(membership_add_node(world->membership, world->trio.boot_us, &member, &error));
    buf_append_u8(&error, 0);
    assert_string_equal((const char *)error.data, "node 4 is already a member");
    buf_free(&error);
    world_free(world);
}

static void nothing_is_proposed_while_an_entry_is_open(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct member member = trio_member(4);
    struct buf error = {0};
    world->has_open_entry = true;
    assert_true(membership_add_node(world->membership, world->trio.boot_us, &member, &error));
    connect_formed(world, 4);
    turns(world, 50);
    assert_null(member_at_leader(world, 4));
    world->has_open_entry = false;
    turns(world, 1); /* Failed attempts are repeated in each turn, not once per period. */
    assert_non_null(member_at_leader(world, 4));
    world_free(world);
}

static void requests_are_dropped_when_another_node_leads_the_first_shard(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct member member = trio_member(4);
    struct buf error = {0};
    assert_true(membership_add_node(world->membership, world->trio.boot_us, &member, &error));
    turns(world, 30);
    assert_int_equal(membership_joining_count(world->membership), 1);
    assert_int_not_equal(
        shard_transfer_leadership_now(world->leader->shard, world->trio.boot_us, 0), 0);
    turns(world, 60);
    assert_false(shard_may_execute(world->leader->shard));
    assert_int_equal(membership_joining_count(world->membership), 0);
    world_free(world);
}

static void a_voter_is_not_removed_without_a_quorum_of_linked_nodes(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct buf error = {0};
    uint64_t other = trio_other(&world->trio, world->leader, NULL)->node;
    assert_false(membership_can_reach(world->membership, world->trio.boot_us, other));
    assert_true(membership_can_reach(world->membership, world->trio.boot_us, world->leader->node));
    assert_false(membership_remove_node(world->membership, world->trio.boot_us, other, &error));
    buf_append_u8(&error, 0);
    assert_non_null(strstr((const char *)error.data, "no quorum"));
    assert_false(membership_is_leaving(world->membership, other));
    buf_free(&error);
    assert_false(membership_remove_node(world->membership, world->trio.boot_us, 9, &error));
    buf_append_u8(&error, 0);
    assert_string_equal((const char *)error.data, "node 9 is not a member");
    buf_free(&error);
    world_free(world);
}

static void report_sync_mode(struct world *world, uint64_t node, uint8_t mode)
{
    struct rpc_message request = {
        .node = node, .kind = RPC_SYNC_MODE, .payload = bytes_of(&mode, 1)};
    assert_int_equal(rpc_receive_request(peers_rpc(world->peers), &request, 0), RPC_ANSWERED);
}

static void the_sync_modes_are_incomplete_until_each_voter_has_reported(void **state)
{
    (void)state;
    struct world *world = world_new();
    for (uint64_t node = 1; node <= 3; node++) {
        if (node == world->leader->node)
            continue;
        assert_false(membership_has_all_sync_modes(world->membership));
        report_sync_mode(world, node, WAL_SYNC_NO + 1);
        assert_false(membership_has_all_sync_modes(world->membership));
        report_sync_mode(world, node, WAL_SYNC_ALWAYS);
    }
    assert_true(membership_has_all_sync_modes(world->membership));
    world_free(world);
}

static void the_weakest_sync_mode_is_that_of_any_voter(void **state)
{
    (void)state;
    struct world *world = world_new();
    uint64_t other = trio_other(&world->trio, world->leader, NULL)->node;
    assert_int_equal(membership_weakest_sync(world->membership), WAL_SYNC_ALWAYS);
    report_sync_mode(world, 9, WAL_SYNC_NO); /* not a member */
    report_sync_mode(world, other, WAL_SYNC_NO + 1);
    assert_int_equal(membership_weakest_sync(world->membership), WAL_SYNC_ALWAYS);
    report_sync_mode(world, other, WAL_SYNC_EVERYSEC);
    assert_int_equal(membership_weakest_sync(world->membership), WAL_SYNC_EVERYSEC);
    report_sync_mode(world, other, WAL_SYNC_ALWAYS);
    assert_int_equal(membership_weakest_sync(world->membership), WAL_SYNC_ALWAYS);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_shard_lacks_the_members_and_voters_of_the_first_shard),
        cmocka_unit_test(a_node_with_another_data_directory_is_not_promoted_but_removed),
        cmocka_unit_test(addresses_and_the_store_ids_of_learners_are_copied_from_the_first_shard),
        cmocka_unit_test(members_that_the_first_shard_lacks_are_removed_and_others_demoted),
        cmocka_unit_test(a_voter_can_be_spared_if_the_others_are_a_quorum),
        cmocka_unit_test(a_leader_is_moved_to_the_node_that_leads_least_by_two),
        cmocka_unit_test(a_node_becomes_a_learner_when_it_belongs_to_the_cluster),
        cmocka_unit_test(nothing_is_proposed_while_an_entry_is_open),
        cmocka_unit_test(requests_are_dropped_when_another_node_leads_the_first_shard),
        cmocka_unit_test(a_voter_is_not_removed_without_a_quorum_of_linked_nodes),
        cmocka_unit_test(the_sync_modes_are_incomplete_until_each_voter_has_reported),
        cmocka_unit_test(the_weakest_sync_mode_is_that_of_any_voter),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
