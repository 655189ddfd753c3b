/* The blocks of a blob file, and the pointers to their values. A block has the values of several
 * rows, and an index with their keys. FORMAT.md has the grammar.
 *
 * A reader needs only the pointer in LevelDB. The index is for the job that frees disk space: it
 * looks up each key in LevelDB, and a value to which LevelDB no longer points is dead. */
#pragma once

#include "base/os/disk.h"
#include "fsm/leveldb/kv.h"

/* Where a value is. */
struct value_place {
    uint32_t file;
    uint32_t size;
    uint64_t offset;
    uint32_t checksum; /* of the value */
    bool is_plain;     /* the value begins with VALUE_PLAIN_HEAD */
};

/* The head of the K row of a string that has no expiry and no element rows (FORMAT.md). */
#define VALUE_PLAIN_HEAD BYTES_LITERAL("\x01\x00")
bool value_is_plain(struct bytes value);

enum { VALUE_POINTER_SIZE = 28 + KV_HEAD_SIZE };

/* Encodes a pointer with the first bytes of its value. `mark` is the number with which all pointers
 * of the database begin. REQUIRES: value.size >= KV_HEAD_SIZE. */
void value_pointer_encode(uint8_t out[VALUE_POINTER_SIZE], uint64_t mark,
                          const struct value_place *place, struct bytes value);

/* Returns true if a value in LevelDB has the form of a pointer. A value of a client can have this
 * form, too, but it is then stored in a blob file itself. */
bool value_is_pointer(uint64_t mark, struct bytes stored);

/* REQUIRES: `stored` is a pointer. */
struct value_place value_pointer_decode(struct bytes stored);
struct bytes
value_pointer_head(struct bytes stored); /* the first KV_HEAD_SIZE bytes of the value */

uint32_t value_checksum(struct bytes value);

/* A block that is being written. A zeroed struct is valid and empty. */
struct value_block {
    struct buf values;
    struct buf index;
    uint32_t count;
};

/* Copies a value to the end of the block. */
void value_block_add(struct value_block *block, struct bytes key, struct bytes value,
                     uint32_t checksum);
/* The bytes that the block has in a file after value_block_finish. */
uint64_t value_block_size(const struct value_block *block);
void value_block_finish(struct value_block *block); /* completes the index */
void value_block_clear(struct value_block *block);
void value_block_free(struct value_block *block);

/* A block that is read from a file. */
struct value_index {
    uint64_t begin; /* offset of the first value, and end of the block before */
    uint32_t count; /* number of values */
    struct buf entries;
    struct buf decoded; /* array of struct value_entry */
    size_t next;        /* number of entries that value_index_next has returned */
};

struct value_entry {
    struct bytes key;
    uint64_t offset; /* of the value in the file */
    uint32_t size;
    uint32_t checksum;
};

/* Sets *begin to the beginning of the block that ends at `end`, which is the end of the block
 * before. Reads a few bytes only. Returns KV_DAMAGED if no valid block ends there. */
enum kv_err value_block_find_begin(struct disk_file *file, uint64_t end, uint64_t *begin);
/* Reads and verifies the index of the block that ends at `end`. */
enum kv_err value_index_read(struct disk_file *file, uint64_t end, struct value_index *index);
void value_index_sort(struct value_index *index); /* by ascending keys */
/* Returns the next entry. The entry borrows its key from the index.
 * Returns false after the last one. */
bool value_index_next(struct value_index *index, struct value_entry *entry);
void value_index_free(struct value_index *index);
