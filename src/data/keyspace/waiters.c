/* Each queue is in two hash tables. When a key changes, by_key finds its queues. When a client
 * begins to wait, by_awaited finds the queue that it joins. A queue exists only while a client
 * waits in it. */
#include "data/keyspace/waiters.h"

#include "base/util/assert.h"
#include "base/util/hash.h"
#include "base/util/hash_index.h"
#include "base/util/mem.h"
#include "data/value/keyspaces.h"

struct queue {
    struct hash_node by_key;
    struct hash_node by_awaited; /* hashed by all fields of struct awaited, and by the owner */
    struct list places;          /* the waiters in the order of their arrival; never empty */
    struct list woken;           /* link in waiters->woken; in no list if the queue is not woken */
    struct place *next;          /* the place whose waiter runs next; NULL: the first one */
    const struct waiter *owner;  /* NULL: a shared queue */
    struct awaited awaited;      /* key and group point to `bytes` */
    uint8_t bytes[];
};

struct place {
    struct list in_queue;
    struct list in_waiter;
    struct queue *queue;
    struct waiter *waiter;
    bool has_been_reached; /* the waiters before this one have passed on a change */
};

struct waiters {
    struct hash_index by_key, by_awaited; /* these contain queues */
    struct list woken;                    /* queues in which a waiter must check the key */
    const struct queue *served;           /* of the last waiters_take_woken; may be NULL */
    uint64_t hash_seed;
};

struct waiters *waiters_new(uint64_t hash_seed)
{
    struct waiters *waiters = mem_zero(sizeof(*waiters));
    waiters->hash_seed = hash_seed;
    list_init(&waiters->woken);
    return waiters;
}

void waiters_free(struct waiters *waiters)
{
    ASSERT(waiters == NULL || (waiters_is_empty(waiters) && list_is_empty(&waiters->woken)));
    if (waiters == NULL)
        return;
    hash_index_fini(&waiters->by_key);
    hash_index_fini(&waiters->by_awaited);
    mem_free(waiters);
}

void waiter_init(struct waiter *waiter)
{
    list_init(&waiter->places);
    waiter->is_remote = false;
}

void waiter_init_remote(struct waiter *waiter)
{
    list_init(&waiter->places);
    waiter->is_remote = true;
}

/* ---- queues ---- */

static uint64_t hash_of_key(const struct waiters *waiters, int database, struct bytes key)
{
    return hash_bytes(key, waiters->hash_seed + (uint64_t)database);
}

static uint64_t hash_of_awaited(const struct awaited *awaited, const struct waiter *owner,
                                uint64_t key_hash)
{
    uint64_t hash =
        hash_bytes(awaited->group, key_hash + awaited->type + (awaited->is_claim ? 256 : 0));
    return hash_bytes(bytes_of(&owner, sizeof(struct waiter *)), hash);
}

static bool queue_is_for_key(const struct queue *queue, int database, struct bytes key)
{
    return queue->awaited.database == database && bytes_equal(queue->awaited.key, key);
}

/* Finds the queue that a new waiter joins. A queue that is not shared belongs to one waiter, so the
 * owner is compared as well. */
static struct queue *find_queue(const struct waiters *waiters, const struct awaited *awaited,
                                const struct waiter *owner, uint64_t hash)
{
    for (struct hash_node *at = hash_index_find(&waiters->by_awaited, hash); at != NULL;
         at = hash_index_find_next(&waiters->by_awaited, at)) {
        struct queue *queue = CONTAINER_OF(at, struct queue, by_awaited);
        if (queue->owner == owner && queue->awaited.type == awaited->type &&
            queue->awaited.is_claim == awaited->is_claim &&
            bytes_equal(queue->awaited.group, awaited->group) &&
            queue_is_for_key(queue, awaited->database, awaited->key)) {
            ASSERT(!list_is_empty(&queue->places));
            return queue;
        }
    }
    return NULL;
}

