/* Streams in the formats of Redis:
 *
 *   nodes (id:16 bytes, be; listpack)*  entries  last-id  first-id  max-deleted-id  added
 *   groups (name last-id read  pending (id:16 delivered:le64 times)*
 *           consumers (name seen:le64 [active:le64, version 3]  pending id:16 *)*)*
 *
 *   listpack := count deleted field_count field* 0  entry*
 *   entry    := flags ms-delta seq-delta [field_count (field value)* | value*] items */
#include "base/endian.h"
#include "base/mem.h"
#include "base/number.h"
#include "rdb/codec.h"
#include "types/stream/stream.h"

enum {
    FLAG_DELETED = 1,
    FLAG_SAME_FIELDS = 2,
    ID_SIZE = 16,
};

static bool read_id(struct bytes *rest, struct stream_id *id)
{
    struct bytes bytes;
    if (!rdb_read_bytes(rest, ID_SIZE, &bytes))
        return false;
    *id = (struct stream_id){get_be64(bytes.data), get_be64(bytes.data + 8)};
    return true;
}

static bool read_id_as_sizes(struct bytes *rest, struct stream_id *id)
{
    return rdb_read_size(rest, &id->ms) && rdb_read_size(rest, &id->seq);
}

/* Reads the next element of the listpack as a number. */
static bool read_number(struct bytes *rest, struct buf *text, int64_t *number)
{
    return listpack_next(rest, text) && number_parse_i64(buf_bytes(text), number);
}

/* A list of texts. `bytes` contains all texts one after the other, and `ends` the offset after each
 * text. */
struct texts {
    struct buf bytes, ends;
};

static void add_text(struct texts *texts, struct bytes text)
{
    buf_append(&texts->bytes, text);
    buf_append(&texts->ends, bytes_of(&texts->bytes.size, sizeof(size_t)));
}

static struct bytes text_at(const struct texts *texts, uint64_t index)
{
    size_t begin = 0, end;
    if (index > 0)
        memcpy(&begin, texts->ends.data + (index - 1) * sizeof(size_t), sizeof(size_t));
    memcpy(&end, texts->ends.data + index * sizeof(size_t), sizeof(size_t));
    return begin == end ? bytes_of(NULL, 0) : bytes_of(texts->bytes.data + begin, end - begin);
}

static void texts_free(struct texts *texts)
{
    buf_free(&texts->bytes);
    buf_free(&texts->ends);
}

/* The state of reading the nodes of a payload. */
struct reading {
    struct edit *edit;
    struct buf text;
    struct texts master, pairs;
    uint64_t field_count;
    uint64_t text_size; /* total size of all entries that were read */
    struct stream_id first;
};

static bool read_texts(struct bytes *rest, struct reading *reading, uint64_t count,
                       struct texts *texts)
{
    for (; count > 0; count--) {
        if (reading->text_size > RDB_TEXT_MAX || !listpack_next(rest, &reading->text))
            return false;
        reading->text_size += reading->text.size + RDB_PART_SIZE;
        add_text(texts, buf_bytes(&reading->text));
    }
    return true;
}

static bool append_entry(struct reading *reading, struct stream_id id, bool has_master_fields,
                         uint64_t pair_count)
{
    struct bytes *pairs = mem_alloc(2 * pair_count * sizeof(*pairs));
    for (uint64_t i = 0; i < pair_count; i++) {
        pairs[2 * i] =
            has_master_fields ? text_at(&reading->master, i) : text_at(&reading->pairs, 2 * i);
        pairs[2 * i + 1] = text_at(&reading->pairs, has_master_fields ? i : 2 * i + 1);
        /* Fields of the master entry are counted again for each entry that shares them. read_texts
         * has counted all other texts. */
        reading->text_size += has_master_fields ? pairs[2 * i].size : 0;
    }
    bool is_valid = reading->text_size <= RDB_TEXT_MAX &&
                    stream_id_compare(id, stream_info(reading->edit->value).last_id) > 0;
    if (is_valid)
        stream_append(reading->edit, id, pairs, (uint32_t)pair_count);
    mem_free(pairs);
    return is_valid;
}

