/* The definition of SQS, which has one subcommand for each action (COMMANDS.md). */
#include "commands/core/command_rows.h"
#include "commands/core/help.h"
#include "commands/core/service.h"
#include "commands/sqs/message_commands.h"
#include "commands/sqs/queue_commands.h"

/* Each action runs on a fiber, because it may need keys that its arguments do not name: the
 * directory, or a dead-letter queue. */
#define ACTION(name_, arity_, flags_, runs_, function_, complexity_, summary_)                     \
    .name = (name_), .summary = (summary_), .complexity = (complexity_), .since = "7.2.0",         \
    .group = GROUP_SQS, .arity = (arity_), .flags = (flags_), .service = &sqs_service,             \
    .runs = RUN_SUSPENDS | (runs_), .function = (function_)

#define MEMBERS "[<member [value [value ...]]> [...]]"

/* The first argument of the action is the name of a queue, or already a member. */
#define QUEUE(key_flags)                                                                           \
    .key_specs = {KEY_AT(2, KEY_NOT_KEY | (key_flags))}, .syntax = "queue " MEMBERS
#define NO_QUEUE .syntax = MEMBERS

static void queue_help(struct call *c)
{
    static const char *const lines[] = {
        "<action> [<queue>] [<member> <value> ...]",
        "    Execute an action of Amazon SQS, such as CREATEQUEUE or SENDMESSAGE.",
        "    COMMAND DOCS SQS lists the actions.",
        NULL,
    };
    help_reply(c, "SQS", lines);
}

