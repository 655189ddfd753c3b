/* Appends JSON (RFC 8259) without white space. The result is always valid UTF-8: each byte of a
 * string that is not part of a character becomes U+FFFD. */
#pragma once

#include "base/json/json_document.h"
#include "base/util/buf.h"

/* Appends the content of a string, without its quotes. */
void json_append_escaped(struct buf *out, struct bytes text);

/* Appends a value with all its children. json_append_member writes its name and a colon first. */
void json_append_value(struct buf *out, const struct json_document *document,
                       const struct json_value *value);
void json_append_member(struct buf *out, const struct json_document *document,
                        const struct json_value *member);
