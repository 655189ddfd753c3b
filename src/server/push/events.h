/* Publishes keyspace events to the channels of Redis: __keyspace@<db>__:<key> and
 * __keyevent@<db>__:<event>. */
#pragma once

#include "base/bytes.h"

/* Publishes an event, such as "set" or "expired", of a key. The directive notify-keyspace-events
 * determines which of the two channels receive it. `context` is the struct server. */
void events_publish(void *context, int database, const char *event, struct bytes key);
