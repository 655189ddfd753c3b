/* The extendible hash table: segments, their directory, and cursors. See elements.h. */
#include "data/containers/elements.h"

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/util/hash.h"
#include "base/util/mem.h"

enum {
    HASH_BITS = ELEMENTS_CURSOR_BITS,
    CAPACITY_MIN = 6,
    /* Maximum number of home slots. A full segment of this size is split. */
    CAPACITY_MAX = 2048,
    TAIL_MIN = 4, /* minimum number of slots after the home slots */
    /* A segment is split only if segments of its depth have at least this many elements on
     * average. */
    SHARE_MIN = 16,
    /* Number of random slots that elements_sample tries before it searches the whole table. */
    SAMPLE_TRIES = 128,
    DEPTH_MAX = 31, /* maximum depth of the directory; enough for 3 * 10^10 elements */
    /* elements_reserve creates one segment for this many elements. With this number, practically no
     * segment overflows. */
    RESERVE_PER_SEGMENT = CAPACITY_MAX / 2 + CAPACITY_MAX / 8,
    /* elements_reserve makes room for at most this many elements (50 MB), because the expected
     * count may be wrong. */
    RESERVE_MAX = 4 << 20,
    /* elements_load collects this many elements and then inserts them together. A processor handles
     * about a dozen cache misses at once. */
    ARRIVALS_MAX = 32,
};

#define HASH_END     (UINT64_C(1) << HASH_BITS)
#define ADDRESS_MASK ((UINT64_C(1) << 48) - 1)

/* A part of the hash table. The array `slots` consists of the home slots and the tail. An empty
 * slot is 0. Any other slot contains the address of an element in its low 48 bits, and 16 bits of
 * the hash of its key, the tag, in its high bits.
 *
 * The home slot of an element depends on its hash: the larger the hash, the later the slot. An
 * element is in its home slot or after it, with no empty slot in between. The tail contains the
 * elements for which there was no free home slot at the end. */
struct segment {
    uint32_t count;
    uint32_t capacity; /* number of home slots */
    uint32_t slot_count;
    uint8_t depth; /* number of leading hash bits that all elements of the segment share */
    uint64_t slots[];
};

/* Elements that elements_load has collected but not inserted yet. */
struct arrivals {
    uint32_t count;
    uint64_t hashes[ARRIVALS_MAX];
    struct element *elements[ARRIVALS_MAX];
};

struct elements {
    uint64_t seed;
    uint64_t count;
    size_t memory;
    uint8_t depth;              /* the directory has 2^depth entries */
    struct segment **directory; /* if a segment has a smaller depth, several entries point to it */
    struct arrivals *arrivals;  /* NULL except during a load */
};

/* ---- elements ---- */

struct element *element_new(struct bytes key, struct bytes value, int64_t expire_ms)
{
    ASSERT(key.size <= UINT32_MAX && value.size <= INT32_MAX && expire_ms >= 0);
    size_t offset = expire_ms != 0 ? sizeof(expire_ms) : 0;
    struct element *element =
        mem_alloc(offsetof(struct element, data) + offset + key.size + value.size);
    element->key_size = (uint32_t)key.size;
    element->value_size = (uint32_t)value.size & INT32_MAX;
    element->has_expire = expire_ms != 0;
    if (expire_ms != 0)
        memcpy(element->data, &expire_ms, sizeof(expire_ms));
    if (key.size > 0)
        memcpy(element->data + offset, key.data, key.size);
    if (value.size > 0 && value.data != NULL)
        memcpy(element->data + offset + key.size, value.data, value.size);
    return element;
}

void element_free(struct element *element)
{
    mem_free(element);
}

size_t element_memory(const struct element *element)
{
    return mem_size(element);
}

/* ---- slots ---- */

static uint64_t hash_key(const struct elements *elements, struct bytes key)
{
    return hash_bytes(key, elements->seed) >> (64 - HASH_BITS);
}

