#include "server/push/events.h"

#include "server/state.h"

void events_publish(void *context, int database, const char *event, struct bytes key)
{
    struct server *server = context;
    struct buf channel = {0};
    if (config_has_event_class(server->config, 'K')) {
        buf_printf(&channel, "__keyspace@%d__:", database);
        buf_append(&channel, key);
        (void)pubsub_publish(server, TOPIC_CHANNEL, buf_bytes(&channel), bytes_of_string(event));
        buf_clear(&channel);
    }
    if (config_has_event_class(server->config, 'E')) {
        buf_printf(&channel, "__keyevent@%d__:%s", database, event);
        (void)pubsub_publish(server, TOPIC_CHANNEL, buf_bytes(&channel), key);
    }
    buf_free(&channel);
}
