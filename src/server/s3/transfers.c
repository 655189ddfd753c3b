#include "server/s3/transfers.h"

void transfers_init(struct transfers *transfers, void (*advance)(struct transfer *transfer))
{
    *transfers = (struct transfers){.advance = advance};
    list_init(&transfers->ready);
    list_init(&transfers->parked);
    list_init(&transfers->starved);
    list_init(&transfers->slots);
    list_init(&transfers->queued);
}

void transfers_run(struct transfers *transfers)
{
    if (transfers->is_running)
        return;
    transfers->is_running = true;
    while (!list_is_empty(&transfers->ready)) {
        struct transfer *transfer =
            CONTAINER_OF(transfers->ready.next, struct transfer, ready_link);
        list_remove(&transfer->ready_link);
        transfers->advance(transfer);
    }
    transfers->is_running = false;
}

void transfer_init(struct transfer *transfer, struct transfers *all)
{
    *transfer = (struct transfer){.all = all};
    list_init(&transfer->ready_link);
    list_init(&transfer->parked_link);
    list_init(&transfer->starved_link);
    list_init(&transfer->slot_link);
}

void transfer_fini(struct transfer *transfer)
{
    transfer_release_slot(transfer);
    transfer_set_memory(transfer, 0, 0);
    list_remove(&transfer->starved_link);
    list_remove(&transfer->ready_link);
}

void transfer_wake(struct transfer *transfer)
{
    if (list_is_empty(&transfer->ready_link))
        list_push_back(&transfer->all->ready, &transfer->ready_link);
}

/* ---- memory ---- */

/* Bytes that are being shed count as busy. */
static void count_memory(struct transfer *transfer, size_t parked_size, size_t busy_size)
{
    struct transfers *all = transfer->all;
    if (transfer->must_shed) {
        busy_size += parked_size;
        parked_size = 0;
    }
    if (parked_size < transfer->parked_size || parked_size == 0)
        list_remove(&transfer->parked_link);
    if (parked_size > 0 && list_is_empty(&transfer->parked_link))
        list_push_back(&all->parked, &transfer->parked_link);
    all->parked_size += parked_size - transfer->parked_size;
    all->busy_size += busy_size - transfer->busy_size;
    transfer->parked_size = parked_size;
    transfer->busy_size = busy_size;
}

void transfer_set_memory(struct transfer *transfer, size_t parked_size, size_t busy_size)
{
    struct transfers *all = transfer->all;
    count_memory(transfer, parked_size, busy_size);
    while (all->parked_size > TRANSFERS_PARKED_MAX) {
        struct transfer *oldest = CONTAINER_OF(all->parked.next, struct transfer, parked_link);
        oldest->must_shed = true;
        count_memory(oldest, oldest->parked_size, oldest->busy_size);
        transfer_wake(oldest);
    }
    while (all->busy_size < TRANSFERS_BUSY_MAX && !list_is_empty(&all->starved)) {
        struct transfer *starved = CONTAINER_OF(all->starved.next, struct transfer, starved_link);
        list_remove(&starved->starved_link);
        transfer_wake(starved);
    }
}

bool transfer_may_receive(struct transfer *transfer)
{
    bool has_room = transfer->all->busy_size < TRANSFERS_BUSY_MAX;
    if (!has_room && list_is_empty(&transfer->starved_link))
        list_push_back(&transfer->all->starved, &transfer->starved_link);
    return has_room;
}

/* ---- slots ---- */

static bool uses_slot(const struct list *link, struct transfer_slot slot)
{
    const struct transfer *transfer = CONTAINER_OF(link, const struct transfer, slot_link);
    return transfer->slot.shard == slot.shard && transfer->slot.is_write == slot.is_write;
}

static void grant_slot(struct transfer *transfer)
{
    list_remove(&transfer->slot_link);
    list_push_back(&transfer->all->slots, &transfer->slot_link);
    transfer->has_slot = true;
}

/* A transfer that has queued keeps that place, also if it needs another slot by then. */
bool transfer_take_slot(struct transfer *transfer, struct transfer_slot slot)
{
    struct transfers *all = transfer->all;
    if (!list_is_empty(&transfer->slot_link))
        return transfer->has_slot;
    size_t count = 0;
    for (const struct list *at = all->slots.next; at != &all->slots; at = at->next)
        count += uses_slot(at, slot);
    transfer->slot = slot;
    if (count < TRANSFERS_SLOTS_MAX)
        grant_slot(transfer);
    else
        list_push_back(&all->queued, &transfer->slot_link);
    return transfer->has_slot;
}

void transfer_release_slot(struct transfer *transfer)
{
    struct transfers *all = transfer->all;
    bool had_slot = transfer->has_slot;
    transfer->has_slot = false;
    list_remove(&transfer->slot_link);
    for (struct list *at = all->queued.next; had_slot && at != &all->queued; at = at->next) {
        if (!uses_slot(at, transfer->slot))
            continue;
        struct transfer *next = CONTAINER_OF(at, struct transfer, slot_link);
        grant_slot(next);
        transfer_wake(next);
        return;
    }
}