static struct element *slot_element(uint64_t slot)
{
    return (struct element *)(uintptr_t)(slot & ADDRESS_MASK); // NOLINT
}

static uint64_t slot_hash(const struct elements *elements, uint64_t slot)
{
    return hash_key(elements, element_key(slot_element(slot)));
}

static uint64_t make_slot(const struct element *element, uint64_t hash)
{
    uint64_t address = (uint64_t)(uintptr_t)element;
    ASSERT((address & ~ADDRESS_MASK) == 0);
    return address | hash << 48;
}

static bool has_tag(uint64_t slot, uint64_t hash)
{
    return slot >> 48 == (hash & 0xffff);
}

/* Skips the first `depth` bits of the hash and returns the next 32 bits. They are the relative
 * position of the hash in its segment, as a fraction of 2^32. */
static uint64_t position_in_segment(uint64_t hash, uint8_t depth)
{
    return (hash << depth & (HASH_END - 1)) >> (HASH_BITS - 32);
}

static uint32_t home_slot(const struct segment *segment, uint64_t hash)
{
    return (uint32_t)(position_in_segment(hash, segment->depth) * segment->capacity >> 32);
}

static size_t directory_index(const struct elements *elements, uint64_t hash)
{
    return elements->depth == 0 ? 0 : (size_t)(hash >> (HASH_BITS - elements->depth));
}

static struct segment *find_segment(const struct elements *elements, uint64_t hash)
{
    return elements->directory[directory_index(elements, hash)];
}

/* ---- segments ---- */

static size_t tail_size(size_t capacity)
{
    return TAIL_MIN + capacity / 32;
}

static struct segment *segment_new(struct elements *elements, size_t capacity, size_t tail,
                                   uint8_t depth)
{
    ASSERT(capacity >= CAPACITY_MIN && capacity <= CAPACITY_MAX && tail < UINT32_MAX / 2);
    size_t slot_count = capacity + tail;
    struct segment *segment =
        mem_zero(sizeof(struct segment) + slot_count * sizeof(segment->slots[0]));
    segment->capacity = (uint32_t)capacity;
    segment->slot_count = (uint32_t)slot_count;
    segment->depth = depth;
    elements->memory += mem_size(segment);
    return segment;
}

static void segment_free(struct elements *elements, struct segment *segment)
{
    elements->memory -= mem_size(segment);
    mem_free(segment);
}

/* Puts an element into the first free slot at or after its home slot. Returns false if there is
 * none. */
static bool segment_put(struct segment *segment, const struct element *element, uint64_t hash)
{
    uint32_t at = home_slot(segment, hash);
    while (at < segment->slot_count && segment->slots[at] != 0)
        at++;
    if (at == segment->slot_count)
        return false;
    segment->slots[at] = make_slot(element, hash);
    segment->count++;
    return true;
}

static void set_directory_entries(struct elements *elements, uint64_t hash, struct segment *segment)
{
    size_t span = (size_t)1 << (elements->depth - segment->depth);
    size_t first = directory_index(elements, hash) & ~(span - 1);
    for (size_t i = 0; i < span; i++)
        elements->directory[first + i] = segment;
}

/* Returns a copy of the segment with another capacity and tail. Returns NULL if the elements do not
 * fit into the copy. */
static struct segment *copy_segment(struct elements *elements, const struct segment *old,
                                    size_t capacity, size_t tail)
{
    struct segment *segment = segment_new(elements, capacity, tail, old->depth);
    for (uint32_t at = 0; at < old->slot_count; at++) {
        uint64_t slot = old->slots[at];
        if (slot != 0 && !segment_put(segment, slot_element(slot), slot_hash(elements, slot))) {
            segment_free(elements, segment);
            return NULL;
        }
    }
    return segment;
}

static bool resize_segment(struct elements *elements, uint64_t hash, struct segment *old,
                           size_t capacity)
{
    struct segment *segment = copy_segment(elements, old, capacity, tail_size(capacity));
    if (segment == NULL)
        return false;
    set_directory_entries(elements, hash, segment);
    segment_free(elements, old);
    return true;
}

