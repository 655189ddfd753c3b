/* A connection has no state between two requests: the position in the reply is all that a consumer
 * needs, at any node. A reply never ends between the changes of one time, so that this position is
 * exact and a transaction is never divided. */
#include "ops/admin/changes_command.h"

#include "base/codec/changes.h"
#include "base/codec/position.h"
#include "base/codec/slot.h"
#include "base/util/mem.h"
#include "commands/core/call.h"
#include "exec/replica/freshness_rounds.h"
#include "ops/archive/stream.h"
#include "ops/cluster/cluster_state.h"
#include "ops/cut/watermarks.h"
#include "raft/group/split.h"
#include "server/access/denials.h"
#include "server/request/finish.h"
#include "server/session/session.h"

enum {
    COUNT_DEFAULT = 1000,
    /* A reply ends when entries of this total size were examined, also if SLOTS has dropped their
     * changes. Each entry counts for ENTRY_WORK bytes in addition. This takes about 2 ms. */
    WORK_MAX = 1 << 20,
    ENTRY_WORK = 128,
    /* Without BLOCK, a request waits this long for changes that this node has already applied. */
    DELAY_MAX_US = 1000 * 1000,
    START_MARGIN_US = 2 * 1000 * 1000, /* NOW waits this much longer than forward-timeout */
    FUTURE_MAX_US = 60 * 1000 * 1000,
};

#define NO_PERMISSION "NOPERM CHANGES needs the permission to read all keys"
#define NOT_STARTED                                                                                \
    "CLUSTERDOWN The stream has not started in time; a shard may lack a leader or disk space"
#define BAD_CHANGE "ERR the log has a change that this version cannot read"
#define GAP                                                                                        \
    "GAP This node does not have all changes after this position. Another node may have them; "    \
    "otherwise begin again with a copy of the data"
#define NO_ROWS                                                                                    \
    "GAP This node has lost its rows, and gets no changes until it has received a snapshot. Use "  \
    "another node"
#define LOST                                                                                       \
    "LOST The stream was off at some time after this position, so no node has all changes. Begin " \
    "again with a copy of the data"
#define FOREIGN                                                                                    \
    "LOST This position is from another cluster, or from before a restore or recovery. Begin "     \
    "again with a copy of the data"

struct changes_wait {
    const struct cluster_state *cluster;
    struct archive_stream *stream; /* NULL for NOW */
    uint64_t position_us;          /* for NOW; 0: the stream is not ready yet */
    uint64_t begun_us;             /* since boot */
    int64_t count_max, first_slot, last_slot;
    bool blocks;
    uint64_t progress; /* archive_progress when the stream was read last */
    /* The reply. */
    const char *error;
    struct buf changes;
    size_t count, work;
};

/* ---- reading ---- */

/* Returns whether the change concerns the slots of the consumer. A flush of further slots would
 * delete the keys that a faster consumer has written since. */
static bool limit_to_slots(const struct changes_wait *wait, struct change *change)
{
    if (wait->first_slot == 0 && wait->last_slot == SLOT_COUNT - 1)
        return true;
    if (!change_limit_flush(change, (uint16_t)wait->first_slot, (uint16_t)wait->last_slot))
        return false;
    for (int i = 0; i < change->key_count; i++) {
        uint16_t slot = slot_of_key(&wait->cluster->identity->slot_rules, change->keys[i]);
        if (slot >= wait->first_slot && slot <= wait->last_slot)
            return true;
    }
    return change->key_count == 0;
}

static void add_changes(struct changes_wait *wait, uint64_t time_us, const struct entry *entry)
{
    struct reply reply = {.out = &wait->changes, .protocol = 2}; /* Protocol 3 is the same here. */
    struct bytes rest;
    struct change change;
    enum changes_err err;
    wait->work += ENTRY_WORK;
    if (!changes_find(entry_rows(entry), &rest))
        return; /* The stream has checked that such an entry is empty. */
    wait->work += rest.size;
    while ((err = changes_next(&rest, &change)) == CHANGES_OK) {
        if (change.kind == CHANGE_MESSAGE || !limit_to_slots(wait, &change))
            continue;
        reply_array(&reply, 3);
        reply_int(&reply, (int64_t)time_us);
        reply_int(&reply, change.database);
        change_append_resp(&change, &wait->changes);
        wait->count++;
    }
    if (err == CHANGES_BAD)
        wait->error = BAD_CHANGE;
}

/* A snapshot may take hours. An empty reply would keep the consumer at this node for so long. */
static bool has_lost_rows(const struct cluster_state *cluster)
{
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        if (shard_needs_rows_of_others(cluster->replicas, id))
            return true;
    }
    return false;
}

