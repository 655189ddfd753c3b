/* The hash of a name chooses one of a fixed number of definitions, which summarizes the recent
 * deletions. So nothing has to be cleaned up, however many tables come and go. */
#include "commands/dynamo/predecessors.h"

#include "base/codec/fields.h"
#include "base/util/hash.h"
#include "commands/service/definition_changes.h"
#include "commands/service/indexes.h"

enum { SUMMARY_COUNT = 1024, SEVERAL = 0 };

struct deletions {
    int64_t last_ms;              /* 0: there was none */
    uint64_t name, partition_key; /* their hashes, or SEVERAL */
};

static struct deletions describe_deletion(const struct call *c, const struct dynamo_table *table)
{
    return (struct deletions){c->now_ms, hash_bytes(table->name, 0),
                              hash_bytes(table->indexes[0].keys[PARTITION_KEY].name, 0)};
}

static uint32_t summary_id(const struct dynamo_table *table)
{
    return (uint32_t)(hash_bytes(table->name, 0) % SUMMARY_COUNT);
}

static struct deletions read_summary(struct call *c, const struct dynamo_table *table)
{
    const struct definitions definitions = service_definitions(c);
    struct fields fields =
        fields_of(definitions_find_by_id(&definitions, DEFINITION_DELETIONS, summary_id(table)));
    struct deletions summary = {.last_ms = (int64_t)read_u64(&fields)};
    summary.name = read_u64(&fields);
    summary.partition_key = read_u64(&fields);
    return summary;
}

static void put_summary(struct buf *changes, const struct dynamo_table *table,
                        struct deletions summary)
{
    struct buf data = {0};
    put_u64(&data, (uint64_t)summary.last_ms);
    put_u64(&data, summary.name);
    put_u64(&data, summary.partition_key);
    const struct definition_name name = definition_of_id(DEFINITION_DELETIONS, summary_id(table));
    changes_put_named(changes, definition_bytes(&name), buf_bytes(&data));
    buf_free(&data);
}

static bool may_tokens_live(const struct call *c, int64_t stored_ms)
{
    return stored_ms >= c->now_ms - (int64_t)c->env->limits.service_token_ttl_ms;
}

/* The summary exists from now on, so that a deletion needs no room for it. */
void predecessors_note_creation(struct call *c, struct dynamo_table *table, struct buf *changes)
{
    const struct deletions summary = read_summary(c, table), own = describe_deletion(c, table);
    table->has_predecessor = may_tokens_live(c, summary.last_ms) &&
                             (summary.name == own.name || summary.name == SEVERAL) &&
                             summary.partition_key != own.partition_key;
    put_summary(changes, table, summary);
}

void predecessors_note_deletion(struct call *c, const struct dynamo_table *table,
                                struct buf *changes)
{
    const struct deletions earlier = read_summary(c, table);
    struct deletions summary = describe_deletion(c, table);
    if (may_tokens_live(c, earlier.last_ms)) {
        if (earlier.name != summary.name)
            summary.name = SEVERAL;
        if (earlier.partition_key != summary.partition_key)
            summary.partition_key = SEVERAL;
    }
    put_summary(changes, table, summary);
}

bool predecessor_may_have_tokens(const struct call *c, const struct dynamo_table *table)
{
    return table->has_predecessor && may_tokens_live(c, table->created_ms);
}
