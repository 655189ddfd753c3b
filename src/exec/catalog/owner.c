/* Keeps one handler for each kind of catalog entry, and connects the writer with the
 * confirmation. */
#include "exec/catalog/owner.h"

#include "base/util/mem.h"
#include "exec/catalog/confirmation.h"
#include "exec/catalog/writer.h"

struct kind_handler {
    enum catalog_kind kind;
    struct catalog_handler handler;
    bool has_changes;
};

struct catalog_owner {
    struct catalog *catalog;
    struct catalog_writer *writer;
    struct catalog_confirmation *confirmation;
    struct kind_handler handlers[CATALOG_KIND_COUNT];
    size_t handler_count;
    uint64_t applied_index;
    /* applied_index when the catalog last changed. Other nodes receive this index, so that writes
     * of keys cause no messages. */
    uint64_t changed_index;
    struct catalog_rollout rollout;
    struct catalog_status status; /* as of the last catalog_owner_send_status */
};

struct catalog_owner *catalog_owner_new(struct catalog *catalog)
{
    struct catalog_owner *owner = mem_zero(sizeof(*owner));
    owner->catalog = catalog;
    owner->writer = catalog_writer_new();
    owner->confirmation = catalog_confirmation_new();
    return owner;
}

void catalog_owner_free(struct catalog_owner *owner)
{
    if (owner == NULL)
        return;
    catalog_confirmation_free(owner->confirmation);
    catalog_writer_free(owner->writer);
    mem_free(owner);
}

static struct kind_handler *find_handler(struct catalog_owner *owner, enum catalog_kind kind)
{
    for (size_t i = 0; i < owner->handler_count; i++) {
        if (owner->handlers[i].kind == kind)
            return &owner->handlers[i];
    }
    return NULL;
}

void catalog_owner_set_handler(struct catalog_owner *owner, enum catalog_kind kind,
                               struct catalog_handler handler)
{
    ASSERT(find_handler(owner, kind) == NULL && owner->handler_count < COUNT_OF(owner->handlers));
    owner->handlers[owner->handler_count++] = (struct kind_handler){kind, handler, false};
}

static void apply_catalog_entry(struct catalog_owner *owner, const struct catalog_entry *entry)
{
    struct kind_handler *found = find_handler(owner, catalog_kind(entry));
    if (found == NULL)
        return;
    found->has_changes = true;
    if (found->handler.apply != NULL)
        found->handler.apply(found->handler.context, entry);
}

static void finish_changes(struct catalog_owner *owner)
{
    for (size_t i = 0; i < owner->handler_count; i++) {
        struct kind_handler *each = &owner->handlers[i];
        if (each->has_changes && each->handler.finish != NULL)
            each->handler.finish(each->handler.context);
        each->has_changes = false;
    }
}

bool catalog_owner_apply(struct catalog_owner *owner, uint64_t applied_index)
{
    const struct catalog_entry *entry;
    bool has_changes = false;
    while ((entry = catalog_take_next_change(owner->catalog)) != NULL) {
        apply_catalog_entry(owner, entry);
        has_changes = true;
    }
    if (has_changes) {
        finish_changes(owner);
        owner->changed_index = applied_index;
    }
    owner->applied_index = applied_index;
    catalog_writer_update(owner->writer, applied_index);
    return has_changes;
}

uint64_t catalog_owner_applied_index(const struct catalog_owner *owner)
{
    return owner->applied_index;
}

bool catalog_owner_is_unchanged_since(const struct catalog_owner *owner, uint64_t index)
{
    return owner->changed_index < index && index <= owner->applied_index;
}

struct catalog_rollout catalog_owner_track_rollout(struct catalog_owner *owner, uint64_t now_us)
{
    uint64_t index = catalog_library_or_user_index(owner->catalog);
    if (index != owner->rollout.index)
        owner->rollout = (struct catalog_rollout){index, now_us + CATALOG_CONFIRM_MAX_US};
    return owner->rollout;
}

bool catalog_owner_has_rolled_out(const struct catalog_owner *owner, struct catalog_rollout rollout,
                                  uint64_t now_us)
{
    return now_us >= rollout.until_us ||
           (owner->applied_index >= rollout.index &&
            catalog_confirmation_is_applied(owner->confirmation, rollout.index, false));
}

void catalog_owner_send_status(struct catalog_owner *owner)
{
    owner->status =
        (struct catalog_status){.applied_index = owner->changed_index,
                                .last_write = catalog_writer_last_number(owner->writer),
                                .ended_write = catalog_writer_ended_number(owner->writer)};
    catalog_confirmation_send(owner->confirmation, owner->status);
}

bool catalog_owner_has_work(const struct catalog_owner *owner)
{
    return owner->status.applied_index != owner->changed_index ||
           owner->status.last_write != catalog_writer_last_number(owner->writer) ||
           owner->status.ended_write != catalog_writer_ended_number(owner->writer);
}

struct catalog_writer *catalog_owner_writer(const struct catalog_owner *owner)
{
    return owner->writer;
}

struct catalog_confirmation *catalog_owner_confirmation(const struct catalog_owner *owner)
{
    return owner->confirmation;
}
