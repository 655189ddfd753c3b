/* The ranges and defaults are those of the API reference of Amazon SQS. */
#include "commands/sqs/settings.h"

#include <inttypes.h>

#include "base/json/json_writer.h"
#include "base/util/number.h"
#include "commands/sqs/identity.h"
#include "commands/sqs/json.h"
#include "commands/sqs/queue_commands.h"

enum { POLICY_SIZE_MAX = 20 << 10, KMS_KEY_SIZE_MAX = 2048, DAY_SECONDS = 24 * 60 * 60 };

#define KMS_REUSE_DEFAULT "300"

enum storage {
    AS_NOTHING, /* computed from other fields */
    AS_NUMBER,  /* a uint32_t in struct queue_attributes */
    AS_CHOICE,  /* a bool in struct queue_attributes */
    AS_TEXT,    /* a QUEUE_TEXT with the name of the attribute */
};

struct definition {
    const char *name;
    enum storage storage;
    size_t offset;
    int64_t min, max;     /* max 0: the value is no number */
    const char *words[2]; /* for false and true */
};

#define NUMBER(field, min_, max_)                                                                  \
    .storage = AS_NUMBER, .offset = offsetof(struct queue_attributes, field), .min = (min_),       \
    .max = (max_)
#define CHOICE(field, no, yes)                                                                     \
    .storage = AS_CHOICE, .offset = offsetof(struct queue_attributes, field), .words = {(no), (yes)}

static const struct definition definitions[SQS_ATTRIBUTE_COUNT] = {
    [SQS_QUEUE_ARN] = {.name = "QueueArn"},
    [SQS_VISIBLE_COUNT] = {.name = "ApproximateNumberOfMessages"},
    [SQS_IN_FLIGHT_COUNT] = {.name = "ApproximateNumberOfMessagesNotVisible"},
    [SQS_DELAYED_COUNT] = {.name = "ApproximateNumberOfMessagesDelayed"},
    [SQS_CREATED] = {.name = "CreatedTimestamp"},
    [SQS_MODIFIED] = {.name = "LastModifiedTimestamp"},
    [SQS_VISIBILITY] = {.name = "VisibilityTimeout",
                        NUMBER(visibility_seconds, 0, SQS_VISIBILITY_SECONDS_MAX)},
    [SQS_MESSAGE_SIZE] = {.name = "MaximumMessageSize",
                          NUMBER(message_size_max, 1024, SQS_MESSAGE_SIZE_MAX)},
    [SQS_RETENTION] = {.name = "MessageRetentionPeriod",
                       NUMBER(retention_seconds, 60, 14 * DAY_SECONDS)},
    [SQS_DELAY] = {.name = "DelaySeconds", NUMBER(delay_seconds, 0, SQS_DELAY_SECONDS_MAX)},
    [SQS_POLICY] = {.name = "Policy", .storage = AS_TEXT},
    [SQS_REDRIVE_POLICY] = {.name = "RedrivePolicy"},
    [SQS_REDRIVE_ALLOW_POLICY] = {.name = REDRIVE_ALLOW_POLICY, .storage = AS_TEXT},
    [SQS_WAIT] = {.name = "ReceiveMessageWaitTimeSeconds",
                  NUMBER(wait_seconds, 0, SQS_WAIT_SECONDS_MAX)},
    [SQS_KMS_KEY] = {.name = "KmsMasterKeyId", .storage = AS_TEXT},
    [SQS_KMS_REUSE] = {.name = "KmsDataKeyReusePeriodSeconds",
                       .storage = AS_TEXT,
                       .min = 60,
                       .max = DAY_SECONDS},
    [SQS_MANAGED_ENCRYPTION] = {.name = "SqsManagedSseEnabled",
                                CHOICE(has_managed_encryption, "false", "true")},
    [SQS_FIFO] = {.name = "FifoQueue", CHOICE(is_fifo, "false", "true")},
    [SQS_DEDUPLICATION_SCOPE] = {.name = "DeduplicationScope",
                                 CHOICE(deduplicates_in_group, "queue", "messageGroup")},
    [SQS_THROUGHPUT_LIMIT] = {.name = "FifoThroughputLimit",
                              CHOICE(limits_throughput_by_group, "perQueue", "perMessageGroupId")},
    [SQS_CONTENT_DEDUPLICATION] = {.name = "ContentBasedDeduplication",
                                   CHOICE(deduplicates_by_content, "false", "true")},
};

