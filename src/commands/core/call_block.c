/* The functions of blocking commands. They only describe the wait in struct call_block; exec/ puts
 * the request into the queues of its keys. See call.h. */
#include "commands/core/call.h"
#include "commands/core/service.h"

bool call_should_examine_keys(struct call *c, int first, int count, enum object_type type)
{
    c->block.awaited_type = (uint8_t)type;
    bool is_answered = !c->block.was_blocked;
    for (int i = first; i < first + count && !is_answered && !c->block.is_timed_out; i++) {
        const struct object *object = call_peek(c, c->argv[i]);
        is_answered = object != NULL && object->type == (uint8_t)type;
    }
    return is_answered;
}

bool call_block(struct call *c, int64_t timeout_ms, struct bytes state)
{
    if (c->block.is_timed_out || c->in_transaction || c->is_aborted || c->block.state_out == NULL)
        return false;
    ASSERT(timeout_ms >= 0 && !c->has_failed);
    c->block.is_blocked = true;
    c->block.timeout_ms = timeout_ms;
    if (state.data != c->block.state_out->data || state.size == 0) {
        buf_clear(c->block.state_out);
        buf_append(c->block.state_out, state);
        c->block.has_new_state = state.size > 0;
    }
    return true;
}

void call_set_awaited_group(struct call *c, struct bytes group, bool claims)
{
    c->block.awaited_type = TYPE_STREAM;
    c->block.awaits_group = true;
    c->block.awaits_claims = claims;
    c->block.awaited_group = group;
}

void call_await_service_key(struct call *c)
{
    c->block.awaited_type = c->command->service->awaited_type;
}

void call_leave_data(struct call *c)
{
    c->block.leaves_data = true;
}

void call_retry_after(struct call *c, int64_t retry_ms)
{
    ASSERT(retry_ms > 0);
    c->block.retry_ms = retry_ms;
}
