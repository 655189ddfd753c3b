#include "server/push/recent_changes.h"

#include "base/util/mem.h"

/* A false result needs two changes in one slot while a read is under way. */
enum { SLOTS = 512 };

/* The newest change of the keys whose hashes share a slot. */
struct recent_change {
    uint64_t hash, index, writer;
    uint64_t other_index; /* the newest change of another key, or by another client */
};

void recent_changes_free(struct recent_changes *recent)
{
    mem_free(recent->slots);
    *recent = (struct recent_changes){0};
}

void recent_changes_add_key(struct recent_changes *recent, uint64_t hash, uint64_t index,
                            uint64_t writer)
{
    if (recent->slots == NULL)
        recent->slots = mem_zero(SLOTS * sizeof(*recent->slots));
    struct recent_change *slot = &recent->slots[hash % SLOTS];
    bool is_same = slot->hash == hash && slot->writer == writer;
    if (index < slot->index) {
        slot->other_index = index > slot->other_index ? index : slot->other_index;
        return;
    }
    *slot = (struct recent_change){hash, index, writer, is_same ? slot->other_index : slot->index};
}

void recent_changes_add_all(struct recent_changes *recent, uint64_t index)
{
    if (recent->all_index < index)
        recent->all_index = index;
}

bool recent_changes_contain(const struct recent_changes *recent, uint64_t hash, uint64_t index,
                            uint64_t ignored)
{
    if (recent->all_index > index || recent->slots == NULL)
        return recent->all_index > index;
    const struct recent_change *slot = &recent->slots[hash % SLOTS];
    bool is_ignored = ignored != 0 && slot->writer == ignored;
    return slot->other_index > index || (slot->hash == hash && slot->index > index && !is_ignored);
}
