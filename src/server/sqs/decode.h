/* Translates an HTTP request of either protocol into the arguments of the command SQS. */
#pragma once

#include "server/aws/service.h"

#define SQS_TARGET_PREFIX "AmazonSQS"
#define SQS_JSON_TYPE     "application/x-amz-json-1.0"

/* Returns whether the request has the JSON protocol, and not the query protocol. */
bool sqs_is_json(const struct http_request *request);

/* Returns whether the query has the parameter Action, or the request posts a form or posts to the
 * URL of a queue, so that its body may have this parameter. */
bool sqs_claims_unsigned(const struct http_request *request);

/* See aws_service.decode. The action of the call is a struct sqs_action. */
MUST_USE bool sqs_decode(struct aws_call *call, const struct http_request *request,
                         const struct aws_additions *additions, struct aws_document *document,
                         struct buf *error);
