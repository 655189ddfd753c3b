/*   connect --PSYNC--> +FULLRESYNC --file--> stream
 *      ^          \--> +CONTINUE ----------> stream
 *      +-- another replication id, and the offsets of the shards differ: verify the highest */
#include "ops/import/follow.h"

#include <stdio.h>

#include "base/os/clock.h"
#include "base/util/number.h"
#include "ops/export/feed.h"
#include "ops/import/command_stream.h"
#include "ops/import/master_file.h"

enum { ACK_US = 1000 * 1000 };

struct follower {
    struct attempt *attempt;
    struct shard_queues *queues;
    struct master master;
    struct command_stream stream;
    char history[UPSTREAM_HISTORY_SIZE + 1]; /* of all shards; "": they need a full sync */
    bool is_streaming;
    uint64_t acknowledged_offset, acknowledged_us;
};

/* The reply to PSYNC. */
struct offer {
    bool is_full;
    char history[UPSTREAM_HISTORY_SIZE + 1];
    uint64_t offset; /* only if is_full */
};

static bool has_incomplete_shard(const struct shard_queues *queues)
{
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++) {
        if (upstream_is_incomplete(shard_queues_position(queues, shard)->mode))
            return true;
    }
    return false;
}

static void log_end(struct log *log, bool is_incomplete, uint64_t lowest, uint64_t highest)
{
    if (is_incomplete)
        log_write(log, LOG_LEVEL_WARNING,
                  "Import: ended by REPLICAOF NO ONE before the data were complete. Clients get "
                  "-LOADING until you send FLUSHALL, or REPLICAOF with a master");
    else if (lowest == highest)
        log_write(log, LOG_LEVEL_NOTICE,
                  "Import: ended by REPLICAOF NO ONE at offset %llu; clients may write",
                  (unsigned long long)lowest);
    else
        log_write(log, LOG_LEVEL_WARNING,
                  "Import: ended by REPLICAOF NO ONE with the shards at different offsets, from "
                  "%llu to %llu; clients may write",
                  (unsigned long long)lowest, (unsigned long long)highest);
}

/* A shard that has this epoch is left as it is, because FLUSHALL may have changed its mode. */
void follow_nobody(struct attempt *attempt, struct shard_queues *queues)
{
    uint64_t lowest = UINT64_MAX, highest = 0; /* of the shards that are not left out */
    bool is_incomplete = has_incomplete_shard(queues);
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++) {
        const struct upstream_position *position = shard_queues_position(queues, shard);
        if (position->epoch >= attempt->settings.target.epoch) {
            shard_queues_leave_out(queues, shard);
            continue;
        }
        lowest = position->offset < lowest ? position->offset : lowest;
        highest = position->offset > highest ? position->offset : highest;
    }
    shard_queues_set_mode(queues, is_incomplete ? UPSTREAM_ABANDONED : UPSTREAM_OFF, "");
    shard_queues_restart(queues, (struct place){0});
    if (shard_queues_drain(queues) && lowest <= highest)
        log_end(attempt->log, is_incomplete, lowest, highest);
}

/* ---- acknowledgements ---- */

/* An earlier attempt may have left unsynced entries. The commit with which a shard stores that the
 * link is up syncs them, too. */
static bool are_all_commits_synced(const struct follower *follower)
{
    for (uint32_t shard = 0; shard < shard_queues_count(follower->queues); shard++) {
        if (shard_queues_position(follower->queues, shard)->link != UPSTREAM_UP)
            return false;
    }
    return follower->attempt->mailbox->are_commits_synced;
}

/* Only committed commands are acknowledged, so WAIT on the master counts a durable copy. FACK is
 * for WAITAOF. During a full sync, empty lines keep the connection alive. */