/* Returns whether the reply is complete. The changes before a gap are returned first, and the next
 * request gets the error. */
static bool read_changes(struct changes_wait *wait)
{
    wait->progress = archive_progress(wait->cluster->archive);
    if (wait->count == 0)
        wait->work = 0;
    while (wait->count < (uint64_t)wait->count_max && wait->work < WORK_MAX &&
           wait->error == NULL) {
        struct archive_step step;
        enum archive_status status = archive_stream_next(wait->stream, &step);
        if (status == ARCHIVE_END && wait->count == 0 && has_lost_rows(wait->cluster)) {
            wait->error = NO_ROWS;
            break;
        }
        if (status == ARCHIVE_LOADING)
            return false;
        if (status == ARCHIVE_END)
            return wait->count > 0 || (!wait->blocks && !archive_stream_is_delayed(wait->stream));
        if (status != ARCHIVE_OK) {
            wait->error = wait->count > 0 ? NULL : status == ARCHIVE_GAP ? GAP : LOST;
            break;
        }
        for (uint32_t i = 0; i < step.count; i++)
            add_changes(wait, step.time_us, step.items[i].entry);
    }
    return true;
}

/* A follower may not have applied a write that it has answered. The time of this write is ahead of
 * the follower's clock if the leader's clock is. */
static bool has_caught_up(const struct changes_wait *wait)
{
    const struct cluster_state *cluster = wait->cluster;
    bool is_fresh = true;
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        if (shard_may_execute(cluster_shard(cluster, id)))
            continue;
        (void)freshness_request_time(cluster->exec, id, wait->begun_us);
        is_fresh &= freshness_time_us(cluster->exec, id) >= wait->begun_us;
    }
    return is_fresh;
}

/* A write that begins after the reply must be later than the position. So every shard must have
 * reached the position. */
static bool find_present(struct changes_wait *wait, bool is_ready)
{
    const struct cluster_state *cluster = wait->cluster;
    if (wait->position_us == 0 && is_ready && has_caught_up(wait)) {
        wait->position_us = watermarks_present_us(cluster->watermarks);
        watermarks_request(cluster->watermarks, wait->position_us);
    }
    return wait->position_us != 0 && watermarks_lowest_us(cluster->watermarks) >= wait->position_us;
}

/* ---- waiting ---- */

static bool is_wait_over(struct session *session, void *state)
{
    struct changes_wait *wait = state;
    struct archive *archive = wait->cluster->archive;
    (void)session;
    wait->error = archive_refusal(archive);
    if (wait->error != NULL)
        return true;
    bool is_ready = archive_use(archive, ARCHIVE_FOR_STREAM);
    if (wait->stream == NULL)
        return find_present(wait, is_ready);
    return wait->progress != archive_progress(archive) && read_changes(wait);
}

static bool free_wait(struct session *session, void *state)
{
    struct changes_wait *wait = state;
    (void)session;
    archive_stream_free(wait->stream);
    buf_free(&wait->changes);
    mem_free(wait);
    return true;
}

static void write_reply(struct reply *reply, struct changes_wait *wait)
{
    if (wait->stream != NULL) {
        wait->position_us = archive_stream_position(wait->stream);
        archive_stream_park(wait->stream);
        wait->stream = NULL;
    }
    struct buf position = {0};
    stream_position_append(&position, (struct stream_position){
                                          wait->position_us, wait->cluster->identity->cluster_id});
    reply_array(reply, 2);
    reply_bulk(reply, buf_bytes(&position));
    buf_free(&position);
    reply_array(reply, wait->count);
    reply_move_from(reply, &wait->changes);
}

/* The user may have lost permissions during the wait. */
static void end_wait(struct session *session, void *state)
{
    struct changes_wait *wait = state;
    if (wait->error == NULL && wait->stream == NULL && !find_present(wait, false))
        wait->error = NOT_STARTED;
    if (!denials_may_read_all_keys(session))
        wait->error = NO_PERMISSION;
    struct reply reply = session_begin_reply(session);
    if (wait->error != NULL)
        reply_error(&reply, "%s", wait->error);
    else
        write_reply(&reply, wait);
    (void)free_wait(session, wait);
    session_finish_delayed_reply(session);
}

static bool unblock_wait(struct session *session, void *state, const char *error)
{
    struct changes_wait *wait = state;
    if (!wait->blocks)
        return false;
    wait->error = error;
    session_end_wait(session);
    end_wait(session, wait);
    return true;
}

static bool is_blocked(const struct session *session)
{
    return ((const struct changes_wait *)session->wait.state)->blocks;
}

