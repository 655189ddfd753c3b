/* The checks of queue_commands.h, which reply their errors at once. */
#include "commands/sqs/queue_commands.h"

#include "commands/service/operation.h"

const struct value *sqs_begin_action(struct call *c, const struct sqs_member *table,
                                     struct sqs_members *members)
{
    if (!sqs_parse_members(c, table, SQS_MEMBERS_AT, members))
        return NULL;
    return sqs_find_queue(c, c->argv[SQS_QUEUE_AT]);
}

bool sqs_check_permission(struct call *c, struct bytes name, uint32_t key_flags)
{
    if (service_permits_key(c, name, key_flags))
        return true;
    call_error(c, "NOPERM No permissions to access a queue");
    return false;
}

bool sqs_check_present(struct call *c, const struct sqs_members *members, int member)
{
    if (members->counts[member] > 0)
        return true;
    struct sqs_failure failure;
    (void)sqs_fail_missing(&failure, members->table[member].name);
    sqs_reply_failure(c, &failure);
    return false;
}

bool sqs_check_integer(struct call *c, const struct sqs_members *members, int member, int min,
                       int max, int64_t *value)
{
    const char *name = members->table[member].name;
    struct sqs_failure failure;
    if (sqs_read_integer(members, member, min, max, "", value, &failure))
        return true;
    sqs_error(c, SQS_INVALID_VALUE,
              "Value for parameter %s is invalid. Reason: %s must be an integer between %d and %d.",
              name, name, min, max);
    return false;
}
