/* The rules of CORS of a bucket, as pairs (data/bucket/FORMAT.md). */
#pragma once

#include "base/http/request.h"
#include "server/s3/xml.h"

/* Sets `error` with aws_refuse if the configuration is not valid. */
MUST_USE bool cors_read_rules(const struct xml_node *root, struct buf *rules, struct buf *error);
void cors_put_rules(struct buf *xml, struct bytes rules); /* a whole document */

/* Appends the headers of the first rule that permits the request, or the one that a preflight
 * announces. Returns false if there is none. */
bool cors_append_headers(struct buf *lines, struct bytes rules, const struct http_request *request);
