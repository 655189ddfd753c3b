/* The entries are in segments of 64 KiB. The first bits of a hash select the segment through a
 * directory. A segment that becomes full is divided into two (extendible hashing). So the cache
 * grows with the number of values, and no thread ever waits until a large table is copied. */
#include "fsm/blob/value_positions.h"

#include <pthread.h>
#include <stdatomic.h>

#include "base/util/hash.h"
#include "base/util/mem.h"

enum {
    BUCKET_ENTRIES = 8,
    SEGMENT_BUCKETS = 341, /* 64 KiB */
    SEGMENT_ENTRIES = SEGMENT_BUCKETS * BUCKET_ENTRIES,
    /* A segment is divided when both buckets of a new entry are full, but not before it has this
     * number of entries. */
    SEGMENT_FULL = SEGMENT_ENTRIES / 4 * 3,
    /* With more entries, the search for an entry that can move to its other bucket often fails. */
    SEGMENT_CROWDED = SEGMENT_ENTRIES / 16 * 15,
    DEPTH_MAX = 24,
    CHANGES_PER_LOCK = 64,
    CHECK_SEED = 0x51,
    FILE_MAX = INT32_MAX,
};

struct segment {
    uint32_t depth; /* number of bits that all hashes of the segment have in common */
    uint32_t count;
    struct value_position entries[SEGMENT_BUCKETS][BUCKET_ENTRIES]; /* file 0: unused */
};

_Static_assert(sizeof(struct segment) <= 65536, "a segment has at most 64 KiB");

struct value_positions {
    pthread_mutex_t lock;
    _Atomic uint64_t size_max;
    struct segment **directory; /* 2^depth pointers; NULL: the cache is empty */
    uint32_t depth;
    _Atomic uint64_t segment_count;
};

struct value_positions *value_positions_new(uint64_t size_max)
{
    struct value_positions *positions = mem_zero(sizeof(*positions));
    int err = pthread_mutex_init(&positions->lock, NULL);
    ASSERT(err == 0);
    positions->size_max = size_max;
    return positions;
}

/* Frees all segments. Several positions of the directory may point to one segment. */
static void free_segments(struct value_positions *positions)
{
    size_t count = positions->directory == NULL ? 0 : (size_t)1 << positions->depth;
    for (size_t at = 0; at < count;) {
        struct segment *segment = positions->directory[at];
        at += (size_t)1 << (positions->depth - segment->depth);
        mem_free(segment);
        positions->segment_count--;
    }
    ASSERT(positions->segment_count == 0);
    mem_free(positions->directory);
    positions->directory = NULL;
    positions->depth = 0;
}

void value_positions_free(struct value_positions *positions)
{
    if (positions == NULL)
        return;
    free_segments(positions);
    int err = pthread_mutex_destroy(&positions->lock);
    ASSERT(err == 0);
    mem_free(positions);
}

/* An empty cache is locked, too: a reader may be adding the first position. */
void value_positions_clear(struct value_positions *positions)
{
    pthread_mutex_lock(&positions->lock);
    free_segments(positions);
    pthread_mutex_unlock(&positions->lock);
}

void value_positions_set_size_max(struct value_positions *positions, uint64_t size_max)
{
    positions->size_max = size_max;
}

bool value_positions_is_enabled(const struct value_positions *positions)
{
    uint64_t size_max = positions->size_max;
    return size_max > 0 &&
           (positions->segment_count <= 1 || value_positions_memory(positions) <= size_max);
}

uint64_t value_positions_memory(const struct value_positions *positions)
{
    return positions->segment_count * sizeof(struct segment);
}

struct value_position value_position_of(uint64_t database, struct bytes key,
                                        const struct value_place *place)
{
    struct value_position position = {
        .hash = hash_bytes(key, database),
        .check = (uint16_t)hash_bytes(key, database ^ CHECK_SEED),
    };
    if (place == NULL || place->size > UINT16_MAX || place->offset > UINT32_MAX ||
        place->file > FILE_MAX)
        return position;
    position.file = place->file & FILE_MAX;
    position.is_plain = place->is_plain;
    position.offset = (uint32_t)place->offset;
    position.size = (uint16_t)place->size;
    position.checksum = place->checksum;
    return position;
}

/* ---- finding and changing entries ---- */

