/* The struct paged_type of streams, and the memory of a paged stream. */
#include "data/stream/stream_paged.h"

#include "base/util/mem.h"
#include "data/stream/stream_keys.h"

enum { NAME_MEMORY = 64 }; /* estimate for a name, and for the pointers to its owner */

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
        return true; /* The functions that load these rows check them. */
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

/* Groups and history are estimated from their counts, whether they are loaded or not. A command
 * that only reads may load them, and data/keyspace/ notices other changes than those of pages only
 * in an edit. */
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

void stream_await_expected(const struct value *value)
{
    paged_await_expected(stream_paged_of(value));
}
