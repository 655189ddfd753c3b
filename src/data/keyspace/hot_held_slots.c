/* The slots of the held objects of all parts (hot_held.h). Changes allocate them, and the end of a
 * part frees them.
 *
 * A held slot is what the ring slot of the object would be. So a key has one K row however many
 * steps have changed it, and releasing an object only moves its slot into the ring. */
#include "data/keyspace/hot_held.h"
#include "data/keyspace/hot_internal.h"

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

struct hot_slot hot_free_held_slot(struct held_objects *objects, struct held_slot *held)
{
    const struct hot_slot slot = held->slot;
    hot_leave_ring(&slot);
    *held = (struct held_slot){.next_free = objects->first_free};
    objects->first_free = (uint32_t)(held - objects->slots);
    if (--objects->count == 0 && objects->capacity > SLOTS_KEPT) {
        mem_free(objects->slots);
        *objects = (struct held_objects){0};
    }
    return slot;
}

/* The changes of a large entry leave the ring some turns after it is applied. */
void hot_hold_object(struct hot *hot, struct hot_slot slot)
{
    struct object *object = slot.object;
    slot.access = hot_access(hot, object);
    if (object->is_ahead) {
        ASSERT(hot_slot_of(hot, object)->index <= hot->released);
        hot_slot_of(hot, object)->object = NULL;
    }
    struct held_changes *owner = hot->held.active;
    uint32_t position = allocate_slot(&hot->held);
    hot->held.slots[position] =
        (struct held_slot){.slot = slot, .owner = owner, .receivers = EDIT_SIGNALS_NOBODY};
    buf_append(&owner->slots, bytes_of(&position, sizeof(position)));
    object->is_ahead = 1;
    object->ahead = OBJECT_HELD | position;
}

void hot_hold_signal(struct hot *hot, const struct object *object, enum edit_signals receivers)
{
    struct held_slot *held = hot_held_slot_of(hot, object);
    ASSERT(held->owner == hot->held.active && !held->owner->keeps_expired);
    held->receivers = receivers < held->receivers ? receivers : held->receivers;
    held->is_written |= receivers == EDIT_SIGNALS_ALL && !hot->is_expiring;
}
