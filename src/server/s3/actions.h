/* The table of all actions, and their functions. */
#pragma once

#include "server/s3/exchange.h"

/* Returns NULL, and sets `error`, if this server does not have the action. */
const struct s3_action *s3_find_action(const struct s3_request *request, struct buf *error);

typedef bool begin_fn(struct exchange *x);

/* buckets.c */
begin_fn s3_begin_bucket_list, s3_begin_bucket_creation, s3_begin_bucket_deletion,
    s3_begin_bucket_read, s3_begin_bucket_tagging, s3_begin_cors_change, s3_begin_setting_deletion,
    s3_begin_acl_change;
reply_fn s3_reply_buckets, s3_reply_region, s3_reply_location, s3_reply_bucket_tags, s3_reply_cors,
    s3_reply_acl, s3_reply_encryption, s3_reply_empty_document, s3_reply_not_configured,
    s3_reply_payer;

/* listings.c */
begin_fn s3_begin_object_list, s3_begin_version_list, s3_begin_upload_list;
reply_fn s3_reply_objects, s3_reply_versions, s3_reply_uploads;

/* objects.c */
begin_fn s3_begin_record_read, s3_begin_tag_read, s3_begin_object_tagging, s3_begin_tag_deletion,
    s3_begin_deletion, s3_begin_deletions;
reply_fn s3_reply_object_tags, s3_reply_attributes, s3_reply_no_lock, s3_reply_deletions;

/* download.c and upload.c */
begin_fn s3_begin_download, s3_begin_upload;
reply_fn s3_reply_download;

/* multipart.c */
begin_fn s3_begin_multipart, s3_begin_part_list, s3_begin_completion, s3_begin_abort;
reply_fn s3_reply_multipart, s3_reply_parts, s3_reply_completion;

/* Adds the arguments if_match and if_none_match of a write. Fails for conditions that it lacks. */
MUST_USE bool s3_add_write_conditions(struct exchange *x);
