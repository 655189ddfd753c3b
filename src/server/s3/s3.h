/* S3 on aws-port, and its background work (README.md). */
#pragma once

#include "server/aws/service.h"

struct exec;

extern const struct aws_service s3_aws_service;

/* The job deletes the pieces of former objects and uploads, and compares the buckets of the shards
 * after a recovery. */
void s3_add_job(struct exec *exec);
