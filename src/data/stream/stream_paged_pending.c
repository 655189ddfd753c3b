/* The pending entries of a paged stream, and their derived orders. See stream_paged.h. */
#include "data/stream/stream_keys.h"
#include "data/stream/stream_paged.h"

enum {
    BY_CONSUMER_KEY = 4 + 4 + STREAM_ID_SIZE,
    BY_TIME_KEY = 4 + 8 + STREAM_ID_SIZE,
};

#define SIGN_BIT (UINT64_C(1) << 63)

/* ---- the derived orders ---- */

static struct bytes by_consumer_key(uint8_t key[BY_CONSUMER_KEY], uint32_t group, uint32_t consumer,
                                    struct stream_id id)
{
    put_be32(key, group);
    put_be32(key + 4, consumer);
    stream_put_key_id(key + 8, id);
    return bytes_of(key, BY_CONSUMER_KEY);
}

static struct bytes by_time_key(uint8_t key[BY_TIME_KEY], uint32_t group, struct idle_item item)
{
    put_be32(key, group);
    put_be64(key + 4, (uint64_t)item.delivered_ms ^ SIGN_BIT);
    stream_put_key_id(key + 12, item.id);
    return bytes_of(key, BY_TIME_KEY);
}

static struct idle_item decode_by_time_key(struct bytes key)
{
    return (struct idle_item){(int64_t)(get_be64(key.data + 4) ^ SIGN_BIT), stream_key_id(key)};
}

void stream_paged_derive_pending(struct paged_row element, struct paged_derived *derived)
{
    uint8_t by_consumer[BY_CONSUMER_KEY], by_time[BY_TIME_KEY];
    uint32_t group = get_be32(element.key.data + 1);
    struct stream_pending pending = stream_decode_pending(element.key, element.value);
    paged_derive(derived, STREAM_BY_CONSUMER,
                 by_consumer_key(by_consumer, group, pending.consumer, pending.id), element.value);
    paged_derive(derived, STREAM_BY_TIME,
                 by_time_key(by_time, group, (struct idle_item){pending.delivered_ms, pending.id}),
                 bytes_of(NULL, 0));
}

bool stream_paged_is_valid_derived(int order, struct paged_row row)
{
    if (order == STREAM_BY_TIME)
        return row.key.size == BY_TIME_KEY && row.value.size == 0;
    return row.key.size == BY_CONSUMER_KEY && row.value.size == STREAM_PENDING_SIZE &&
           get_be32(row.key.data + 4) == get_le32(row.value.data);
}

/* ---- reading ---- */

bool stream_paged_find_pending(const struct stream_group *group, struct stream_id id,
                               struct stream_pending *pending)
{
    uint8_t buffer[STREAM_PENDING_KEY];
    struct bytes key = stream_pending_key(buffer, group->number, id), row;
    if (!paged_get(group->paged, PAGED_ELEMENTS, key, &row))
        return false;
    *pending = stream_decode_pending(key, row);
    return true;
}

struct ranks {
    uint64_t from, to; /* `to` is excluded */
};

/* Returns the ranks of the rows whose keys differ from `first` only in the id. `first` ends with
 * the id 0-0. */
static struct ranks find_ranks(struct paged *paged, int order, struct bytes first)
{
    /* With one more byte, the key is above the row with the highest id. */
    uint8_t buffer[BY_CONSUMER_KEY + 1];
    memset(buffer, 0xff, sizeof(buffer));
    memcpy(buffer, first.data, first.size - STREAM_ID_SIZE);
    struct bytes above = bytes_of(buffer, first.size + 1);
    paged_expect_key(paged, order, first);
    paged_expect_key(paged, order, above);
    paged_await_expected(paged);
    struct ranks ranks = {.from = paged_rank(paged, order, first)};
    ranks.to = paged_rank(paged, order, above);
    return paged_has_failed(paged) ? (struct ranks){0} : ranks;
}

static struct ranks find_ranks_of_group(const struct stream_group *group)
{
    uint8_t key[STREAM_PENDING_KEY];
    return find_ranks(group->paged, PAGED_ELEMENTS,
                      stream_pending_key(key, group->number, (struct stream_id){0}));
}

uint64_t stream_paged_count_of_group(const struct stream_group *group)
{
    struct ranks ranks = find_ranks_of_group(group);
    return ranks.to - ranks.from;
}

uint64_t stream_paged_count_of_consumer(const struct stream_group *group, uint32_t consumer)
{
    uint8_t key[BY_CONSUMER_KEY];
    struct ranks ranks =
        find_ranks(group->paged, STREAM_BY_CONSUMER,
                   by_consumer_key(key, group->number, consumer, (struct stream_id){0}));
    return ranks.to - ranks.from;
}

static bool read_id_at(struct paged *paged, uint64_t rank, struct stream_id *id)
{
    struct paged_row row;
    if (!paged_at(paged, PAGED_ELEMENTS, rank, &row))
        return false;
    *id = stream_key_id(row.key);
    return true;
}

bool stream_paged_pending_bounds(const struct stream_group *group, struct stream_id *first,
                                 struct stream_id *last)
{
    struct ranks ranks = find_ranks_of_group(group);
    return ranks.from < ranks.to && read_id_at(group->paged, ranks.from, first) &&
           read_id_at(group->paged, ranks.to - 1, last);
}