static const struct wait_kind changes_kind = {.name = "changes",
                                              .is_over = is_wait_over,
                                              .resume = end_wait,
                                              .cancel = free_wait,
                                              .is_blocked = is_blocked,
                                              .unblock = unblock_wait};

/* ---- the command ---- */

static bool parse_slots(struct call *c, int at, struct changes_wait *wait)
{
    static const char error[] = "ERR SLOTS needs a first and a last slot, from 0 to 16383";
    return call_parse_int_range(c, at, 0, SLOT_COUNT - 1, &wait->first_slot, error) &&
           call_parse_int_range(c, at + 1, wait->first_slot, SLOT_COUNT - 1, &wait->last_slot,
                                error);
}

static bool parse_options(struct call *c, struct changes_wait *wait, int64_t *block_ms)
{
    bool is_valid = true;
    for (int at = 2; at < c->argc && is_valid; at += 2) {
        if (at + 1 < c->argc && call_is_word(c, at, "count")) {
            is_valid = call_parse_int_range(c, at + 1, 1, INT64_MAX, &wait->count_max,
                                            "ERR COUNT must be a positive integer");
        } else if (at + 1 < c->argc && call_is_word(c, at, "block")) {
            wait->blocks = true;
            is_valid = call_parse_timeout_ms(c, at + 1, block_ms);
        } else if (at + 2 < c->argc && call_is_word(c, at, "slots")) {
            is_valid = parse_slots(c, ++at, wait);
        } else {
            call_error_syntax(c);
            is_valid = false;
        }
    }
    return is_valid;
}

/* A position may be ahead of this node. One that is far ahead of its clock is a mistake. */
static const char *parse_position(struct bytes text, const struct cluster_state *cluster,
                                  uint64_t *time_us)
{
    struct stream_position position;
    if (!stream_position_parse(text, &position))
        return "ERR the position must be NOW or a result of CHANGES";
    if (position.cluster_id != 0 && position.cluster_id != cluster->identity->cluster_id)
        return FOREIGN;
    *time_us = position.time_us;
    bool is_near = *time_us <= cluster->now->wall_us + FUTURE_MAX_US ||
                   *time_us <= watermarks_highest_us(cluster->watermarks) + FUTURE_MAX_US;
    return is_near ? NULL : "ERR the position is in the future";
}

static uint64_t find_deadline_us(const struct changes_wait *wait, int64_t block_ms)
{
    uint64_t now_us = wait->cluster->now->boot_us;
    if (wait->stream == NULL)
        return now_us + (uint64_t)wait->cluster->config->forward_timeout_ms * 1000 +
               START_MARGIN_US;
    if (!wait->blocks)
        return now_us + DELAY_MAX_US;
    return block_ms == 0 || (uint64_t)block_ms >= (WAIT_NO_DEADLINE - now_us) / 1000
               ? WAIT_NO_DEADLINE
               : now_us + (uint64_t)block_ms * 1000;
}

/* The reply is always written by the wait, at the earliest at the end of this turn. */
static void changes(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    struct changes_wait parsed = {
        .cluster = cluster, .count_max = COUNT_DEFAULT, .last_slot = SLOT_COUNT - 1};
    bool is_now = call_is_word(c, 1, "now");
    uint64_t after_us = 0;
    int64_t block_ms = 0;
    if (!parse_options(c, &parsed, &block_ms))
        return;
    const char *refusal =
        denials_may_read_all_keys(c->session) ? archive_refusal(cluster->archive) : NO_PERMISSION;
    if (refusal == NULL && !is_now)
        refusal = parse_position(c->argv[1], cluster, &after_us);
    if (refusal != NULL) {
        call_error(c, "%s", refusal);
        return;
    }
    struct changes_wait *wait = mem_alloc(sizeof(*wait));
    *wait = parsed;
    wait->blocks &= !is_now;
    wait->begun_us = cluster->now->boot_us;
    wait->progress = archive_progress(cluster->archive) - 1;
    wait->stream = is_now ? NULL : archive_stream_new(cluster->archive, after_us);
    session_wait(c->session, &changes_kind, wait, find_deadline_us(wait, block_ms));
}

static const char *const changes_tips[] = {"nondeterministic_output", NULL};

const struct command changes_commands[] = {
    {
        .name = "changes",
        .summary = "Returns the changes of all keys after a position.",
        .complexity = "O(N) where N is the size of the changes",
        .since = "7.2.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_BLOCKING | CMD_NO_MULTI,
        .runs = RUN_LOCAL,
        .traits = TRAIT_USES_APPLIED | TRAIT_REVEALS,
        .function = changes,
        .syntax = "<position | NOW> [COUNT count] [BLOCK milliseconds] "
                  "[SLOTS first:integer last:integer]",
        .tips = changes_tips,
    },
    {0},
};