const char *sqs_attribute_name(enum sqs_attribute attribute)
{
    return definitions[attribute].name;
}

/* ---- reading ---- */

void sqs_settings_init(struct sqs_settings *settings, const struct call *c, struct bytes name,
                       const struct value *queue)
{
    *settings = (struct sqs_settings){.name = name};
    if (queue == NULL) {
        settings->attributes = queue_default_attributes(c->now_ms);
        settings->attributes.is_fifo = sqs_is_fifo_name(name);
        return;
    }
    struct bytes text;
    settings->attributes = *queue_attributes(queue);
    if (queue_get_setting(queue, QUEUE_TEXT, QUEUE_DEAD_LETTER_TARGET, &text))
        settings->stored_target = sqs_copy_name(text);
    settings->redrive =
        (struct redrive_policy){settings->stored_target, settings->attributes.receive_count_max};
    for (int i = 0; i < SQS_ATTRIBUTE_COUNT; i++) {
        if (definitions[i].storage == AS_TEXT &&
            queue_get_setting(queue, QUEUE_TEXT, bytes_of_string(definitions[i].name), &text))
            buf_append(&settings->texts[i], text);
    }
}

void sqs_settings_fini(struct sqs_settings *settings)
{
    for (int i = 0; i < SQS_ATTRIBUTE_COUNT; i++)
        buf_free(&settings->texts[i]);
}

static bool refuse_name(struct call *c, struct bytes name)
{
    sqs_error(c, "InvalidAttributeName", "Unknown Attribute %.*s.", SQS_SHOW(name));
    return false;
}

bool sqs_settings_find(const struct sqs_settings *settings, struct call *c, struct bytes name,
                       enum sqs_attribute *attribute)
{
    int count = settings->attributes.is_fifo ? SQS_ATTRIBUTE_COUNT : SQS_FIFO;
    for (int i = 0; i < count; i++) {
        *attribute = (enum sqs_attribute)i;
        if (bytes_equal(name, bytes_of_string(definitions[i].name)))
            return true;
    }
    return refuse_name(c, name);
}

static void format_computed(const struct sqs_settings *settings, enum sqs_attribute attribute,
                            struct buf *out)
{
    const uint64_t numbers[] = {
        [SQS_VISIBLE_COUNT] = settings->depth.visible,
        [SQS_IN_FLIGHT_COUNT] = settings->depth.in_flight,
        [SQS_DELAYED_COUNT] = settings->depth.delayed,
        [SQS_CREATED] = (uint64_t)settings->attributes.created_ms / 1000,
        [SQS_MODIFIED] = (uint64_t)settings->attributes.modified_ms / 1000,
    };
    if (attribute == SQS_QUEUE_ARN)
        sqs_append_arn(out, settings->name);
    else if (attribute <= SQS_MODIFIED)
        buf_printf(out, "%" PRIu64, numbers[attribute]);
    else
        redrive_append_policy(&settings->redrive, out);
}

void sqs_settings_format(const struct sqs_settings *settings, enum sqs_attribute attribute,
                         struct buf *out)
{
    const struct definition *definition = &definitions[attribute];
    const void *field = (const uint8_t *)&settings->attributes + definition->offset;
    if ((attribute >= SQS_FIFO && !settings->attributes.is_fifo) ||
        (attribute == SQS_KMS_REUSE && settings->texts[SQS_KMS_KEY].size == 0))
        return;
    switch (definition->storage) {
    case AS_NOTHING:
        format_computed(settings, attribute, out);
        break;
    case AS_NUMBER:
        buf_printf(out, "%u", *(const uint32_t *)field);
        break;
    case AS_CHOICE:
        buf_append_string(out, definition->words[*(const bool *)field]);
        break;
    case AS_TEXT:
        buf_append(out, buf_bytes(&settings->texts[attribute]));
        if (attribute == SQS_KMS_REUSE && settings->texts[attribute].size == 0)
            buf_append_string(out, KMS_REUSE_DEFAULT);
        break;
    }
}

/* ---- changing ---- */

