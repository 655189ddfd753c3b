/* A set of client ids as a sorted array. New clients have larger ids than old ones, so a new id is
 * usually appended. Some of the clients may have disconnected. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* All zero is valid and empty. */
struct client_ids {
    uint64_t *ids;
    size_t count, capacity;
};

bool client_ids_has(const struct client_ids *clients, uint64_t id); /* O(log count) */

/* Returns false if the set already contains the id. */
bool client_ids_add(struct client_ids *clients, uint64_t id);
void client_ids_remove(struct client_ids *clients, uint64_t id);
void client_ids_free(struct client_ids *clients);
