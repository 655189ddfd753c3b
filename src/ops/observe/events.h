/* The recent events of a node: a ring with those lines of the server log that concern the cluster
 * and the storage. They are kept whatever the directive loglevel is. Any thread may add a line. */
#pragma once

#include "base/resp/resp_reply.h"
#include "base/util/log.h"

enum { EVENTS_KEPT = 512, EVENT_TEXT_MAX = 399 }; /* a longer line is cut */

struct events;

/* Becomes the listener of the log, and borrows the log. */
struct events *events_new(struct log *log);
void events_free(struct events *events); /* REQUIRES: no other thread logs. NULL is legal. */

/* Appends the fields `last` and `events` of OBSERVE EVENTS, with the events after this id. */
void events_reply_fields(struct events *events, uint64_t since, struct reply *reply);
