#include "exec/state/logged_messages.h"

#include "exec/state/open_entry.h"
#include "exec/state/state.h"

void logged_messages_set_end(struct exec *exec, uint64_t until_us)
{
    exec->logged_messages.until_us = until_us;
}

bool logged_messages_are_wanted(const struct exec *exec)
{
    return exec->now.wall_us < exec->logged_messages.until_us;
}

uint64_t logged_messages_find_leader(const struct exec *exec)
{
    return shard_leader(exec->shards[0].shard);
}

static bool has_room(const struct exec *exec, size_t size)
{
    enum { FRAME_SIZE_MAX = 64 }; /* the name of the command, and the sizes of its arguments */
    size_t used = exec->logged_messages.waiting.bytes.size;
    return used + size + FRAME_SIZE_MAX <= exec->limits.entry_size_max &&
           (used == 0 || used + size <= LOGGED_MESSAGES_SIZE_MAX);
}

void logged_messages_add(struct exec *exec, bool is_shard_channel, struct bytes channel,
                         struct bytes text)
{
    struct change_writer *waiting = &exec->logged_messages.waiting;
    if (!exec_leads(&exec->shards[0]))
        return;
    if (!has_room(exec, channel.size + text.size)) {
        log_write_limited(exec->log, exec->now.boot_us, LOG_LEVEL_WARNING,
                          "A published message of %zu bytes does not reach the replicas of Redis: "
                          "it exceeds entry-max, or too many messages wait for the log",
                          text.size);
        return;
    }
    change_writer_select(waiting, 0, bytes_of(NULL, 0));
    change_begin_kind(waiting, CHANGE_MESSAGE, is_shard_channel ? "SPUBLISH" : "PUBLISH");
    change_add(waiting, channel);
    change_add(waiting, text);
    schedule_turn_now(exec);
}

void logged_messages_propose(struct exec *exec)
{
    struct change_writer *waiting = &exec->logged_messages.waiting;
    struct exec_shard *es = &exec->shards[0];
    if (waiting->bytes.size == 0)
        return;
    if (exec_leads(es) && exec->refusal.error == NULL) {
        if (exec_is_lent(es) || !leader_may_change_shard(es) || shard_backlog_is_full(es->shard))
            return;
        open_entry_close(es);
        open_entry_propose_without_rows(es, buf_bytes(&waiting->bytes));
    }
    change_writer_fini(waiting);
    *waiting = (struct change_writer){0};
}
