/* Handles rows that are found damaged while the node runs (L4): a checksum is wrong, or LevelDB has
 * lost rows that it had confirmed. The other members have intact copies, so a snapshot replaces the
 * rows:
 *
 *   damage is found -> level.c transfers the leadership -> the rows are discarded
 *                   -> raft/snapshot/ receives a snapshot
 *
 * Until another member leads, this node continues with the rows that it can still read. If there
 * are no other voters, the rows cannot be replaced, and commands that need a damaged row get the
 * error IOERR. */
#include "raft/health/internal.h"

static void log_damage(struct health *health, const struct shard *shard, const char *text)
{
    bool *is_logged = &health->shards[shard_id(shard)].is_damage_logged;
    if (*is_logged)
        return;
    *is_logged = true;
    log_write(health->options.log, LOG_LEVEL_WARNING, "Shard %u: rows are damaged: %s; %s",
              shard_id(shard), text,
              shard_has_other_voters(shard)
                  ? "a snapshot from another member will replace them"
                  : "no other node has them, so keys with damaged rows get the error IOERR. "
                    "Restore a backup, or copy the other keys to a new server");
}

static void handle_damage(struct health *health, struct shard *shard)
{
    const char *text = shard_damage_text(shard);
    if (text == NULL || shard_has_lost_rows(shard)) {
        health->shards[shard_id(shard)].is_damage_logged = false;
        return;
    }
    log_damage(health, shard, text);
    if (shard_lead_term(shard) == 0 && shard_give_up_rows(shard))
        log_write(health->options.log, LOG_LEVEL_WARNING,
                  "Shard %u: discarded the damaged rows, waiting for a snapshot from the leader",
                  shard_id(shard));
}

void damage_step(struct health *health)
{
    REPLICAS_FOR_EACH(health->subjects.replicas, id)
        handle_damage(health, replicas_get(health->subjects.replicas, id));
}
