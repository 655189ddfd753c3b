/* A hash table with linear probing and without tombstones: a removal moves later entries into the
 * gap (part_close_gap). So lookups do not become slower when many keys are added and removed. */
#include "data/keyspace/table.h"

#include "base/util/assert.h"

#include "base/util/mem.h"

enum {
    PART_BITS = 9,
    PART_CAPACITY_MIN = 7,
    PREFETCH_AHEAD = 12,
    CACHE_LINE_SIZE = 64,
    PLACES_MAX = 32,
    FEW_OBJECTS = 128,
    /* enough for 4 * 10^9 positions in all parts */
    UPPER_BITS = TABLE_CURSOR_BITS - PART_BITS - TABLE_CURSOR_ZERO_BITS,
};

#define HASH_MASK    ((1ULL << 48) - 1)
#define ADDRESS_MASK ((1ULL << 48) - 1)

struct table_part {
    uint32_t count;
    uint32_t capacity;
    uint64_t slots[];
};

_Static_assert(TABLE_PARTS == 1 << PART_BITS, "the part is chosen by PART_BITS bits of the hash");

static struct object *object_in_slot(uint64_t slot)
{
    return (struct object *)(uintptr_t)(slot & ADDRESS_MASK); // NOLINT
}

/* Returns the upper 16 bits of a slot, which are 16 bits of the hash. The bits below them choose
 * the part, and the highest bits of the hash choose the position in the part. */
static uint64_t slot_tag(uint64_t order)
{
    return order >> PART_BITS << 48;
}

/* Combines the address of an object with 16 bits of its hash. User space addresses on x86-64 and
 * AArch64 have only 48 bits. */
static uint64_t make_slot(const struct object *object)
{
    uint64_t address = (uint64_t)(uintptr_t)object;
    ASSERT((address & ~ADDRESS_MASK) == 0);
    return address | slot_tag(object->order);
}

/* Returns the UPPER_BITS of the hash. Keys with a lower number come first in a part of any size,
 * so table_read_slice can continue at such a number after the part was resized. */
static uint32_t upper_hash(uint64_t order)
{
    return (uint32_t)((order & HASH_MASK) >> (48 - UPPER_BITS));
}

/* Returns the position in the part at which the search for a key begins. The positions divide the
 * range of upper_hash into equal intervals. */
static uint32_t first_position(uint32_t capacity, uint64_t order)
{
    return (uint32_t)(((uint64_t)upper_hash(order) * capacity) >> UPPER_BITS);
}

static uint32_t next_position(uint32_t capacity, uint32_t position)
{
    return position + 1 == capacity ? 0 : position + 1;
}

/* Returns the number of steps from one position to another. */
static uint32_t distance(uint32_t capacity, uint32_t from, uint32_t to)
{
    return to >= from ? to - from : to + capacity - from;
}

static size_t part_size(uint32_t capacity)
{
    return sizeof(struct table_part) + capacity * sizeof(uint64_t);
}

/* Returns the capacity of a part with at least `count` slots. With its header, a part has 2^n or
 * 1.5 * 2^n words, which are size classes of the allocator. If parts doubled, the table would need
 * up to 20 bytes for each key instead of 15. */
static uint32_t capacity_for(uint32_t count)
{
    uint32_t words = PART_CAPACITY_MIN + 1;
    while (words - 1 < count)
        words += (words & (words - 1)) == 0 ? words / 2 : words / 3;
    return words - 1;
}

static struct table_part *part_new(struct table *table, uint32_t capacity)
{
    ASSERT(capacity >= PART_CAPACITY_MIN);
    struct table_part *part = mem_zero(part_size(capacity));
    part->capacity = capacity;
    table->memory += part_size(capacity);
    return part;
}

void table_free(struct table *table)
{
    ASSERT(table->roots != NULL || table->count == 0);
    for (size_t i = 0; table->roots != NULL && i < TABLE_PARTS; i++)
        mem_free(table->roots[i].part);
    mem_free(table->roots);
    *table = (struct table){0};
}

static struct table_part *find_part(const struct table *table, uint64_t order)
{
    return table->roots == NULL ? NULL : table->roots[order & (TABLE_PARTS - 1)].part;
}

