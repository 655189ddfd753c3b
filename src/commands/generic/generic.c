/* Commands on keys of any type: existence, deletion, type, renaming. */
#include "commands/core/call.h"
#include "commands/generic/generic_commands.h"
#include "data/registry/types.h"

/* Implements DEL and UNLINK. Both do the same, because a helper thread always frees large values
 * (data/keyspace/cache.h). */
void generic_del(struct call *c)
{
    enum { ROW_SIZE = 64 }; /* approximate size of the row of a deletion, without the key */
    size_t size = 0;
    for (int i = 1; i < c->argc; i++)
        size += c->argv[i].size + ROW_SIZE;
    if (!call_check_entry_size(c, size) || !call_expect_work(c, (uint64_t)c->argc))
        return;
    int64_t deleted = 0;
    for (int i = 1; i < c->argc; i++) {
        if (!call_delete(c, c->argv[i]))
            continue;
        call_notify(c, 'g', "del", c->argv[i]);
        deleted++;
    }
    reply_int(&c->reply, deleted);
}

/* Replies how many of the keys exist. A key that occurs twice among the arguments counts twice. */
void generic_exists(struct call *c)
{
    int64_t count = 0;
    if (!call_expect_reads(c, (uint64_t)c->argc))
        return;
    for (int i = 1; i < c->argc; i++)
        count += call_find_head(c, c->argv[i]) != NULL;
    reply_int(&c->reply, count);
}

void generic_touch(struct call *c)
{
    int64_t count = 0;
    if (!call_expect_reads(c, (uint64_t)c->argc))
        return;
    for (int i = 1; i < c->argc; i++) {
        struct object *object = call_find_head(c, c->argv[i]);
        if (object == NULL)
            continue;
        call_set_idle_seconds(c, object, 0);
        count++;
    }
    reply_int(&c->reply, count);
}

void generic_type(struct call *c)
{
    const struct object *object = call_find_head(c, c->argv[1]);
    reply_simple(&c->reply, type_name(object == NULL ? TYPE_NONE : object->type));
}

enum rename_result { RENAME_FAILED, RENAME_TARGET_EXISTS, RENAME_DONE };

/* Renames a key. If both names are equal, nothing changes. RENAME then replies OK, and RENAMENX
 * replies 0 because the target exists. */
static enum rename_result rename_key(struct call *c, bool only_if_free)
{
    struct bytes from = c->argv[1], to = c->argv[2];
    if (call_find_head(c, from) == NULL) {
        call_error(c, "ERR no such key");
        return RENAME_FAILED;
    }
    bool is_same = bytes_equal(from, to);
    if (only_if_free && (is_same || call_find_head(c, to) != NULL))
        return RENAME_TARGET_EXISTS;
    if (is_same)
        return RENAME_DONE;
    if (!call_check_entry_size(c, from.size + to.size + STRING_INLINE_MAX))
        return RENAME_FAILED;
    call_rename(c, from, to);
    call_notify(c, 'g', "rename_from", from);
    call_notify(c, 'g', "rename_to", to);
    call_notify_overwrite(c, to);
    return RENAME_DONE;
}

void generic_rename(struct call *c)
{
    if (rename_key(c, false) != RENAME_FAILED)
        reply_ok(&c->reply);
}

void generic_renamenx(struct call *c)
{
    enum rename_result result = rename_key(c, true);
    if (result != RENAME_FAILED)
        reply_int(&c->reply, result == RENAME_DONE ? 1 : 0);
}
