#include "server/push/events.h"

#include "server/push/pubsub.h"
#include "server/session/session.h"

void events_publish(struct pubsub *pubsub, int database, const char *event, struct bytes key)
{
    struct buf channel = {0};
    if (config_has_event_class(pubsub->sessions->config, 'K')) {
        buf_printf(&channel, "__keyspace@%d__:", database);
        buf_append(&channel, key);
        (void)pubsub_publish(pubsub, TOPIC_CHANNEL, buf_bytes(&channel), bytes_of_string(event));
        buf_clear(&channel);
    }
    if (config_has_event_class(pubsub->sessions->config, 'E')) {
        buf_printf(&channel, "__keyevent@%d__:%s", database, event);
        (void)pubsub_publish(pubsub, TOPIC_CHANNEL, buf_bytes(&channel), key);
    }
    buf_free(&channel);
}
