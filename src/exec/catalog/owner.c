/* Keeps one handler for each kind of record, and connects the writer with the confirmation. */
#include "exec/catalog/owner.h"

#include "base/util/mem.h"
#include "exec/catalog/confirmation.h"
#include "exec/catalog/writer.h"

struct kind_handler {
    enum record_kind kind;
    struct record_handler handler;
    bool has_changes;
};

struct record_owner {
    struct records *records;
    struct record_writer *writer;
    struct record_confirmation *confirmation;
    struct kind_handler handlers[RECORD_KIND_COUNT];
    size_t handler_count;
    uint64_t applied_index;
    /* applied_index when records last changed. Other nodes receive this index, so that writes of
     * keys cause no messages. */
    uint64_t changed_index;
    struct record_status status; /* as of the last record_owner_send_status */
};

struct record_owner *record_owner_new(struct records *records)
{
    struct record_owner *owner = mem_zero(sizeof(*owner));
    owner->records = records;
    owner->writer = record_writer_new();
    owner->confirmation = record_confirmation_new();
    return owner;
}

void record_owner_free(struct record_owner *owner)
{
    if (owner == NULL)
        return;
    record_confirmation_free(owner->confirmation);
    record_writer_free(owner->writer);
    mem_free(owner);
}

static struct kind_handler *find_handler(struct record_owner *owner, enum record_kind kind)
{
    for (size_t i = 0; i < owner->handler_count; i++) {
        if (owner->handlers[i].kind == kind)
            return &owner->handlers[i];
    }
    return NULL;
}

void record_owner_set_handler(struct record_owner *owner, enum record_kind kind,
                              struct record_handler handler)
{
    ASSERT(find_handler(owner, kind) == NULL && owner->handler_count < COUNT_OF(owner->handlers));
    owner->handlers[owner->handler_count++] = (struct kind_handler){kind, handler, false};
}

static void apply_record(struct record_owner *owner, const struct record *record)
{
    struct kind_handler *found = find_handler(owner, record_kind(record));
    if (found == NULL)
        return;
    found->has_changes = true;
    if (found->handler.apply != NULL)
        found->handler.apply(found->handler.context, record);
}

static void finish_changes(struct record_owner *owner)
{
    for (size_t i = 0; i < owner->handler_count; i++) {
        struct kind_handler *each = &owner->handlers[i];
        if (each->has_changes && each->handler.finish != NULL)
            each->handler.finish(each->handler.context);
        each->has_changes = false;
    }
}

bool record_owner_apply(struct record_owner *owner, uint64_t applied_index)
{
    const struct record *record;
    bool has_changes = false;
    while ((record = records_take_next_change(owner->records)) != NULL) {
        apply_record(owner, record);
        has_changes = true;
    }
    if (has_changes) {
        finish_changes(owner);
        owner->changed_index = applied_index;
    }
    owner->applied_index = applied_index;
    record_writer_update(owner->writer, applied_index);
    return has_changes;
}

uint64_t record_owner_applied_index(const struct record_owner *owner)
{
    return owner->applied_index;
}

bool record_owner_is_unchanged_since(const struct record_owner *owner, uint64_t index)
{
    return owner->changed_index < index && index <= owner->applied_index;
}

void record_owner_send_status(struct record_owner *owner)
{
    owner->status =
        (struct record_status){.applied_index = owner->changed_index,
                               .last_write = record_writer_last_number(owner->writer),
                               .ended_write = record_writer_ended_number(owner->writer)};
    record_confirmation_send(owner->confirmation, owner->status);
}

bool record_owner_has_work(const struct record_owner *owner)
{
    return owner->status.applied_index != owner->changed_index ||
           owner->status.last_write != record_writer_last_number(owner->writer) ||
           owner->status.ended_write != record_writer_ended_number(owner->writer);
}

struct record_writer *record_owner_writer(const struct record_owner *owner)
{
    return owner->writer;
}

struct record_confirmation *record_owner_confirmation(const struct record_owner *owner)
{
    return owner->confirmation;
}
