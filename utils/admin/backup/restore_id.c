#include "restore_id.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/codec/fields.h"
#include "base/codec/hex.h"
#include "base/util/hash.h"

enum { DIGITS = 16 };

const char *restore_id_format(const struct restore_id *id, char out[static RESTORE_ID_TEXT_SIZE])
{
    (void)snprintf(out, RESTORE_ID_TEXT_SIZE,
                   "%016" PRIx64 "%016" PRIx64 "%016" PRIx64 "%016" PRIx64 "%016" PRIx64, id->seed,
                   id->hash_secret, id->time_us, id->start_us, id->checksum);
    return out;
}

bool restore_id_parse(const char *text, struct restore_id *out)
{
    uint64_t *fields[] = {&out->seed, &out->hash_secret, &out->time_us, &out->start_us,
                          &out->checksum};
    bool is_valid = strlen(text) == RESTORE_ID_TEXT_SIZE - 1;
    for (size_t i = 0; is_valid && i < COUNT_OF(fields); i++)
        is_valid = hex_parse_u64(bytes_of(text + i * DIGITS, DIGITS), fields[i]);
    return is_valid;
}

uint64_t restore_id_checksum(const struct restore_id *id, struct bytes inputs)
{
    struct buf all = {0};
    put_u64(&all, id->seed);
    put_u64(&all, id->hash_secret);
    put_u64(&all, id->time_us);
    put_u64(&all, id->start_us);
    buf_append(&all, inputs);
    uint64_t checksum = hash_bytes(buf_bytes(&all), 0);
    buf_free(&all);
    return checksum;
}
