/* What the rows of a log entry do to transactions over several shards (txn_rows.h). An F row
 * belongs to the next delete of a P row. */
#pragma once

#include "base/codec/txn_rows.h"

enum txn_change_kind {
    TXN_PARTICIPANT_PREPARED,  /* a P row is put */
    TXN_DECISION_MADE,         /* a D row is put */
    TXN_PARTICIPANT_COMMITTED, /* a P row is deleted after an F row */
    TXN_PARTICIPANT_ABORTED,   /* a P row is deleted without an F row */
    TXN_DECISION_DELETED,      /* All participants are committed. */
};

struct txn_change {
    enum txn_change_kind kind;
    struct txn_id id;
    struct bytes positions; /* of the D row or the F row, for txn_position_next; otherwise empty */
};

/* Removes the rows up to the next change from *rest. Returns false at the end, and for invalid
 * rows. */
MUST_USE bool txn_change_next(struct bytes *rest, struct txn_change *change);
