#include "ops/export/dump_value.h"

#include "base/util/endian.h"
#include "data/rdb/rdb.h"
#include "data/registry/types.h"
#include "data/string/string.h"
#include "data/value/row_order.h"

enum {
    OPCODE_EXPIRE_MS = 252,
    LOADED_MAX = 256 * 1024, /* larger values do not keep their order of insertion */
};

/* With these limits, a value that has an order of insertion is loaded as a pack, which keeps it. */
void dump_value_init(struct dump_value *value, const struct rdb_style *style)
{
    *value = (struct dump_value){.style = *style, .env = type_env_default(0)};
    value->env.hash_max_listpack_entries = value->env.set_max_listpack_entries = ROW_ORDER_MAX;
    value->env.hash_max_listpack_value = value->env.set_max_listpack_value = LOADED_MAX;
}

void dump_value_fini(struct dump_value *value)
{
    rdb_writer_fini(&value->writer);
    value_free(value->loading);
    buf_free(&value->chunk);
}

/* Returns the offset of the byte for the format, which the caller sets if it is no string. */
static size_t put_name(const struct dump_value *value, struct buf *out)
{
    size_t format_at = out->size;
    buf_append_u8(out, RDB_STRING);
    rdb_put_text(&value->style, value->name, out);
    return format_at;
}

/* Takes `loaded`. */
static void put_loaded(const struct dump_value *value, struct value *loaded, struct buf *out)
{
    size_t format_at = put_name(value, out);
    uint8_t format = rdb_write_value(&value->style, loaded, out);
    out->data[format_at] = format;
    value_free(loaded);
}

static void begin_string(struct dump_value *value, const struct head *head, struct buf *out)
{
    (void)put_name(value, out);
    if (head->object_id == 0) {
        rdb_put_text(&value->style, head->inlined, out);
        return;
    }
    rdb_put_size(out, head->size);
    value->string_size = head->size;
    value->string_written = value->chunk_offset = 0;
    value->state = DUMP_VALUE_CHUNKS;
}

static void begin_elements(struct dump_value *value, struct value *head, uint64_t memory,
                           struct buf *out)
{
    bool may_have_order = head->type == TYPE_HASH || head->type == TYPE_SET;
    if (may_have_order && head->count <= ROW_ORDER_MAX && memory <= LOADED_MAX) {
        value->loading = head;
        type_of(head->type)->begin_load(&value->loading, &value->env);
        value->state = DUMP_VALUE_LOADING;
        return;
    }
    size_t format_at = put_name(value, out);
    uint8_t format =
        rdb_writer_begin(&value->writer, &value->style, head, memory, &value->env, out);
    out->data[format_at] = format;
    value->state = DUMP_VALUE_ROWS;
}

bool dump_value_begin(struct dump_value *value, const struct dataset_key *key, struct buf *out)
{
    ASSERT(value->state == DUMP_VALUE_NONE);
    const struct head *head = &key->head;
    value->name = key->name;
    if (head->expire_ms != 0) {
        buf_append_u8(out, OPCODE_EXPIRE_MS);
        put_le64(buf_extend(out, 8), (uint64_t)head->expire_ms);
    }
    if (head->type == TYPE_STRING) {
        begin_string(value, head, out);
        return true;
    }
    struct value *decoded = value_decode(head->type, head->object_id, head->inlined, &value->env);
    if (decoded == NULL)
        return false;
    if (head->object_id == 0)
        put_loaded(value, decoded, out);
    else
        begin_elements(value, decoded, head->size, out);
    return true;
}

/* ---- long strings; a chunk without a row consists of zeros ---- */

static bool read_chunk(struct dump_value *value, struct dataset *walk)
{
    struct bytes element, row;
    enum row_step step = dataset_next_element(walk, &element, &row);
    value->chunk_offset = value->string_size;
    if (step != ROW_STEP_ROW)
        return step == ROW_STEP_END;
    if (element.size != sizeof(uint32_t))
        return false;
    uint64_t offset = (uint64_t)get_be32(element.data) * STRING_CHUNK_SIZE;
    if (offset < value->string_written || offset >= value->string_size)
        return false;
    uint64_t left = value->string_size - offset;
    value->chunk_offset = offset;
    buf_append(&value->chunk, row);
    return row.size == (left < STRING_CHUNK_SIZE ? left : STRING_CHUNK_SIZE);
}

static bool continue_string(struct dump_value *value, struct dataset *walk, struct buf *out)
{
    bool needs_row = value->chunk.size == 0 && value->chunk_offset < value->string_size;
    if (needs_row && !read_chunk(value, walk))
        return false;
    size_t begin = out->size;
    uint64_t zeros = value->chunk_offset - value->string_written;
    if (zeros > 0) {
        size_t size = zeros < STRING_CHUNK_SIZE ? (size_t)zeros : STRING_CHUNK_SIZE;
        memset(buf_extend(out, size), 0, size);
    } else {
        buf_append(out, buf_bytes(&value->chunk));
        buf_clear(&value->chunk);
    }
    value->string_written += out->size - begin;
    if (value->string_written == value->string_size)
        value->state = DUMP_VALUE_NONE;
    return true;
}

/* ---- other values ---- */

static bool end_loading(struct dump_value *value, struct buf *out)
{
    if (!type_of(value->loading->type)->finish_load(&value->loading, &value->env))
        return false;
    put_loaded(value, value->loading, out);
    value->loading = NULL;
    value->state = DUMP_VALUE_NONE;
    return true;
}

static bool end_pass(struct dump_value *value, struct dataset *walk, struct buf *out)
{
    struct bytes from;
    enum rdb_pass_end end = rdb_writer_end_pass(&value->writer, out, &from);
    if (end == RDB_VALUE_NEEDS_PASS) {
        dataset_seek_element(walk, from);
    } else if (end == RDB_VALUE_COMPLETE) {
        rdb_writer_fini(&value->writer);
        value->state = DUMP_VALUE_NONE;
    }
    return end != RDB_VALUE_DAMAGED;
}

bool dump_value_continue(struct dump_value *value, struct dataset *walk, struct buf *out,
                         size_t *read_size)
{
    ASSERT(value->state != DUMP_VALUE_NONE);
    if (value->state == DUMP_VALUE_CHUNKS) {
        *read_size += STRING_CHUNK_SIZE;
        return continue_string(value, walk, out);
    }
    struct bytes element, row;
    enum row_step step = dataset_next_element(walk, &element, &row);
    if (step == ROW_STEP_FAILED)
        return false;
    if (step == ROW_STEP_END)
        return value->state == DUMP_VALUE_ROWS ? end_pass(value, walk, out)
                                               : end_loading(value, out);
    *read_size += element.size + row.size;
    if (value->state == DUMP_VALUE_ROWS)
        return rdb_writer_wants_row(&value->writer, element)
                   ? rdb_writer_put_row(&value->writer, element, row, out)
                   : end_pass(value, walk, out);
    return type_of(value->loading->type)->load_row(&value->loading, element, row, &value->env);
}