struct object *table_find(const struct table *table, uint64_t order, struct bytes key)
{
    const struct table_part *part = find_part(table, order);
    if (part == NULL)
        return NULL;
    /* The header of the part would cost a cache miss. An empty slot always ends the search, because
     * table_insert leaves a fifth of them empty. */
    uint32_t capacity = table->roots[order & (TABLE_PARTS - 1)].capacity;
    uint64_t tag = slot_tag(order);
    for (uint32_t i = first_position(capacity, order); part->slots[i] != 0;
         i = next_position(capacity, i)) {
        uint64_t slot = part->slots[i];
        if ((slot & ~ADDRESS_MASK) != tag)
            continue;
        struct object *object = object_in_slot(slot);
        if (object->order == order && bytes_equal(object_key(object), key))
            return object;
    }
    return NULL;
}

void table_prefetch(const struct table *table, uint64_t order)
{
    if (table->roots == NULL)
        return;
    const struct table_root *root = &table->roots[order & (TABLE_PARTS - 1)];
    if (root->part != NULL)
        __builtin_prefetch(&root->part->slots[first_position(root->capacity, order)]);
}

const struct object *table_prefetch_object(const struct table *table, uint64_t order)
{
    if (table->roots == NULL)
        return NULL;
    const struct table_root *root = &table->roots[order & (TABLE_PARTS - 1)];
    const struct table_part *part = root->part;
    if (part == NULL)
        return NULL;
    uint64_t tag = slot_tag(order);
    uint32_t i = first_position(root->capacity, order);
    while (part->slots[i] != 0 && (part->slots[i] & ~ADDRESS_MASK) != tag)
        i = next_position(root->capacity, i);
    const struct object *object = object_in_slot(part->slots[i]);
    if (object == NULL) {
        __builtin_prefetch(part); /* A load or a write will add the key, and count it here. */
        return NULL;
    }
    /* A small object with its key and value has at most two cache lines. */
    __builtin_prefetch(object);
    __builtin_prefetch((const uint8_t *)object + CACHE_LINE_SIZE);
    return object;
}

static void part_add_slot(struct table_part *part, uint64_t slot, uint64_t order)
{
    ASSERT(part->count + 1 < part->capacity && object_in_slot(slot) != NULL);
    uint32_t i = first_position(part->capacity, order);
    while (part->slots[i] != 0)
        i = next_position(part->capacity, i);
    part->slots[i] = slot;
    part->count++;
}

static struct table_part *part_resize(struct table *table, struct table_part *part,
                                      uint32_t capacity)
{
    ASSERT(part->count < capacity && capacity <= UINT32_MAX / 2);
    struct table_part *resized = part_new(table, capacity);
    for (uint32_t i = 0; i < part->capacity; i++) {
        /* Reading the order of each object is a cache miss. Prefetching lets these misses
         * overlap. */
        if (i + PREFETCH_AHEAD < part->capacity)
            __builtin_prefetch(object_in_slot(part->slots[i + PREFETCH_AHEAD]));
        if (part->slots[i] != 0)
            part_add_slot(resized, part->slots[i], object_in_slot(part->slots[i])->order);
    }
    ASSERT(resized->count == part->count);
    table->memory -= part_size(part->capacity);
    mem_free(part);
    return resized;
}

/* Replaces a part, or adds the first one. */
static void set_part(struct table *table, struct table_root *root, struct table_part *part)
{
    bool was_largest = root->capacity == table->capacity_max;
    root->part = part;
    root->capacity = part->capacity;
    if (part->capacity >= table->capacity_max) {
        table->capacity_max = part->capacity;
    } else if (was_largest) {
        table->capacity_max = 0;
        for (size_t i = 0; i < TABLE_PARTS; i++) {
            uint32_t capacity = table->roots[i].capacity;
            table->capacity_max = capacity > table->capacity_max ? capacity : table->capacity_max;
        }
    }
}

/* Adds an object. Enlarges its part if this would be more than four fifths full, so that searches
 * stay short. */
void table_insert(struct table *table, struct object *object)
{
    ASSERT(object != NULL);
    if (table->roots == NULL)
        table->roots = mem_zero(TABLE_PARTS * sizeof(*table->roots));
    struct table_root *root = &table->roots[object->order & (TABLE_PARTS - 1)];
    if (root->part == NULL)
        set_part(table, root, part_new(table, PART_CAPACITY_MIN));
    else if (root->part->count + 1 > (uint64_t)root->capacity * 4 / 5)
        set_part(table, root, part_resize(table, root->part, capacity_for(root->capacity + 1)));
    part_add_slot(root->part, make_slot(object), object->order);
    table->count++;
}

