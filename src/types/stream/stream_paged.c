/* A paged stream as a whole: the check of its rows, and its parts that are loaded completely. */
#include "types/stream/stream_paged.h"

#include "base/mem.h"
#include "types/stream/stream_keys.h"

enum { NAME_MEMORY = 64 }; /* estimate for a name, and for the pointers to its owner */

/* ---- struct paged_type ---- */

static bool derive(struct paged_row row, struct paged_derived *derived)
{
    struct stream_entry entry;
    switch (row.key.size == 0 ? UINT8_MAX : row.key.data[0]) {
    case STREAM_ROW_ENTRY:
        return stream_decode_entry_row(row.key, row.value, &entry);
    case STREAM_ROW_PENDING:
        if (row.key.size != STREAM_PENDING_KEY || row.value.size != STREAM_PENDING_SIZE)
            return false;
        stream_paged_derive_pending(row, derived);
        return true;
    case STREAM_ROW_GROUP:
    case STREAM_ROW_CONSUMER:
    case STREAM_ROW_PRODUCER:
    case STREAM_ROW_MESSAGE:
        return true; /* Only load_rows reads these rows, and it checks them. */
    default:
        return false;
    }
}

static struct value *adopt(struct value *head, struct paged *paged, const struct type_env *env)
{
    ASSERT(head->form == VALUE_FORM_HEAD);
    struct stream *stream = as_stream(head);
    stream->paging = mem_alloc(sizeof(*stream->paging));
    *stream->paging = (struct stream_paging){.paged = paged,
                                             .env = *env,
                                             .has_groups = stream->counts.groups == 0,
                                             .has_history = stream->history == NULL};
    stream->value.form = VALUE_FORM_PAGED;
    return head;
}

const struct paged_type stream_paged_type = {
    .order_count = STREAM_ORDERS,
    .derive = derive,
    .is_valid_derived = stream_paged_is_valid_derived,
    .adopt = adopt,
    .paged_of = stream_paged_of,
};

void stream_paging_free(struct stream_paging *paging)
{
    if (paging == NULL)
        return;
    paged_free(paging->paged);
    mem_free(paging);
}

/* Groups and history are estimated from their counts, whether they are loaded or not. A command
 * that only reads may load them, and keyspace/ notices other changes than those of pages only in an
 * edit. */
size_t stream_paged_memory(const struct stream *stream)
{
    size_t size = mem_size(stream) + mem_size(stream->paging) + paged_memory(stream->paging->paged);
    size += stream->counts.groups * (sizeof(struct stream_group) + NAME_MEMORY);
    size += stream->counts.consumers * (sizeof(struct stream_consumer) + NAME_MEMORY);
    const struct message_history *history = stream->history;
    if (history == NULL)
        return size;
    bool is_loaded = stream->paging->has_history;
    size_t producers = is_loaded ? history->producer_count : history->expected_producers;
    size_t messages = is_loaded ? history->count : history->expected_messages;
    return size + sizeof(*history) + producers * (sizeof(struct producer) + NAME_MEMORY) +
           messages * (sizeof(struct message) + NAME_MEMORY);
}

/* ---- loading rows completely ---- */

/* Loads the rows of the kinds from first_kind to last_kind into a new stream that is not paged. So
 * the paged stream does not change if the value fails in between. */
static struct stream *load_rows(const struct value *value, uint8_t first_kind, uint8_t last_kind)
{
    const struct stream_paging *paging = as_stream(value)->paging;
    struct value *loaded = stream_type.create_head(value->count);
    struct buf head = {0};
    stream_type.encode_head(value, &head);
    bool is_valid = stream_type.decode_head(loaded, buf_bytes(&head));
    ASSERT(is_valid);
    buf_free(&head);
    as_stream(loaded)->value.form = STREAM_FORM_WHOLE;

    /* The cursor is not transient, so the limit for pinned pages also limits the new stream. */
    struct paged_cursor cursor =
        paged_seek(paging->paged, PAGED_ELEMENTS, bytes_of(&first_kind, 1));
    struct paged_row row;
    while (is_valid && paged_next(&cursor, &row) && row.key.data[0] <= last_kind)
        is_valid = stream_type.load_row(&loaded, row.key, row.value, &paging->env);
    if (!is_valid)
        paged_report_damage(paging->paged);
    return as_stream(loaded);
}

/* Returns false if the value has failed, or fails it now because rows are missing. */
static bool check_loaded(const struct value *value, bool is_complete)
{
    if (!is_complete && !stream_has_failed(value))
        paged_report_damage(stream_paged_of(value));
    return !stream_has_failed(value);
}

static void move_groups(struct stream *from, struct stream *to)
{
    ASSERT(to->group_count == 0);
    mem_free(to->groups);
    to->groups = from->groups;
    to->group_count = from->group_count;
    to->group_capacity = from->group_capacity;
    to->groups_memory = from->groups_memory;
    from->groups = NULL;
    from->group_count = 0;
    for (uint32_t i = 0; i < to->group_count; i++)
        to->groups[i]->paged = to->paging->paged;
}

bool stream_load_groups(const struct value *value)
{
    struct stream *stream = as_stream(value);
    if (stream->paging == NULL || stream->paging->has_groups)
        return true;
    struct stream *loaded = load_rows(value, STREAM_ROW_GROUP, STREAM_ROW_CONSUMER);
    bool is_complete = loaded->group_count == stream->counts.groups &&
                       stream_count_consumers(loaded) == stream->counts.consumers;
    stream->paging->has_groups = check_loaded(value, is_complete);
    if (stream->paging->has_groups)
        move_groups(loaded, stream);
    stream_free(&loaded->value);
    return stream->paging->has_groups;
}

bool stream_load_history(const struct value *value)
{
    struct stream *stream = as_stream(value);
    if (stream->paging == NULL || stream->paging->has_history)
        return true;
    struct stream *loaded = load_rows(value, STREAM_ROW_PRODUCER, STREAM_ROW_MESSAGE);
    stream->paging->has_history = check_loaded(value, message_history_finish_load(loaded->history));
    if (stream->paging->has_history) {
        message_history_free(stream->history);
        stream->history = loaded->history;
        loaded->history = NULL;
    }
    stream_free(&loaded->value);
    return stream->paging->has_history;
}

struct value *stream_paged_copy(const struct value *value)
{
    const struct type_env *env = &as_stream(value)->paging->env;
    struct value *copy = &load_rows(value, STREAM_ROW_ENTRY, STREAM_ROW_MESSAGE)->value;
    if (check_loaded(value, stream_type.finish_load(&copy, env)))
        return copy;
    stream_free(copy);
    return stream_create(env);
}

void stream_await_expected(const struct value *value)
{
    paged_await_expected(stream_paged_of(value));
}