static void double_directory(struct elements *elements)
{
    ASSERT(elements->depth < DEPTH_MAX);
    size_t count = (size_t)1 << elements->depth;
    struct segment **directory = mem_alloc(2 * count * sizeof(struct segment *));
    for (size_t i = 0; i < 2 * count; i++)
        directory[i] = elements->directory[i / 2];
    elements->memory += mem_size(directory);
    elements->memory -= mem_size(elements->directory);
    mem_free(elements->directory);
    elements->directory = directory;
    elements->depth++;
}

/* Returns the hash bit that distinguishes the two halves of a segment. */
static uint64_t split_bit(const struct segment *segment)
{
    return HASH_END >> (segment->depth + 1);
}

static size_t capacity_for_count(size_t count)
{
    size_t capacity = count + count / 2 + CAPACITY_MIN;
    return capacity > CAPACITY_MAX ? CAPACITY_MAX : capacity;
}

/* Replaces a segment by a copy with a longer tail. This is necessary if many keys have equal
 * hashes, because a split cannot separate them. A client can construct such keys. The time to find
 * one of them is proportional to their number. */
static struct segment *extend_tail(struct elements *elements, struct segment *old)
{
    size_t tail = old->slot_count - old->capacity;
    struct segment *segment;
    do {
        tail *= 2;
        segment = copy_segment(elements, old, old->capacity, tail);
    } while (segment == NULL);
    segment_free(elements, old);
    return segment;
}

static void insert_into_split_half(struct elements *elements, struct segment **half, uint64_t slot,
                                   uint64_t hash)
{
    while (!segment_put(*half, slot_element(slot), hash))
        *half = extend_tail(elements, *half);
}

static void split_segment(struct elements *elements, uint64_t hash, struct segment *old)
{
    if (old->depth == elements->depth)
        double_directory(elements);
    uint64_t bit = split_bit(old);
    uint32_t ones = 0;
    for (uint32_t at = 0; at < old->slot_count; at++)
        ones += old->slots[at] != 0 && (slot_hash(elements, old->slots[at]) & bit) != 0;
    uint8_t depth = (uint8_t)(old->depth + 1);
    struct segment *halves[2];
    size_t capacities[2] = {capacity_for_count(old->count - ones), capacity_for_count(ones)};
    for (int side = 0; side < 2; side++)
        halves[side] = segment_new(elements, capacities[side], tail_size(capacities[side]), depth);
    for (uint32_t at = 0; at < old->slot_count; at++) {
        uint64_t slot = old->slots[at];
        if (slot == 0)
            continue;
        uint64_t slot_hash_value = slot_hash(elements, slot);
        insert_into_split_half(elements, &halves[(slot_hash_value & bit) != 0], slot,
                               slot_hash_value);
    }
    for (int side = 0; side < 2; side++)
        set_directory_entries(elements, side == 0 ? hash & ~bit : hash | bit, halves[side]);
    segment_free(elements, old);
}

/* Returns true if the segment may be split. Splits can double the directory. Without this limit,
 * keys with similar hashes could make the directory much larger than the elements. */
static bool may_split_segment(const struct elements *elements, const struct segment *segment)
{
    return elements->count >> segment->depth >= SHARE_MIN && segment->depth < DEPTH_MAX;
}

/* Enlarges or splits the segment that contains this hash. Returns false if neither is possible. */
static bool make_room_for_hash(struct elements *elements, uint64_t hash)
{
    struct segment *segment = find_segment(elements, hash);
    for (size_t capacity = segment->capacity; capacity < CAPACITY_MAX;) {
        capacity = capacity_for_count(capacity);
        if (resize_segment(elements, hash, segment, capacity))
            return true;
    }
    if (!may_split_segment(elements, segment))
        return false;
    split_segment(elements, hash, segment);
    return true;
}

/* ---- the table ---- */

