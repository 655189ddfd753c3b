/* Queues have no form in RDB files: no format is accepted, and their keyspace is never written. */
#include "data/rdb/codec.h"
#include "data/rdb/encoder.h"

static bool accepts(uint8_t format, struct bytes input)
{
    (void)format;
    (void)input;
    return false;
}

const struct rdb_codec queue_codec = {.accepts = accepts};
const struct rdb_encoder queue_type_encoder = {0};
