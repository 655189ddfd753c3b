#include "data/rdb/codec.h"

#define CODEC_ENTRY(constant, number, type, codec) [constant] = &(codec),

static const struct rdb_codec *const CODECS[TYPE_COUNT] = {
    DATA_TYPES(CODEC_ENTRY, DATA_SKIP, DATA_SKIP)};

enum object_type rdb_reader_begin(struct rdb_reader *reader, uint8_t format, uint16_t version,
                                  struct bytes input)
{
    rdb_reader_end_value(reader);
    reader->format = format;
    /* Preview versions of Redis 7.4 used this byte for another format. */
    if (format == RDB_HASH_VALKEY && version < RDB_VERSION_VALKEY)
        return TYPE_NONE;
    for (int type = TYPE_STRING + 1; type < TYPE_COUNT; type++) {
        reader->codec = CODECS[type];
        if (reader->codec->accepts(format, input))
            return (enum object_type)type;
    }
    return TYPE_NONE;
}
