#include "ops/import/shard_tag.h"

#include "base/codec/slot.h"
#include "base/util/number.h"
#include "router/slots/slot_map.h"

struct shard_tag shard_tag_find(const struct slot_map *map, uint32_t shard)
{
    ASSERT(shard < slot_map_table(map)->shard_count);
    struct shard_tag tag = {.shard = shard, .text = "{"};
    char digits[NUMBER_INTEGER_SIZE_MAX];
    struct bytes number;
    uint32_t next = 0;
    do /* The numbers up to 110,000 have all slots. */
        number = bytes_of(digits, number_format_u64(digits, next++));
    while (slot_map_shard_of_slot(map, slot_of_key(NULL, number)) != shard);
    memcpy(tag.text + 1, number.data, number.size);
    tag.text[number.size + 1] = '}';
    return tag;
}
