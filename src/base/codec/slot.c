/* Clients compute the slot of a key to find the right node. So the result must be the same as in
 * Redis Cluster for every key, even if it has unusual braces. */
#include "base/codec/slot.h"

#include "base/codec/slot_rules.h"
#include "base/util/assert.h"
#include "base/util/crc16.h"

/* Returns the hash tag of a key: the bytes between the first '{' and the next '}'. Returns the
 * whole key if the tag would be empty or the brace is never closed. */
static struct bytes find_hash_tag(struct bytes key)
{
    const uint8_t *open = key.size == 0 ? NULL : memchr(key.data, '{', key.size);
    if (open == NULL)
        return key;
    size_t rest = key.size - (size_t)(open + 1 - key.data);
    const uint8_t *close = rest == 0 ? NULL : memchr(open + 1, '}', rest);
    if (close == NULL || close == open + 1)
        return key;
    return bytes_of(open + 1, (size_t)(close - open - 1));
}

/* Returns the first words of a key, without the colon after them; the whole key if it has no more
 * words. */
static struct bytes find_first_words(struct bytes key, unsigned count)
{
    for (size_t i = 0; i < key.size; i++) {
        if (key.data[i] == ':' && --count == 0)
            return bytes_of(key.data, i);
    }
    return key;
}

/* Almost each cluster has groups, and most keys belong to none. Without this check, each of them
 * would be compared with all prefixes. */
static bool may_have_group(const struct slot_rules *rules, struct bytes key)
{
    if (key.size < 2)
        return key.size == 1;
    uint8_t bit = slot_rules_filter_bit(key);
    return (rules->filter[bit / 8] >> bit % 8 & 1) != 0;
}

/* Returns the part of a key that the first matching group selects, or else the whole key. */
static struct bytes find_group_name(const struct slot_rules *rules, struct bytes key)
{
    const uint8_t first = key.data[0];
    const struct key_group *end = rules->groups + rules->group_count;
    for (const struct key_group *group = rules->groups; group < end; group++) {
        if (first == group->prefix[0] && key.size >= group->prefix_size &&
            memcmp(key.data, group->prefix, group->prefix_size) == 0)
            return group->word_count == 0 ? bytes_of(key.data, group->prefix_size)
                                          : find_first_words(key, group->word_count);
    }
    return key;
}

uint16_t slot_of_key(const struct slot_rules *rules, struct bytes key)
{
    struct bytes hashed = find_hash_tag(key);
    if (rules != NULL && hashed.size == key.size && may_have_group(rules, key))
        hashed = find_group_name(rules, key);
    return crc16(hashed) % SLOT_COUNT;
}

bool slot_spreads_services(const struct slot_rules *rules)
{
    return rules != NULL && rules->spreads_services;
}

/* A tag consists of six octal digits, so it has 18 bits that can be chosen. CRC16 is linear: a bit
 * that is inverted in the tag inverts the same bits of the CRC, whatever the other bits are. So the
 * tag of each slot is the tag of slot 0 with some bits inverted: those of bit_tags[i], for each bit
 * i that is set in the slot. The constants are a solution of these linear equations. */
void slot_write_tag(uint16_t slot, char tag[static SLOT_TAG_SIZE])
{
    static const uint32_t bit_tags[] = {
        0554060, 0171620, 0651660, 0056260, 0214500, 0314200, 0325460,
        0041320, 0611440, 0645420, 0444560, 0171400, 0651220, 0341120,
    };
    uint32_t digits = 0256460; /* the tag of slot 0 */
    ASSERT(slot < SLOT_COUNT);
    for (size_t i = 0; i < COUNT_OF(bit_tags); i++)
        digits ^= (slot >> i & 1) != 0 ? bit_tags[i] : 0;
    for (int i = SLOT_TAG_SIZE - 1; i >= 0; i--, digits >>= 3)
        tag[i] = (char)('0' + (digits & 7));
}
