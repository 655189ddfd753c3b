/* Reads JSON (RFC 8259) from any bytes (L11), within limits that the caller sets (L12). Only cjson
 * in scripts has another reader, because it must accept the dialect of Redis.
 *
 * Strings are not checked for UTF-8, and the escape of a lone surrogate becomes three bytes that
 * are not valid UTF-8. So the caller can refuse both with the error that its protocol has for
 * them. */
#pragma once

#include "base/json/json_document.h"
#include "base/util/assert.h"
#include "base/util/buf.h"

struct json_limits {
    uint32_t values_max; /* without the root */
    uint32_t depth_max;  /* of objects and arrays; each level takes a frame of the call stack */
};

enum json_err { JSON_OK = 0, JSON_INVALID, JSON_TOO_DEEP, JSON_TOO_MANY_VALUES };

/* Replaces the content of the document. Its names and texts point into `json`, or into `unescaped`
 * if they have escapes. This buffer gets room for json.size more bytes first, and must not grow
 * while the document is used. *end is the position at which the reading has ended. After an error,
 * the document has only a part of the values. */
MUST_USE enum json_err json_read(struct json_document *document, struct bytes json,
                                 struct json_limits limits, struct buf *unescaped, size_t *end);
