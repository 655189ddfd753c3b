/* The parts of a message in the replies of ReceiveMessage and PeekMessages. */
#pragma once

#include "commands/sqs/request.h"

/* A set of system attributes. */
#define SQS_ALL_SYSTEM_ATTRIBUTES UINT32_MAX

/* Returns the system attributes that the names in a member select. Unknown names select none. */
uint32_t sqs_select_system_attributes(const struct sqs_members *members, int member);

/* Replies the pairs MessageId, MD5OfBody and Body, then the selected system attributes and the
 * message attributes of the content, if there are any. Returns the number of pairs. */
size_t sqs_reply_message(struct reply *reply, const struct value *queue,
                         const struct queue_message *message, const struct queue_content *content,
                         uint32_t system_attributes);
