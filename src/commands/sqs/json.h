/* The attributes of queues that are JSON objects. */
#pragma once

#include "base/json/json_document.h"
#include "base/util/buf.h"

struct sqs_json {
    struct json_document document;
    struct buf unescaped;
    const struct json_value *root; /* NULL: the text is not one JSON object, or is too large */
};

/* Borrows the text until sqs_json_free, which is also needed if the text is not valid. */
struct sqs_json sqs_json_read(struct bytes text);
void sqs_json_free(struct sqs_json *json);

/* Returns the content of a string. Returns no bytes for NULL and for other kinds. */
struct bytes sqs_json_text(const struct json_value *value);
