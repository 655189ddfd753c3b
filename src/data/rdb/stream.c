/* Streams in the formats of Redis. The numbers are those of the first format that has a part:
 *
 *   nodes (id:16 bytes, be; listpack)*  entries  last-id  [2: first-id  max-deleted-id  added]
 *   groups (name last-id [2: read]  pending (id:16 delivered:le64 times)*
 *           consumers (name seen:le64 [3: active:le64]  pending id:16 *)*  [5: released id:16 *])*
 *   [4: duration  size-max  producers (name  messages (name id)*)*  added  duplicates]
 *
 *   listpack := count deleted field_count field* 0  entry*
 *   entry    := flags ms-delta seq-delta [field_count (field value)* | value*] items
 *
 * stream_groups.c reads the groups and the producers. */
#include "base/util/endian.h"
#include "base/util/mem.h"
#include "base/util/number.h"
#include "data/rdb/codec.h"
#include "data/rdb/stream_state.h"

enum {
    FLAG_DELETED = 1,
    FLAG_SAME_FIELDS = 2,
    ID_SIZE = 16,
};

bool rdb_read_id(struct bytes *rest, struct stream_id *id)
{
    struct bytes bytes;
    if (!rdb_read_bytes(rest, ID_SIZE, &bytes))
        return false;
    *id = (struct stream_id){get_be64(bytes.data), get_be64(bytes.data + 8)};
    return true;
}

bool rdb_read_id_as_sizes(struct bytes *rest, struct stream_id *id)
{
    return rdb_read_size(rest, &id->ms) && rdb_read_size(rest, &id->seq);
}

uint64_t rdb_texts_add(struct rdb_texts *texts, struct bytes text)
{
    buf_append(&texts->bytes, text);
    buf_append(&texts->ends, bytes_of(&texts->bytes.size, sizeof(size_t)));
    return texts->ends.size / sizeof(size_t) - 1;
}

struct bytes rdb_texts_at(const struct rdb_texts *texts, uint64_t index)
{
    size_t begin = 0, end;
    if (index > 0)
        memcpy(&begin, texts->ends.data + (index - 1) * sizeof(size_t), sizeof(size_t));
    memcpy(&end, texts->ends.data + index * sizeof(size_t), sizeof(size_t));
    return begin == end ? bytes_of(NULL, 0) : bytes_of(texts->bytes.data + begin, end - begin);
}

static void texts_free(struct rdb_texts *texts)
{
    buf_free(&texts->bytes);
    buf_free(&texts->ends);
}

/* ---- nodes ---- */

/* Reads the next element of the listpack as a number. */
static bool read_number(struct rdb_reader *reader, int64_t *number)
{
    return packed_next(&reader->packed, &reader->part) &&
           number_parse_i64(buf_bytes(&reader->part), number);
}

static bool read_texts(struct rdb_reader *reader, uint64_t count, struct rdb_texts *texts)
{
    buf_clear(&texts->bytes);
    buf_clear(&texts->ends);
    for (; count > 0; count--) {
        if (!rdb_read_part(reader))
            return false;
        (void)rdb_texts_add(texts, buf_bytes(&reader->part));
    }
    return true;
}

static bool append_entry(struct rdb_reader *reader, struct edit *edit, struct stream_id id,
                         bool has_master_fields, uint64_t pair_count)
{
    struct stream_state *state = reader->state;
    struct bytes *pairs = mem_alloc(2 * pair_count * sizeof(*pairs));
    for (uint64_t i = 0; i < pair_count; i++) {
        pairs[2 * i] = has_master_fields ? rdb_texts_at(&state->master, i)
                                         : rdb_texts_at(&state->pairs, 2 * i);
        pairs[2 * i + 1] = rdb_texts_at(&state->pairs, has_master_fields ? i : 2 * i + 1);
        /* Fields of the master entry are counted again for each entry that shares them. read_texts
         * has counted all other texts. */
        reader->text_size += has_master_fields ? pairs[2 * i].size : 0;
    }
    bool is_valid = rdb_reader_has_room(reader, 0) && stream_id_compare(id, state->last_id) > 0;
    if (is_valid) {
        stream_append(edit, id, pairs, (uint32_t)pair_count);
        state->last_id = id;
        state->entry_count++;
    }
    mem_free(pairs);
    return is_valid;
}

