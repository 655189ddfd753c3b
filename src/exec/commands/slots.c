/* CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT. K rows are sorted by slot first, so the rows of a slot
 * form one range. */
#include "exec/commands/slots.h"

#include "base/codec/slot.h"
#include "exec/state/leader.h"
#include "exec/state/state.h"
#include "exec/task/key_walk.h"
#include "exec/task/shards.h"
#include "exec/task/task.h"

enum { SLOT_SLICE = 4096 };

/* Called for each key of the slot that has not expired. Returns false if no more keys are
 * needed. */
typedef bool slot_key_fn(void *context, struct bytes key);

/* Calls fn for the keys of the slice that belong to the slot. Returns false if fn needs no more
 * keys. */
static bool visit_keys_of_slice(struct call *c, const struct key_slice *slice, uint16_t slot,
                                slot_key_fn *fn, void *context)
{
    ASSERT(slice->keys != NULL || slice->count == 0);
    for (size_t i = 0; i < slice->count; i++) {
        const struct walked_key *key = &slice->keys[i];
        bool is_wanted = key->order >> 48 == slot && walked_key_is_alive(key, c->now_ms);
        if (is_wanted && !fn(context, key->key))
            return false;
    }
    return true;
}

/* Calls fn for the keys of the slot until fn needs no more. Returns false if rows could not be
 * read. */
static bool visit_keys_of_slot(struct call *c, struct exec_shard *es, uint16_t slot,
                               slot_key_fn *fn, void *context)
{
    ASSERT(task_includes_shard(task_of(c), es));
    ASSERT(slot < SLOT_COUNT);
    uint64_t from = (uint64_t)slot << 48;
    uint64_t end = from + (1ULL << 48);
    bool needs_more = true;
    while (needs_more && from < end) {
        struct key_slice slice;
        if (!key_slice_read(task_of(c), es, c->database, from, SLOT_SLICE, &slice))
            return false;
        needs_more = visit_keys_of_slice(c, &slice, slot, fn, context) && !slice.is_complete;
        from = slice.next;
        key_slice_free(&slice);
    }
    return true;
}

static bool count_key(void *context, struct bytes key)
{
    (void)key;
    (*(int64_t *)context)++;
    return true;
}

static struct exec_shard *shard_of_slot(const struct exec *exec, int64_t slot)
{
    ASSERT(slot >= 0 && slot < SLOT_COUNT);
    return exec_shard_of_slot(exec, (uint16_t)slot);
}

struct exec_redirect slots_count_keys(struct call *c)
{
    const struct exec_redirect none = {.reason = EXEC_REDIRECT_NONE};
    int64_t slot, count = 0;
    if (!call_parse_int(c, 2, &slot))
        return none;
    if (slot < 0 || slot >= SLOT_COUNT) {
        call_error(c, "ERR Invalid slot");
        return none;
    }
    struct exec_shard *es = shard_of_slot(task_of(c)->exec, slot);
    if (!task_includes_shard(task_of(c), es))
        return leader_get_redirect(es, (int)slot);
    if (visit_keys_of_slot(c, es, (uint16_t)slot, count_key, &count))
        reply_int(&c->reply, count);
    else
        key_slice_reply_error(c, es);
    return none;
}

/* The reply starts with the number of keys, so the keys are collected in a separate buffer
 * first. */
struct slot_keys {
    struct reply reply;
    struct buf out;
    size_t count;
    int64_t max;
};

static bool append_key_to_reply(void *context, struct bytes key)
{
    struct slot_keys *keys = context;
    ASSERT((int64_t)keys->count < keys->max);
    reply_bulk(&keys->reply, key);
    keys->count++;
    return (int64_t)keys->count < keys->max;
}

static void reply_keys_of_slot(struct call *c, struct exec_shard *es, uint16_t slot, int64_t max)
{
    struct slot_keys keys = {.max = max};
    keys.reply = c->reply;
    keys.reply.out = &keys.out;
    if (max == 0 || visit_keys_of_slot(c, es, slot, append_key_to_reply, &keys)) {
        reply_array(&c->reply, keys.count);
        reply_append(&c->reply, buf_bytes(&keys.out));
    } else {
        key_slice_reply_error(c, es);
    }
    buf_free(&keys.out);
}

struct exec_redirect slots_get_keys(struct call *c)
{
    const struct exec_redirect none = {.reason = EXEC_REDIRECT_NONE};
    int64_t slot, max;
    if (!call_parse_int(c, 2, &slot) || !call_parse_int(c, 3, &max))
        return none;
    if (slot < 0 || slot >= SLOT_COUNT || max < 0) {
        call_error(c, "ERR Invalid slot or number of keys");
        return none;
    }
    struct exec_shard *es = shard_of_slot(task_of(c)->exec, slot);
    if (!task_includes_shard(task_of(c), es))
        return leader_get_redirect(es, (int)slot);
    reply_keys_of_slot(c, es, (uint16_t)slot, max);
    return none;
}
