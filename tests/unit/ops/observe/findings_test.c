/* Tests for ops/observe/findings.c and ops/observe/node_info.c, with surveys that are made from
 * texts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "ops/observe/findings.h"

enum { NODES_MAX = 5, SHARDS = 6 };

/* Node 1 surveys the cluster, and leads all shards. */
struct fixture {
    struct survey survey;
    struct buf texts[NODES_MAX];
    struct findings findings;
    struct buf summary;
};

static struct survey_node *node(struct fixture *f, size_t number)
{
    return &f->survey.nodes[number - 1];
}

/* A later line of INFO replaces the fields that it has. */
static void add_lines(struct fixture *f, size_t number, const char *lines)
{
    buf_printf(&f->texts[number - 1], "%s\r\n", lines);
    node_info_fini(&node(f, number)->info);
    node_info_parse(&node(f, number)->info, buf_bytes(&f->texts[number - 1]), SHARDS);
}

static void make_cluster(struct fixture *f, size_t count)
{
    f->survey.count = count;
    f->survey.self = node(f, 1);
    f->survey.is_member = true;
    for (size_t number = 1; number <= count; number++) {
        node(f, number)->state = SURVEY_UP;
        node(f, number)->view = (struct member_state){.member = {.node = number, .is_voter = true},
                                                      .role = "voter",
                                                      .leads = number == 1 ? SHARDS : 0};
        buf_clear(&f->texts[number - 1]);
        for (int shard = 0; shard < SHARDS; shard++)
            buf_printf(&f->texts[number - 1],
                       "shard%d:role=%s,term=2,leader=1,writes=ok,rows=whole\r\n", shard,
                       number == 1 ? "leader" : "follower");
        add_lines(f, number,
                  "quoin_version:0.2.0\r\nsick:none\r\nhas_majority:1\r\nweakest_appendfsync:always"
                  "\r\ndisk_free:2000\r\ndisk_reserve:1000\r\nmaxmemory_policy:noeviction");
    }
}

static void set_state(struct fixture *f, size_t number, enum survey_state state)
{
    node_info_fini(&node(f, number)->info);
    node(f, number)->info = (struct node_info){0};
    node(f, number)->state = state;
}

/* Returns a word for each finding, such as "C:no-majority@1!": its severity, code and node, and
 * whether it prevents readiness. */
static const char *judge(struct fixture *f)
{
    findings_free(&f->findings);
    f->findings = findings_of(&f->survey);
    buf_clear(&f->summary);
    for (size_t i = 0; i < f->findings.count; i++) {
        const struct finding *finding = &f->findings.all[i];
        char path[64];
        (void)snprintf(path, sizeof(path), "conf/guide/%s", finding->guide);
        FILE *guide = fopen(path, "re");
        assert_non_null(guide);
        (void)fclose(guide);
        assert_true(finding->advice[0] != 0);
        buf_printf(&f->summary, "%s%c:%s@%d%s", i == 0 ? "" : " ", "NWC"[finding->severity],
                   finding -> code, (int)finding -> node, finding -> prevents_ready ? "!" : "");
    }
    buf_append_u8(&f->summary, 0);
    return (const char *)f->summary.data;
}

static int open_fixture(void **state)
{
    make_cluster(*state = mem_zero(sizeof(struct fixture)), 3);
    return 0;
}

static int close_fixture(void **state)
{
    struct fixture *f = *state;
    for (size_t i = 0; i < NODES_MAX; i++) {
        node_info_fini(&f->survey.nodes[i].info);
        buf_free(&f->texts[i]);
    }
    findings_free(&f->findings);
    buf_free(&f->summary);
    mem_free(f);
    return 0;
}

static void each_field_of_info_leads_to_its_finding(void **state)
{
    static const struct {
        size_t node;
        const char *lines, *expected;
    } cases[] = {
        {1, "", ""},
        {1, "has_majority:0", "C:no-majority@1!"},
        {2, "has_majority:0", "C:no-majority@2"},
        {1, "shard3:writes=stalled", "C:writes-stalled@1!"},
        {1, "shard3:role=follower,leader=0,writes=stalled", "C:no-leader@0!"},
        {1, "users_state:current", ""},
        {1, "users_state:waiting", "N:stale-users@1!"},
        {1, "users_state:stale", "C:stale-users@1!"},
        {2, "users_state:stale", "C:stale-users@2"},
        {1, "loading:1", "C:loading@0!"},
        {1, "writes_refused:1\r\nsick:disk-reserve", "C:disk-full@1!"},
        {2, "writes_refused:1\r\nsick:disk-full", "W:disk-full@2"},
        {2, "sick:disk-reserve", "W:node-sick@2"},
        {2, "sick:of-a-later-version", "W:node-sick@2"},
        {2, "disk_free:1999", "W:disk-low@2"},
        {2, "disk_free:1\r\ndisk_reserve:0", ""},
        {3, "shard0:rows=lost\r\nsick:damaged-rows", "W:rows-lost@3"},
        {3, "shard5:rows=damaged", "W:rows-lost@3"},
        {1, "shard0_peer2:state=replicate,lag=9,behind_ms=4999", ""},
        {1, "shard0_peer2:state=probe,lag=9,behind_ms=5000", "W:follower-behind@2"},
        {1, "shard0_peer3:state=snapshot,behind_ms=9000", "W:needs-snapshot@3"},
        {1, "shard0_peer3:lost_entries=1", "W:entries-lost@3"},
        {1, "shard0_peer3:repair_index=9", "W:diverged@3"},
        {1, "maxdata:100\r\ndata_size:99", ""},
        {1, "maxdata:100\r\ndata_size:100", "C:data-full@0"},
        {1, "maxdata:100\r\ndata_size:100\r\nmaxmemory_policy:allkeys-lru", ""},
        {2, "rdb_last_bgsave_status:err", "W:save-failed@2"},
        {2, "archive_state:failing\r\narchive_gaps:1", "W:archive-failing@2"},
        {2, "archive_gaps:1", "N:archive-gap@2"},
        {2, "archive_files_dropped:1", "N:archive-gap@2"},
        {1, "weakest_appendfsync:everysec", "N:weak-appendfsync@0"},
        {1, "weakest_appendfsync:no\r\nmemory_only:1", "N:memory-only@1"},
        {3, "quoin_version:0.3.0", "N:mixed-versions@3"},
        {1, "upgrade_state:held", "N:version-held@0"},
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        make_cluster(f, 3);
        add_lines(f, cases[i].node, cases[i].lines);
        assert_string_equal(judge(f), cases[i].expected);
    }
}