static bool read_entry(struct rdb_reader *reader, struct edit *edit)
{
    struct stream_state *state = reader->state;
    int64_t flags, ms, seq, count = (int64_t)state->field_count, items;
    if (!read_number(reader, &flags) || !read_number(reader, &ms) || !read_number(reader, &seq))
        return false;
    bool has_master = (flags & FLAG_SAME_FIELDS) != 0;
    if (!has_master && !read_number(reader, &count))
        return false;
    if (count < 1 || (uint64_t)count > reader->packed.rest.size + 1 ||
        !read_texts(reader, (uint64_t)count * (has_master ? 1 : 2), &state->pairs) ||
        !read_number(reader, &items))
        return false;
    struct stream_id id = {state->first_id.ms + (uint64_t)ms, state->first_id.seq + (uint64_t)seq};
    return (flags & FLAG_DELETED) != 0 ||
           append_entry(reader, edit, id, has_master, (uint64_t)count);
}

/* Reads the whole listpack of a node. */
static bool read_entries(struct rdb_reader *reader, struct edit *edit)
{
    struct stream_state *state = reader->state;
    int64_t live, deleted, fields, zero, left;
    if (!read_number(reader, &live) || !read_number(reader, &deleted) ||
        !read_number(reader, &fields) || fields < 1 ||
        (uint64_t)fields > reader->packed.rest.size || live < 0 || deleted < 0 ||
        __builtin_add_overflow(live, deleted, &left))
        return false;
    state->field_count = (uint64_t)fields;
    if (!read_texts(reader, state->field_count, &state->master) || !read_number(reader, &zero))
        return false;
    for (; left > 0; left--) {
        if (!read_entry(reader, edit))
            return false;
    }
    return reader->packed.rest.size == 0;
}

static bool read_node(struct rdb_reader *reader, struct edit *edit)
{
    struct stream_state *state = reader->state;
    if (!rdb_reader_read_string(reader, &reader->name) || reader->name.size != ID_SIZE)
        return false;
    struct bytes id = buf_bytes(&reader->name);
    return rdb_read_id(&id, &state->first_id) &&
           rdb_read_packed(reader, edit, PACKED_LISTPACK, read_entries) && reader->packed.count > 0;
}

/* ---- the steps ---- */

static bool read_ids(struct rdb_reader *reader, struct stream_state *state, struct edit *edit)
{
    struct bytes *rest = &reader->rest;
    struct stream_id last, first, max_deleted = {0};
    uint64_t count, added;
    if (!rdb_read_size(rest, &count) || !rdb_read_id_as_sizes(rest, &last))
        return false;
    added = count;
    if (reader->format != RDB_STREAM &&
        (!rdb_read_id_as_sizes(rest, &first) || !rdb_read_id_as_sizes(rest, &max_deleted) ||
         !rdb_read_size(rest, &added)))
        return false;
    if (count != state->entry_count || stream_id_compare(last, state->last_id) < 0 ||
        !rdb_read_size(rest, &state->groups_left))
        return false;
    stream_set_ids(edit, last, added, max_deleted);
    state->stage = STAGE_GROUPS;
    return true;
}

static enum rdb_step read_step(struct rdb_reader *reader, struct edit *edit)
{
    if (reader->state == NULL)
        reader->state = mem_zero(sizeof(struct stream_state));
    struct stream_state *state = reader->state;
    if (state->stage == STAGE_NODES && (!reader->has_begun || reader->left > 0)) {
        enum rdb_step step = rdb_step_items(reader, edit, read_node, NULL);
        return step == RDB_STEP_DONE ? RDB_STEP_MORE : step;
    }
    if (state->stage == STAGE_NODES ? !read_ids(reader, state, edit)
                                    : !rdb_read_stream_groups_step(reader, state, edit))
        return RDB_STEP_FAILED;
    return state->stage == STAGE_DONE ? RDB_STEP_DONE : RDB_STEP_MORE;
}

static void free_state(void *pointer)
{
    struct stream_state *state = pointer;
    texts_free(&state->master);
    texts_free(&state->pairs);
    texts_free(&state->names);
    buf_free(&state->messages);
    mem_free(state);
}

static bool accepts(uint8_t format, struct bytes input)
{
    (void)input;
    return format == RDB_STREAM || format == RDB_STREAM_2 || format == RDB_STREAM_3 ||
           format == RDB_STREAM_4 || format == RDB_STREAM_5;
}

const struct rdb_codec stream_codec = {
    .accepts = accepts, .read_step = read_step, .free_state = free_state};
