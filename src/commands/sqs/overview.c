#include "commands/sqs/overview.h"

#include "base/codec/fields.h"
#include "commands/sqs/queue_commands.h"

/* Each queue may need several loads, during which the command holds the shard. */
enum { DESCRIBED_MAX = 100 };

/* The walk begins anew for each queue, because loading a queue may drop pages of the directory. */
static bool find_next_name(struct call *c, struct sqs_name *name)
{
    const struct bytes none = {0};
    const struct sqs_name after = *name;
    struct queue_directory_walk walk =
        queue_directory_begin_walk(c, QUEUE_DIRECTORY_QUEUES, none, none, sqs_name_bytes(&after));
    while (queue_directory_next_name(&walk, name)) {
        if (service_permits_key(c, sqs_name_bytes(name), 0))
            return true;
    }
    return false;
}

static void measure_queue(struct call *c, struct bytes name, struct bytes data, struct buf *answer)
{
    (void)data;
    const struct value *queue = sqs_look_up_queue(c, name);
    if (queue == NULL)
        return;
    struct queue_depth depth = queue_depth(queue, c->now_ms);
    bool has_age = depth.oldest_sent_ms != 0 && depth.oldest_sent_ms < c->now_ms;
    put_u64(answer, depth.visible);
    put_u64(answer, depth.in_flight);
    put_u64(answer, depth.delayed);
    put_u64(answer, has_age ? (uint64_t)(c->now_ms - depth.oldest_sent_ms) : 0);
}

const struct service_operation sqs_depths_query = {"depths", measure_queue};

bool sqs_decode_depths(struct bytes answer, struct sqs_description *description)
{
    struct fields fields = fields_of(answer);
    description->visible = read_u64(&fields);
    description->in_flight = read_u64(&fields);
    description->delayed = read_u64(&fields);
    description->oldest_age_ms = read_u64(&fields);
    return fields_are_complete(&fields);
}

static bool query_depths(struct call *c, struct sqs_description *description)
{
    struct buf answer = {0};
    bool exists = service_query(c, &sqs_depths_query, sqs_name_bytes(&description->name),
                                (struct bytes){0}, &answer) &&
                  sqs_decode_depths(buf_bytes(&answer), description);
    buf_free(&answer);
    return exists;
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
    for (int i = 0; i < count_max && find_next_name(c, &description.name); i++) {
        if (!query_depths(c, &description))
            continue;
        reply_description(&c->reply, &description);
        count++;
    }
    reply_defer_array(&c->reply, head_at, count);
}
