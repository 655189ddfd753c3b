#include "server/push/client_ids.h"

#include <string.h>

#include "base/util/mem.h"

/* Returns the position of `id`, or the position where it must be inserted. */
static size_t find_id_position(const struct client_ids *clients, uint64_t id)
{
    size_t low = 0, high = clients->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (clients->ids[middle] < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

bool client_ids_has(const struct client_ids *clients, uint64_t id)
{
    size_t at = find_id_position(clients, id);
    return at < clients->count && clients->ids[at] == id;
}

bool client_ids_add(struct client_ids *clients, uint64_t id)
{
    size_t at = find_id_position(clients, id);
    if (at < clients->count && clients->ids[at] == id)
        return false;
    if (clients->count == clients->capacity) {
        clients->capacity = clients->capacity == 0 ? 1 : 2 * clients->capacity;
        clients->ids = mem_realloc(clients->ids, clients->capacity * sizeof(*clients->ids));
    }
    memmove(clients->ids + at + 1, clients->ids + at, (clients->count - at) * sizeof(id));
    clients->ids[at] = id;
    clients->count++;
    return true;
}

void client_ids_remove(struct client_ids *clients, uint64_t id)
{
    size_t at = find_id_position(clients, id);
    if (at == clients->count || clients->ids[at] != id)
        return;
    clients->count--;
    memmove(clients->ids + at, clients->ids + at + 1, (clients->count - at) * sizeof(id));
}

void client_ids_free(struct client_ids *clients)
{
    mem_free(clients->ids);
    *clients = (struct client_ids){0};
}
