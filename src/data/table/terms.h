/* The keys of items, and their rows in the indexes of a table (FORMAT.md). */
#pragma once

#include "data/table/table.h"

enum {
    PARTITION_KEY_SIZE_MAX = 2048,
    SORT_KEY_SIZE_MAX = 1024,
    TABLE_ID_SIZE = 4,
    SPREAD_SIZE = 2,
};

enum key_fault { KEY_FITS, KEY_IS_MISSING, KEY_HAS_OTHER_KIND, KEY_IS_EMPTY, KEY_IS_TOO_LONG };

enum key_fault index_check_key(const struct table_index *index, enum key_role role,
                               struct attribute attribute);

/* ---- terms ---- */

/* Appends the bytes with which the terms of a partition begin. The first SPREAD_SIZE of them are
 * its *spread*, a hash below SLOT_COUNT. In a primary or local index, this is the slot. */
void term_append_partition(struct buf *out, struct attribute partition_key);
void term_append_spread(struct buf *out, uint32_t spread); /* also SLOT_COUNT, as an end */
void term_append_expiry(struct buf *out, int64_t seconds); /* REQUIRES: seconds >= 0 */

/* Appends the term of the item in the index. Returns false, and leaves `out` unchanged, if the
 * item is not in the index because one of its keys does not fit. */
MUST_USE bool table_append_term(const struct dynamo_table *table, const struct table_index *index,
                                struct bytes item, struct buf *out);

/* The reverse: appends an item with the keys of the index and of the table. Accepts any bytes
 * (L11). REQUIRES: the index is not INDEX_EXPIRY. */
MUST_USE bool table_read_term(const struct dynamo_table *table, const struct table_index *index,
                              struct bytes term, struct buf *item);

/* ---- rows ---- */

struct table_row {
    struct bytes term;
    struct bytes primary_term; /* the end of the term */
    uint32_t size;             /* table_projected_size of the item */
    uint32_t item_size_max;    /* is below twice the item_size of the whole item */
};

/* Accepts any bytes (L11). The row borrows the term. */
MUST_USE bool table_row_decode(struct table_row *row, struct bytes term, struct bytes payload);

/* ---- keys ---- */

void table_append_key(struct buf *out, uint32_t table, struct bytes primary_term);
uint32_t table_id_of_key(struct bytes key);   /* 0: the key is not that of an item */
uint16_t table_slot_of_key(struct bytes key); /* Accepts any bytes. */

/* The keys that are no items. */
enum table_note {
    NOTE_ROUTE = 'o',    /* never exists: it leads a request to a slot */
    NOTE_SEARCH = 'f',   /* the same for a write that only looks for its token there */
    NOTE_SEARCHED = 'n', /* the same for a write whose token is in no other shard */
    NOTE_RANGE = 'r',    /* never exists: it leads the read of an index to a slot */
    NOTE_TOKEN = 'k',    /* by a ClientRequestToken: the digest of its transaction */
    NOTE_CURSOR = 'c', /* by the id of a table: how far an index is filled, or the table deleted */
    NOTE_RECORD = 'e', /* a record of a stream (streams.h) */
    NOTE_SIZES = 's',  /* by the id of a table: the last count of each of its indexes */
};

void table_append_note(struct buf *out, enum table_note note, uint16_t slot, struct bytes name);
bool table_key_is_note(struct bytes key, enum table_note note); /* Accepts any bytes. */
void table_append_note_of_table(struct buf *out, enum table_note note, uint32_t table); /* slot 0 */