void stream_paged_seek_pending(struct stream_pending_walk *walk, struct stream_id from)
{
    uint8_t key[BY_CONSUMER_KEY];
    const struct stream_group *group = walk->group;
    if (walk->consumer == NULL)
        walk->row =
            paged_seek(group->paged, PAGED_ELEMENTS, stream_pending_key(key, group->number, from));
    else
        walk->row = paged_seek(group->paged, STREAM_BY_CONSUMER,
                               by_consumer_key(key, group->number, walk->consumer->number, from));
}

static bool belongs_to_walk(const struct stream_pending_walk *walk, struct bytes key)
{
    if (walk->consumer == NULL)
        return key.data[0] == STREAM_ROW_PENDING && get_be32(key.data + 1) == walk->group->number;
    return get_be32(key.data) == walk->group->number &&
           get_be32(key.data + 4) == walk->consumer->number;
}

bool stream_paged_next_pending(struct stream_pending_walk *walk, struct stream_pending *pending)
{
    struct paged_row row;
    if (!paged_next(&walk->row, &row) || !belongs_to_walk(walk, row.key))
        return false;
    *pending = stream_decode_pending(row.key, row.value);
    return true;
}

/* ---- the entries that were idle for longest ---- */

static bool is_before(struct idle_item a, struct idle_item b)
{
    return a.delivered_ms != b.delivered_ms ? a.delivered_ms < b.delivered_ms
                                            : stream_id_compare(a.id, b.id) < 0;
}

static void leave_out_up_to(struct stream_group *group, struct idle_item item)
{
    if (!stream_id_increment(&item.id) && item.delivered_ms < INT64_MAX)
        item = (struct idle_item){.delivered_ms = item.delivered_ms + 1};
    group->idle_from = item;
}

/* Pending entries that were deleted from the stream stay in the order. idle_from rises past them,
 * so that the next search does not visit them again. */
bool stream_paged_find_longest_idle(const struct value *value, struct stream_group *group,
                                    struct stream_pending *pending)
{
    uint8_t key[BY_TIME_KEY];
    struct paged_cursor cursor =
        paged_seek(group->paged, STREAM_BY_TIME, by_time_key(key, group->number, group->idle_from));
    cursor.is_transient = true;
    struct paged_row row;
    while (paged_next(&cursor, &row) && get_be32(row.key.data) == group->number) {
        struct idle_item item = decode_by_time_key(row.key);
        struct stream_entry entry;
        if (stream_paged_find(value, item.id, &entry))
            return stream_paged_find_pending(group, item.id, pending);
        if (!paged_has_failed(group->paged))
            leave_out_up_to(group, item);
    }
    return false;
}

void stream_paged_skip_idle(struct stream_group *group, const struct stream_pending *pending)
{
    struct idle_item item = {pending->delivered_ms, pending->id};
    /* Only damaged rows have different times in the two orders. The caller would then find the
     * same entry for ever. */
    if (is_before(item, group->idle_from))
        paged_report_damage(group->paged);
    else
        leave_out_up_to(group, item);
}

/* ---- changing ---- */

bool stream_paged_put_pending(struct edit *edit, struct stream_group *group,
                              const struct stream_pending *pending)
{
    uint8_t key[STREAM_PENDING_KEY], value[STREAM_PENDING_SIZE];
    struct idle_item item = {pending->delivered_ms, pending->id};
    if (is_before(item, group->idle_from))
        group->idle_from = item;
    return paged_put(group->paged, edit,
                     (struct paged_row){stream_pending_key(key, group->number, pending->id),
                                        stream_encode_pending(value, pending)});
}

bool stream_paged_remove_pending(struct edit *edit, const struct stream_group *group,
                                 struct stream_id id)
{
    uint8_t key[STREAM_PENDING_KEY];
    return paged_delete(group->paged, edit, stream_pending_key(key, group->number, id));
}

void stream_expect_pending(const struct stream_group *group, struct stream_id id)
{
    uint8_t key[STREAM_PENDING_KEY];
    paged_expect_delete(group->paged, stream_pending_key(key, group->number, id));
}

/* The id of the entry is unknown until its page is loaded. The lowest possible id nearly always
 * leads to the same pages, so all orders can be loaded at the same time. */
void stream_expect_delivery(const struct value *value, const struct stream_group *group,
                            const struct stream_consumer *consumer, int64_t delivered_ms)
{
    struct stream_id id = group->last_id;
    if (stream_id_compare(id, as_stream(value)->last_id) >= 0 || !stream_id_increment(&id))
        return;
    stream_expect_entry(value, id);
    if (!stream_continues_count(value, group->last_id, group->entries_read))
        stream_expect_entry(value, (struct stream_id){0}); /* for stream_entries_read_at */
    uint8_t key[STREAM_PENDING_KEY], row[STREAM_PENDING_SIZE];
    const struct stream_pending pending = {.id = id,
                                           .consumer = consumer == NULL ? 0 : consumer->number,
                                           .delivered_ms = delivered_ms};
    paged_expect_key(group->paged, PAGED_ELEMENTS, stream_group_key(key, group->number));
    paged_expect_key(group->paged, PAGED_ELEMENTS,
                     stream_consumer_key(key, group->number, pending.consumer));
    paged_expect_put(group->paged, (struct paged_row){stream_pending_key(key, group->number, id),
                                                      stream_encode_pending(row, &pending)});
}
