/* Listings of objects and uploads. They read only index rows, of all shards. */
#pragma once

#include "commands/service/operation.h"

extern const struct service_operation s3_list_query;

/* Sets *is_empty for the objects of the bucket argv[2]. Fails like the functions of access.h. */
MUST_USE bool s3_find_if_empty(struct call *c, bool *is_empty);
