/* The metrics of the server: its clients, and what they have done. */
#pragma once

#include <stdint.h>

struct metrics;
struct server;

void server_add_metrics(struct server *server, struct metrics *metrics);

/* Returns the memory of all clients in bytes. O(clients). */
uint64_t server_clients_memory(const struct server *server);