/* Returns the position of an object that is in the table. */
static uint32_t find_position(const struct table_part *part, const struct object *object,
                              uint64_t order)
{
    ASSERT(part != NULL);
    uint32_t i = first_position(part->capacity, order);
    while (object_in_slot(part->slots[i]) != object) {
        ASSERT(part->slots[i] != 0);
        i = next_position(part->capacity, i);
    }
    return i;
}

void table_replace(struct table *table, const struct object *old, struct object *moved)
{
    ASSERT(old->order == moved->order);
    struct table_part *part = find_part(table, moved->order);
    part->slots[find_position(part, old, moved->order)] = make_slot(moved);
}

/* Empties the position `gap` and moves later entries into the gap, so that no tombstones are
 * needed. An entry does not move if the search for it begins after the gap, because a lookup would
 * not find it there. */
static void part_close_gap(struct table_part *part, uint32_t gap)
{
    ASSERT(part->slots[gap] != 0);
    /* The cache misses for the objects of the following slots overlap. */
    uint32_t i = next_position(part->capacity, gap);
    for (; part->slots[i] != 0; i = next_position(part->capacity, i))
        __builtin_prefetch(object_in_slot(part->slots[i]));
    for (i = gap;;) {
        i = next_position(part->capacity, i);
        if (part->slots[i] == 0)
            break;
        uint32_t home = first_position(part->capacity, object_in_slot(part->slots[i])->order);
        if (distance(part->capacity, home, i) >= distance(part->capacity, gap, i)) {
            part->slots[gap] = part->slots[i];
            gap = i;
        }
    }
    part->slots[gap] = 0;
}

void table_remove(struct table *table, const struct object *object)
{
    struct table_part *part = find_part(table, object->order);
    ASSERT(part != NULL && part->count > 0 && table->count > 0);
    part_close_gap(part, find_position(part, object, object->order));
    part->count--;
    table->count--;
    /* Shrinks a part that is less than an eighth full to a quarter of its size, so that it is half
     * empty afterwards. Otherwise a table that was once large would use its memory for ever, and
     * iterating and sampling would visit its empty slots. */
    if (part->capacity > PART_CAPACITY_MIN && part->count < part->capacity / 8)
        set_part(table, &table->roots[object->order & (TABLE_PARTS - 1)],
                 part_resize(table, part, capacity_for(part->capacity / 4)));
}

/* A place in the table, which may be empty. */
struct place {
    const struct table_part *part;
    uint32_t position;
};

/* Chooses a random slot. All slots of all parts have the same probability, so a larger part is
 * chosen more often. Reads only the roots, which are in the processor's cache. */
static struct place choose_slot(const struct table *table, struct prng *prng)
{
    ASSERT(table->roots != NULL);
    for (;;) {
        uint64_t random = prng_next(prng);
        const struct table_root *root = &table->roots[random & (TABLE_PARTS - 1)];
        uint32_t position = (uint32_t)((random >> 32) * table->capacity_max >> 32);
        if (position < root->capacity)
            return (struct place){root->part, position};
    }
}

/* In a table with few objects, thousands of slots are empty for each object. So all objects are
 * collected first. */
static void choose_from_few_objects(const struct table *table, struct prng *prng,
                                    struct object **objects, size_t count)
{
    struct object *all[FEW_OBJECTS];
    size_t all_count = 0;
    uint64_t cursor = 0;
    for (struct object *object; (object = table_next(table, &cursor)) != NULL;)
        all[all_count++] = object;
    ASSERT(all_count == table->count);
    for (size_t i = 0; i < count; i++)
        objects[i] = all[prng_below(prng, all_count)];
}

/* Empty slots are skipped, and not replaced by the next object. Otherwise an object after a gap
 * would be chosen more often than others. Such differences cost a cache more hits than one might
 * expect, because the same keys are evicted again and again. */
