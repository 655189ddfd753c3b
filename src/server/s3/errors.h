/* The codes of errors, with their statuses. */
#pragma once

#include "server/aws/errors.h"

struct s3_error {
    int status;
    struct bytes code, message;
};

/* Accepts any name, also those of server/aws/errors.h. An empty message becomes the usual one. The
 * result points into `error`, or is constant. authorization: this header of the request. */
struct s3_error s3_describe_error(struct aws_error error, struct bytes authorization);