static void fault_tolerance_depends_on_the_reachable_voters(void **state)
{
    struct fixture *f = *state;
    for (size_t count = 1; count <= 2; count++) {
        make_cluster(f, count);
        assert_string_equal(judge(f), "N:few-voters@0");
    }
    make_cluster(f, 5);
    set_state(f, 5, SURVEY_DOWN);
    assert_string_equal(judge(f), "W:node-down@5");
    set_state(f, 4, SURVEY_DOWN);
    assert_string_equal(judge(f), "W:node-down@4 W:node-down@5 W:no-fault-tolerance@0");
    set_state(f, 3, SURVEY_DOWN);
    add_lines(f, 2, "has_majority:0");
    assert_string_equal(judge(f), "C:no-majority@2 W:node-down@3 W:node-down@4 W:node-down@5");
}

static void only_the_role_of_this_node_prevents_readiness(void **state)
{
    struct fixture *f = *state;
    node(f, 3)->view.role = "learner";
    assert_string_equal(judge(f), "W:not-voter@3 N:few-voters@0");
    make_cluster(f, 3);
    node(f, 1)->view.role = "leaving";
    assert_string_equal(judge(f), "W:not-voter@1!");
    f->survey.is_member = false;
    assert_string_equal(judge(f), "W:not-member@1!");
}

static void a_node_without_an_answer_is_not_judged_by_missing_fields(void **state)
{
    struct fixture *f = *state;
    set_state(f, 2, SURVEY_UNKNOWN);
    assert_string_equal(judge(f), "");
    set_state(f, 3, SURVEY_SILENT);
    assert_string_equal(judge(f), "W:node-silent@3");
}

static void full_disks_are_critical_when_no_majority_has_space(void **state)
{
    struct fixture *f = *state;
    add_lines(f, 2, "writes_refused:1");
    add_lines(f, 3, "writes_refused:1");
    assert_string_equal(judge(f), "C:disk-full@2 C:disk-full@3");
}

static void one_finding_names_the_first_shards_and_counts_the_others(void **state)
{
    struct fixture *f = *state;
    add_lines(f, 1, "shard1:leader=0");
    (void)judge(f);
    assert_string_equal(f->findings.all[0].problem, "shard 1 has no leader");
    add_lines(f, 1, "shard2:leader=0\nshard3:leader=0\nshard4:leader=0\nshard5:leader=0");
    assert_string_equal(judge(f), "C:no-leader@0!");
    assert_string_equal(f->findings.all[0].problem, "shards 1, 2, 3, 4 and 1 more have no leader");
}

static void a_deposed_leader_is_not_believed(void **state)
{
    struct fixture *f = *state;
    add_lines(f, 1, "shard0_peer2:behind_ms=9000");
    add_lines(f, 3, "shard0:role=leader,term=3\nshard1:role=leader,term=1");
    assert_ptr_equal(survey_find_leader(&f->survey, 0), node(f, 3));
    assert_ptr_equal(survey_find_leader(&f->survey, 1), node(f, 1));
    assert_string_equal(judge(f), "");
}

static void info_of_unknown_shards_and_surplus_followers_is_ignored(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i <= MEMBERS_MAX; i++)
        add_lines(f, 1, "shard0_peer2:lag=7");
    add_lines(f, 1, "shard6:term=9\nsnapshot6:to=2\nsnapshot5:to=3,sent_bytes=10\nshard1:term=x");
    add_lines(f, 1, "db0:keys=3,expires=1\ndb7:keys=4");
    const struct node_info *info = &node(f, 1)->info;
    assert_int_equal(info->shards[0].follower_count, MEMBERS_MAX);
    assert_int_equal(info->shards[1].term, 2);
    assert_int_equal(info->shards[5].snapshot.sent_bytes, 10);
    assert_int_equal(info->keys, 7);
}

#define SURVEY_TEST(name) cmocka_unit_test_setup_teardown(name, open_fixture, close_fixture)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SURVEY_TEST(each_field_of_info_leads_to_its_finding),
        SURVEY_TEST(fault_tolerance_depends_on_the_reachable_voters),
        SURVEY_TEST(only_the_role_of_this_node_prevents_readiness),
        SURVEY_TEST(a_node_without_an_answer_is_not_judged_by_missing_fields),
        SURVEY_TEST(full_disks_are_critical_when_no_majority_has_space),
        SURVEY_TEST(one_finding_names_the_first_shards_and_counts_the_others),
        SURVEY_TEST(a_deposed_leader_is_not_believed),
        SURVEY_TEST(info_of_unknown_shards_and_surplus_followers_is_ignored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