void table_random_objects(const struct table *table, struct prng *prng, struct object **objects,
                          size_t count)
{
    ASSERT(table->count > 0);
    if (table->count <= FEW_OBJECTS) {
        choose_from_few_objects(table, prng, objects, count);
        return;
    }
    struct place places[PLACES_MAX];
    for (size_t found = 0; found < count;) {
        size_t tries = 2 * (count - found) < PLACES_MAX ? 2 * (count - found) : PLACES_MAX;
        for (size_t i = 0; i < tries; i++) {
            places[i] = choose_slot(table, prng);
            __builtin_prefetch(&places[i].part->slots[places[i].position]);
        }
        for (size_t i = 0; i < tries && found < count; i++) {
            struct object *object = object_in_slot(places[i].part->slots[places[i].position]);
            __builtin_prefetch(object);
            if (object != NULL)
                objects[found++] = object;
        }
    }
}

/* The cursor contains the part in its upper half and the slot in its lower half. */
struct object *table_next(const struct table *table, uint64_t *cursor)
{
    uint64_t number = *cursor >> 32;
    uint32_t i = (uint32_t)*cursor;
    ASSERT(number <= TABLE_PARTS);
    for (; table->roots != NULL && number < TABLE_PARTS; number++, i = 0) {
        const struct table_part *part = table->roots[number].part;
        for (; part != NULL && part->count > 0 && i < part->capacity; i++) {
            if (part->slots[i] == 0)
                continue;
            *cursor = number << 32 | (i + 1);
            return object_in_slot(part->slots[i]);
        }
    }
    *cursor = number << 32;
    return NULL;
}

/* Appends the objects whose search begins at the position `home` and whose upper_hash is at least
 * `from`. They are between this position and the next empty slot. */
static void append_objects_of_position(const struct table_part *part, uint32_t home, uint32_t from,
                                       struct buf *objects)
{
    ASSERT(home < part->capacity);
    for (uint32_t i = home; part->slots[i] != 0; i = next_position(part->capacity, i)) {
        struct object *object = object_in_slot(part->slots[i]);
        if (first_position(part->capacity, object->order) == home &&
            upper_hash(object->order) >= from)
            buf_append(objects, bytes_of(&object, sizeof(struct object *)));
    }
}

/* The cursor has the number of the part in its upper bits, then an upper_hash. */
bool table_read_slice(const struct table *table, uint64_t *cursor, size_t count_min,
                      struct buf *objects)
{
    ASSERT(*cursor >> TABLE_CURSOR_BITS == 0 && objects->size == 0);
    uint64_t number = *cursor >> (TABLE_CURSOR_BITS - PART_BITS);
    uint32_t from = (uint32_t)(*cursor >> TABLE_CURSOR_ZERO_BITS) % (1U << UPPER_BITS);
    for (; table->roots != NULL && number < TABLE_PARTS; number++, from = 0) {
        const struct table_part *part = table->roots[number].part;
        if (part == NULL || part->count == 0)
            continue;
        uint64_t capacity = (uint64_t)part->capacity;
        for (uint64_t home = from * capacity >> UPPER_BITS; home < capacity; home++) {
            if (objects->size >= count_min * sizeof(struct object *)) {
                uint64_t first_hash = ((home << UPPER_BITS) + capacity - 1) / capacity;
                *cursor = (number << UPPER_BITS | first_hash) << TABLE_CURSOR_ZERO_BITS;
                return true;
            }
            append_objects_of_position(part, (uint32_t)home, from, objects);
        }
    }
    return false;
}

static uint64_t part_check(const struct table *table, const struct table_part *part)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < part->capacity; i++) {
        if (part->slots[i] == 0)
            continue;
        const struct object *object = object_in_slot(part->slots[i]);
        ASSERT(table_find(table, object->order, object_key(object)) == object);
        count++;
    }
    ASSERT(count == part->count && count < part->capacity);
    return count;
}

void table_check(const struct table *table)
{
    uint64_t count = 0;
    uint32_t capacity_max = 0;
    for (size_t i = 0; table->roots != NULL && i < TABLE_PARTS; i++) {
        const struct table_root *root = &table->roots[i];
        ASSERT(root->capacity == (root->part == NULL ? 0 : root->part->capacity));
        capacity_max = root->capacity > capacity_max ? root->capacity : capacity_max;
        if (root->part != NULL)
            count += part_check(table, root->part);
    }
    ASSERT(count == table->count && capacity_max == table->capacity_max);
}