struct elements *elements_new(uint64_t seed)
{
    struct elements *elements = mem_zero(sizeof(*elements));
    elements->seed = seed;
    elements->directory = mem_alloc(sizeof(struct segment *));
    elements->memory = mem_size(elements) + mem_size(elements->directory);
    elements->directory[0] = segment_new(elements, CAPACITY_MIN, tail_size(CAPACITY_MIN), 0);
    return elements;
}

struct elements *elements_new_like(const struct elements *elements)
{
    return elements_new(elements->seed);
}

/* Returns the segment at directory entry *at, or NULL at the end. *at becomes the first directory
 * entry of the next segment. */
static struct segment *next_segment(const struct elements *elements, size_t *at)
{
    if (*at == (size_t)1 << elements->depth)
        return NULL;
    struct segment *segment = elements->directory[*at];
    *at += (size_t)1 << (elements->depth - segment->depth);
    return segment;
}

void elements_free(struct elements *elements)
{
    if (elements == NULL)
        return;
    size_t at = 0;
    for (uint32_t i = 0; elements->arrivals != NULL && i < elements->arrivals->count; i++)
        element_free(elements->arrivals->elements[i]);
    mem_free(elements->arrivals);
    for (struct segment *segment; (segment = next_segment(elements, &at)) != NULL;) {
        for (uint32_t i = 0; i < segment->slot_count; i++)
            element_free(slot_element(segment->slots[i]));
        mem_free(segment);
    }
    mem_free(elements->directory);
    mem_free(elements);
}

uint64_t elements_count(const struct elements *elements)
{
    return elements->count + (elements->arrivals == NULL ? 0 : elements->arrivals->count);
}

size_t elements_memory(const struct elements *elements)
{
    return elements->memory;
}

/* Returns the index of the slot that contains the key, or slot_count if there is none. */
static uint32_t find_slot(const struct segment *segment, uint64_t hash, struct bytes key)
{
    uint32_t at = home_slot(segment, hash);
    for (; at < segment->slot_count && segment->slots[at] != 0; at++) {
        if (has_tag(segment->slots[at], hash) &&
            bytes_equal(element_key(slot_element(segment->slots[at])), key))
            return at;
    }
    return segment->slot_count;
}

struct element *elements_find(const struct elements *elements, struct bytes key)
{
    uint64_t hash = hash_key(elements, key);
    const struct segment *segment = find_segment(elements, hash);
    uint32_t at = find_slot(segment, hash, key);
    return at == segment->slot_count ? NULL : slot_element(segment->slots[at]);
}

static bool is_nearly_full(const struct segment *segment)
{
    return segment->count >= segment->capacity - segment->capacity / 7u;
}

static void insert_with_hash(struct elements *elements, struct element *element, uint64_t hash)
{
    if (is_nearly_full(find_segment(elements, hash)))
        (void)make_room_for_hash(elements, hash);
    while (!segment_put(find_segment(elements, hash), element, hash)) {
        if (!make_room_for_hash(elements, hash))
            set_directory_entries(elements, hash,
                                  extend_tail(elements, find_segment(elements, hash)));
    }
    elements->count++;
    elements->memory += element_memory(element);
}

void elements_insert(struct elements *elements, struct element *element)
{
    insert_with_hash(elements, element, hash_key(elements, element_key(element)));
}

static bool add_if_new(struct elements *elements, struct element *element, uint64_t hash)
{
    const struct segment *segment = find_segment(elements, hash);
    if (find_slot(segment, hash, element_key(element)) != segment->slot_count)
        return false;
    insert_with_hash(elements, element, hash);
    return true;
}

bool elements_add(struct elements *elements, struct element *element)
{
    return add_if_new(elements, element, hash_key(elements, element_key(element)));
}

/* Inserts all collected elements. Returns false if one of their keys was already in the table. The
 * function first prefetches the heads of the segments and then the slots, so that the cache misses
 * overlap. */
