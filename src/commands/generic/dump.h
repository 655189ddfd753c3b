/* Values in the serialized format of Redis: the payload of DUMP and RESTORE (rdb/rdb.h). */
#pragma once

#include "base/buf.h"
#include "keyspace/object.h"
#include "types/value.h"

/* The value to be serialized. */
struct dump_source {
    uint8_t type;
    struct bytes text;         /* the value of a string */
    const struct value *value; /* the value of any other type */
};

/* Returns the value of an object for dump_write. The result points into the object and into
 * `scratch`, which has STRING_INT_TEXT_MAX bytes. */
struct dump_source dump_source_of(const struct object *object, char *scratch);

/* Writes the reply of DUMP to the empty buffer `out`. May run on any thread. */
void dump_write(const struct dump_source *source, struct buf *out);

void dump_stream(const struct value *stream, struct buf *out);

/* Limits of RESTORE. A small payload can need much memory, because it is compressed, or because the
 * entries of a stream share fields. These limits do not exclude valid values, because entry-max
 * allows no larger ones. */
enum {
    RESTORE_TEXT_MAX = 960 << 20,
    /* Added to the size of each part, because even an empty part needs memory. */
    RESTORE_PART_SIZE = 40,
};

/* Decodes the payload of RESTORE to a value that is not a string. `rest` is the payload after its
 * type byte. Returns NULL if the payload is invalid. */
struct value *restore_value(uint8_t type, struct bytes rest, const struct type_env *env);
struct value *restore_stream(uint8_t type, struct bytes rest, const struct type_env *env);
