/* The parent of a split holds its rows at the split entry until the child has cloned them.
 *
 *            split entry              store_flush_begin            store_flush_end
 *      ------------------> APPLIED --------------------> FROZEN ------------------> FLUSHED
 *                       applies nothing                applies again         flushes nothing more
 *
 * The states are not stored: they follow from held_index and the positions of the rows. Nor is the
 * hold durable. A start derives it from `M split` and the applied index, or replays the entry. */
#include "fsm/store/store_state.h"

struct bytes store_slot_table(const struct store *store)
{
    return buf_bytes(&store->split.slots);
}

bool store_pending_split(const struct store *store, struct pending_split *out)
{
    return store->split.pending.size > 0 &&
           pending_split_decode(buf_bytes(&store->split.pending), out);
}

void store_hold_split_at(struct store *store, uint64_t index)
{
    struct pending_split split;
    if (!store_pending_split(store, &split) || split.index != index)
        return;
    store->held_index = index;
    store->held_child = split.child;
}

uint32_t store_held_child(const struct store *store)
{
    ASSERT(store_holds_split(store));
    return store->held_child;
}

bool store_holds_split(const struct store *store)
{
    return store->held_index != 0 && store->phase != STORE_PHASE_FAILED;
}

bool store_has_flushed_split(const struct store *store)
{
    ASSERT(store->held_index == 0 || store->flushed.index <= store->held_index);
    return store_holds_split(store) && store->flushed.index == store->held_index;
}

void store_expect_split(struct store *store, bool is_expected)
{
    store->expects_split = is_expected;
}

bool store_sweeps_foreign_rows(const struct store *store)
{
    return store->foreign.is_on && store->sweep_pending;
}

bool store_can_clone(const struct store *store)
{
    return store_has_flushed_split(store) && store->phase == STORE_PHASE_OPEN &&
           store->hold != STORE_HOLD_ALL && store->kv->ops->clone != NULL;
}

bool store_is_being_cloned(const struct store *store)
{
    return store->clone_count > 0;
}

void store_release_split(struct store *store)
{
    store->held_index = 0;
}

/* A replica that replays its log can reach the next split before it has cloned the last one. */
bool store_may_apply(const struct store *store, const struct entry *entry)
{
    if (!store_holds_split(store))
        return true;
    const struct meta *newest =
        store->frozen.buffer != NULL ? &store->frozen.meta : &store->flushed;
    return newest->index == store->held_index &&
           !(entry->kind == ENTRY_ROWS && rows_are_split(entry_rows(entry)));
}