static struct segment *segment_of(const struct value_positions *positions, uint64_t hash)
{
    return positions->directory[positions->depth == 0 ? 0 : hash >> (64 - positions->depth)];
}

/* Returns one of the two buckets that may contain the entry. They depend on other bits of the hash
 * than the segment, so an entry keeps its bucket when its segment is divided. */
static struct value_position *bucket_of(struct segment *segment, const struct value_position *entry,
                                        int choice)
{
    uint64_t first = (entry->hash & UINT32_MAX) * SEGMENT_BUCKETS >> 32;
    uint64_t distance = choice == 0 ? 0 : 1 + entry->check % (SEGMENT_BUCKETS - 1);
    return segment->entries[(first + distance) % SEGMENT_BUCKETS];
}

/* Returns the entry of the key, or NULL. */
static struct value_position *find_entry(struct segment *segment,
                                         const struct value_position *wanted)
{
    for (int choice = 0; choice < 2; choice++) {
        struct value_position *bucket = bucket_of(segment, wanted, choice);
        for (uint32_t i = 0; i < BUCKET_ENTRIES; i++) {
            if (bucket[i].hash == wanted->hash && bucket[i].check == wanted->check &&
                bucket[i].file != 0)
                return &bucket[i];
        }
    }
    return NULL;
}

static struct value_position *find_unused_entry(struct segment *segment,
                                                const struct value_position *wanted)
{
    for (int choice = 0; choice < 2; choice++) {
        struct value_position *bucket = bucket_of(segment, wanted, choice);
        for (uint32_t i = 0; i < BUCKET_ENTRIES; i++) {
            if (bucket[i].file == 0)
                return &bucket[i];
        }
    }
    return NULL;
}

/* Makes room for an entry whose buckets are full: moves one of their entries to its other bucket.
 * Returns the place that has become unused, or NULL. */
static struct value_position *move_one_entry(struct segment *segment,
                                             const struct value_position *wanted)
{
    for (int choice = 0; choice < 2; choice++) {
        struct value_position *bucket = bucket_of(segment, wanted, choice);
        for (uint32_t i = 0; i < BUCKET_ENTRIES; i++) {
            struct value_position *unused = find_unused_entry(segment, &bucket[i]);
            if (unused != NULL) {
                *unused = bucket[i];
                return &bucket[i];
            }
        }
    }
    return NULL;
}

static struct segment *segment_new(struct value_positions *positions, uint32_t depth)
{
    struct segment *segment = mem_zero(sizeof(*segment));
    segment->depth = depth;
    positions->segment_count++;
    return segment;
}

static void double_directory(struct value_positions *positions)
{
    size_t count = (size_t)1 << positions->depth;
    struct segment **directory = mem_alloc(2 * count * sizeof(struct segment *));
    for (size_t i = 0; i < 2 * count; i++)
        directory[i] = positions->directory[i / 2];
    mem_free(positions->directory);
    positions->directory = directory;
    positions->depth++;
}

/* Moves the entries whose next bit is set to the new segment. */
static void move_entries(struct segment *from, struct segment *to)
{
    uint64_t bit = 1ULL << (64 - to->depth);
    for (uint32_t bucket = 0; bucket < SEGMENT_BUCKETS; bucket++) {
        for (uint32_t i = 0; i < BUCKET_ENTRIES; i++) {
            struct value_position *entry = &from->entries[bucket][i];
            if (entry->file == 0 || (entry->hash & bit) == 0)
                continue;
            to->entries[bucket][i] = *entry;
            entry->file = 0;
            from->count--;
            to->count++;
        }
    }
}

static bool may_divide(const struct value_positions *positions, const struct segment *segment)
{
    return segment->count >= SEGMENT_FULL && segment->depth < DEPTH_MAX &&
           (positions->segment_count + 1) * sizeof(struct segment) <= positions->size_max;
}

/* Divides the segment that contains the hash. */
static void divide_segment(struct value_positions *positions, struct segment *segment,
                           uint64_t hash)
{
    if (segment->depth == positions->depth)
        double_directory(positions);
    segment->depth++;
    struct segment *upper = segment_new(positions, segment->depth);
    move_entries(segment, upper);
    /* The upper half of the directory's pointers to the segment now belongs to the new one. */
    uint32_t shift = positions->depth - segment->depth;
    size_t first = (size_t)(hash >> (64 - segment->depth) | 1) << shift;
    for (size_t i = 0; i < (size_t)1 << shift; i++) {
        ASSERT(positions->directory[first + i] == segment);
        positions->directory[first + i] = upper;
    }
}

