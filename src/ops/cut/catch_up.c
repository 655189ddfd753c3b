#include "ops/cut/catch_up.h"

#include "base/util/mutants.h"
#include "exec/replica/freshness_rounds.h"

static bool is_leadership_confirmed(struct catch_up *own, struct shard *shard, uint64_t now_us,
                                    bool *needs_turn)
{
    if (own->lead_term == shard_lead_term(shard))
        return shard_confirmed_read_round(shard) >= own->round;
    struct raft_read read = shard_confirm_read(shard, now_us, false);
    if (read.verdict == RAFT_READ_WAIT) {
        own->lead_term = shard_lead_term(shard);
        own->round = read.round;
        *needs_turn = true;
    }
    return read.verdict == RAFT_READ_NOW;
}

bool catch_up_continue(struct catch_up *own, const struct cuts_options *options, uint32_t id,
                       uint64_t since_us, bool *needs_turn)
{
    struct shard *shard = replicas_get(options->replicas, id);
    if (NODE_MUTANT(cuts_do_not_catch_up))
        return true;
    if (!own->has_commit && shard_may_execute(shard)) {
        own->has_commit = is_leadership_confirmed(own, shard, options->now->boot_us, needs_turn);
        own->commit = shard_commit_index(shard);
    } else if (!own->has_commit) {
        *needs_turn |= freshness_request_time(options->exec, id, since_us);
        own->has_commit = freshness_time_us(options->exec, id) >= since_us;
        own->commit = shard_applied_index(shard);
    }
    return own->has_commit && shard_applied_index(shard) >= own->commit;
}
