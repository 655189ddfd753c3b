#include "server/sqs/api.h"

#include "base/util/assert.h"

#define STRING(name_)                                                                              \
    {                                                                                              \
        .name = (name_), .shape = SQS_SHAPE_STRING                                                 \
    }
#define INTEGER(name_)                                                                             \
    {                                                                                              \
        .name = (name_), .shape = SQS_SHAPE_INTEGER                                                \
    }
#define STRINGS(name_, element_)                                                                   \
    {                                                                                              \
        .name = (name_), .shape = SQS_SHAPE_STRINGS, .element = (element_)                         \
    }
#define MAP(name_, element_, key_)                                                                 \
    {                                                                                              \
        (name_), SQS_SHAPE_MAP, (element_), (key_), NULL                                           \
    }
#define ATTRIBUTES(name_, element_)                                                                \
    {                                                                                              \
        (name_), SQS_SHAPE_ATTRIBUTES, (element_), "Name", NULL                                    \
    }
#define MEMBERS(...) ((const struct sqs_api_member[]){__VA_ARGS__, {.name = NULL}})
#define ENTRIES(...)                                                                               \
    {                                                                                              \
        "Entries", SQS_SHAPE_ENTRIES, NULL, NULL, MEMBERS(STRING("Id"), __VA_ARGS__)               \
    }

#define QUEUE_ATTRIBUTES MAP("Attributes", "Attribute", "Name")
#define PAGE             STRING("NextToken"), INTEGER("MaxResults")
#define VISIBILITY       STRING("ReceiptHandle"), INTEGER("VisibilityTimeout")
#define MESSAGE                                                                                    \
    STRING("MessageBody"), INTEGER("DelaySeconds"),                                                \
        ATTRIBUTES("MessageAttributes", "MessageAttribute"),                                       \
        ATTRIBUTES("MessageSystemAttributes", "MessageSystemAttribute"),                           \
        STRING("MessageDeduplicationId"), STRING("MessageGroupId")

static const struct sqs_api_member none[] = {{.name = NULL}};

/* The frequent actions come first. A repeated delete succeeds like the first one. */
static const struct sqs_action actions[] = {
    {"SendMessage", SQS_BY_URL | SQS_RETURNS | SQS_ONCE | SQS_SENDS, MEMBERS(MESSAGE)},
    {"SendMessageBatch", SQS_BY_URL | SQS_RETURNS | SQS_ONCE | SQS_SENDS,
     MEMBERS(ENTRIES(MESSAGE))},
    {"ReceiveMessage", SQS_BY_URL | SQS_RETURNS | SQS_RECEIVES,
     MEMBERS(STRINGS("AttributeNames", "AttributeName"),
             STRINGS("MessageSystemAttributeNames", "MessageSystemAttributeName"),
             STRINGS("MessageAttributeNames", "MessageAttributeName"),
             INTEGER("MaxNumberOfMessages"), INTEGER("VisibilityTimeout"),
             INTEGER("WaitTimeSeconds"), STRING("ReceiveRequestAttemptId"))},
    {"DeleteMessage", SQS_BY_URL, MEMBERS(STRING("ReceiptHandle"))},
    {"DeleteMessageBatch", SQS_BY_URL | SQS_RETURNS, MEMBERS(ENTRIES(STRING("ReceiptHandle")))},
    {"ChangeMessageVisibility", SQS_BY_URL | SQS_ONCE, MEMBERS(VISIBILITY)},
    {"ChangeMessageVisibilityBatch", SQS_BY_URL | SQS_RETURNS | SQS_ONCE,
     MEMBERS(ENTRIES(VISIBILITY))},

    {"CreateQueue", SQS_BY_NAME | SQS_RETURNS | SQS_ONCE,
     MEMBERS(QUEUE_ATTRIBUTES, MAP("tags", "Tag", "Key"))},
    {"GetQueueUrl", SQS_BY_NAME | SQS_RETURNS, MEMBERS(STRING("QueueOwnerAWSAccountId"))},
    {"ListQueues", SQS_RETURNS, MEMBERS(STRING("QueueNamePrefix"), PAGE)},
    {"DeleteQueue", SQS_BY_URL | SQS_ONCE, none},
    {"PurgeQueue", SQS_BY_URL | SQS_ONCE, none},
    {"GetQueueAttributes", SQS_BY_URL | SQS_RETURNS,
     MEMBERS(STRINGS("AttributeNames", "AttributeName"))},
    {"SetQueueAttributes", SQS_BY_URL | SQS_ONCE, MEMBERS(QUEUE_ATTRIBUTES)},
    {"TagQueue", SQS_BY_URL | SQS_ONCE, MEMBERS(MAP("Tags", "Tag", "Key"))},
    {"UntagQueue", SQS_BY_URL | SQS_ONCE, MEMBERS(STRINGS("TagKeys", "TagKey"))},
    {"ListQueueTags", SQS_BY_URL | SQS_RETURNS, none},
    {"AddPermission", SQS_BY_URL | SQS_ONCE,
     MEMBERS(STRING("Label"), STRINGS("AWSAccountIds", "AWSAccountId"),
             STRINGS("Actions", "ActionName"))},
    {"RemovePermission", SQS_BY_URL | SQS_ONCE, MEMBERS(STRING("Label"))},

    {"ListDeadLetterSourceQueues", SQS_BY_URL | SQS_RETURNS, MEMBERS(PAGE)},
    {"StartMessageMoveTask", SQS_RETURNS | SQS_ONCE,
     MEMBERS(STRING("SourceArn"), STRING("DestinationArn"),
             INTEGER("MaxNumberOfMessagesPerSecond"))},
    {"CancelMessageMoveTask", SQS_RETURNS | SQS_ONCE, MEMBERS(STRING("TaskHandle"))},
    {"ListMessageMoveTasks", SQS_RETURNS, MEMBERS(STRING("SourceArn"), INTEGER("MaxResults"))},
};

static const struct sqs_api_member result_members[] = {
    {.name = "Messages", .shape = SQS_SHAPE_ENTRIES, .element = "Message"},
    {.name = "Successful", .shape = SQS_SHAPE_ENTRIES},
    {.name = "Failed", .shape = SQS_SHAPE_ENTRIES, .element = "BatchResultErrorEntry"},
    {.name = "Results", .shape = SQS_SHAPE_ENTRIES},
    {.name = "BinaryValue", .shape = SQS_SHAPE_BINARY},
    {.name = "QueueUrl", .shape = SQS_SHAPE_URL},
    {.name = "QueueUrls", .shape = SQS_SHAPE_URLS, .element = "QueueUrl"},
    {.name = "queueUrls", .shape = SQS_SHAPE_URLS, .element = "QueueUrl"},
    QUEUE_ATTRIBUTES,
    MAP("Tags", "Tag", "Key"),
    ATTRIBUTES("MessageAttributes", "MessageAttribute"),
};

/* Each member of a reply is looked up, and the first byte rules out most rows without strlen. */
static bool has_name(struct bytes name, const char *row)
{
    return name.size > 0 && name.data[0] == (uint8_t)row[0] &&
           bytes_equal(name, bytes_of_string(row));
}

const struct sqs_action *sqs_find_action(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(actions); i++) {
        if (has_name(name, actions[i].name))
            return &actions[i];
    }
    return NULL;
}

const struct sqs_api_member *sqs_find_result_member(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(result_members); i++) {
        if (has_name(name, result_members[i].name))
            return &result_members[i];
    }
    return NULL;
}
