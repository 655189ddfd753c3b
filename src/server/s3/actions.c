#include "server/s3/actions.h"

/* clang-format off */
#define UNSET(name, code) \
    {"GET", TARGET_BUCKET, name, s3_begin_bucket_read, s3_reply_not_configured, code, false}
#define EMPTY(name, root) \
    {"GET", TARGET_BUCKET, name, s3_begin_bucket_read, s3_reply_empty_document, root, false}
#define BUCKET(method, name, begin, reply) {method, TARGET_BUCKET, name, begin, reply, NULL, false}
#define OBJECT(method, name, begin, reply) {method, TARGET_OBJECT, name, begin, reply, NULL, false}

static const struct s3_action ACTIONS[] = {
    OBJECT("GET",    "",           s3_begin_download,       s3_reply_download),
    OBJECT("HEAD",   "",           s3_begin_download,       s3_reply_download),
    {"PUT", TARGET_OBJECT, "",         s3_begin_upload, NULL, NULL, true},
    {"PUT", TARGET_OBJECT, "uploadId", s3_begin_upload, NULL, NULL, true},
    OBJECT("DELETE", "",           s3_begin_deletion,       NULL),
    OBJECT("GET",    "attributes", s3_begin_record_read,    s3_reply_attributes),
    OBJECT("GET",    "tagging",    s3_begin_tag_read,       s3_reply_object_tags),
    OBJECT("PUT",    "tagging",    s3_begin_object_tagging, NULL),
    OBJECT("DELETE", "tagging",    s3_begin_tag_deletion,   NULL),
    OBJECT("GET",    "acl",        s3_begin_tag_read,       s3_reply_acl),
    OBJECT("PUT",    "acl",        s3_begin_acl_change,     NULL),
    OBJECT("GET",    "legal-hold", s3_begin_tag_read,       s3_reply_no_lock),
    OBJECT("GET",    "retention",  s3_begin_tag_read,       s3_reply_no_lock),
    OBJECT("POST",   "uploads",    s3_begin_multipart,      s3_reply_multipart),
    OBJECT("GET",    "uploadId",   s3_begin_part_list,      s3_reply_parts),
    OBJECT("POST",   "uploadId",   s3_begin_completion,     s3_reply_completion),
    OBJECT("DELETE", "uploadId",   s3_begin_abort,          NULL),

    {"GET", TARGET_SERVICE, "", s3_begin_bucket_list, s3_reply_buckets, NULL, false},
    BUCKET("PUT",    "",           s3_begin_bucket_creation, NULL),
    BUCKET("DELETE", "",           s3_begin_bucket_deletion, NULL),
    BUCKET("HEAD",   "",           s3_begin_bucket_read,     s3_reply_region),
    BUCKET("GET",    "location",   s3_begin_bucket_read,     s3_reply_location),
    BUCKET("GET",    "",           s3_begin_object_list,     s3_reply_objects),
    BUCKET("GET",    "versions",   s3_begin_version_list,    s3_reply_versions),
    BUCKET("GET",    "uploads",    s3_begin_upload_list,     s3_reply_uploads),
    BUCKET("POST",   "delete",     s3_begin_deletions,       s3_reply_deletions),
    BUCKET("GET",    "tagging",    s3_begin_bucket_read,     s3_reply_bucket_tags),
    BUCKET("PUT",    "tagging",    s3_begin_bucket_tagging,  NULL),
    {"DELETE", TARGET_BUCKET, "tagging", s3_begin_setting_deletion, NULL, "tags", false},
    BUCKET("GET",    "cors",       s3_begin_bucket_read,     s3_reply_cors),
    BUCKET("PUT",    "cors",       s3_begin_cors_change,     NULL),
    {"DELETE", TARGET_BUCKET, "cors", s3_begin_setting_deletion, NULL, "cors", false},
    BUCKET("GET",    "acl",        s3_begin_bucket_read,     s3_reply_acl),
    BUCKET("PUT",    "acl",        s3_begin_acl_change,      NULL),
    BUCKET("GET",    "encryption", s3_begin_bucket_read,     s3_reply_encryption),
    BUCKET("GET",    "requestPayment", s3_begin_bucket_read, s3_reply_payer),

    EMPTY("accelerate",        "AccelerateConfiguration"),
    EMPTY("logging",           "BucketLoggingStatus"),
    EMPTY("notification",      "NotificationConfiguration"),
    EMPTY("versioning",        "VersioningConfiguration"),
    UNSET("lifecycle",         "NoSuchLifecycleConfiguration"),
    UNSET("object-lock",       "ObjectLockConfigurationNotFoundError"),
    UNSET("ownershipControls", "OwnershipControlsNotFoundError"),
    UNSET("policy",            "NoSuchBucketPolicy"),
    UNSET("policyStatus",      "NoSuchBucketPolicy"),
    UNSET("publicAccessBlock", "NoSuchPublicAccessBlockConfiguration"),
    UNSET("replication",       "ReplicationConfigurationNotFoundError"),
    UNSET("website",           "NoSuchWebsiteConfiguration"),
};
/* clang-format on */

