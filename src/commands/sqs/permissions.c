/* AddPermission and RemovePermission edit the statements of the attribute Policy. The policy is
 * only stored: ACL decides about access. */
#include <ctype.h>

#include "commands/sqs/json.h"
#include "commands/sqs/queue_commands.h"
#include "commands/sqs/settings.h"

enum { LABEL, ACCOUNTS, ACTIONS };
enum { ACTIONS_MAX = 7, ACCOUNTS_MAX = 50, STATEMENTS_MAX = 20, ACCOUNT_SIZE = 12 };

static bool refuse(struct call *c, const char *member, struct bytes value, const char *reason)
{
    struct sqs_failure failure;
    (void)sqs_fail_value(&failure, member, value, reason);
    sqs_reply_failure(c, &failure);
    return false;
}

/* ---- checking the members ---- */

static bool is_among(struct bytes name, const char *const *names)
{
    while (*names != NULL && !bytes_equal(name, bytes_of_string(*names)))
        names++;
    return *names != NULL;
}

static bool check_action(struct call *c, struct bytes action)
{
    static const char *const shared[] = {"*",
                                         "ChangeMessageVisibility",
                                         "DeleteMessage",
                                         "GetQueueAttributes",
                                         "GetQueueUrl",
                                         "ListDeadLetterSourceQueues",
                                         "PurgeQueue",
                                         "ReceiveMessage",
                                         "SendMessage",
                                         NULL};
    static const char *const of_owner[] = {"AddPermission",
                                           "CancelMessageMoveTask",
                                           "CreateQueue",
                                           "DeleteQueue",
                                           "ListMessageMoveTasks",
                                           "ListQueues",
                                           "ListQueueTags",
                                           "RemovePermission",
                                           "SetQueueAttributes",
                                           "StartMessageMoveTask",
                                           "TagQueue",
                                           "UntagQueue",
                                           NULL};
    if (is_among(action, shared))
        return true;
    sqs_error(c, SQS_INVALID_VALUE,
              "Value SQS:%.*s for parameter ActionName is invalid. Reason: %s", SQS_SHOW(action),
              is_among(action, of_owner)
                  ? "Only the queue owner is allowed to invoke this action."
                  : "Please refer to the appropriate WSDL for a list of valid actions.");
    return false;
}

static bool check_account(struct call *c, struct bytes account)
{
    bool is_valid = account.size == ACCOUNT_SIZE;
    for (size_t i = 0; i < account.size && is_valid; i++)
        is_valid = isdigit(account.data[i]) != 0;
    if (!is_valid)
        sqs_error(c, SQS_INVALID_VALUE,
                  "Value [%.*s] for parameter PrincipalId is invalid. Reason: Unable to verify.",
                  SQS_SHOW(account));
    return is_valid;
}

static bool check_count(struct call *c, const char *what, size_t count, size_t max)
{
    if (count > max)
        sqs_error(c, "OverLimit", "%zu %s were found, maximum allowed is %zu.", count, what, max);
    return count <= max;
}

static bool check_statement(struct call *c, const struct sqs_members *members)
{
    const struct bytes *value;
    if (!sqs_check_present(c, members, LABEL) || !sqs_check_present(c, members, ACTIONS) ||
        (members->counts[ACCOUNTS] == 0 && !check_account(c, BYTES_LITERAL(""))))
        return false;
    if (!sqs_is_identifier(*sqs_value(members, LABEL)))
        return refuse(c, "Label", *sqs_value(members, LABEL),
                      "Can only include 1 to 80 alphanumeric characters, hyphens, or underscores.");
    bool is_valid = check_count(c, "Actions", (size_t)members->counts[ACTIONS], ACTIONS_MAX) &&
                    check_count(c, "Principals", (size_t)members->counts[ACCOUNTS], ACCOUNTS_MAX);
    for (int at = 0; is_valid && (value = sqs_next_values(members, ACTIONS, &at)) != NULL;)
        is_valid = check_action(c, *value);
    for (int at = 0; is_valid && (value = sqs_next_values(members, ACCOUNTS, &at)) != NULL;)
        is_valid = check_account(c, *value);
    return is_valid;
}

/* ---- the policy ---- */

static struct json_object *new_text(const char *prefix, struct bytes middle, const char *suffix)
{
    struct buf text = {0};
    buf_printf(&text, "%s%.*s%s", prefix, SQS_SHOW(middle), suffix);
    struct json_object *value = json_object_new_string_len((const char *)text.data, (int)text.size);
    buf_free(&text);
    return value;
}

/* Returns an array with a text for each value of the member, or the text if there is only one. */
static struct json_object *new_texts(const struct sqs_members *members, int member,
                                     const char *prefix, const char *suffix)
{
    if (members->counts[member] == 1)
        return new_text(prefix, *sqs_value(members, member), suffix);
    struct json_object *texts = json_object_new_array();
    const struct bytes *value;
    for (int cursor = 0; (value = sqs_next_values(members, member, &cursor)) != NULL;)
        json_object_array_add(texts, new_text(prefix, *value, suffix));
    return texts;
}

