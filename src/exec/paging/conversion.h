/* Gives one value after the other a page index, or removes it, on the leader of a shard.
 *
 *   IDLE --> FINDING --> FROZEN --+--> READING <--> APPLYING --> the K row gets the index
 *            (its head)           +--> the K row loses its index
 *
 * From FROZEN on, the elements of the value must not change. A change cancels the conversion, and
 * so do a deletion, a lost leadership and a full disk. The rows of the index are then discarded
 * (exec/state/unfinished.h). */
#pragma once

#include "data/keyspace/candidates.h"
#include "exec/load/row_scan.h"

enum conversion_stage {
    CONVERSION_IDLE,
    CONVERSION_FINDING,  /* The head of the value is being loaded. */
    CONVERSION_FROZEN,   /* The last changes of the value are being applied. */
    CONVERSION_READING,  /* A pass of the builder reads rows, and logs rows of the index. */
    CONVERSION_APPLYING, /* The rows of that pass are being applied. */
};

struct conversion {
    enum conversion_stage stage;
    uint64_t term;          /* of the leadership to which this state belongs */
    uint64_t awaited_index; /* The next stage begins when this log entry is applied. */
    struct candidate_key key;
    int head_loads; /* attempts to load the head */
    uint64_t object_id;
    bool has_expiring_elements;

    struct paged_builder *builder; /* NULL: no index is being built */
    uint64_t index_id;             /* the conversion has a claim on it; 0: none */
    size_t unapplied_size;         /* of its rows, since awaited_index was last reached */
    struct row_scan rows;
    struct buf slice; /* rows that were read, and that the builder has not received */
    bool has_slice, is_last_slice;
    enum store_err read_err;

    /* A value whose conversion has failed is left as it is until this time since boot. */
    uint64_t refused_id, refused_until_us;
};

void conversion_init(struct conversion *conversion, struct exec_shard *es);
void conversion_fini(struct conversion *conversion);

/* Does the next steps that are possible now. REQUIRES: the shard is not lent. */
void conversion_continue(struct conversion *conversion);

/* Returns the object id of a value that must not be converted now, or 0. */
uint64_t conversion_refused_id(const struct conversion *conversion);

/* Returns whether conversion_continue may have something to do. */
bool conversion_has_work(const struct conversion *conversion);