/* Any other parameter selects a *subresource*, so an unknown one never becomes a PutObject or a
 * DeleteObject. Only a read ignores one with a value, as links have them. */
static bool is_subresource(struct aws_parameter parameter, bool is_read)
{
    static const char PLAIN[] =
        "AWSAccessKeyId Expires Signature bucket-region content-md5 content-type "
        "continuation-token delimiter encoding-type fetch-owner key-marker list-type marker "
        "max-buckets max-keys max-parts max-uploads part-number-marker partNumber prefix "
        "start-after upload-id-marker version-id-marker versionId";
    if (s3_has_prefix(parameter.name, "x-") || s3_has_prefix(parameter.name, "response-") ||
        aws_is_in_list(parameter.name, PLAIN))
        return false;
    bool is_known = false;
    for (size_t i = 0; i < COUNT_OF(ACTIONS) && !is_known; i++)
        is_known = bytes_equal(parameter.name, bytes_of_string(ACTIONS[i].subresource));
    return is_known || !is_read || parameter.value.size == 0;
}

static bool refuse_subresource(struct bytes name, struct buf *error)
{
    return aws_refuse(error, "NotImplemented",
                      "This server does not have this request with '%.*s'.", AWS_SHOW(name));
}

static bool find_subresource(const struct s3_request *request, struct bytes *name,
                             struct buf *error)
{
    bool is_read = aws_is_in_list(bytes_of_string(request->http->method), "GET HEAD");
    for (size_t i = 0; i < s3_count_parameters(request); i++) {
        struct aws_parameter one = s3_parameter_at(request, i);
        if (!is_subresource(one, is_read))
            continue;
        if (name->size > 0 && !bytes_equal(*name, one.name))
            return refuse_subresource(one.name, error);
        *name = one.name;
    }
    struct bytes version = s3_parameter(request, "versionId");
    return version.data == NULL || bytes_equal(version, BYTES_LITERAL("null")) ||
           aws_refuse(error, "InvalidArgument", "Invalid version id specified");
}

const struct s3_action *s3_find_action(const struct s3_request *request, struct buf *error)
{
    const char *method = request->http->method;
    enum s3_target target = request->key.size > 0      ? TARGET_OBJECT
                            : request->bucket.size > 0 ? TARGET_BUCKET
                                                       : TARGET_SERVICE;
    struct bytes subresource = {0};
    if (!find_subresource(request, &subresource, error))
        return NULL;
    for (const struct s3_action *at = ACTIONS; at < ACTIONS + COUNT_OF(ACTIONS); at++) {
        if (at->target == target && strcmp(at->method, method) == 0 &&
            bytes_equal(subresource, bytes_of_string(at->subresource)))
            return at;
    }
    if (subresource.size > 0)
        (void)refuse_subresource(subresource, error);
    else if (target == TARGET_BUCKET && strcmp(method, "POST") == 0)
        (void)aws_refuse(error, "NotImplemented", "This server has no uploads by forms.");
    else
        (void)aws_refuse(error, "MethodNotAllowed", "%s", "");
    return NULL;
}
