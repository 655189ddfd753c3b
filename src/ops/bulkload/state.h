/* What the files of the bulk loader share. Each row in the sorter has the key shard:be16
 * row_key. */
#pragma once

#include "data/value/index_rows.h"
#include "data/value/keyspaces.h"
#include "ops/bulkload/bulk_loader.h"
#include "ops/bulkload/layout.h"
#include "ops/bulkload/sorter.h"
#include "router/slots/slot_map.h"

enum {
    BULK_LOADER_SHARD_SIZE = 2,
    /* The log position of the rows. The first leader has a higher term. */
    BULK_LOADER_INDEX = 1,
    BULK_LOADER_TERM = 1,
};

/* The key to which elements are added. */
struct bulk_loader_key {
    uint32_t shard;
    uint16_t slot;
    uint64_t object_id; /* 0: the key has no E rows */

    /* The sums of its earlier pieces. */
    uint64_t count;  /* elements, or bytes of a string */
    uint64_t memory; /* bytes */
    int64_t due_ms;  /* the earliest expiry of an element; 0: none */
};

/* The tokens, until bulk_loader_finish chooses among equal ones. Only tokens.c uses the sorter. */
struct bulk_loader_tokens {
    struct sorter *sorter; /* NULL: no token was added */
    uint64_t count;
    /* The token that was added last. */
    bool takes_elements; /* it has E rows, and no key has followed */
    uint32_t first_shard, last_shard;
    struct buf name;
};

/* A key of a service, until bulk_loader_end_service_key. */
struct bulk_loader_service_key {
    int keyspace; /* 0: there is none */
    struct buf head;
    struct page_index *index;  /* NULL: its type needs none */
    struct string_raw *chunks; /* its string, if this is in E rows and may have index rows */
};

struct bulk_loader {
    struct bulk_loader_options options;
    struct identity identity;
    struct bulk_layout layout;
    struct slot_map slot_map;
    struct sorter *sorter;
    bool has_begun, is_complete; /* BUILDING was written; it was deleted again */
    struct bulk_loader_key current;
    struct buf current_name;
    struct bulk_loader_tokens tokens;
    struct bulk_loader_service_key service_key;
    struct catalog *definitions; /* those that were added */
    struct index_rows index_rows;
    /* In each shard, object ids count from 1, so they do not depend on the keys of other shards.
     * Leaders put their term into the upper bits, which is never 0. */
    uint64_t *object_counts;
    uint64_t key_count, unit_counts[SERVICE_COUNT], rows_size;
    struct buf row_key, head, rows; /* only to avoid allocations */
    struct buf error;               /* a string */
};

/* Records the first error. Returns false. */
bool bulk_loader_fail(struct bulk_loader *loader, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
bool bulk_loader_fail_damaged(struct bulk_loader *loader, struct bytes key);

/* Clears loader->row_key except for the number of the shard, and returns it. The caller appends a
 * row key, and then calls bulk_loader_put_row, which drops the rows of other nodes. */
struct buf *bulk_loader_begin_row(struct bulk_loader *loader, uint32_t shard);
bool bulk_loader_put_row(struct bulk_loader *loader, enum row_op op, struct bytes value);

/* Returns a sorter for rows that are read again before the shards are written. */
struct sorter *bulk_loader_new_small_sorter(const struct bulk_loader *loader);

/* Makes the key the current one, and gives it an object id if it has E rows. */
bool bulk_loader_begin_key(struct bulk_loader *loader, struct bytes key, bool has_elements);
/* Adds the K row and the T row of the current key. `head` has its new object id. */
bool bulk_loader_put_head(struct bulk_loader *loader, int database, struct bytes key,
                          struct bytes head, int64_t due_ms);

void bulk_loader_drop_service_key(struct bulk_loader *loader);

/* Makes the token the current key, and adds its K row and its T row to one shard. */
bool bulk_loader_put_token(struct bulk_loader *loader, uint32_t shard, struct bytes token,
                           struct bytes head);

/* Defined in tokens.c. bulk_loader_choose_tokens adds the rows of the tokens that are kept. */
bool bulk_loader_add_token_element(struct bulk_loader *loader, struct bytes element,
                                   struct bytes value);
bool bulk_loader_choose_tokens(struct bulk_loader *loader);

/* Writes the sorted rows to the stores of the shards. Defined in shards.c. */
bool bulk_loader_write_shards(struct bulk_loader *loader);

/* Create and delete BUILDING, durably. Defined in incomplete.c. */
bool bulk_loader_mark_incomplete(struct bulk_loader *loader);
bool bulk_loader_mark_complete(struct bulk_loader *loader);
