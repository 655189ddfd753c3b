/* What the files of the builder share. Each row in the sorter has the key shard:be16 row_key. */
#pragma once

#include "ops/bulkload/builder.h"
#include "ops/bulkload/sorter.h"

enum {
    BUILDER_SHARD_SIZE = 2,
    /* The log position of the rows. The first leader has a higher term. */
    BUILDER_INDEX = 1,
    BUILDER_TERM = 1,
};

/* The key to which elements are added. */
struct builder_key {
    uint32_t shard;
    uint16_t slot;
    uint64_t object_id; /* 0: the key has no E rows */

    /* The sums of its earlier pieces. */
    uint64_t count;  /* elements, or bytes of a string */
    uint64_t memory; /* bytes */
    int64_t due_ms;  /* the earliest expiry of an element; 0: none */
};

/* The tokens, until builder_finish chooses among equal ones. Only tokens.c uses the sorter. */
struct builder_tokens {
    struct sorter *sorter; /* NULL: no token was added */
    uint64_t count;
    /* The token that was added last. */
    bool takes_elements; /* it has E rows, and no key has followed */
    uint32_t first_shard, last_shard;
    struct buf name;
};

struct builder {
    struct builder_options options;
    struct identity identity;
    struct slot_map slot_map;
    struct sorter *sorter;
    bool has_begun, is_complete; /* BUILDING was written; it was deleted again */
    struct builder_key current;
    struct builder_tokens tokens;
    /* Object ids count from 1. Leaders put their term into the upper bits, which is never 0. */
    uint64_t object_count;
    uint64_t key_count, rows_size;
    struct buf row_key, head, rows; /* only to avoid allocations */
    struct buf error;               /* a string */
};

/* Records the first error. Returns false. */
bool builder_fail(struct builder *builder, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Clears builder->row_key except for the number of the shard, and returns it. The caller appends a
 * row key, and then calls builder_put_row. */
struct buf *builder_begin_row(struct builder *builder, uint32_t shard);
bool builder_put_row(struct builder *builder, enum row_op op, struct bytes value);

/* Makes the key the current one, and gives it an object id if it has E rows. */
bool builder_begin_key(struct builder *builder, struct bytes key, bool has_elements);
/* Adds the K row and the T row of the current key. `head` has its new object id. */
bool builder_put_head(struct builder *builder, int database, struct bytes key, struct bytes head,
                      int64_t due_ms);

/* Makes the token the current key, and adds its K row and its T row to one shard. */
bool builder_put_token(struct builder *builder, uint32_t shard, struct bytes token,
                       struct bytes head);

/* Defined in tokens.c. builder_choose_tokens adds the rows of the tokens that are kept. */
bool builder_add_token_element(struct builder *builder, struct bytes element, struct bytes value);
bool builder_choose_tokens(struct builder *builder);

/* Writes the sorted rows to the stores of the shards. Defined in shards.c. */
bool builder_write_shards(struct builder *builder, struct bytes members);

/* Create and delete BUILDING, durably. Defined in incomplete.c. */
bool builder_mark_incomplete(struct builder *builder);
bool builder_mark_complete(struct builder *builder);
