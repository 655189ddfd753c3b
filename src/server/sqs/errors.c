#include "server/sqs/errors.h"

#include <stdarg.h>
#include <stdio.h>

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

/* The errors that any command may get, by their beginning. All others are InternalFailure. */
static const struct {
    const char *beginning, *name;
} server_errors[] = {
    {"NOPERM ", "AccessDenied"},
    {"NOAUTH ", "AccessDenied"},
    {"DENIED ", "AccessDenied"},
    {"ERR key is longer ", "InvalidParameterValue"},
    {"ERR the change does not fit ", "InvalidParameterValue"},
    {"ERR unknown command ", "UnsupportedOperation"}, /* rename-command has removed it */
    {"ABORTED ", "UnsupportedOperation"},             /* A repeat might crash the next node. */
    {"READONLY ", "UnsupportedOperation"},
    {"BUSY ", "ServiceUnavailable"},
    {"CLUSTERDOWN ", "ServiceUnavailable"},
    {"INDETERMINATE ", "ServiceUnavailable"}, /* The token makes a repeat harmless. */
    {"LOADING ", "ServiceUnavailable"},
    {"MISCONF ", "ServiceUnavailable"},
    {"NOREPLICAS ", "ServiceUnavailable"},
    {"ONCEFULL ", "ServiceUnavailable"},
    {"OOM ", "ServiceUnavailable"},
    {"TRYAGAIN ", "ServiceUnavailable"},
    {"UNBLOCKED ", "ServiceUnavailable"},
};

bool sqs_refuse(struct buf *error, const char *name, const char *format, ...)
{
    char message[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(message, sizeof(message), format, arguments);
    va_end(arguments);
    buf_clear(error);
    buf_printf(error, "SQS %s %s", name, message);
    buf_append_u8(error, 0);
    return false;
}

static const struct sqs_error_kind *find_by_name(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(errors); i++) {
        if (bytes_equal(name, bytes_of_string(errors[i].name)))
            return &errors[i];
    }
    return &errors[0];
}

const struct sqs_error_kind *sqs_find_error(struct bytes text, struct bytes *message)
{
    *message = text;
    if (bytes_start_with(text, BYTES_LITERAL("SQS "))) {
        (void)bytes_take_until(message, ' ');
        return find_by_name(bytes_take_until(message, ' '));
    }
    /* The server's text says that nothing was changed, which is true only of this attempt. */
    if (bytes_start_with(text, BYTES_LITERAL("ABORTED ")))
        *message = BYTES_LITERAL("A node failed while it executed this request, so it is not "
                                 "repeated. An earlier attempt may have taken effect.");
    for (size_t i = 0; i < COUNT_OF(server_errors); i++) {
        if (bytes_start_with(text, bytes_of_string(server_errors[i].beginning)))
            return find_by_name(bytes_of_string(server_errors[i].name));
    }
    return &errors[0];
}
