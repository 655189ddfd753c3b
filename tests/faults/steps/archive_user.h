/* A reader of the archive of the first machine of a box. It records each entry that the node
 * applies, and checks later that the archive returns the same entries. */
#pragma once

#include "box.h"

/* A zeroed struct is valid. */
struct archive_user {
    uint64_t ready_index; /* the applied index when the archive became ready; 0: it is not */
    bool is_durable;      /* no power cut can take the catalog entry of this reader any more */
    struct buf digests;   /* a le64 for each log index */
};

void archive_user_fini(struct archive_user *user);

/* Uses the archive, and records the applied entries. Call it after each tick. */
void archive_user_watch(struct archive_user *user, struct box *box);

/* Reads all entries since the archive became ready. A gap or a difference is a violation. */
void archive_user_check(struct archive_user *user, struct box *box);
