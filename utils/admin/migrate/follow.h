/* The steps `follow` and `status`. */
#pragma once

#include "migration.h"

MUST_USE bool follow_run(struct migration *migration);
MUST_USE bool follow_print_status(struct migration *migration);

/* Gives all nodes of `replica` the login of `master`, and sends REPLICAOF, which deletes the data
 * of `replica`. */
MUST_USE bool follow_attach(struct side *replica, const struct side *master);

/* Fails if a Sentinel watches the target, which it would replace for being a replica. */
MUST_USE bool follow_check_unwatched(struct side *target);

/* Fails unless tls-replication of `replica` fits the URL of `master`. */
MUST_USE bool follow_check_tls(struct side *replica, const struct side *master);
