#include "server/sqs/sqs.h"

#include "server/sqs/decode.h"
#include "server/sqs/encode.h"

const struct aws_service sqs_aws_service = {
    .name = "sqs",
    .target_prefix = SQS_TARGET_PREFIX,
    .command = "sqs",
    .error_prefix = "SQS",
    .body_max =
        7 * 1024 * 1024, /* JSON may escape each byte of a message of 1 MiB with six bytes. */
    .claims_unsigned = sqs_claims_unsigned,
    .decode = sqs_decode,
    .encode = sqs_encode,
    .encode_error = sqs_encode_error,
};
