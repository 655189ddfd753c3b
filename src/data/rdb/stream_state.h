/* The position in a serialized stream, which stream.c and stream_groups.c share. */
#pragma once

#include "data/rdb/reader.h"
#include "data/stream/stream.h"

/*   NODES --> GROUPS --> PENDING --> CONSUMERS <--> OWNED
 *              |  ^                      |
 *              |  +------ RELEASED <-----+
 *              +--> PRODUCERS <--> MESSAGES
 *              +--> DONE <--+                                                   */
enum stream_stage {
    STAGE_NODES,
    STAGE_GROUPS,
    STAGE_PENDING,
    STAGE_CONSUMERS,
    STAGE_OWNED,
    STAGE_RELEASED,
    STAGE_PRODUCERS,
    STAGE_MESSAGES,
    STAGE_DONE,
};

/* A list of texts. `bytes` contains all texts one after the other, and `ends` the offset after each
 * text. */
struct rdb_texts {
    struct buf bytes, ends;
};

uint64_t rdb_texts_add(struct rdb_texts *texts, struct bytes text); /* returns its position */
struct bytes rdb_texts_at(const struct rdb_texts *texts, uint64_t index);

struct stream_state {
    enum stream_stage stage;
    uint64_t entry_count; /* of all pieces */
    struct stream_id last_id;

    /* The current node. */
    struct stream_id first_id;
    uint64_t field_count;
    struct rdb_texts master, pairs;

    uint64_t groups_left;
    uint64_t owners_left; /* consumers or producers */
    uint64_t ids_left;    /* pending entries or messages */
    struct stream_group *group;
    struct stream_consumer *consumer;
    uint64_t unowned_count; /* pending entries that no consumer has listed yet */

    uint64_t producer; /* its position in `names` */
    struct rdb_texts names;
    struct buf messages; /* array of struct stored_message */
};

/* An id as 16 bytes, and as two sizes. */
MUST_USE bool rdb_read_id(struct bytes *rest, struct stream_id *id);
MUST_USE bool rdb_read_id_as_sizes(struct bytes *rest, struct stream_id *id);

/* Reads one step of a stage after STAGE_NODES. If it fails, the position is unchanged. */
MUST_USE bool rdb_read_stream_groups_step(struct rdb_reader *reader, struct stream_state *state,
                                          struct edit *edit);
