#include "commands/sqs/redrive.h"

#include <stdio.h>

#include "base/codec/fields.h"
#include "base/json/json_writer.h"
#include "base/util/number.h"
#include "commands/sqs/json.h"

enum { RECEIVE_COUNT_MAX = 1000, ALLOWED_SOURCES_MAX = 10, REASON_SIZE = 128 };

static const struct json_value *find_member(const struct sqs_json *object, const char *name)
{
    return object->root == NULL ? NULL : json_find_child(&object->document, object->root, name);
}

/* A member that is null counts as missing. */
static size_t count_children(const struct sqs_json *object, const struct json_value *parent)
{
    size_t count = 0;
    for (const struct json_value *child = json_first_child(&object->document, parent);
         child != NULL; child = json_next_sibling(&object->document, child))
        count += child->kind != JSON_NULL || parent->kind == JSON_ARRAY;
    return count;
}

/* ---- RedrivePolicy ---- */

/* The number may also be written as a string. Returns NULL, or why the number is invalid. */
static const char *read_receive_count(struct bytes text, uint32_t *count,
                                      char reason[static REASON_SIZE])
{
    int64_t number;
    if (number_parse_i64(text, &number) && number >= 1 && number <= RECEIVE_COUNT_MAX) {
        *count = (uint32_t)number;
        return NULL;
    }
    (void)snprintf(reason, REASON_SIZE,
                   "Invalid value for maxReceiveCount: %.*s, valid values are from 1 to %d both "
                   "inclusive.",
                   (int)(text.size < 20 ? text.size : 20),
                   text.size > 0 ? (const char *)text.data : "", RECEIVE_COUNT_MAX);
    return reason;
}

/* Returns NULL, or why the policy is invalid. */
static const char *read_policy(const struct sqs_json *object, struct redrive_policy *policy,
                               char reason[static REASON_SIZE])
{
    if (object->root == NULL)
        return "Redrive policy is not a valid JSON map.";
    const struct json_value *count = find_member(object, "maxReceiveCount");
    const struct json_value *arn = find_member(object, "deadLetterTargetArn");
    struct bytes target;
    if (count == NULL)
        return "Redrive policy does not contain mandatory attribute: maxReceiveCount.";
    if (arn == NULL)
        return "Redrive policy does not contain mandatory attribute: deadLetterTargetArn.";
    if (count_children(object, object->root) != 2)
        return "Only following attributes are supported: [deadLetterTargetArn, maxReceiveCount].";
    if (!sqs_parse_arn(sqs_json_text(arn), &target))
        return "Invalid value for deadLetterTargetArn.";
    policy->target = sqs_copy_name(target);
    struct bytes text = count->kind == JSON_ARRAY    ? BYTES_LITERAL("[...]")
                        : count->kind == JSON_OBJECT ? BYTES_LITERAL("{...}")
                                                     : count->text;
    return read_receive_count(text, &policy->receive_count_max, reason);
}

bool redrive_parse_policy(struct bytes text, struct redrive_policy *policy,
                          struct sqs_failure *failure)
{
    char memory[REASON_SIZE];
    *policy = (struct redrive_policy){0};
    if (text.size == 0)
        return true;
    struct sqs_json object = sqs_json_read(text);
    const char *reason = read_policy(&object, policy, memory);
    sqs_json_free(&object);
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

static bool has_permission(const struct sqs_json *object, const char *permission)
{
    return bytes_equal(sqs_json_text(find_member(object, "redrivePermission")),
                       bytes_of_string(permission));
}

/* Returns NULL if the policy has no array of sources, or an empty one. */
static const struct json_value *first_source(const struct sqs_json *object)
{
    const struct json_value *arns = find_member(object, "sourceQueueArns");
    return arns != NULL && arns->kind == JSON_ARRAY ? json_first_child(&object->document, arns)
                                                    : NULL;
}

/* Returns no bytes if the element is not the ARN of a queue. */
static struct bytes name_of_source(const struct json_value *element)
{
    struct bytes arn = sqs_json_text(element), name;
    return sqs_parse_arn(arn, &name) && sqs_is_xml_text(arn) ? name : (struct bytes){0};
}

/* Returns NULL, or why the policy is invalid. */
static const char *check_allow_policy(const struct sqs_json *object)
{
    if (object->root == NULL)
        return "Redrive allow policy is not a valid JSON map.";
    const struct json_value *arns = find_member(object, "sourceQueueArns");
    bool is_by_queue = has_permission(object, "byQueue");
    if (!is_by_queue && !has_permission(object, "allowAll") && !has_permission(object, "denyAll"))
        return "Valid values for redrivePermission are allowAll, denyAll and byQueue.";
    if (count_children(object, object->root) != (arns == NULL ? 1 : 2))
        return "Only following attributes are supported: [redrivePermission, sourceQueueArns].";
    if (!is_by_queue)
        return arns == NULL ? NULL : "sourceQueueArns needs the redrivePermission byQueue.";
    const struct json_value *arn = first_source(object);
    if (arn == NULL || count_children(object, arns) > ALLOWED_SOURCES_MAX)
        return "The redrivePermission byQueue needs 1 to 10 sourceQueueArns.";
    for (; arn != NULL; arn = json_next_sibling(&object->document, arn)) {
        if (name_of_source(arn).size == 0)
            return "Invalid value for sourceQueueArns.";
    }
    return NULL;
}

bool redrive_parse_allow_policy(struct bytes text, struct buf *stored, struct sqs_failure *failure)
{
    buf_clear(stored);
    if (text.size == 0)
        return true;
    struct sqs_json object = sqs_json_read(text);
    const char *reason = check_allow_policy(&object);
    if (reason == NULL)
        json_append_value(stored, &object.document, object.root);
    sqs_json_free(&object);
    return reason == NULL || sqs_fail_value(failure, REDRIVE_ALLOW_POLICY, text, reason);
}

static bool allows_source(const struct value *target, struct bytes source)
{
    struct bytes text;
    if (!queue_get_setting(target, QUEUE_TEXT, BYTES_LITERAL(REDRIVE_ALLOW_POLICY), &text))
        return true;
    struct sqs_json object = sqs_json_read(text);
    bool is_allowed = has_permission(&object, "allowAll");
    for (const struct json_value *arn = first_source(&object); arn != NULL;
         arn = json_next_sibling(&object.document, arn))
        is_allowed |= bytes_equal(name_of_source(arn), source);
    sqs_json_free(&object);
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
