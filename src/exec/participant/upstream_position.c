#include "exec/participant/upstream_position.h"

#include "base/util/endian.h"
#include "exec/background/budget.h"
#include "exec/catalog/following.h"
#include "exec/participant/part.h"
#include "exec/participant/step.h"
#include "exec/task/run.h"

static void position_command(struct call *c)
{
    struct part *part = step_get_part(run_of(c)->request);
    struct exec_shard *es = shard_of_part(part);
    struct upstream_position position;
    if (!upstream_position_parse(c->argv[1], &position) || part->position.size > 0 ||
        !following_may_replace_position(es, &position)) {
        call_error_and_fail_run(c, "TRYAGAIN " EXEC_POSITION_CHANGED);
        return;
    }
    uint8_t version[sizeof(position.version)];
    following_encode_new_position(es, &position, &part->position);
    if (part->held.is_whole)
        following_put_encoded_position(es, buf_bytes(&part->position));
    put_le64(version, position.version);
    reply_bulk(&c->reply, bytes_of(version, sizeof(version)));
}

const struct command part_position_command = {
    .name = "upstream-position", .arity = 2, .flags = CMD_WRITE, .function = position_command};

void part_append_position_row(const struct part *part, struct buf *rows)
{
    if (part->position.size > 0 && !part->held.is_whole)
        records_append_put_row(rows, RECORD_UPSTREAM_POSITION, BYTES_LITERAL(""),
                               buf_bytes(&part->position));
}

void part_release_position(const struct part *part)
{
    if (part->position.size == 0)
        return;
    budget_keep_largest_changed_value(shard_of_part(part));
    if (!part->held.is_whole)
        following_put_encoded_position(shard_of_part(part), buf_bytes(&part->position));
}