const struct command sqs_actions[] = {
    {ACTION("sendmessage", -3, CMD_WRITE | CMD_DENYOOM, 0, sqs_send_message, "O(log N)",
            "Adds a message to a queue."),
     QUEUE(KEY_RW | KEY_INSERT)},
    {ACTION("sendmessagebatch", -3, CMD_WRITE | CMD_DENYOOM, 0, sqs_send_message_batch, "O(log N)",
            "Adds up to ten messages to a queue."),
     QUEUE(KEY_RW | KEY_INSERT)},
    {ACTION("receivemessage", -3, CMD_WRITE | CMD_BLOCKING, RUN_MAKES_ROOM, sqs_receive_message,
            "O(log N)", "Returns messages and hides them for a time. May wait for one."),
     QUEUE(KEY_RW | KEY_ACCESS | KEY_UPDATE)},
    {ACTION("deletemessage", -3, CMD_WRITE, RUN_MAKES_ROOM, sqs_delete_message, "O(log N)",
            "Deletes a received message."),
     QUEUE(KEY_RW | KEY_DELETE)},
    {ACTION("deletemessagebatch", -3, CMD_WRITE, RUN_MAKES_ROOM, sqs_delete_message_batch,
            "O(log N)", "Deletes up to ten received messages."),
     QUEUE(KEY_RW | KEY_DELETE)},
    {ACTION("changemessagevisibility", -3, CMD_WRITE, RUN_MAKES_ROOM, sqs_change_message_visibility,
            "O(log N)", "Changes how long a received message is hidden."),
     QUEUE(KEY_RW | KEY_UPDATE)},
    {ACTION("changemessagevisibilitybatch", -3, CMD_WRITE, RUN_MAKES_ROOM,
            sqs_change_message_visibility_batch, "O(log N)",
            "Changes how long up to ten received messages are hidden."),
     QUEUE(KEY_RW | KEY_UPDATE)},
    {ACTION("peekmessages", -3, CMD_READONLY, 0, sqs_peek_messages, "O(log N)",
            "Shows messages without receiving them."),
     QUEUE(KEY_RO | KEY_ACCESS)},
    {ACTION("addpermission", -3, CMD_WRITE | CMD_DENYOOM, 0, sqs_add_permission, "O(1)",
            "Adds a statement to the policy of a queue."),
     QUEUE(KEY_RW | KEY_UPDATE)},
    {ACTION("cancelmessagemovetask", -2, CMD_WRITE, RUN_MAKES_ROOM, sqs_cancel_message_move_task,
            "O(1)", "Stops a task that moves messages."),
     NO_QUEUE},
    {ACTION("createqueue", -3, CMD_WRITE | CMD_DENYOOM, 0, sqs_create_queue,
            "O(log N) for N queues", "Creates a queue."),
     QUEUE(KEY_RW | KEY_INSERT)},
    {ACTION("deletequeue", -3, CMD_WRITE, RUN_MAKES_ROOM, sqs_delete_queue, "O(log N) for N queues",
            "Deletes a queue and its messages."),
     QUEUE(KEY_RM | KEY_DELETE)},
    {ACTION("describequeues", -2, CMD_READONLY, 0, sqs_describe_queues,
            "O(N) for N examined queues",
            "Returns the depths of the queues that the user may use."),
     NO_QUEUE, .traits = TRAIT_LISTS_PERMITTED},
    {ACTION("getqueueattributes", -3, CMD_READONLY, 0, sqs_get_queue_attributes,
            "O(log N) for N messages", "Returns attributes of a queue."),
     QUEUE(KEY_RO)},
    {ACTION("getqueueurl", -3, CMD_READONLY | CMD_FAST, 0, sqs_get_queue_url, "O(1)",
            "Returns the name of a queue if it exists."),
     QUEUE(KEY_RO)},
    {ACTION("listdeadlettersourcequeues", -3, CMD_READONLY, 0, sqs_list_dead_letter_source_queues,
            "O(N) for N examined queues", "Lists the queues that use a dead-letter queue."),
     QUEUE(KEY_RO), .traits = TRAIT_LISTS_PERMITTED},
    {ACTION("listmessagemovetasks", -2, CMD_READONLY, 0, sqs_list_message_move_tasks, "O(1)",
            "Lists the last tasks that have moved messages from a queue."),
     NO_QUEUE, .traits = TRAIT_LISTS_PERMITTED},
    {ACTION("listqueues", -2, CMD_READONLY, 0, sqs_list_queues, "O(N) for N examined queues",
            "Lists the queues that the user may use."),
     NO_QUEUE, .traits = TRAIT_LISTS_PERMITTED},
    {ACTION("listqueuetags", -3, CMD_READONLY, 0, sqs_list_queue_tags, "O(1)",
            "Returns the tags of a queue."),
     QUEUE(KEY_RO)},
    {ACTION("purgequeue", -3, CMD_WRITE, RUN_MAKES_ROOM, sqs_purge_queue, "O(1)",
            "Deletes all messages of a queue."),
     QUEUE(KEY_RW | KEY_DELETE)},
    {ACTION("removepermission", -3, CMD_WRITE, 0, sqs_remove_permission, "O(1)",
            "Removes a statement from the policy of a queue."),
     QUEUE(KEY_RW | KEY_UPDATE)},
    {ACTION("setqueueattributes", -3, CMD_WRITE, 0, sqs_set_queue_attributes, "O(1)",
            "Changes attributes of a queue."),
     QUEUE(KEY_RW | KEY_UPDATE)},
    {ACTION("startmessagemovetask", -2, CMD_WRITE, 0, sqs_start_message_move_task,
            "O(N) for N queues that use the dead-letter queue",
            "Starts to move the messages of a dead-letter queue."),
     NO_QUEUE},
    {ACTION("tagqueue", -3, CMD_WRITE | CMD_DENYOOM, 0, sqs_tag_queue, "O(1)",
            "Adds tags to a queue."),
     QUEUE(KEY_RW | KEY_UPDATE)},
    {ACTION("untagqueue", -3, CMD_WRITE, 0, sqs_untag_queue, "O(N) for N keys",
            "Removes tags from a queue."),
     QUEUE(KEY_RW | KEY_DELETE)},
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "7.2.0",
        .group = GROUP_SQS,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .function = queue_help,
    },
    {.name = NULL},
};

const struct command queue_commands[] = {
    {
        .name = "sqs",
        .summary = "A container for the actions on queues.",
        .complexity = "Depends on subcommand.",
        .since = "7.2.0",
        .group = GROUP_SQS,
        .arity = -2,
        .service = &sqs_service,
        .subcommands = sqs_actions,
    },
    {.name = NULL},
};
