/* What an object has besides its bytes, between its record and HTTP: headers, tags, checksum, and
 * the conditions on it. Functions set `error` with aws_refuse when they return false. */
#pragma once

#include "data/bucket/record.h"
#include "server/s3/request.h"
#include "server/s3/xml.h"

enum { OBJECT_TAGS_MAX = 10, BUCKET_TAGS_MAX = 50 };

/* ---- reading; the results are pairs ---- */

MUST_USE bool attributes_read_headers(const struct s3_request *request, struct buf *headers,
                                      struct buf *error);
MUST_USE bool attributes_read_tagging_header(const struct s3_request *request, struct buf *tags,
                                             struct buf *error);
MUST_USE bool attributes_read_tag_set(const struct xml_node *set, size_t count_max,
                                      struct buf *tags, struct buf *error);

enum verdict { CONDITIONS_HOLD, CONDITIONS_FAIL, NOT_MODIFIED };

/* Evaluates If-Match and its three relatives, in the order of RFC 9110, 13.2.2. */
enum verdict attributes_judge_conditions(const struct s3_request *request, const char *prefix,
                                         const struct s3_record *record);

/* Returns the header, without the prefix, that has caused a verdict other than CONDITIONS_HOLD. */
const char *attributes_name_condition(const struct s3_request *request, const char *prefix,
                                      enum verdict verdict);

/* Returns false if If-Range names another version of the object. */
bool attributes_permit_range(const struct s3_request *request, const struct s3_record *record);

/* ---- writing ---- */

/* Appends a line with CR LF. Leaves out an invalid name, and replaces control characters. */
void header_append(struct buf *lines, struct bytes name, struct bytes value);
void header_append_string(struct buf *lines, const char *name, const char *value);
void header_append_number(struct buf *lines, const char *name, uint64_t number);

/* Appends ETag and Last-Modified. */
void attributes_append_validators(struct buf *lines, const struct s3_record *record);

/* Appends the stored headers, or those that the parameters response-* replace them by. With
 * only_caching, these are Cache-Control and Expires. */
void attributes_append_headers(struct buf *lines, const struct s3_request *request,
                               const struct s3_record *record, bool only_caching);

/* These functions do nothing for CHECKSUM_NONE. part_count is the suffix of a composite checksum;
 * 0: none. */
void attributes_append_checksum(struct buf *lines, const struct checksum *checksum,
                                size_t part_count);
void attributes_put_checksum(struct buf *xml, const struct checksum *checksum, size_t part_count);

static inline const char *checksum_type_name(bool is_composite)
{
    return is_composite ? "COMPOSITE" : "FULL_OBJECT";
}

void attributes_put_tags(struct buf *xml, struct bytes tags); /* a whole document */
void attributes_put_owner(struct buf *xml, const char *name);

#define S3_OWNER_ID "0000000000000000000000000000000000000000000000000000000000000000"
#define S3_OWNER    "<ID>" S3_OWNER_ID "</ID><DisplayName>quoin</DisplayName>"
