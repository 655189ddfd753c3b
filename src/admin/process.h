/* The values of INFO that the server itself has. */
#pragma once

#include "server/info.h"

/* Adds functions to the sections server, clients, memory, persistence, stats, replication, cpu,
 * commandstats, latencystats, errorstats and cluster. */
void info_server_register(struct info *info, struct server *server);