static void acknowledge(void *context)
{
    struct follower *follower = context;
    uint64_t now_us = clock_boot_us(), awaited = follower->stream.awaited_offset;
    uint64_t old = follower->acknowledged_offset;
    uint64_t offset = follower->is_streaming ? shard_queues_confirmed_offset(follower->queues) : 0;
    bool is_due = now_us - follower->acknowledged_us >= ACK_US || (old < awaited && old < offset);
    if (!is_due || follower->master.output.size > 0)
        return;
    char digits[NUMBER_INTEGER_SIZE_MAX + 1] = {0};
    follower->acknowledged_us = now_us;
    follower->acknowledged_offset = offset > old ? offset : old;
    (void)number_format_u64(digits, follower->acknowledged_offset);
    if (follower->is_streaming && are_all_commits_synced(follower))
        master_send_command(&follower->master,
                            (const char *[]){"REPLCONF", "ACK", digits, "FACK", digits, NULL});
    else if (follower->is_streaming)
        master_send_command(&follower->master, (const char *[]){"REPLCONF", "ACK", digits, NULL});
    else
        master_send(&follower->master, BYTES_LITERAL("\n"));
}

/* ---- PSYNC ---- */

/* Removes the prefix and a replication id from the line. */
static bool read_history(struct bytes *line, const char *prefix, struct offer *offer)
{
    size_t size = strlen(prefix) + UPSTREAM_HISTORY_SIZE;
    if (line->size < size || !bytes_start_with(*line, bytes_of_string(prefix)))
        return false;
    memcpy(offer->history, line->data + strlen(prefix), UPSTREAM_HISTORY_SIZE);
    *line = bytes_of(line->data + size, line->size - size);
    return strspn(offer->history, "0123456789abcdefABCDEF") == UPSTREAM_HISTORY_SIZE;
}

/* Before version 4, +CONTINUE has no replication id. */
static bool parse_offer(const struct follower *follower, struct bytes line, struct offer *offer)
{
    *offer = (struct offer){0};
    memcpy(offer->history, follower->history, sizeof(offer->history));
    if (bytes_is_word(line, "+CONTINUE") || read_history(&line, "+CONTINUE ", offer))
        return follower->history[0] != 0;
    offer->is_full = true;
    return read_history(&line, "+FULLRESYNC ", offer) && line.size > 1 &&
           number_parse_u64(bytes_of(line.data + 1, line.size - 1), &offer->offset);
}

/* Fails the attempt if this cluster has made the replication id of the offer. The upstream is then
 * a replica of this cluster, because a replica of Redis passes on the id of its master. This
 * cluster closes the link of such a replica (ops/export/replica.c), but the replica may accept
 * PSYNC before it notices that. */
static bool check_not_own_replica(struct follower *follower, const struct offer *offer)
{
    struct feed_point anchor;
    return !feed_parse_id(follower->attempt->table, follower->attempt->settings.cluster_id,
                          bytes_of_string(offer->history), &anchor) ||
           attempt_fail(follower->attempt, "the master is a replica of this cluster");
}

/* Opens a new connection, and requests the commands after the offset. */
static bool request_sync(struct follower *follower, uint64_t offset, struct offer *offer)
{
    char digits[NUMBER_INTEGER_SIZE_MAX + 1] = {0};
    bool can_resume = follower->history[0] != 0;
    struct buf line = {0};
    (void)number_format_u64(digits, offset + 1);
    master_close(&follower->master);
    if (!master_open(&follower->master, follower->attempt, follower->queues))
        return false;
    master_send_command(&follower->master,
                        (const char *[]){"PSYNC", can_resume ? follower->history : "?",
                                         can_resume ? digits : "-1", NULL});
    bool is_accepted =
        master_read_line(&follower->master, &line) &&
        (parse_offer(follower, bytes_of(line.data, line.size - 1), offer) ||
         attempt_fail(follower->attempt, "the master has refused PSYNC: %s", line.data));
    buf_free(&line);
    return is_accepted && check_not_own_replica(follower, offer);
}

static uint64_t find_highest_offset(const struct shard_queues *queues)
{
    uint64_t highest = 0;
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++) {
        if (shard_queues_position(queues, shard)->offset > highest)
            highest = shard_queues_position(queues, shard)->offset;
    }
    return highest;
}

