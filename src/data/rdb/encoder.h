/* The interface with which each data type writes its values. Only writer.c calls it. */
#pragma once

#include "data/rdb/writer.h"

/* A value is written by `begin`, then by put_elements or by put_row for each E row, then by `end`.
 * The two functions in the middle add the elements that they have written to writer->count. */
struct rdb_encoder {
    /* Appends what precedes the elements, and returns the format. */
    uint8_t (*begin)(struct rdb_writer *writer, struct buf *out);
    void (*put_elements)(struct rdb_writer *writer, struct buf *out);
    /* Returns false if the row is damaged. NULL if the type has no element rows. */
    bool (*put_row)(struct rdb_writer *writer, struct bytes element, struct bytes row,
                    struct buf *out);
    /* NULL: nothing follows. If it sets writer->from, put_row and `end` are called again. */
    void (*end)(struct rdb_writer *writer, struct buf *out);
};

/* Declares list_type_encoder and the other implementations. */
#define ENCODER_DECLARATION(constant, number, type, codec)                                         \
    extern const struct rdb_encoder type##_encoder;
DATA_TYPES(ENCODER_DECLARATION, DATA_SKIP, DATA_SKIP)
