/* CLIENT PAUSE: requests that may change data, or all requests, wait. Keys do not expire and are
 * not evicted meanwhile, because the data must not change.
 *
 * In a cluster the pause is a catalog entry with the time of its end (exec/catalog/changes.h). So
 * each node pauses its own clients and the requests that others forward, and ends the pause by its
 * own clock. A single node writes no catalog entry: as in Redis, a restart ends its pause. It
 * writes the catalog entry when a second member is added during the pause. */
#pragma once

#include "commands/core/call.h"
#include "exec/catalog/changes.h"
#include "server/session/session.h"

struct waits;

struct pause {
    struct exec *exec;
    struct waits *waits;
    uint64_t until_us;        /* end of the pause in microseconds since boot; 0: not paused */
    bool is_all;              /* true: all requests wait; false: only writes */
    bool is_of_cluster;       /* The pause comes from the catalog entry. */
    bool keeps_keys;          /* the last argument of exec_keep_expired_keys */
    bool has_new_entry;       /* pause_update has not seen `entry` yet */
    struct pause_entry entry; /* as it was applied last */
    uint64_t started_us;      /* the first pause_update, in microseconds since boot */
    uint64_t share_us; /* when the catalog entry for a pause without one may be written next */
};

/* Borrows exec and waits, and sets the handler for CATALOG_PAUSE. */
void pause_init(struct pause *pause, struct exec *exec, struct waits *waits);

/* Begins and ends the pause according to the catalog entry and the time. To be called in each turn,
 * after catalog entries were applied and before requests are executed. While is_catalog_stale is
 * true, this node may have missed a pause or a higher maxmemory, so it deletes no keys. */
void pause_update(struct pause *pause, struct turn_time now, bool is_catalog_stale);

static inline bool pause_is_active(const struct pause *pause)
{
    return pause->until_us != 0;
}

/* Returns whether the request must wait, and then delays it. Scripts with the flag no-writes count
 * as reads. REQUIRES: pause_is_active. */
bool pause_delay_if_needed(const struct pause *pause, struct session *session,
                           const struct command *command);

/* Execute CLIENT PAUSE and CLIENT UNPAUSE, including the reply. is_all: all requests wait, not only
 * writes. A second CLIENT PAUSE during a pause can only make the pause longer or stricter. now_us
 * is in microseconds since boot. REQUIRES: duration_us is at most INT64_MAX / 2. */
void pause_execute_begin(struct pause *pause, struct call *c, uint64_t now_us, uint64_t duration_us,
                         bool is_all);
void pause_execute_end(struct pause *pause, struct call *c);
