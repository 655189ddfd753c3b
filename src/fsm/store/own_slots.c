/* A keyspace has up to three runs: the slots below the own range, this range, and those above. */
#include "fsm/store/own_slots.h"

bool own_slots_set_table(struct own_slots *own, struct bytes table, uint32_t shard)
{
    struct slot_table decoded;
    if (!slot_table_decode(table, &decoded) || shard >= decoded.shard_count)
        return false;
    own->range = decoded.ranges[shard];
    own->is_partial = decoded.shard_count > 1;
    return true;
}

struct bytes own_slots_end_of_run(const struct own_slots *own, struct bytes key,
                                  uint8_t space[static OWN_SLOTS_SEEK_SIZE])
{
    ASSERT(own_slots_is_in_run(key));
    uint32_t ksid = get_be32(key.data + OWN_SLOTS_K_OFFSET);
    uint16_t slot = get_be16(key.data + OWN_SLOTS_K_OFFSET + sizeof(ksid));
    if (own->is_partial && ksid != own->shared_ksid && slot <= own->range.last) {
        slot = slot < own->range.first ? own->range.first : (uint16_t)(own->range.last + 1);
    } else if (ksid < UINT32_MAX) {
        ksid++;
        slot = 0;
    } else {
        space[0] = ROW_KIND_KEY + 1;
        return bytes_of(space, 1);
    }
    space[0] = ROW_KIND_KEY;
    put_be32(space + OWN_SLOTS_K_OFFSET, ksid);
    put_be16(space + OWN_SLOTS_K_OFFSET + sizeof(ksid), slot);
    return bytes_of(space, OWN_SLOTS_SEEK_SIZE);
}