/* Copies the bytes to `to` and makes *bytes point to the copy. Returns the end of the copy. */
static uint8_t *copy_bytes(uint8_t *to, struct bytes *bytes)
{
    if (bytes->size > 0)
        memcpy(to, bytes->data, bytes->size);
    bytes->data = to;
    return to + bytes->size;
}

static struct queue *queue_new(const struct awaited *awaited, const struct waiter *owner)
{
    ASSERT(awaited->is_shared == (owner == NULL));
    struct queue *queue = mem_alloc(sizeof(*queue) + awaited->key.size + awaited->group.size + 1);
    *queue = (struct queue){.owner = owner, .awaited = *awaited};
    (void)copy_bytes(copy_bytes(queue->bytes, &queue->awaited.key), &queue->awaited.group);
    list_init(&queue->places);
    list_init(&queue->woken);
    return queue;
}

/* Frees a queue, which may still be in the list of woken queues. */
static void queue_free(struct waiters *waiters, struct queue *queue)
{
    ASSERT(list_is_empty(&queue->places));
    hash_index_remove(&waiters->by_key, &queue->by_key);
    hash_index_remove(&waiters->by_awaited, &queue->by_awaited);
    list_remove(&queue->woken);
    if (waiters->served == queue)
        waiters->served = NULL;
    mem_free(queue);
}

/* Adds the queue to the list of woken queues. A queue is in the list only once, however many
 * changes follow before its first waiter runs. As in Redis, all waiters of a key are served
 * before those of the keys that they change. */
static void wake_queue(struct waiters *waiters, struct queue *queue)
{
    ASSERT(!list_is_empty(&queue->places));
    queue->next = NULL;
    if (!list_is_empty(&queue->woken))
        return;
    if (queue == waiters->served)
        list_push_front(&waiters->woken, &queue->woken);
    else
        list_push_back(&waiters->woken, &queue->woken);
}

/* Wakes the waiter after this place. If the queue is already woken, its first waiter runs, which
 * is right in every case. */
static void wake_place_after(struct waiters *waiters, const struct place *place)
{
    struct queue *queue = place->queue;
    if (place->in_queue.next == &queue->places)
        return;
    bool was_woken = !list_is_empty(&queue->woken);
    wake_queue(waiters, queue);
    if (!was_woken)
        queue->next = CONTAINER_OF(place->in_queue.next, struct place, in_queue);
}

/* ---- waiters ---- */

void waiters_add(struct waiters *waiters, struct waiter *waiter, const struct awaited *awaited)
{
    ASSERT(awaited->database >= 0);
    const struct waiter *owner = awaited->is_shared ? NULL : waiter;
    uint64_t key_hash = hash_of_key(waiters, awaited->database, awaited->key);
    uint64_t hash = hash_of_awaited(awaited, owner, key_hash);
    struct queue *queue = find_queue(waiters, awaited, owner, hash);
    if (queue == NULL) {
        queue = queue_new(awaited, owner);
        hash_index_add(&waiters->by_key, &queue->by_key, key_hash);
        hash_index_add(&waiters->by_awaited, &queue->by_awaited, hash);
    } else if (CONTAINER_OF(queue->places.prev, struct place, in_queue)->waiter == waiter) {
        return;
    }
    struct place *place = mem_alloc(sizeof(*place));
    *place = (struct place){.queue = queue, .waiter = waiter};
    list_push_back(&queue->places, &place->in_queue);
    list_push_back(&waiter->places, &place->in_waiter);
}

/* Removes a waiter from one queue. If the waiter was the first one, or those before it have passed
 * on a change, it may have been woken without having checked the key. So the next waiter is
 * woken. */
