/* The subcommands of SQS that use messages (COMMANDS.md). */
#pragma once

struct call;

void sqs_send_message(struct call *c);
void sqs_send_message_batch(struct call *c);
void sqs_receive_message(struct call *c);
void sqs_peek_messages(struct call *c);
void sqs_delete_message(struct call *c);
void sqs_delete_message_batch(struct call *c);
void sqs_change_message_visibility(struct call *c);
void sqs_change_message_visibility_batch(struct call *c);
