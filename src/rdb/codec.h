/* The interface that each data type implements in a file of this folder. */
#pragma once

#include "rdb/reader.h"
#include "types/value.h"

/* A `format` is the byte that precedes a serialized value (enum rdb_type). All functions may run on
 * any thread. */
struct rdb_codec {
    /* Returns true if the format belongs to this type. `input` begins with the value, because the
     * types of Redis modules all have one format, and differ in their first bytes. */
    bool (*accepts)(uint8_t format, struct bytes input);

    /* Reads one value of an accepted format into the empty edit->value. Returns false if the input
     * is damaged (L11); the caller then frees the value. */
    bool (*read)(struct rdb_reader *reader, uint8_t format, struct edit *edit);
};

/* Declares list_codec and the other implementations. */
#define CODEC_DECLARATION(constant, number, type, codec) extern const struct rdb_codec codec;
DATA_TYPES(CODEC_DECLARATION, DATA_SKIP, DATA_SKIP)