static bool refuse_value(struct call *c, enum sqs_attribute attribute, const char *reason)
{
    sqs_error(c, "InvalidAttributeValue", "Invalid value for the parameter %s.%s%s",
              definitions[attribute].name, reason[0] == 0 ? "" : " Reason: ", reason);
    return false;
}

bool sqs_settings_set_policy(struct sqs_settings *settings, struct call *c, struct bytes policy)
{
    struct buf *text = &settings->texts[SQS_POLICY];
    buf_clear(text);
    buf_append(text, policy);
    if (text->size <= POLICY_SIZE_MAX)
        return sqs_is_xml_text(buf_bytes(text)) || refuse_value(c, SQS_POLICY, "");
    sqs_error(c, "OverLimit", "Submitted policy is over max allowed size.");
    return false;
}

static bool apply_policy(struct sqs_settings *settings, struct call *c, struct bytes text)
{
    struct sqs_json policy = sqs_json_read(text);
    struct buf compact = {0};
    if (policy.root != NULL)
        json_append_value(&compact, &policy.document, policy.root);
    bool is_valid = policy.root != NULL || text.size == 0
                        ? sqs_settings_set_policy(settings, c, buf_bytes(&compact))
                        : refuse_value(c, SQS_POLICY, "");
    buf_free(&compact);
    sqs_json_free(&policy);
    return is_valid;
}

/* A policy passes messages to the readers of another queue, so its author must be permitted to read
 * them. */
static bool apply_redrive_policy(struct sqs_settings *settings, struct call *c, struct bytes text)
{
    struct redrive_policy *policy = &settings->redrive;
    struct sqs_failure failure;
    bool is_valid = redrive_parse_policy(text, policy, &failure);
    settings->attributes.receive_count_max = policy->receive_count_max;
    if (is_valid && policy->target.size > 0) {
        if (!sqs_check_permission(c, settings->name, KEY_ACCESS | KEY_UPDATE) ||
            !sqs_check_permission(c, sqs_name_bytes(&policy->target), KEY_INSERT))
            return false;
        is_valid = redrive_check_target(c, settings->name, text, policy, &failure);
    }
    if (!is_valid)
        sqs_reply_failure(c, &failure);
    return is_valid;
}

static bool apply_allow_policy(struct sqs_settings *settings, struct call *c, struct bytes text)
{
    struct sqs_failure failure;
    if (redrive_parse_allow_policy(text, &settings->texts[SQS_REDRIVE_ALLOW_POLICY], &failure))
        return true;
    sqs_reply_failure(c, &failure);
    return false;
}

/* Sets a number, a choice or a plain text. Returns false if the value is invalid. */
static bool set_plain_value(struct sqs_settings *settings, enum sqs_attribute attribute,
                            struct bytes text)
{
    const struct definition *definition = &definitions[attribute];
    void *field = (uint8_t *)&settings->attributes + definition->offset;
    int64_t number = 0;
    if (definition->max != 0 &&
        (!number_parse_i64(text, &number) || number < definition->min || number > definition->max))
        return false;
    if (definition->storage == AS_NUMBER) {
        *(uint32_t *)field = (uint32_t)number;
        return true;
    }
    if (definition->storage == AS_CHOICE) {
        *(bool *)field = bytes_is_word(text, definition->words[true]);
        return *(bool *)field || bytes_is_word(text, definition->words[false]);
    }
    if (text.size > KMS_KEY_SIZE_MAX || !sqs_is_xml_text(text))
        return false;
    buf_clear(&settings->texts[attribute]);
    buf_append(&settings->texts[attribute], text);
    return true;
}

static bool apply_attribute(struct sqs_settings *settings, struct call *c,
                            enum sqs_attribute attribute, struct bytes text)
{
    if (attribute < SQS_VISIBILITY)
        return refuse_name(c, bytes_of_string(definitions[attribute].name));
    if (attribute == SQS_POLICY)
        return apply_policy(settings, c, text);
    if (attribute == SQS_REDRIVE_POLICY)
        return apply_redrive_policy(settings, c, text);
    if (attribute == SQS_REDRIVE_ALLOW_POLICY)
        return apply_allow_policy(settings, c, text);
    if (!set_plain_value(settings, attribute, text))
        return refuse_value(c, attribute, "");
    if (attribute == SQS_FIFO && !settings->attributes.is_fifo)
        return refuse_value(c, attribute, "Modifying queue type is not supported.");
    return true;
}

