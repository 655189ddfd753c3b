/* The metrics of the server: its clients, and what they have done. */
#pragma once

#include <stdint.h>

struct connections;
struct metrics;

void server_metrics_add(struct metrics *metrics, struct connections *connections);

/* Returns the memory of all clients in bytes. O(clients). */
uint64_t server_metrics_clients_memory(const struct connections *connections);
