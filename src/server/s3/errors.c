#include "server/s3/errors.h"

/* Any other code has the status 400. SDKs repeat 500, 503 and RequestTimeout. */
static const struct {
    const char *code;
    int status;
    const char *message;
} ERRORS[] = {
    {"AccessDenied", 403, "Access Denied"},
    {"AccessForbidden", 403, "CORSResponse: This CORS request is not allowed."},
    {"BucketAlreadyOwnedByYou", 409, "The bucket exists already, and you own it."},
    {"BucketNotEmpty", 409, "The bucket you tried to delete is not empty"},
    {"EntityTooLarge", 400, "Your proposed upload exceeds the maximum allowed size"},
    {"EntityTooSmall", 400, "Your proposed upload is smaller than the minimum allowed size"},
    {"InternalError", 500, "We encountered an internal error. Please try again."},
    {"InvalidAccessKeyId", 403, "The access key does not exist, or its user is disabled."},
    {"InvalidArgument", 400, "An argument is not valid."},
    {"InvalidBucketName", 400, "The specified bucket is not valid."},
    {"InvalidLocationConstraint", 400, "The specified location-constraint is not valid"},
    {"InvalidPart", 400, "A part was not found, or has another ETag or checksum."},
    {"InvalidPartNumber", 416, "The requested partnumber is not satisfiable"},
    {"InvalidPartOrder", 400, "The list of parts was not in ascending order."},
    {"InvalidRange", 416, "The requested range is not satisfiable"},
    {"KeyTooLongError", 400, "Your key is too long"},
    {"MalformedXML", 400,
     "The XML you provided was not well-formed or did not validate against our published schema"},
    {"MethodNotAllowed", 405, "The specified method is not allowed against this resource."},
    {"MissingContentLength", 411, "You must provide the Content-Length HTTP header."},
    {"NoSuchBucket", 404, "The specified bucket does not exist"},
    {"NoSuchBucketPolicy", 404, "The bucket policy does not exist"},
    {"NoSuchCORSConfiguration", 404, "The CORS configuration does not exist"},
    {"NoSuchKey", 404, "The specified key does not exist."},
    {"NoSuchLifecycleConfiguration", 404, "The lifecycle configuration does not exist"},
    {"NoSuchPublicAccessBlockConfiguration", 404,
     "The public access block configuration was not found"},
    {"NoSuchTagSet", 404, "The TagSet does not exist"},
    {"NoSuchUpload", 404,
     "The specified upload does not exist. It may have been aborted or completed."},
    {"NoSuchWebsiteConfiguration", 404,
     "The specified bucket does not have a website configuration"},
    {"NotImplemented", 501, "This server does not have this feature."},
    {"ObjectLockConfigurationNotFoundError", 404,
     "Object Lock configuration does not exist for this bucket"},
    {"OwnershipControlsNotFoundError", 404, "The bucket ownership controls were not found"},
    {"PreconditionFailed", 412, "At least one of the pre-conditions you specified did not hold"},
    {"ReplicationConfigurationNotFoundError", 404, "The replication configuration was not found"},
    {"RequestTimeTooSkewed", 403, ""},
    {"ServerSideEncryptionConfigurationNotFoundError", 404,
     "The server side encryption configuration was not found"},
    {"ServiceUnavailable", 503, "Please try again."},
    {"SignatureDoesNotMatch", 403, ""},
    {"TooManyBuckets", 400, "You have attempted to create more buckets than allowed"},
};

static struct bytes translate_name(struct bytes name, bool is_presigned)
{
    static const char *const NAMES[][2] = {
        {"InvalidClientTokenId", "InvalidAccessKeyId"},
        {"InternalFailure", "InternalError"},
        {"Indeterminate", "InternalError"},
        {"InvalidAction", "InvalidRequest"},
        {"UnsupportedOperation", "InvalidRequest"},
        {"InvalidParameterValue", "InvalidArgument"},
        {"MalformedHttpRequest", "BadRequest"},
        {"MalformedQueryString", "InvalidURI"},
        {"RequestEntityTooLarge", "MaxMessageLengthExceeded"},
    };
    if (bytes_equal(name, BYTES_LITERAL("IncompleteSignature")))
        return bytes_of_string(is_presigned ? "AuthorizationQueryParametersError"
                                            : "AuthorizationHeaderMalformed");
    for (size_t i = 0; i < COUNT_OF(NAMES); i++) {
        if (bytes_equal(name, bytes_of_string(NAMES[i][0])))
            return bytes_of_string(NAMES[i][1]);
    }
    return name;
}

struct s3_error s3_describe_error(struct aws_error error, struct bytes authorization)
{
    /* Clients recognize this message, and change to Signature Version 4. */
    if (bytes_equal(error.name, BYTES_LITERAL("IncompleteSignature")) &&
        bytes_start_with(authorization, BYTES_LITERAL("AWS ")))
        return (struct s3_error){400, BYTES_LITERAL("InvalidRequest"),
                                 BYTES_LITERAL("The authorization mechanism you have provided is "
                                               "not supported. Please use AWS4-HMAC-SHA256.")};
    if (bytes_equal(error.name, BYTES_LITERAL("InvalidClientTokenId")))
        error.message = (struct bytes){0}; /* It is the wording of the other services. */
    struct s3_error result = {400, translate_name(error.name, authorization.data == NULL),
                              error.message};
    for (size_t i = 0; i < COUNT_OF(ERRORS); i++) {
        if (!bytes_equal(result.code, bytes_of_string(ERRORS[i].code)))
            continue;
        result.status = ERRORS[i].status;
        if (result.message.size == 0)
            result.message = bytes_of_string(ERRORS[i].message);
    }
    return result;
}