/* A queue has at most one kind of encryption. Choosing one kind turns the other one off. */
static bool choose_encryption(struct sqs_settings *settings, struct call *c,
                              const struct bytes *const *given)
{
    if (!settings->attributes.has_managed_encryption || settings->texts[SQS_KMS_KEY].size == 0)
        return true;
    if (given[SQS_MANAGED_ENCRYPTION] == NULL) {
        settings->attributes.has_managed_encryption = false;
    } else if (given[SQS_KMS_KEY] == NULL) {
        buf_clear(&settings->texts[SQS_KMS_KEY]);
    } else {
        sqs_error(c, "InvalidAttributeName",
                  "You can use one type of server-side encryption (SSE) at one time. You can "
                  "either enable KMS SSE or SQS SSE.");
        return false;
    }
    return true;
}

bool sqs_settings_apply(struct sqs_settings *settings, struct call *c,
                        const struct sqs_members *members, int member)
{
    const struct bytes *given[SQS_ATTRIBUTE_COUNT] = {0}, *pair;
    enum sqs_attribute attribute;
    for (int cursor = 0; (pair = sqs_next_values(members, member, &cursor)) != NULL;) {
        if (!sqs_settings_find(settings, c, pair[0], &attribute))
            return false;
        given[attribute] = &pair[1];
    }
    for (int i = 0; i < SQS_ATTRIBUTE_COUNT; i++) {
        if (given[i] != NULL && !apply_attribute(settings, c, (enum sqs_attribute)i, *given[i]))
            return false;
    }
    const struct queue_attributes *attributes = &settings->attributes;
    if (attributes->limits_throughput_by_group && !attributes->deduplicates_in_group)
        return refuse_value(c, SQS_THROUGHPUT_LIMIT,
                            "To set FifoThroughputLimit to perMessageGroupId, the "
                            "DeduplicationScope must be messageGroup.");
    return choose_encryption(settings, c, given);
}

/* ---- storing ---- */

static void store_text(struct edit *edit, struct bytes name, struct bytes text)
{
    if (text.size > 0)
        queue_put_setting(edit, QUEUE_TEXT, name, text);
    else
        (void)queue_delete_setting(edit, QUEUE_TEXT, name);
}

static void store_in_queue(const struct sqs_settings *settings, const struct call *c,
                           struct edit *edit, bool is_new)
{
    struct queue_attributes attributes = settings->attributes;
    attributes.modified_ms = c->now_ms;
    if (is_new)
        queue_init(edit, &attributes, sqs_make_secret(c));
    else
        queue_set_attributes(edit, &attributes);
    store_text(edit, QUEUE_DEAD_LETTER_TARGET, sqs_name_bytes(&settings->redrive.target));
    for (int i = 0; i < SQS_ATTRIBUTE_COUNT; i++) {
        if (definitions[i].storage == AS_TEXT)
            store_text(edit, bytes_of_string(definitions[i].name), buf_bytes(&settings->texts[i]));
    }
}

bool sqs_settings_store(const struct sqs_settings *settings, struct call *c)
{
    struct bytes name = settings->name, target = sqs_name_bytes(&settings->redrive.target);
    struct bytes old_target = sqs_name_bytes(&settings->stored_target);
    bool is_new = sqs_look_up_queue(c, name) == NULL;
    size_t size = 0;
    struct edit edit;
    for (int i = 0; i < SQS_ATTRIBUTE_COUNT; i++)
        size += settings->texts[i].size;
    if (!call_check_entry_size(c, size) || !call_edit_begin(c, name, TYPE_QUEUE, &edit))
        return false;
    store_in_queue(settings, c, &edit, is_new);
    call_edit_end(c, name, &edit, true);
    if (is_new)
        queue_directory_add(c, QUEUE_DIRECTORY_QUEUES, (struct bytes){0}, name);
    if (old_target.size > 0 && !bytes_equal(target, old_target))
        queue_directory_remove(c, QUEUE_DIRECTORY_SOURCES, old_target, name);
    if (target.size > 0 && !bytes_equal(target, old_target))
        queue_directory_add(c, QUEUE_DIRECTORY_SOURCES, target, name);
    return !c->has_failed;
}
