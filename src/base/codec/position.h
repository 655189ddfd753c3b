/* A position in the change stream, as clients see it in CHANGES and in RDB files:
 *
 *   position := time ["-" cluster_id]         decimal microseconds; 16 hexadecimal digits
 *
 * A restore or a recovery creates a cluster with a new id, which may lack writes that a consumer
 * has received. The time alone would not show this. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

struct stream_position {
    uint64_t time_us;    /* a log time; at most INT64_MAX */
    uint64_t cluster_id; /* 0: the text has only a time */
};

void stream_position_append(struct buf *out, struct stream_position position);
MUST_USE bool stream_position_parse(struct bytes text, struct stream_position *position);
