#include "commands/sqs/redrive.h"

#include <stdio.h>

#include "base/util/number.h"
#include "commands/sqs/json.h"

enum { RECEIVE_COUNT_MAX = 1000, ALLOWED_SOURCES_MAX = 10, REASON_SIZE = 128 };

/* ---- RedrivePolicy ---- */

/* The number may also be written as a string. Returns NULL, or why the number is invalid. */
static const char *read_receive_count(struct json_object *value, uint32_t *count,
                                      char reason[static REASON_SIZE])
{
    const char *text = json_object_get_string(value);
    int64_t number;
    if (number_parse_i64(bytes_of_string(text), &number) && number >= 1 &&
        number <= RECEIVE_COUNT_MAX) {
        *count = (uint32_t)number;
        return NULL;
    }
    (void)snprintf(reason, REASON_SIZE,
                   "Invalid value for maxReceiveCount: %.20s, valid values are from 1 to %d both "
                   "inclusive.",
                   text, RECEIVE_COUNT_MAX);
    return reason;
}

/* Returns NULL, or why the policy is invalid. */
static const char *read_policy(struct json_object *object, struct redrive_policy *policy,
                               char reason[static REASON_SIZE])
{
    if (object == NULL)
        return "Redrive policy is not a valid JSON map.";
    struct json_object *count = json_object_object_get(object, "maxReceiveCount");
    struct json_object *arn = json_object_object_get(object, "deadLetterTargetArn");
    struct bytes target;
    if (count == NULL)
        return "Redrive policy does not contain mandatory attribute: maxReceiveCount.";
    if (arn == NULL)
        return "Redrive policy does not contain mandatory attribute: deadLetterTargetArn.";
    if (json_object_object_length(object) != 2)
        return "Only following attributes are supported: [deadLetterTargetArn, maxReceiveCount].";
    if (!sqs_parse_arn(sqs_json_text(arn), &target))
        return "Invalid value for deadLetterTargetArn.";
    policy->target = sqs_copy_name(target);
    return read_receive_count(count, &policy->receive_count_max, reason);
}

bool redrive_parse_policy(struct bytes text, struct redrive_policy *policy,
                          struct sqs_failure *failure)
{
    char memory[REASON_SIZE];
    *policy = (struct redrive_policy){0};
    if (text.size == 0)
        return true;
    struct json_object *object = sqs_parse_json_object(text);
    const char *reason = read_policy(object, policy, memory);
    json_object_put(object);
    return reason == NULL || sqs_fail_value(failure, "RedrivePolicy", text, reason);
}

void redrive_append_policy(const struct redrive_policy *policy, struct buf *out)
{
    if (policy->target.size == 0)
        return;
    buf_append_string(out, "{\"deadLetterTargetArn\":\"");
    sqs_append_arn(out, sqs_name_bytes(&policy->target));
    buf_printf(out, "\",\"maxReceiveCount\":%u}", policy->receive_count_max);
}

/* ---- RedriveAllowPolicy ---- */

static bool has_permission(struct json_object *object, const char *permission)
{
    return bytes_equal(sqs_json_text(json_object_object_get(object, "redrivePermission")),
                       bytes_of_string(permission));
}

static size_t count_sources(struct json_object *arns)
{
    return json_object_is_type(arns, json_type_array) ? json_object_array_length(arns) : 0;
}

/* Returns no bytes if the element is not the ARN of a queue. */
static struct bytes source_at(struct json_object *arns, size_t index)
{
    struct bytes name;
    bool is_valid = sqs_parse_arn(sqs_json_text(json_object_array_get_idx(arns, index)), &name);
    return is_valid && sqs_is_xml_text(sqs_json_text(json_object_array_get_idx(arns, index)))
               ? name
               : (struct bytes){0};
}

/* Returns NULL, or why the policy is invalid. */
static const char *check_allow_policy(struct json_object *object)
{
    if (object == NULL)
        return "Redrive allow policy is not a valid JSON map.";
    struct json_object *arns = json_object_object_get(object, "sourceQueueArns");
    bool is_by_queue = has_permission(object, "byQueue");
    if (!is_by_queue && !has_permission(object, "allowAll") && !has_permission(object, "denyAll"))
        return "Valid values for redrivePermission are allowAll, denyAll and byQueue.";
    if (json_object_object_length(object) != (arns == NULL ? 1 : 2))
        return "Only following attributes are supported: [redrivePermission, sourceQueueArns].";
    if (!is_by_queue)
        return arns == NULL ? NULL : "sourceQueueArns needs the redrivePermission byQueue.";
    size_t count = count_sources(arns);
    if (count == 0 || count > ALLOWED_SOURCES_MAX)
        return "The redrivePermission byQueue needs 1 to 10 sourceQueueArns.";
    for (size_t i = 0; i < count; i++) {
        if (source_at(arns, i).size == 0)
            return "Invalid value for sourceQueueArns.";
    }
    return NULL;
}

bool redrive_parse_allow_policy(struct bytes text, struct buf *stored, struct sqs_failure *failure)
{
    buf_clear(stored);
    if (text.size == 0)
        return true;
    struct json_object *object = sqs_parse_json_object(text);
    const char *reason = check_allow_policy(object);
    if (reason == NULL)
        sqs_write_json(object, stored);
    json_object_put(object);
    return reason == NULL || sqs_fail_value(failure, REDRIVE_ALLOW_POLICY, text, reason);
}

static bool allows_source(const struct value *target, struct bytes source)
{
    struct bytes text;
    if (!queue_get_setting(target, QUEUE_TEXT, BYTES_LITERAL(REDRIVE_ALLOW_POLICY), &text))
        return true;
    struct json_object *object = sqs_parse_json_object(text);
    struct json_object *arns = json_object_object_get(object, "sourceQueueArns");
    bool is_allowed = has_permission(object, "allowAll");
    for (size_t i = 0; i < count_sources(arns); i++)
        is_allowed |= bytes_equal(source_at(arns, i), source);
    json_object_put(object);
    return is_allowed;
}

/* Answers why the queue does not accept the dead letters of the source, or nothing. */
static void find_objection(struct call *c, struct bytes name, struct bytes source,
                           struct buf *answer)
{
    const struct value *target = sqs_look_up_queue(c, name);
    const char *reason = "";
    if (target == NULL)
        reason = "Dead letter target does not exist.";
    else if (bytes_equal(name, source))
        reason = "A queue cannot be its own dead-letter queue.";
    else if (queue_attributes(target)->is_fifo != sqs_is_fifo_name(source))
        reason = "Dead-letter queue must be same type of queue as the source.";
    else if (!allows_source(target, source))
        reason = "The RedriveAllowPolicy of the dead-letter queue does not allow this queue.";
    buf_append_string(answer, reason);
}

const struct service_operation redrive_objection_query = {"objection", find_objection};

bool redrive_check_target(struct call *c, struct bytes source, struct bytes text,
                          const struct redrive_policy *policy, struct sqs_failure *failure)
{
    struct buf reason = {0};
    bool is_accepted = service_query(c, &redrive_objection_query, sqs_name_bytes(&policy->target),
                                     source, &reason) &&
                       reason.size == 0;
    put_u8(&reason, 0);
    if (!is_accepted)
        (void)sqs_fail_value(failure, "RedrivePolicy", text, (const char *)reason.data);
    buf_free(&reason);
    return is_accepted;
}
