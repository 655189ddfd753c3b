/* The interface that each data type implements in a file of this folder. */
#pragma once

#include "data/rdb/reader.h"
#include "data/value/value.h"

/* A `format` is the byte that precedes a serialized value (enum rdb_type). All functions may run on
 * any thread. */
struct rdb_codec {
    /* Returns true if the format belongs to this type. `input` begins with the value, because the
     * types of Redis modules all have one format, and differ in their first bytes. */
    bool (*accepts)(uint8_t format, struct bytes input);

    /* Reads the next step of a value from reader->rest into edit->value: its head, one element, or
     * one packed string. A step reads all its input before it changes the value or the position.
     * So a step that has met the end of the input can be repeated with more input. A step that has
     * found damage (L11) fails again if it is repeated. */
    enum rdb_step (*read_step)(struct rdb_reader *reader, struct edit *edit);

    void (*free_state)(void *state); /* NULL if read_step does not use reader->state */
};

/* Begins a value. `version` is that of the payload or file, and `input` begins with the value.
 * Returns the type of the value, or TYPE_NONE if no codec accepts it. */
enum object_type rdb_reader_begin(struct rdb_reader *reader, uint8_t format, uint16_t version,
                                  struct bytes input);

/* Declares list_codec and the other implementations. */
#define CODEC_DECLARATION(constant, number, type, codec) extern const struct rdb_codec codec;
DATA_TYPES(CODEC_DECLARATION, DATA_SKIP, DATA_SKIP)
