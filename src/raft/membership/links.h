/* Creates and updates the links to other members. */
#pragma once

#include "base/util/log.h"
#include "raft/peers/peers.h"

/* Connects to the member, or updates the address of an existing link. A member without an address
 * is ignored. Logs a warning if the limit of links is reached. REQUIRES: member is another node. */
void links_connect(struct peers *peers, struct log *log, const struct member *member);
