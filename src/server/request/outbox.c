#include "server/request/outbox.h"

#include "server/push/events.h"

static void handle_item(struct requests *requests, const struct outbox_item *item)
{
    switch (item->kind) {
    case OUTBOX_EVENT:
        events_publish(requests->pubsub, item->number, (const char *)item->text.data, item->name);
        break;
    case OUTBOX_MESSAGE:
        (void)pubsub_publish_for_client(requests->pubsub, (enum topic_kind)item->number, item->name,
                                        item->text);
        break;
    case OUTBOX_KEY_CHANGED:
    case OUTBOX_ALL_CHANGED:
        tracking_handle_changed_key(requests->tracking, item->gate.shard, item->gate.index,
                                    item->kind == OUTBOX_KEY_CHANGED ? &item->name : NULL);
        break;
    case OUTBOX_BLOCKED:
        item->session->front_end->functions->handle_block(item->session, &item->gate);
        break;
    case OUTBOX_CONFLICT:
        conflicts_record(&requests->conflicts, item->name, requests->sessions->now.boot_us);
        break;
    }
}

void requests_handle_outbox(struct requests *requests)
{
    for (struct outbox_item item; outbox_take(requests->outbox, &item);)
        handle_item(requests, &item);
}
