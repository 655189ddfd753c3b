#include "exec/participant/upstream_position.h"

#include "base/util/endian.h"
#include "exec/background/budget.h"
#include "exec/catalog/following.h"
#include "exec/participant/participant.h"
#include "exec/participant/step.h"
#include "exec/task/task.h"

static void position_command(struct call *c)
{
    struct participant *participant = step_get_participant(task_of(c)->request);
    struct exec_shard *es = shard_of_participant(participant);
    struct upstream_position position;
    if (!upstream_position_parse(c->argv[1], &position) || participant->position.size > 0 ||
        !following_may_replace_position(es, &position)) {
        call_error_and_fail_task(c, "TRYAGAIN " EXEC_POSITION_CHANGED);
        return;
    }
    uint8_t version[sizeof(position.version)];
    following_encode_new_position(es, &position, &participant->position);
    if (participant->held.is_whole)
        following_put_encoded_position(es, buf_bytes(&participant->position));
    put_le64(version, position.version);
    reply_bulk(&c->reply, bytes_of(version, sizeof(version)));
}

const struct command participant_position_command = {
    .name = "upstream-position", .arity = 2, .flags = CMD_WRITE, .function = position_command};

void participant_append_position_row(const struct participant *participant, struct buf *rows)
{
    if (participant->position.size > 0 && !participant->held.is_whole)
        catalog_append_put_row(rows, CATALOG_UPSTREAM_POSITION, BYTES_LITERAL(""),
                               buf_bytes(&participant->position));
}

void participant_release_position(const struct participant *participant)
{
    if (participant->position.size == 0)
        return;
    budget_keep_largest_changed_value(shard_of_participant(participant));
    if (!participant->held.is_whole)
        following_put_encoded_position(shard_of_participant(participant),
                                       buf_bytes(&participant->position));
}