static struct json_object *new_statement(const struct sqs_members *members, struct bytes queue)
{
    struct json_object *statement = json_object_new_object(), *principal = json_object_new_object();
    json_object_object_add(principal, "AWS",
                           new_texts(members, ACCOUNTS, "arn:aws:iam::", ":root"));
    json_object_object_add(statement, "Sid", new_text("", *sqs_value(members, LABEL), ""));
    json_object_object_add(statement, "Effect", json_object_new_string("Allow"));
    json_object_object_add(statement, "Principal", principal);
    json_object_object_add(statement, "Action", new_texts(members, ACTIONS, "SQS:", ""));
    json_object_object_add(statement, "Resource", new_text(SQS_ARN_PREFIX, queue, ""));
    return statement;
}

/* Returns the policy of the queue, or a new one. *statements becomes its array of statements. */
static struct json_object *open_policy(const struct sqs_settings *settings,
                                       struct json_object **statements)
{
    struct json_object *policy = sqs_parse_json_object(buf_bytes(&settings->texts[SQS_POLICY]));
    if (policy == NULL) {
        policy = json_object_new_object();
        json_object_object_add(policy, "Version", json_object_new_string("2008-10-17"));
        json_object_object_add(policy, "Id",
                               new_text(SQS_ARN_PREFIX, settings->name, "/SQSDefaultPolicy"));
    }
    struct json_object *old = json_object_object_get(policy, "Statement");
    *statements = old;
    if (json_object_is_type(old, json_type_array))
        return policy;
    *statements = json_object_new_array();
    if (old != NULL) /* A single statement needs no array. */
        json_object_array_add(*statements, json_object_get(old));
    json_object_object_add(policy, "Statement", *statements);
    return policy;
}

static bool find_statement(struct json_object *statements, struct bytes label, size_t *index)
{
    for (*index = 0; *index < json_object_array_length(statements); (*index)++) {
        struct json_object *statement = json_object_array_get_idx(statements, *index);
        if (label.size > 0 &&
            bytes_equal(sqs_json_text(json_object_object_get(statement, "Sid")), label))
            return true;
    }
    return false;
}

/* Changes the statements. Replies an error and returns false if that is not possible. */
typedef bool change_fn(struct call *c, const struct sqs_members *members,
                       struct json_object *statements);

static void change_policy(struct call *c, const struct value *queue,
                          const struct sqs_members *members, change_fn *change)
{
    struct sqs_settings settings;
    struct json_object *statements;
    sqs_settings_init(&settings, c, c->argv[SQS_QUEUE_AT], queue);
    struct json_object *policy = open_policy(&settings, &statements);
    if (change(c, members, statements) &&
        sqs_settings_set_policy(&settings, c,
                                json_object_array_length(statements) == 0 ? NULL : policy) &&
        sqs_settings_store(&settings, c))
        reply_map(&c->reply, 0);
    json_object_put(policy);
    sqs_settings_fini(&settings);
}

/* ---- the actions ---- */

static bool add_statement(struct call *c, const struct sqs_members *members,
                          struct json_object *statements)
{
    size_t index;
    if (find_statement(statements, *sqs_value(members, LABEL), &index))
        return refuse(c, "Label", *sqs_value(members, LABEL), "Already exists.");
    json_object_array_add(statements, new_statement(members, c->argv[SQS_QUEUE_AT]));
    return check_count(c, "Statements", json_object_array_length(statements), STATEMENTS_MAX);
}

void sqs_add_permission(struct call *c)
{
    static const struct sqs_member table[] = {
        {"Label", SQS_SINGLE}, {"AWSAccountIds", SQS_LIST}, {"Actions", SQS_LIST}, {0}};
    struct sqs_members members;
    const struct value *queue = sqs_begin_action(c, table, &members);
    if (queue != NULL && check_statement(c, &members))
        change_policy(c, queue, &members, add_statement);
}

static bool remove_statement(struct call *c, const struct sqs_members *members,
                             struct json_object *statements)
{
    size_t index;
    if (!find_statement(statements, *sqs_value(members, LABEL), &index))
        return refuse(c, "Label", *sqs_value(members, LABEL), "can't find label.");
    json_object_array_del_idx(statements, index, 1);
    return true;
}

void sqs_remove_permission(struct call *c)
{
    static const struct sqs_member table[] = {{"Label", SQS_SINGLE}, {0}};
    struct sqs_members members;
    const struct value *queue = sqs_begin_action(c, table, &members);
    if (queue != NULL && sqs_check_present(c, &members, LABEL))
        change_policy(c, queue, &members, remove_statement);
}
