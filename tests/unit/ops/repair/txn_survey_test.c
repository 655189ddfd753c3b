/* The outcomes that a recovery finds in shards that are at different times. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "ops/repair/txn_survey.h"

enum { SHARDS = 3, INDEX = 10, PREPARED_US = 100 };

/* Shard 0 decides, and the shards 1 and 2 prepare. Each does so in its entry INDEX. */
static const struct txn_id ID = {.shard = 0, .term = 2, .number = 5};

static void append_row(struct buf *rows, enum row_op op, uint8_t kind, uint32_t first_named)
{
    struct buf key = {0}, positions = {0};
    if (kind == 'F')
        buf_append_u8(&key, kind);
    else
        txn_row_key_append(&key, kind, ID);
    for (uint32_t shard = first_named; shard < SHARDS; shard++)
        txn_position_append(&positions, (struct txn_position){shard, INDEX});
    rows_append(rows, op, buf_bytes(&key), buf_bytes(&positions));
    buf_free(&key);
    buf_free(&positions);
}

/* P, D and F put these rows, and p and d delete them. After '|', the shard has compacted its
 * log. */
static void add_shard(struct txn_survey *survey, uint32_t shard, const char *history)
{
    struct buf rows = {0};
    for (const char *at = history; *at != 0; at++) {
        if (*at == '|')
            txn_survey_set_shard(survey, shard, (struct txn_unseen){INDEX, PREPARED_US + 1});
        else if (*at == 'p' || *at == 'd')
            append_row(&rows, ROW_DELETE, (uint8_t)(*at - 'a' + 'A'), SHARDS);
        else
            append_row(&rows, ROW_PUT, (uint8_t)*at, *at == 'P' ? SHARDS : *at == 'D');
    }
    txn_survey_add_rows(survey, shard, PREPARED_US, buf_bytes(&rows));
    buf_free(&rows);
}

/* `expected` is the outcome, and the shards that lack the changes; '?' marks a doubt. */
static void check(const char *first, const char *second, const char *third, const char *expected)
{
    struct txn_survey *survey = txn_survey_new(SHARDS);
    struct buf text = {0};
    size_t count;
    add_shard(survey, 2, third);
    add_shard(survey, 0, first);
    add_shard(survey, 1, second);
    txn_survey_finish(survey);
    assert_false(txn_survey_is_committed(survey, (struct txn_id){0, 3, 5}));
    buf_append_string(&text, txn_survey_is_committed(survey, ID) ? "commit" : "abort");
    const struct txn_gap *gaps = txn_survey_gaps(survey, &count);
    for (size_t i = 0; i < count; i++) {
        assert_true(txn_id_equal(gaps[i].id, ID) && gaps[i].time_us == PREPARED_US);
        buf_printf(&text, " %u%s", gaps[i].shard, gaps[i].is_certain ? "" : "?");
    }
    buf_append_u8(&text, 0);
    assert_string_equal((const char *)text.data, expected);
    buf_free(&text);
    txn_survey_free(survey);
}

static void any_trace_of_a_commit_commits_the_prepared_participants(void **state)
{
    (void)state;
    check("D", "P", "P", "commit");
    check("Dd", "P", "PFp", "commit");
    check("|d", "P", "P", "commit");
    check("|", "P", "PFp", "commit");
    check("D", "|", "P", "commit");
}

static void participants_without_such_a_trace_are_aborted(void **state)
{
    (void)state;
    check("", "P", "P", "abort");
    check("", "P", "", "abort");
    check("|", "P", "Pp", "abort");
}

static void each_shard_that_lacks_its_participant_is_reported(void **state)
{
    (void)state;
    check("D", "", "P", "commit 1");
    check("Dd", "", "", "commit 1 2");
    check("", "PFp", "P", "commit 0");
    check("", "PFp", "", "commit 0 2");
    check("D", "Pp", "P", "commit 1");
}

static void an_abort_is_doubtful_if_the_decision_may_be_compacted(void **state)
{
    (void)state;
    check("|", "P", "PP", "abort 1? 2?");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_trace_of_a_commit_commits_the_prepared_participants),
        cmocka_unit_test(participants_without_such_a_trace_are_aborted),
        cmocka_unit_test(each_shard_that_lacks_its_participant_is_reported),
        cmocka_unit_test(an_abort_is_doubtful_if_the_decision_may_be_compacted),
    };
    return cmocka_run_group_tests_name("txn_survey", tests, NULL, NULL);
}
