/* Replacing and deleting objects. */
#pragma once

#include "commands/s3/access.h"
#include "commands/service/operation.h"

/* Makes the record that of the object argv[2], with the present time, and retires the old one. */
MUST_USE bool s3_replace_object(struct call *c, const struct stored_record *old,
                                struct s3_record *record);

/* A condition on the ETag reveals it. */
static inline uint32_t s3_flags_of_write(struct bytes if_match)
{
    return KEY_UPDATE | (if_match.size > 0 ? KEY_ACCESS : 0);
}

/* For DELETEOBJECTS. The query answers the code of a failed condition, which is its data. */
extern const struct service_operation s3_condition_query, s3_delete_order;
