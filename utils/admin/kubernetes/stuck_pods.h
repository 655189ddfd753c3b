/* Kubernetes updates the next pod of a StatefulSet only when the previous one is ready, and a node
 * is not ready without the others. So if a mistake has kept all pods from starting, its correction
 * would reach only one of them. */
#pragma once

#include "api.h"

/* Deletes the pods of an older revision that were never ready, and in which neither a server nor a
 * restore runs, so that they are created again. Deletes nothing unless a server of the newest
 * revision runs: the update itself may be the mistake. `revision` is that of the StatefulSet
 * tool->operand, and must not point into a reply. */
void stuck_pods_replace(struct api *api, struct tool *tool, struct bytes revision,
                        uint64_t replicas);
