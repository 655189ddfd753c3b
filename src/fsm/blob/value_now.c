/* The reads of the event loop. They use only the cache of positions and the page cache, and never
 * LevelDB, which may wait for the disk in any lookup. */
#include "fsm/blob/kv_values_state.h"

enum kv_now values_get_now(struct kv *kv, struct bytes key, struct buf *out)
{
    struct values_kv *self = kv_of(kv);
    struct value_place place;
    if (!value_positions_find(self->positions, self->number, key, &place))
        return KV_NOW_UNKNOWN;
    return blob_files_read_now(&self->files, &place, out);
}

/* A position has no room for an expiry, so only the head of a string without one is known. */
bool values_head_now(struct kv *kv, struct bytes key, struct buf *head, uint64_t *value_size)
{
    struct values_kv *self = kv_of(kv);
    struct value_place place;
    if (!value_positions_find(self->positions, self->number, key, &place) || !place.is_plain)
        return false;
    buf_append(head, VALUE_PLAIN_HEAD);
    *value_size = place.size;
    return true;
}

void values_prefetch(struct kv *kv, struct bytes key)
{
    value_positions_prefetch(kv_of(kv)->positions, kv_of(kv)->number, key);
}
