/* Reads the batches of one segment after the other, and distinguishes a torn tail from damage
 * (FORMAT.md, "Reading").
 *
 *   reading --(a batch is invalid)--> stopped        the log may end here
 *   stopped --(a later segment opens with the expected number)--> reading
 *   stopped --(a later valid batch shows that the invalid one was synced)--> damage */
#pragma once

#include "raft/wal/replay.h"

struct wal_scan {
    struct wal_replay replay;
    const char *dir;   /* for error texts; borrowed */
    uint64_t expected; /* number of the next batch; 0: no batch was read yet */
    uint64_t segment;  /* the segment of the last valid batch; 0: none */
    uint64_t secret;   /* the secret of the last valid batch; 0: none */
    /* The offset after the last valid batch. The log ends here unless a later segment continues
     * it. */
    uint64_t end;
    /* The end of the recognisable part of the torn tail; equals `end` if there is none. */
    uint64_t torn_end;
    uint64_t empty; /* the first segment after `segment` that has no valid batch; 0: none */
};

void wal_scan_init(struct wal_scan *scan, const char *dir, uint64_t store_id);
void wal_scan_fini(struct wal_scan *scan);

/* Scans the next segment; `segment` is its whole content. On an error the scan is unusable, and
 * `error` contains the file and the offset. */
MUST_USE enum wal_err wal_scan_segment(struct wal_scan *scan, uint64_t number, struct bytes segment,
                                       struct buf *error);

/* Makes the final checks of the whole log. Call it after the last segment. */
MUST_USE enum wal_err wal_scan_finish(struct wal_scan *scan, struct buf *error);
