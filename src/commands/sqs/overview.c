#include "commands/sqs/overview.h"

#include "commands/sqs/queue_commands.h"

/* Each queue may need several loads, during which the command holds the shard. */
enum { DESCRIBED_MAX = 100 };

/* The walk begins anew for each queue, because loading a queue may drop pages of the catalog. */
static bool find_next_name(struct call *c, bool is_for_client, struct sqs_name *name)
{
    const struct bytes none = {0};
    const struct sqs_name after = *name;
    struct catalog_walk walk =
        catalog_begin_walk(c, CATALOG_QUEUES, none, none, sqs_name_bytes(&after));
    while (catalog_next_name(&walk, name)) {
        if (!is_for_client || call_permits_queue(c, sqs_name_bytes(name), 0))
            return true;
    }
    return false;
}

bool sqs_describe_next_queue(struct call *c, bool is_for_client,
                             struct sqs_description *description)
{
    struct sqs_name name = description->name;
    const struct value *queue = find_next_name(c, is_for_client, &name)
                                    ? sqs_look_up_queue(c, sqs_name_bytes(&name))
                                    : NULL;
    if (queue == NULL)
        return false;
    struct queue_depth depth = queue_depth(queue, c->now_ms);
    bool has_age = depth.oldest_sent_ms != 0 && depth.oldest_sent_ms < c->now_ms;
    *description = (struct sqs_description){
        .name = name,
        .visible = depth.visible,
        .in_flight = depth.in_flight,
        .delayed = depth.delayed,
        .oldest_age_ms = has_age ? (uint64_t)(c->now_ms - depth.oldest_sent_ms) : 0};
    return true;
}

static void reply_description(struct reply *reply, const struct sqs_description *description)
{
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {{"Visible", description->visible},
                   {"InFlight", description->in_flight},
                   {"Delayed", description->delayed},
                   {"OldestAgeMs", description->oldest_age_ms}};
    reply_map(reply, 1 + COUNT_OF(numbers));
    reply_bulk_string(reply, "QueueName");
    reply_bulk(reply, sqs_name_bytes(&description->name));
    for (size_t i = 0; i < COUNT_OF(numbers); i++) {
        reply_bulk_string(reply, numbers[i].name);
        reply_int(reply, (int64_t)numbers[i].value);
    }
}

void sqs_describe_queues(struct call *c)
{
    enum { AFTER, RESULTS };
    static const struct sqs_member table[] = {
        [AFTER] = {"After", SQS_SINGLE}, [RESULTS] = {"MaxResults", SQS_SINGLE}, {0}};
    struct sqs_members members;
    int64_t count_max = DESCRIBED_MAX;
    if (!sqs_parse_members(c, table, SQS_QUEUE_AT, &members) ||
        !sqs_check_integer(c, &members, RESULTS, 1, DESCRIBED_MAX, &count_max))
        return;
    const struct bytes *after = sqs_value(&members, AFTER);
    if (after != NULL && after->size > QUEUE_NAME_MAX) {
        sqs_error(c, SQS_INVALID_VALUE, "After may have at most %d characters.", QUEUE_NAME_MAX);
        return;
    }
    struct sqs_description description = {0};
    if (after != NULL)
        description.name = sqs_copy_name(*after);
    reply_map(&c->reply, 1);
    reply_bulk_string(&c->reply, "Queues");
    size_t head_at = reply_defer(&c->reply), count = 0;
    for (; count < (size_t)count_max && sqs_describe_next_queue(c, true, &description); count++)
        reply_description(&c->reply, &description);
    reply_defer_array(&c->reply, head_at, count);
}
