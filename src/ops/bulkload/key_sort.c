/* A radix sort that begins with the most significant bits. Row keys have long common prefixes, and
 * reading a key is a cache miss. So each reference has a copy of seven bytes of its key, the word,
 * and the next word is read only for keys whose words are equal. */
#include "ops/bulkload/key_sort.h"

#include "base/util/bytes.h"
#include "base/util/endian.h"

enum {
    WORD_BYTES = 7,
    WORD_CONTINUES = WORD_BYTES + 1, /* the lowest byte of a word if the key has more bytes */
    BUCKETS = 256,
    INSERTION_MAX = 24,
};

/* Keys that are equal in their first `depth` bytes. Their words have the bytes after these. */
struct group {
    struct sort_key *keys;
    size_t count;
    uint32_t depth;
};

/* The lowest byte of a word is the number of bytes that the key has left, at most WORD_CONTINUES.
 * So a key sorts before the same key with zeros appended. */
static void load_words(const uint8_t *block, struct group group)
{
    for (size_t i = 0; i < group.count; i++) {
        struct sort_key *key = &group.keys[i];
        const uint8_t *at = block + key->offset + group.depth;
        uint32_t left = key->size - group.depth;
        if (left >= WORD_CONTINUES) {
            key->word = (get_be64(at) & ~UINT64_C(0xff)) | WORD_CONTINUES;
            continue;
        }
        uint8_t padded[8] = {0};
        memcpy(padded, at, left);
        key->word = get_be64(padded) | left;
    }
}

static bool is_before(const uint8_t *block, const struct sort_key *a, const struct sort_key *b)
{
    if (a->word != b->word)
        return a->word < b->word;
    struct bytes first = bytes_of(block + a->offset, a->size);
    return bytes_compare(first, bytes_of(block + b->offset, b->size)) < 0;
}

static void sort_by_insertion(const uint8_t *block, struct group group)
{
    for (size_t i = 1; i < group.count; i++) {
        struct sort_key moved = group.keys[i];
        size_t at = i;
        for (; at > 0 && is_before(block, &moved, &group.keys[at - 1]); at--)
            group.keys[at] = group.keys[at - 1];
        group.keys[at] = moved;
    }
}

static uint64_t find_differing_bits(struct group group)
{
    uint64_t bits = 0;
    for (size_t i = 1; i < group.count; i++)
        bits |= group.keys[i].word ^ group.keys[0].word;
    return bits;
}

/* Orders the keys by the eight bits at `shift`, and sets where each bucket ends. */
static void distribute(struct group group, struct sort_key *scratch, int shift,
                       uint32_t ends[BUCKETS])
{
    memset(ends, 0, BUCKETS * sizeof(*ends));
    for (size_t i = 0; i < group.count; i++)
        ends[group.keys[i].word >> shift & 0xff]++;
    for (uint32_t bucket = 0, begin = 0; bucket < BUCKETS; bucket++) {
        uint32_t count = ends[bucket];
        ends[bucket] = begin;
        begin += count;
    }
    for (size_t i = 0; i < group.count; i++)
        scratch[ends[group.keys[i].word >> shift & 0xff]++] = group.keys[i];
    memcpy(group.keys, scratch, group.count * sizeof(*scratch));
}

static void sort_group(const uint8_t *block, struct group group, struct sort_key *scratch);

/* Sorts all buckets except the largest one, and returns that. Each recursion therefore has at most
 * half of the keys, which limits the depth of the stack. */
static struct group sort_small_buckets(const uint8_t *block, struct group group,
                                       struct sort_key *scratch, uint64_t differing_bits)
{
    uint32_t ends[BUCKETS];
    int shift = 56 - __builtin_clzll(differing_bits);
    distribute(group, scratch, shift < 0 ? 0 : shift, ends);
    struct group largest = {0};
    for (uint32_t bucket = 0, begin = 0; bucket < BUCKETS; begin = ends[bucket++]) {
        struct group next = {group.keys + begin, ends[bucket] - begin, group.depth};
        struct group smaller = next.count > largest.count ? largest : next;
        if (next.count > largest.count)
            largest = next;
        if (smaller.count > 1)
            sort_group(block, smaller, scratch);
    }
    return largest;
}

static void sort_group(const uint8_t *block, struct group group, struct sort_key *scratch)
{
    while (group.count > INSERTION_MAX) {
        uint64_t differing_bits = find_differing_bits(group);
        if (differing_bits != 0) {
            group = sort_small_buckets(block, group, scratch, differing_bits);
        } else if ((group.keys[0].word & 0xff) == WORD_CONTINUES) {
            group.depth += WORD_BYTES;
            load_words(block, group);
        } else {
            return; /* All keys are equal. */
        }
    }
    sort_by_insertion(block, group);
}

void key_sort(const uint8_t *block, struct sort_key *keys, struct sort_key *scratch, size_t count)
{
    struct group all = {keys, count, 0};
    load_words(block, all);
    sort_group(block, all, scratch);
}