static void remove_from_queue(struct waiters *waiters, struct place *place)
{
    struct queue *queue = place->queue;
    bool was_first = queue->places.next == &place->in_queue;
    if (!was_first && place->has_been_reached)
        wake_place_after(waiters, place);
    if (queue->next == place)
        queue->next = NULL;
    list_remove(&place->in_queue);
    list_remove(&place->in_waiter);
    mem_free(place);
    if (list_is_empty(&queue->places))
        queue_free(waiters, queue);
    else if (was_first)
        wake_queue(waiters, queue);
}

void waiters_remove(struct waiters *waiters, struct waiter *waiter)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &waiter->places) {
        remove_from_queue(waiters, CONTAINER_OF(at, struct place, in_waiter));
    }
    ASSERT(list_is_empty(&waiter->places));
}

void waiters_pass_on(struct waiters *waiters, const struct waiter *waiter)
{
    ASSERT(!list_is_empty(&waiter->places));
    for (struct list *at = waiter->places.next; at != &waiter->places; at = at->next)
        wake_place_after(waiters, CONTAINER_OF(at, struct place, in_waiter));
}

bool waiter_is_first(const struct waiter *waiter)
{
    for (struct list *at = waiter->places.next; at != &waiter->places; at = at->next) {
        const struct place *place = CONTAINER_OF(at, struct place, in_waiter);
        if (place->queue->places.next == &place->in_queue)
            return true;
    }
    return false;
}

bool waiters_is_empty(const struct waiters *waiters)
{
    ASSERT(waiters->by_key.count == waiters->by_awaited.count);
    return waiters->by_key.count == 0;
}

bool waiters_await_key(const struct waiters *waiters, int database, struct bytes key)
{
    uint64_t hash = hash_of_key(waiters, database, key);
    for (struct hash_node *at = hash_index_find(&waiters->by_key, hash); at != NULL;
         at = hash_index_find_next(&waiters->by_key, at)) {
        if (queue_is_for_key(CONTAINER_OF(at, struct queue, by_key), database, key))
            return true;
    }
    return false;
}

/* ---- waking ---- */

void waiters_wake_key(struct waiters *waiters, int database, struct bytes key)
{
    ASSERT(database >= 0);
    uint64_t hash = hash_of_key(waiters, database, key);
    for (struct hash_node *at = hash_index_find(&waiters->by_key, hash); at != NULL;
         at = hash_index_find_next(&waiters->by_key, at)) {
        struct queue *queue = CONTAINER_OF(at, struct queue, by_key);
        if (queue_is_for_key(queue, database, key))
            wake_queue(waiters, queue);
    }
}

/* Wakes all queues of a database that was flushed or swapped, because all its keys have changed. */
void waiters_wake_database(struct waiters *waiters, int database)
{
    for (struct hash_node *at = NULL; (at = hash_index_next(&waiters->by_key, at)) != NULL;) {
        struct queue *queue = CONTAINER_OF(at, struct queue, by_key);
        if (queue->awaited.database == database || database == EVERY_DATABASE)
            wake_queue(waiters, queue);
    }
}

/* Removes the first queue from the list of woken queues, and returns the first waiter in this
 * queue. A later change of the key then adds the queue to the list again. */
struct waiter *waiters_take_woken(struct waiters *waiters, struct awaited *awaited)
{
    waiters->served = NULL;
    if (list_is_empty(&waiters->woken))
        return NULL;
    struct queue *queue = CONTAINER_OF(waiters->woken.next, struct queue, woken);
    ASSERT(!list_is_empty(&queue->places));
    list_remove(&queue->woken);
    waiters->served = queue;
    *awaited = queue->awaited;
    struct place *first = CONTAINER_OF(queue->places.next, struct place, in_queue);
    struct place *place = queue->next == NULL ? first : queue->next;
    place->has_been_reached = place != first;
    queue->next = NULL;
    return place->waiter;
}

bool waiters_has_woken(const struct waiters *waiters)
{
    ASSERT(list_is_empty(&waiters->woken) || !waiters_is_empty(waiters));
    return !list_is_empty(&waiters->woken);
}
