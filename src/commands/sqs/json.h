/* The attributes of queues that are JSON objects. */
#pragma once

#include <json-c/json.h>

#include "base/util/buf.h"

enum { SQS_JSON_SIZE_MAX = 64 << 10 }; /* of the text, with its white space */

/* Returns NULL unless the text is one JSON object. The caller frees it with json_object_put. */
struct json_object *sqs_parse_json_object(struct bytes text);

/* Replaces the content of `out` by the value, without white space. */
void sqs_write_json(struct json_object *value, struct buf *out);

/* Returns the bytes of a string, which the value owns. No bytes for NULL and for other types. */
struct bytes sqs_json_text(struct json_object *value);