static bool read_entry(struct bytes *rest, struct reading *reading)
{
    int64_t flags, ms, seq, count = (int64_t)reading->field_count, items;
    if (!read_number(rest, &reading->text, &flags) || !read_number(rest, &reading->text, &ms) ||
        !read_number(rest, &reading->text, &seq))
        return false;
    bool has_master = (flags & FLAG_SAME_FIELDS) != 0;
    if (!has_master && !read_number(rest, &reading->text, &count))
        return false;
    if (count < 1 || (uint64_t)count > rest->size + 1)
        return false;
    buf_clear(&reading->pairs.bytes);
    buf_clear(&reading->pairs.ends);
    if (!read_texts(rest, reading, (uint64_t)count * (has_master ? 1 : 2), &reading->pairs) ||
        !read_number(rest, &reading->text, &items))
        return false;
    struct stream_id id = {reading->first.ms + (uint64_t)ms, reading->first.seq + (uint64_t)seq};
    return (flags & FLAG_DELETED) != 0 || append_entry(reading, id, has_master, (uint64_t)count);
}

static bool read_node(struct bytes listpack, struct reading *reading)
{
    struct bytes rest;
    int64_t live, deleted, fields, zero, left;
    if (!listpack_open(listpack, &rest) || !read_number(&rest, &reading->text, &live) ||
        !read_number(&rest, &reading->text, &deleted) ||
        !read_number(&rest, &reading->text, &fields) || fields < 1 ||
        (uint64_t)fields > rest.size || live < 0 || deleted < 0 ||
        __builtin_add_overflow(live, deleted, &left))
        return false;
    buf_clear(&reading->master.bytes);
    buf_clear(&reading->master.ends);
    reading->field_count = (uint64_t)fields;
    if (!read_texts(&rest, reading, reading->field_count, &reading->master) ||
        !read_number(&rest, &reading->text, &zero))
        return false;
    for (; left > 0; left--) {
        if (!read_entry(&rest, reading))
            return false;
    }
    return rest.size == 0;
}

static bool read_nodes(struct bytes *rest, struct edit *edit)
{
    struct reading reading = {.edit = edit};
    struct buf id = {0}, listpack = {0};
    uint64_t nodes;
    bool is_valid = rdb_read_size(rest, &nodes);
    for (; is_valid && nodes > 0; nodes--) {
        is_valid = rdb_read_string(rest, &id) && id.size == ID_SIZE;
        struct bytes first = buf_bytes(&id);
        is_valid = is_valid && read_id(&first, &reading.first) &&
                   rdb_read_string(rest, &listpack) && read_node(buf_bytes(&listpack), &reading);
    }
    buf_free(&id);
    buf_free(&listpack);
    buf_free(&reading.text);
    texts_free(&reading.master);
    texts_free(&reading.pairs);
    return is_valid;
}

/* A pending entry of a consumer group. The payload has the names of the consumers after all pending
 * entries. */
struct pending {
    struct stream_id id;
    uint64_t delivered_ms, times;
};

static bool read_pending(struct bytes *rest, struct buf *all)
{
    uint64_t count;
    if (!rdb_read_size(rest, &count) || count > rest->size)
        return false;
    for (; count > 0; count--) {
        struct pending pending;
        if (!read_id(rest, &pending.id) || !rdb_read_le64(rest, &pending.delivered_ms) ||
            !rdb_read_size(rest, &pending.times))
            return false;
        buf_append(all, bytes_of(&pending, sizeof(pending)));
    }
    return true;
}

/* Finds a pending entry by its id. Returns NULL if there is none. The binary search requires that
 * the entries are sorted by id, as they are in every valid payload. */
