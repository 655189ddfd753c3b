/* Publishes keyspace events to the channels of Redis: __keyspace@<db>__:<key> and
 * __keyevent@<db>__:<event>. */
#pragma once

#include "base/util/bytes.h"

struct pubsub;

/* Publishes an event, such as "set" or "expired", of a key. The directive notify-keyspace-events
 * determines which of the two channels receive it. */
void events_publish(struct pubsub *pubsub, int database, const char *event, struct bytes key);
