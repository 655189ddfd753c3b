/* The attributes that a sender attaches to a message. They are stored in the form over which the
 * API computes their MD5, sorted by name:
 *
 *   attribute := text(name) text(type) (0x01 text(string) | 0x02 text(binary))
 *   text(x)   := size:be32 x */
#pragma once

#include "commands/sqs/request.h"

/* Returns the bytes with which the attributes in this member count for the size of a message. */
size_t sqs_measure_attributes(const struct sqs_members *members, int member);

/* These functions check the attributes in a member of the request, and append their stored form.
 * Messages have only one system attribute, whose value becomes *trace_header. */
MUST_USE bool sqs_encode_attributes(const struct sqs_members *members, int member, struct buf *out,
                                    struct sqs_failure *failure);
MUST_USE bool sqs_encode_system_attributes(const struct sqs_members *members, int member,
                                           struct buf *out, struct bytes *trace_header,
                                           struct sqs_failure *failure);

/* Appends the stored attributes that the names in a member of the request select. */
void sqs_select_attributes(struct bytes stored, const struct sqs_members *members, int member,
                           struct buf *out);

/* Replies the pairs MD5OfMessageAttributes and MessageAttributes. REQUIRES: `stored` is not
 * empty. */
void sqs_reply_attributes(struct reply *reply, struct bytes stored);

/* Returns whether the system attribute AWSTraceHeader can have this value. */
bool sqs_is_trace_header(struct bytes value);
