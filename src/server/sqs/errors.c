#include "server/sqs/errors.h"

#include "base/util/assert.h"

/* The namespaces of __type: that of SQS, and that of the errors which all services of AWS have. */
#define OWN    "com.amazonaws.sqs#"
#define COMMON "com.amazon.coral.service#"
#define LEGACY "AWS.SimpleQueueService."

#define PLAIN(name, status)                                                                        \
    {                                                                                              \
        name, status, OWN name, name, NULL                                                         \
    }
#define PREFIXED(name, status)                                                                     \
    {                                                                                              \
        name, status, OWN name, LEGACY name, NULL                                                  \
    }

static const struct sqs_error_kind errors[] = {
    {"InternalFailure", 500, COMMON "InternalFailure", "InternalFailure", NULL},
    {"ServiceUnavailable", 503, COMMON "ServiceUnavailableException", "ServiceUnavailable", NULL},
    /* The token makes a repeat harmless. */
    {"Indeterminate", 503, COMMON "ServiceUnavailableException", "ServiceUnavailable", NULL},

    {"AccessDenied", 403, COMMON "AccessDeniedException", "AccessDenied", NULL},
    {"IncompleteSignature", 400, COMMON "IncompleteSignatureException", "IncompleteSignature",
     NULL},
    {"InvalidClientTokenId", 403, COMMON "UnrecognizedClientException", "InvalidClientTokenId",
     NULL},
    {"SignatureDoesNotMatch", 403, COMMON "InvalidSignatureException", "SignatureDoesNotMatch",
     NULL},

    {"UnknownOperation", 404, NULL, NULL, NULL},
    {"InvalidAction", 400, COMMON "UnknownOperationException", "InvalidAction", NULL},
    {"MissingAction", 400, COMMON "MissingActionException", "MissingAction", NULL},
    {"MalformedInput", 400, COMMON "SerializationException", "MalformedInput", NULL},
    {"MalformedQueryString", 404, COMMON "MalformedQueryString", "MalformedQueryString", NULL},
    {"InvalidParameterValue", 400, COMMON "InvalidParameterValueException", "InvalidParameterValue",
     NULL},
    {"MissingParameter", 400, COMMON "MissingRequiredParameterException", "MissingParameter", NULL},
    {"RequestEntityTooLarge", 413, COMMON "RequestEntityTooLargeException", "RequestEntityTooLarge",
     NULL},
    {"MalformedHttpRequest", 400, COMMON "MalformedHttpRequestException", "MalformedHttpRequest",
     NULL},
    {"RequestHeaderSectionTooLarge", 431, COMMON "MalformedHttpRequestException",
     "MalformedHttpRequest", NULL},
    {"RequestTimeout", 408, COMMON "RequestTimeoutException", "RequestTimeout", NULL},

    {"QueueDoesNotExist", 400, OWN "QueueDoesNotExist", LEGACY "NonExistentQueue",
     "The specified queue does not exist for this wsdl version."},
    {"QueueNameExists", 400, OWN "QueueNameExists", "QueueAlreadyExists", NULL},
    PREFIXED("BatchEntryIdsNotDistinct", 400),
    PREFIXED("BatchRequestTooLong", 400),
    PREFIXED("EmptyBatchRequest", 400),
    PREFIXED("InvalidBatchEntryId", 400),
    PREFIXED("MessageNotInflight", 400),
    PREFIXED("PurgeQueueInProgress", 403),
    PREFIXED("QueueDeletedRecently", 400),
    PREFIXED("TooManyEntriesInBatchRequest", 400),
    PREFIXED("UnsupportedOperation", 400),
    PLAIN("InvalidAddress", 404),
    PLAIN("InvalidAttributeName", 400),
    PLAIN("InvalidAttributeValue", 400),
    PLAIN("InvalidMessageContents", 400),
    PLAIN("OverLimit", 403),
    PLAIN("ReceiptHandleIsInvalid", 404),
    PLAIN("ResourceNotFoundException", 404),
};

const struct sqs_error_kind *sqs_find_error(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(errors); i++) {
        if (bytes_equal(name, bytes_of_string(errors[i].name)))
            return &errors[i];
    }
    return &errors[0];
}
