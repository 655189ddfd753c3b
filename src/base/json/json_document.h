/* A tree of JSON values in one array. json_reader.h fills it, and json_writer.h writes it. The
 * members of an object keep their order, and a name may occur several times. A number keeps its
 * text, so no digit is lost. The document owns no name and no text. */
#pragma once

#include "base/util/bytes.h"

enum json_kind { JSON_OBJECT, JSON_ARRAY, JSON_STRING, JSON_NUMBER, JSON_BOOLEAN, JSON_NULL };

struct json_value {
    enum json_kind kind;
    struct bytes name; /* of a member of an object */
    struct bytes text; /* of a string, without escapes; of another scalar, as it was written */
    /* The positions of its first and last child, and of its next sibling; 0: none. */
    uint32_t first, last, next;
};

/* All zero is valid. A document keeps its memory when it is filled again. */
struct json_document {
    struct json_value *values; /* The first one is the root. */
    uint32_t count, capacity;
};

void json_document_free(struct json_document *document);

/* Leaves only the root, as an empty object. */
void json_document_reset(struct json_document *document);

/* Adds an empty object as the last child of the value at `parent`, and returns its position. The
 * values may move. The caller limits their number. */
uint32_t json_document_add(struct json_document *document, uint32_t parent, struct bytes name);

/* These functions return NULL if there is no such value. */
const struct json_value *json_first_child(const struct json_document *document,
                                          const struct json_value *parent);
const struct json_value *json_next_sibling(const struct json_document *document,
                                           const struct json_value *value);
/* Returns the first member with this name that is not null. O(members) */
const struct json_value *json_find_child(const struct json_document *document,
                                         const struct json_value *parent, const char *name);
