/* The parameters of a request as a tree, for both protocols. JSON is a tree by itself. In a form,
 * the dots of the names make one: "Tag.1.Key=a" is the value "a" of Key in 1 in Tag. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum {
    SQS_VALUES_MAX = 10000, /* A valid request has fewer than a thousand. */
    SQS_DEPTH_MAX = 16,
};

enum sqs_kind {
    SQS_KIND_OBJECT, /* in a form: only the beginning of other names */
    SQS_KIND_ARRAY,
    SQS_KIND_STRING, /* in a form, it may also have children */
    SQS_KIND_NUMBER,
    SQS_KIND_BOOLEAN,
    SQS_KIND_NULL,
};

/* Plain data. The links are positions in the document; 0: none. */
struct sqs_item {
    enum sqs_kind kind;
    struct bytes name, text;
    uint32_t first, last, next; /* its children, and its next sibling */
};

/* All zero is valid. A document keeps its memory for the next request. */
struct sqs_document {
    struct sqs_item *values; /* The first one is the root. */
    uint32_t count, capacity;
    struct buf parameters; /* of sqs_read_forms */
};

void sqs_document_free(struct sqs_document *document);

/* Both functions replace the content of the document. Its texts point into the input or into
 * `text`, which must have room for the input. On failure they set `error` (server/sqs/errors.h). In
 * forms, children are ordered by their numbers, and the first of two equal names counts. */
MUST_USE bool sqs_read_json(struct sqs_document *document, struct bytes json, struct buf *text,
                            struct buf *error);
MUST_USE bool sqs_read_forms(struct sqs_document *document, struct bytes query, struct bytes body,
                             struct buf *text, struct buf *error);

/* These return NULL if there is no such value. sqs_find_child treats null as missing. */
const struct sqs_item *sqs_first_child(const struct sqs_document *document,
                                       const struct sqs_item *parent);
const struct sqs_item *sqs_next_sibling(const struct sqs_document *document,
                                        const struct sqs_item *value);
const struct sqs_item *sqs_find_child(const struct sqs_document *document,
                                      const struct sqs_item *parent, const char *name);

/* ---- for the two readers ---- */

/* Leaves only an empty root. */
void sqs_document_reset(struct sqs_document *document);

/* Adds an empty object as the last child, and returns its position; 0: too many values. */
MUST_USE uint32_t sqs_document_add(struct sqs_document *document, uint32_t parent,
                                   struct bytes name, struct buf *error);