static const struct pending *find_pending(const struct buf *all, struct stream_id id)
{
    size_t from = 0, to = all->size / sizeof(struct pending);
    const struct pending *items = (const void *)all->data;
    while (from < to) {
        size_t middle = from + (to - from) / 2;
        int order = stream_id_compare(items[middle].id, id);
        if (order == 0)
            return &items[middle];
        if (order < 0)
            from = middle + 1;
        else
            to = middle;
    }
    return NULL;
}

static bool read_consumer(struct bytes *rest, uint8_t format, struct edit *edit,
                          struct stream_group *group, const struct buf *all)
{
    struct buf name = {0};
    uint64_t seen_ms, active_ms, count;
    bool is_valid = rdb_read_string(rest, &name) && rdb_read_le64(rest, &seen_ms);
    active_ms = is_valid ? seen_ms : 0;
    is_valid = is_valid && (format != RDB_STREAM_3 || rdb_read_le64(rest, &active_ms)) &&
               rdb_read_size(rest, &count) && stream_consumer_find(group, buf_bytes(&name)) == NULL;
    if (is_valid) {
        bool is_nobody = name.size == 0 && seen_ms == 0; /* see write_stream.c */
        struct stream_consumer *consumer = NULL;
        if (!is_nobody) {
            consumer = stream_consumer_add(edit, group, buf_bytes(&name), (int64_t)seen_ms);
            stream_consumer_set_active(consumer, (int64_t)active_ms);
        }
        for (; is_valid && count > 0; count--) {
            struct stream_id id;
            const struct pending *pending = read_id(rest, &id) ? find_pending(all, id) : NULL;
            is_valid = pending != NULL && stream_pending_find(group, id) == NULL;
            if (is_valid)
                stream_pending_put(edit, group, consumer, id, (int64_t)pending->delivered_ms,
                                   pending->times);
        }
    }
    buf_free(&name);
    return is_valid;
}

static bool read_group(struct bytes *rest, uint8_t format, struct edit *edit)
{
    struct buf name = {0}, all = {0};
    struct stream_id last;
    uint64_t read = 0, consumers = 0;
    bool is_valid = rdb_read_string(rest, &name) && read_id_as_sizes(rest, &last) &&
                    (format == RDB_STREAM || rdb_read_size(rest, &read)) &&
                    stream_group_find(edit->value, buf_bytes(&name)) == NULL &&
                    read_pending(rest, &all) && rdb_read_size(rest, &consumers);
    struct stream_group *group = NULL;
    if (is_valid && format == RDB_STREAM)
        read = (uint64_t)stream_entries_read_at(edit->value, last);
    if (is_valid)
        group = stream_group_add(edit, buf_bytes(&name), last, (int64_t)read);
    for (; is_valid && consumers > 0; consumers--)
        is_valid = read_consumer(rest, format, edit, group, &all);
    is_valid = is_valid && group->pending.count == all.size / sizeof(struct pending);
    buf_free(&name);
    buf_free(&all);
    return is_valid;
}

static bool read_stream(struct rdb_reader *reader, uint8_t format, struct edit *edit)
{
    struct bytes *rest = &reader->rest;
    struct stream_id last, first, max_deleted = {0};
    uint64_t count, added, groups;
    if (!read_nodes(rest, edit) || !rdb_read_size(rest, &count) || !read_id_as_sizes(rest, &last))
        return false;
    added = count;
    if (format != RDB_STREAM &&
        (!read_id_as_sizes(rest, &first) || !read_id_as_sizes(rest, &max_deleted) ||
         !rdb_read_size(rest, &added)))
        return false;
    if (count != edit->value->count ||
        stream_id_compare(last, stream_info(edit->value).last_id) < 0 ||
        !rdb_read_size(rest, &groups))
        return false;
    stream_set_ids(edit, last, added, max_deleted);
    for (; groups > 0; groups--) {
        if (!read_group(rest, format, edit))
            return false;
    }
    return true;
}

static bool accepts(uint8_t format, struct bytes input)
{
    (void)input;
    return format == RDB_STREAM || format == RDB_STREAM_2 || format == RDB_STREAM_3;
}

const struct rdb_codec stream_codec = {.accepts = accepts, .read = read_stream};
