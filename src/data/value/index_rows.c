#include "data/value/index_rows.h"

#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "base/util/endian.h"

void index_rows_begin(struct index_rows *rows, uint32_t ksid, uint16_t slot)
{
    rows->ksid = ksid;
    rows->slot = slot;
    rows->count = 0;
    rows->filling = 0;
    buf_clear(&rows->puts);
}

void index_rows_add(struct index_rows *rows, uint32_t index, struct bytes term,
                    struct bytes payload)
{
    ASSERT(term.size <= INDEX_TERM_MAX && payload.size <= INDEX_PAYLOAD_MAX);
    ASSERT(rows->count < INDEX_ROWS_OF_KEY_MAX);
    buf_clear(&rows->row_key);
    row_key_append_index(&rows->row_key, rows->ksid, index, term, rows->slot);
    rows_append(&rows->puts, ROW_PUT, buf_bytes(&rows->row_key), payload);
    rows->count++;
}

void index_rows_note_filling(struct index_rows *rows)
{
    _Static_assert(INDEX_ROWS_OF_KEY_MAX <= 64, "each row has a bit");
    ASSERT(rows->count > 0);
    rows->filling |= UINT64_C(1) << (rows->count - 1);
}

void index_rows_fini(struct index_rows *rows)
{
    buf_free(&rows->puts);
    buf_free(&rows->row_key);
}

uint64_t definitions_version(const struct definitions *definitions)
{
    struct bytes version;
    return definitions->find(definitions, DEFINITIONS_VERSION, &version) &&
                   version.size == sizeof(uint64_t)
               ? get_le64(version.data)
               : 0;
}