/* Adds an entry. If the cache cannot grow, the new entry replaces an arbitrary one. */
static void insert_entry(struct value_positions *positions, const struct value_position *position)
{
    if (positions->directory == NULL) {
        positions->directory = mem_alloc(sizeof(struct segment *));
        positions->directory[0] = segment_new(positions, 0);
    }
    struct segment *segment = segment_of(positions, position->hash);
    struct value_position *entry = find_unused_entry(segment, position);
    if (entry == NULL && may_divide(positions, segment)) {
        divide_segment(positions, segment, position->hash);
        segment = segment_of(positions, position->hash);
        entry = find_unused_entry(segment, position);
    }
    if (entry == NULL && segment->count < SEGMENT_CROWDED)
        entry = move_one_entry(segment, position);
    if (entry == NULL)
        entry = &bucket_of(segment, position, 0)[position->check % BUCKET_ENTRIES];
    else
        segment->count++;
    *entry = *position;
}

static void change_entry(struct value_positions *positions, const struct value_position *change)
{
    struct segment *segment =
        positions->directory == NULL ? NULL : segment_of(positions, change->hash);
    struct value_position *entry = segment == NULL ? NULL : find_entry(segment, change);
    if (entry != NULL) {
        *entry = *change;
        segment->count -= change->file == 0;
    } else if (change->file != 0 && value_positions_is_enabled(positions)) {
        insert_entry(positions, change);
    }
}

bool value_positions_find(struct value_positions *positions, uint64_t database, struct bytes key,
                          struct value_place *place)
{
    if (!value_positions_is_enabled(positions))
        return false;
    struct value_position wanted = value_position_of(database, key, NULL);
    if (pthread_mutex_trylock(&positions->lock) != 0)
        return false;
    const struct value_position *entry =
        positions->directory == NULL ? NULL
                                     : find_entry(segment_of(positions, wanted.hash), &wanted);
    if (entry != NULL)
        *place = (struct value_place){.file = entry->file,
                                      .offset = entry->offset,
                                      .size = entry->size,
                                      .checksum = entry->checksum,
                                      .is_plain = entry->is_plain};
    pthread_mutex_unlock(&positions->lock);
    return entry != NULL;
}

/* Most entries are in their first bucket. */
void value_positions_prefetch(struct value_positions *positions, uint64_t database,
                              struct bytes key)
{
    if (positions->segment_count == 0)
        return;
    const struct value_position wanted = {.hash = hash_bytes(key, database)};
    if (pthread_mutex_trylock(&positions->lock) != 0)
        return;
    if (positions->directory != NULL) {
        const struct value_position *bucket =
            bucket_of(segment_of(positions, wanted.hash), &wanted, 0);
        for (uint32_t i = 0; i < BUCKET_ENTRIES; i += 2) /* two entries fit into a cache line */
            __builtin_prefetch(&bucket[i]);
    }
    pthread_mutex_unlock(&positions->lock);
}

void value_positions_apply(struct value_positions *positions, const struct value_position *changes,
                           size_t count)
{
    pthread_mutex_lock(&positions->lock);
    for (size_t i = 0; i < count; i++) {
        if (i % CHANGES_PER_LOCK == CHANGES_PER_LOCK - 1) {
            pthread_mutex_unlock(&positions->lock);
            pthread_mutex_lock(&positions->lock);
        }
        change_entry(positions, &changes[i]);
    }
    pthread_mutex_unlock(&positions->lock);
}

void value_positions_add(struct value_positions *positions, const struct value_position *found,
                         size_t count, const _Atomic uint64_t *version, uint64_t expected)
{
    if (!value_positions_is_enabled(positions)) {
        if (positions->segment_count > 0)
            value_positions_clear(positions);
        return;
    }
    if (pthread_mutex_trylock(&positions->lock) != 0)
        return;
    for (size_t i = 0; i < count && *version == expected; i++) {
        ASSERT(found[i].file != 0);
        change_entry(positions, &found[i]);
    }
    pthread_mutex_unlock(&positions->lock);
}
