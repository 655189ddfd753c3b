#include "exec/state/outbox.h"

enum { KEPT_SIZE_MAX = 64 << 10 }; /* A larger buffer is freed when it becomes empty. */

void outbox_add(struct outbox *outbox, struct outbox_item item)
{
    buf_append(&outbox->items, bytes_of(&item, sizeof(item)));
    buf_append(&outbox->items, item.name);
    buf_append(&outbox->items, item.text);
}

bool outbox_take(struct outbox *outbox, struct outbox_item *item)
{
    if (outbox->taken == outbox->items.size) {
        if (outbox->taken > KEPT_SIZE_MAX)
            buf_free(&outbox->items);
        outbox->taken = outbox->items.size = 0;
        return false;
    }
    const uint8_t *at = outbox->items.data + outbox->taken;
    memcpy(item, at, sizeof(*item));
    item->name.data = at + sizeof(*item);
    item->text.data = item->name.data + item->name.size;
    outbox->taken += sizeof(*item) + item->name.size + item->text.size;
    return true;
}