static bool insert_arrivals(struct elements *elements)
{
    struct arrivals *arrivals = elements->arrivals;
    bool are_new = true;
    for (uint32_t i = 0; i < arrivals->count; i++)
        __builtin_prefetch(find_segment(elements, arrivals->hashes[i]), 1);
    for (uint32_t i = 0; i < arrivals->count; i++) {
        const struct segment *segment = find_segment(elements, arrivals->hashes[i]);
        __builtin_prefetch(&segment->slots[home_slot(segment, arrivals->hashes[i])], 1);
    }
    for (uint32_t i = 0; i < arrivals->count; i++) {
        bool is_new = add_if_new(elements, arrivals->elements[i], arrivals->hashes[i]);
        if (!is_new)
            element_free(arrivals->elements[i]);
        are_new &= is_new;
    }
    arrivals->count = 0;
    return are_new;
}

bool elements_load(struct elements *elements, struct element *element)
{
    if (elements->arrivals == NULL)
        elements->arrivals = mem_zero(sizeof(*elements->arrivals));
    struct arrivals *arrivals = elements->arrivals;
    arrivals->hashes[arrivals->count] = hash_key(elements, element_key(element));
    arrivals->elements[arrivals->count++] = element;
    return arrivals->count < ARRIVALS_MAX || insert_arrivals(elements);
}

bool elements_finish_load(struct elements *elements)
{
    bool are_new = elements->arrivals == NULL || insert_arrivals(elements);
    mem_free(elements->arrivals);
    elements->arrivals = NULL;
    return are_new;
}

/* Frees the segments and the directory, but not the elements. */
static void free_segments(struct elements *elements)
{
    size_t at = 0;
    for (struct segment *segment; (segment = next_segment(elements, &at)) != NULL;)
        mem_free(segment);
    mem_free(elements->directory);
}

/* Creates a directory of empty segments that would be about half full with `count` elements. */
static void create_segments(struct elements *elements, uint64_t count)
{
    uint8_t depth = 0;
    while (count >> depth > RESERVE_PER_SEGMENT)
        depth++;
    elements->count = 0;
    elements->depth = depth;
    elements->directory = mem_alloc(sizeof(struct segment *) << depth);
    elements->memory = mem_size(elements) + mem_size(elements->directory);
    size_t capacity = capacity_for_count((size_t)(count >> depth));
    for (size_t i = 0; i < (size_t)1 << depth; i++)
        elements->directory[i] = segment_new(elements, capacity, tail_size(capacity), depth);
}

void elements_reserve(struct elements *elements, uint64_t count)
{
    struct elements old = *elements;
    uint64_t cursor = 0;
    if (count > RESERVE_MAX)
        count = RESERVE_MAX;
    if (count <= old.count)
        return;
    create_segments(elements, count);
    for (struct element *each; (each = elements_next(&old, &cursor)) != NULL;)
        elements_insert(elements, each);
    free_segments(&old);
}

/* Returns the slot that contains this element, and the segment of the slot. */
static uint64_t *find_slot_of_element(const struct elements *elements,
                                      const struct element *element, struct segment **segment)
{
    uint64_t hash = hash_key(elements, element_key(element));
    *segment = find_segment(elements, hash);
    uint32_t at = home_slot(*segment, hash);
    while (at < (*segment)->slot_count && slot_element((*segment)->slots[at]) != element)
        at++;
    ASSERT(at < (*segment)->slot_count);
    return &(*segment)->slots[at];
}

void elements_prefetch_slot(const struct elements *elements, const struct element *element)
{
    uint64_t hash = hash_key(elements, element_key(element));
    const struct segment *segment = find_segment(elements, hash);
    __builtin_prefetch(&segment->slots[home_slot(segment, hash)]);
}

void elements_replace(struct elements *elements, struct element *old, struct element *element)
{
    struct segment *segment;
    uint64_t *slot = find_slot_of_element(elements, old, &segment);
    ASSERT(bytes_equal(element_key(old), element_key(element)));
    *slot = (*slot & ~ADDRESS_MASK) | (uint64_t)(uintptr_t)element;
    elements->memory += element_memory(element);
    elements->memory -= element_memory(old);
    element_free(old);
}

