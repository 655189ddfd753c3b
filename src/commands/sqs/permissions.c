/* AddPermission and RemovePermission edit the statements of the attribute Policy. The policy is
 * only stored: ACL decides about access. */
#include <ctype.h>

#include "base/json/json_writer.h"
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

/* Appends an array with a string for each value of the member, or the string if there is only
 * one. */
static void append_strings(struct buf *out, const struct sqs_members *members, int member,
                           const char *prefix, const char *suffix)
{
    bool is_array = members->counts[member] > 1;
    const char *separator = is_array ? "[" : "";
    const struct bytes *value;
    for (int at = 0; (value = sqs_next_values(members, member, &at)) != NULL; separator = ",")
        buf_printf(out, "%s\"%s%.*s%s\"", separator, prefix, SQS_SHOW(*value), suffix);
    if (is_array)
        buf_append_u8(out, ']');
}

/* No text needs an escape: check_statement has accepted the members, and the queue exists. */
static void append_statement(struct buf *out, const struct sqs_members *members, struct bytes queue)
{
    buf_printf(out, "{\"Sid\":\"%.*s\",\"Effect\":\"Allow\",\"Principal\":{\"AWS\":",
               SQS_SHOW(*sqs_value(members, LABEL)));
    append_strings(out, members, ACCOUNTS, "arn:aws:iam::", ":root");
    buf_append_string(out, "},\"Action\":");
    append_strings(out, members, ACTIONS, "SQS:", "");
    buf_printf(out, ",\"Resource\":\"" SQS_ARN_PREFIX "%.*s\"}", SQS_SHOW(queue));
}

/* The new text of a policy, which ends inside of its array of statements. */
struct draft {
    struct buf text;
    size_t statement_count;
    bool has_found_label;
};

static void begin_statement(struct draft *draft)
{
    if (draft->statement_count++ > 0)
        buf_append_u8(&draft->text, ',');
}

/* Copies the statements of a policy, except the first one with the label. A single statement needs
 * no array. */
static void copy_statements(struct draft *draft, const struct sqs_json *policy, struct bytes label)
{
    const struct json_document *document = &policy->document;
    const struct json_value *at = json_find_child(document, policy->root, "Statement");
    bool is_array = at != NULL && at->kind == JSON_ARRAY;
    for (at = is_array ? json_first_child(document, at) : at; at != NULL;
         at = is_array ? json_next_sibling(document, at) : NULL) {
        if (!draft->has_found_label && label.size > 0 &&
            bytes_equal(sqs_json_text(json_find_child(document, at, "Sid")), label)) {
            draft->has_found_label = true;
            continue;
        }
        begin_statement(draft);
        json_append_value(&draft->text, document, at);
    }
}

/* Begins with the policy of the queue, or with a new one. */
static struct draft begin_draft(const struct sqs_settings *settings, struct bytes label)
{
    struct sqs_json policy = sqs_json_read(buf_bytes(&settings->texts[SQS_POLICY]));
    struct draft draft = {0};
    if (policy.root == NULL) {
        buf_printf(&draft.text,
                   "{\"Version\":\"2008-10-17\",\"Id\":\"" SQS_ARN_PREFIX
                   "%.*s/SQSDefaultPolicy\",\"Statement\":[",
                   SQS_SHOW(settings->name));
    } else {
        buf_append_u8(&draft.text, '{');
        for (const struct json_value *member = json_first_child(&policy.document, policy.root);
             member != NULL; member = json_next_sibling(&policy.document, member)) {
            if (bytes_equal(member->name, BYTES_LITERAL("Statement")))
                continue;
            json_append_member(&draft.text, &policy.document, member);
            buf_append_u8(&draft.text, ',');
        }
        buf_append_string(&draft.text, "\"Statement\":[");
        copy_statements(&draft, &policy, label);
    }
    sqs_json_free(&policy);
    return draft;
}

/* Completes the statements. Replies an error and returns false if that is not possible. */
typedef bool change_fn(struct call *c, const struct sqs_members *members, struct draft *draft);

static void change_policy(struct call *c, const struct value *queue,
                          const struct sqs_members *members, change_fn *change)
{
    struct sqs_settings settings;
    sqs_settings_init(&settings, c, c->argv[SQS_QUEUE_AT], queue);
    struct draft draft = begin_draft(&settings, *sqs_value(members, LABEL));
    if (change(c, members, &draft)) {
        buf_append_string(&draft.text, "]}");
        if (draft.statement_count == 0)
            buf_clear(&draft.text);
        if (sqs_settings_set_policy(&settings, c, buf_bytes(&draft.text)) &&
            sqs_settings_store(&settings, c))
            reply_map(&c->reply, 0);
    }
    buf_free(&draft.text);
    sqs_settings_fini(&settings);
}

/* ---- the actions ---- */

static bool add_statement(struct call *c, const struct sqs_members *members, struct draft *draft)
{
    if (draft->has_found_label)
        return refuse(c, "Label", *sqs_value(members, LABEL), "Already exists.");
    begin_statement(draft);
    append_statement(&draft->text, members, c->argv[SQS_QUEUE_AT]);
    return check_count(c, "Statements", draft->statement_count, STATEMENTS_MAX);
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

static bool remove_statement(struct call *c, const struct sqs_members *members, struct draft *draft)
{
    return draft->has_found_label ||
           refuse(c, "Label", *sqs_value(members, LABEL), "can't find label.");
}

void sqs_remove_permission(struct call *c)
{
    static const struct sqs_member table[] = {{"Label", SQS_SINGLE}, {0}};
    struct sqs_members members;
    const struct value *queue = sqs_begin_action(c, table, &members);
    if (queue != NULL && sqs_check_present(c, &members, LABEL))
        change_policy(c, queue, &members, remove_statement);
}
