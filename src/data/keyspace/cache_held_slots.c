/* The slots of the held objects of all participants (cache_held.h). Changes allocate them, and the
 * end of a participant frees them.
 *
 * A held slot is what the ring slot of the object would be. So a key has one K row however many
 * steps have changed it, and releasing an object only moves its slot into the ring. */
#include "data/keyspace/cache_held.h"
#include "data/keyspace/cache_internal.h"

enum { SLOTS_MIN = 64, SLOTS_KEPT = 4096 /* a larger array is freed once it is unused */ };

static uint32_t allocate_slot(struct held_objects *objects)
{
    if (objects->count == objects->capacity) {
        ASSERT(objects->capacity < OBJECT_HELD / 2);
        objects->capacity = objects->count == 0 ? SLOTS_MIN : 2 * objects->count;
        objects->slots = mem_realloc(objects->slots, objects->capacity * sizeof(*objects->slots));
        for (uint32_t at = objects->count; at < objects->capacity; at++)
            objects->slots[at] = (struct held_slot){.next_free = at + 1};
        objects->first_free = objects->count;
    }
    uint32_t position = objects->first_free;
    objects->first_free = objects->slots[position].next_free;
    objects->count++;
    return position;
}

struct cache_slot cache_free_held_slot(struct held_objects *objects, struct held_slot *held)
{
    const struct cache_slot slot = held->slot;
    cache_leave_ring(&slot);
    *held = (struct held_slot){.next_free = objects->first_free};
    objects->first_free = (uint32_t)(held - objects->slots);
    if (--objects->count == 0 && objects->capacity > SLOTS_KEPT) {
        mem_free(objects->slots);
        *objects = (struct held_objects){0};
    }
    return slot;
}

/* The changes of a large entry leave the ring some turns after it is applied. */
void cache_hold_object(struct object_cache *cache, struct cache_slot slot)
{
    struct object *object = slot.object;
    slot.access = cache_access(cache, object);
    if (object->is_unapplied) {
        ASSERT(cache_slot_of(cache, object)->index <= cache->released);
        cache_slot_of(cache, object)->object = NULL;
    }
    struct held_changes *owner = cache->held.active;
    uint32_t position = allocate_slot(&cache->held);
    cache->held.slots[position] =
        (struct held_slot){.slot = slot, .owner = owner, .receivers = EDIT_SIGNALS_NOBODY};
    buf_append(&owner->slots, bytes_of(&position, sizeof(position)));
    object->is_unapplied = 1;
    object->unapplied_at = OBJECT_HELD | position;
}

void cache_hold_signal(struct object_cache *cache, const struct object *object,
                       enum edit_signals receivers)
{
    struct held_slot *held = cache_held_slot_of(cache, object);
    ASSERT(held->owner == cache->held.active && !held->owner->keeps_expired);
    held->receivers = receivers < held->receivers ? receivers : held->receivers;
    held->is_written |= receivers == EDIT_SIGNALS_ALL && !cache->is_expiring;
}