/* Closes the gap that a removed element has left. Moves later elements forward, but none of them
 * before its home slot. Their keys are fetched first, so that the cache misses overlap. */
static void close_gap(const struct elements *elements, struct segment *segment, uint32_t gap)
{
    for (uint32_t at = gap + 1; at < segment->slot_count && segment->slots[at] != 0; at++)
        __builtin_prefetch(slot_element(segment->slots[at]));
    for (uint32_t at = gap + 1; at < segment->slot_count && segment->slots[at] != 0; at++) {
        if (home_slot(segment, slot_hash(elements, segment->slots[at])) > gap)
            continue;
        segment->slots[gap] = segment->slots[at];
        gap = at;
    }
    segment->slots[gap] = 0;
}

void elements_remove(struct elements *elements, struct element *element)
{
    ASSERT(elements->count > 0);
    struct segment *segment;
    uint64_t *slot = find_slot_of_element(elements, element, &segment);
    close_gap(elements, segment, (uint32_t)(slot - segment->slots));
    segment->count--;
    elements->count--;
    elements->memory -= element_memory(element);
    if (segment->capacity > 4 * CAPACITY_MIN && segment->count < segment->capacity / 8u)
        (void)resize_segment(elements, hash_key(elements, element_key(element)), segment,
                             capacity_for_count(segment->count));
}

/* ---- sampling ---- */

static struct element *nth_element(const struct elements *elements, uint64_t position)
{
    size_t at = 0;
    struct segment *segment = next_segment(elements, &at);
    while (position >= segment->count) {
        position -= segment->count;
        segment = next_segment(elements, &at);
    }
    for (uint32_t i = 0;; i++) {
        if (segment->slots[i] != 0 && position-- == 0)
            return slot_element(segment->slots[i]);
    }
}

static uint64_t next_random(uint64_t *state)
{
    return *state = hash_bytes(bytes_of(state, sizeof(*state)), 0);
}

/* Selects a random segment by a random hash, and then a random slot of this segment. Repeats this
 * until the slot contains an element. Slots of segments that are small or cover many hashes are
 * selected more often than others. So elements of these segments are sometimes rejected, and all
 * elements have the same probability. */
struct element *elements_sample(const struct elements *elements, uint64_t random)
{
    ASSERT(elements->arrivals == NULL);
    if (elements->count == 0)
        return NULL;
    uint64_t most = (CAPACITY_MAX + tail_size(CAPACITY_MAX)) << elements->depth;
    if (elements->depth == 0)
        most = elements->directory[0]->slot_count;
    for (int i = 0; i < SAMPLE_TRIES; i++) {
        uint64_t hash = next_random(&random) >> (64 - HASH_BITS);
        const struct segment *segment = find_segment(elements, hash);
        uint64_t weight = (uint64_t)segment->slot_count << segment->depth;
        if (next_random(&random) % most >= weight)
            continue; /* This comes first, because reading a slot is a cache miss. */
        uint64_t slot = segment->slots[next_random(&random) % segment->slot_count];
        if (slot != 0)
            return slot_element(slot);
    }
    return nth_element(elements, next_random(&random) % elements->count);
}

/* ---- iterating ---- */

/* The cursor is the index of a directory entry << 32 | the index of a slot. */
struct element *elements_next(const struct elements *elements, uint64_t *cursor)
{
    size_t at = (size_t)(*cursor >> 32);
    uint32_t slot = (uint32_t)*cursor;
    while (at < (size_t)1 << elements->depth) {
        size_t after = at;
        const struct segment *segment = next_segment(elements, &after);
        for (; slot < segment->slot_count; slot++) {
            if (segment->slots[slot] == 0)
                continue;
            *cursor = (uint64_t)at << 32 | (slot + 1);
            return slot_element(segment->slots[slot]);
        }
        at = after;
        slot = 0;
    }
    *cursor = (uint64_t)at << 32;
    return NULL;
}

