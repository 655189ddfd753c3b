/* Each error becomes a name and a message. The service gives the name its HTTP status and its
 * format. Besides the names of its own command and decoder, a service gets these:
 *
 *   the login    AccessDenied, IncompleteSignature, InvalidClientTokenId, SignatureDoesNotMatch
 *   the request  InvalidAction, InvalidParameterValue, MalformedInput, MalformedQueryString,
 *                RequestEntityTooLarge, UnsupportedOperation
 *   base/http/   MalformedHttpRequest, RequestHeaderSectionTooLarge, RequestTimeout; any refusal
 *                of base/http/ keeps its own status
 *   the server   InternalFailure, ServiceUnavailable, Indeterminate (the outcome is unknown) */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum { AWS_SHOWN_MAX = 300 }; /* bytes of a request that an error shows */

/* The arguments of "%.*s" for bytes in a message. */
#define AWS_SHOW(bytes)                                                                            \
    (int)((bytes).size < AWS_SHOWN_MAX ? (bytes).size : AWS_SHOWN_MAX),                            \
        (bytes).size == 0 ? "" : (const char *)(bytes).data

struct aws_error {
    struct bytes name, message;
};

/* Sets `error` to "AWS name message" with a NUL byte, which becomes the reply of the session.
 * Always returns false. */
bool aws_refuse(struct buf *error, const char *name, const char *format, ...) PRINTF_LIKE(3, 4);

/* Translates any error of the server, without its '-'. prefix: the first word of the errors of the
 * service's command. The result points into `text`, or is constant. */
struct aws_error aws_translate_error(struct bytes text, const char *prefix);