static bool adopt_history(struct follower *follower, const struct offer *offer)
{
    memcpy(follower->history, offer->history, sizeof(follower->history));
    shard_queues_set_mode(follower->queues, UPSTREAM_FOLLOWING, follower->history);
    return shard_queues_drain(follower->queues);
}

/* A promoted replica has a new id, and accepts the old one up to the offset that it had received. A
 * shard may have applied more than that. So the highest offset must be accepted as well before the
 * shards get the new id. */
static bool negotiate(struct follower *follower, struct place lowest, struct offer *offer)
{
    uint64_t highest = find_highest_offset(follower->queues);
    for (;;) {
        if (!request_sync(follower, lowest.offset, offer))
            return false;
        if (offer->is_full || strcmp(offer->history, follower->history) == 0)
            return true;
        if (highest == lowest.offset)
            return adopt_history(follower, offer);
        if (!request_sync(follower, highest, offer))
            return false;
        if (offer->is_full)
            return true;
        if (!adopt_history(follower, offer))
            return false;
    }
}

/* ---- following ---- */

/* Stores the state in which the shards wait for the master. They can resume only if all of them are
 * complete and have the same history. */
static bool prepare_shards(struct follower *follower)
{
    struct shard_queues *queues = follower->queues;
    const struct upstream_position *first = shard_queues_position(queues, 0);
    bool can_resume = true;
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++) {
        const struct upstream_position *position = shard_queues_position(queues, shard);
        can_resume &=
            position->mode == UPSTREAM_FOLLOWING && strcmp(position->history, first->history) == 0;
    }
    if (can_resume)
        memcpy(follower->history, first->history, sizeof(follower->history));
    shard_queues_set_mode(queues,
                          has_incomplete_shard(queues) ? UPSTREAM_LOADING : UPSTREAM_FOLLOWING,
                          follower->history);
    if (first->epoch == follower->attempt->settings.target.epoch)
        shard_queues_set_link(queues, UPSTREAM_DOWN, first->problem);
    return shard_queues_drain(queues);
}

/* No shard leaves the mode LOADING before all shards have confirmed their keys. */
static bool copy_data(struct follower *follower, const struct offer *offer, struct place *place)
{
    shard_queues_set_link(follower->queues, UPSTREAM_SYNCING, "");
    *place = (struct place){.offset = offer->offset};
    if (!master_file_load(&follower->master, &place->database))
        return false;
    shard_queues_restart(follower->queues, *place);
    return adopt_history(follower, offer);
}

static void receive_commands(struct follower *follower, struct place place)
{
    follower->is_streaming = follower->attempt->has_connected = true;
    follower->acknowledged_us = 0; /* A diskless master waits for the first acknowledgement. */
    shard_queues_set_link(follower->queues, UPSTREAM_UP, "");
    command_stream_init(&follower->stream, follower->attempt, follower->queues, place);
    do
        acknowledge(follower);
    while (command_stream_consume(&follower->stream, &follower->master.input) &&
           master_receive(&follower->master));
    command_stream_fini(&follower->stream);
}

void follow_master(struct attempt *attempt, struct shard_queues *queues)
{
    struct follower follower = {.attempt = attempt, .queues = queues};
    struct offer offer;
    conn_init_closed(&follower.master.conn);
    struct place place = shard_queues_resume(queues);
    if (prepare_shards(&follower) && negotiate(&follower, place, &offer)) {
        log_write(attempt->log, LOG_LEVEL_NOTICE, "Import: %s with %s:%u at offset %llu",
                  offer.is_full ? "full sync" : "partial sync", attempt->settings.text.data,
                  attempt->settings.target.port,
                  (unsigned long long)(offer.is_full ? offer.offset : place.offset));
        shard_queues_set_keep_alive(queues, acknowledge, &follower);
        if (!offer.is_full || copy_data(&follower, &offer, &place))
            receive_commands(&follower, place);
        shard_queues_set_keep_alive(queues, NULL, NULL);
    }
    master_close(&follower.master);
}