/* Returns the smallest hash that belongs to the segment. `hash` is any hash of the segment. */
static uint64_t first_hash_of_segment(const struct segment *segment, uint64_t hash)
{
    return hash & ~((HASH_END >> segment->depth) - 1);
}

static uint64_t hash_after_segment(const struct segment *segment, uint64_t hash)
{
    return first_hash_of_segment(segment, hash) + (HASH_END >> segment->depth);
}

/* Returns the smallest hash whose home slot is at or after `slot`. `hash` is any hash of the
 * segment. */
static uint64_t first_hash_of_slot(const struct segment *segment, uint64_t hash, uint32_t slot)
{
    uint64_t fraction = (((uint64_t)slot << 32) + segment->capacity - 1) / segment->capacity;
    uint64_t step = (UINT64_C(1) << segment->depth) - 1;
    return first_hash_of_segment(segment, hash) +
           (((fraction << (HASH_BITS - 32)) + step) >> segment->depth);
}

/* Scans one segment from the cursor on and returns the next cursor. The scan stops only at an empty
 * slot, because all elements after an empty slot also have their home slots after it. The next
 * cursor therefore misses no element. */
static uint64_t scan_segment(const struct elements *elements, uint64_t cursor, uint64_t count,
                             struct buf *out)
{
    const struct segment *segment = find_segment(elements, cursor);
    for (uint32_t at = home_slot(segment, cursor); at < segment->slot_count; at++) {
        uint64_t slot = segment->slots[at];
        if (slot != 0) {
            struct element *element = slot_element(slot);
            if (slot_hash(elements, slot) >= cursor)
                buf_append(out, bytes_of(&element, sizeof(struct element *)));
        } else if (out->size / sizeof(struct element *) >= count && at + 1 < segment->capacity) {
            return first_hash_of_slot(segment, cursor, at + 1);
        }
    }
    return hash_after_segment(segment, cursor);
}

uint64_t elements_scan(const struct elements *elements, uint64_t cursor, uint64_t count,
                       struct buf *out)
{
    ASSERT(elements->arrivals == NULL);
    ASSERT(cursor < HASH_END);
    do
        cursor = scan_segment(elements, cursor, count, out);
    while (cursor < HASH_END && out->size / sizeof(struct element *) < count);
    return cursor == HASH_END ? 0 : cursor;
}

/* ---- check ---- */

static size_t check_segment(const struct elements *elements, const struct segment *segment,
                            uint64_t prefix)
{
    uint32_t count = 0;
    size_t memory = mem_size(segment);
    for (uint32_t at = 0; at < segment->slot_count; at++) {
        uint64_t slot = segment->slots[at];
        if (slot == 0)
            continue;
        uint64_t hash = slot_hash(elements, slot);
        ASSERT(has_tag(slot, hash) && segment->depth <= elements->depth);
        ASSERT(segment->depth == 0 || hash >> (HASH_BITS - segment->depth) == prefix);
        for (uint32_t before = home_slot(segment, hash); before < at; before++)
            ASSERT(segment->slots[before] != 0);
        ASSERT(home_slot(segment, hash) <= at);
        memory += element_memory(slot_element(slot));
        count++;
    }
    ASSERT(count == segment->count);
    return memory;
}

void elements_check(const struct elements *elements)
{
    size_t memory = mem_size(elements) + mem_size(elements->directory), at = 0;
    uint64_t count = 0;
    for (;;) {
        size_t first = at;
        const struct segment *segment = next_segment(elements, &at);
        if (segment == NULL)
            break;
        for (size_t i = first; i < at; i++)
            ASSERT(elements->directory[i] == segment);
        memory += check_segment(elements, segment, first >> (elements->depth - segment->depth));
        count += segment->count;
    }
    ASSERT(count == elements->count && memory == elements->memory);
}
