/* Executes consecutive reads of a pipeline as one transaction (`pipeline-order all`).
 *
 * Reads of different shards cannot be sent in parallel: the second one might be executed before the
 * first, and miss a write that has preceded the value of the first. One after the other, each read
 * costs a round trip. A transaction reads all keys at one moment, which is after all of the reads
 * have arrived and before any of them is answered. One Redis could have executed them so, too.
 *
 * The batch only fetches the replies. Each request then passes all checks as usual, and takes its
 * reply. If the transaction fails for any reason, the reads are executed one by one. */
#include "base/resp/resp_reader.h"
#include "exec/request/prefetch.h"
#include "exec/state/counters.h"
#include "exec/state/leader.h"
#include "exec/state/settings.h"
#include "router/forward/origin.h"
#include "server/request/command_stats.h"
#include "server/request/finish.h"
#include "server/request/refusal.h"
#include "server/request/requests.h"

enum {
    /* A transaction over shards takes about three round trips itself. */
    ROUND_TRIPS_MIN = 4,
};

static struct read_batch *batch_of(const struct session *session)
{
    return &pipeline_of(session)->read_batch;
}

/* ---- finding the reads ---- */

static bool is_plain_read(const struct session *session, const struct following_request *next)
{
    const struct command *command = next->parsed->command;
    const uint32_t special = RUN_SCRIPT | RUN_ALL_SHARDS | RUN_WRAPS;
    return command != NULL && (command->flags & CMD_READONLY) != 0 &&
           (command->runs & special) == 0 && next->parsed->hashed.key.data != NULL &&
           forwarding_is_independent(session, command) &&
           refusal_permits_queueing(session, next->argv, next->argc, next->parsed);
}

/* The reads from the current request on. */
struct reads {
    struct forward_command commands[READ_BATCH_MAX];
    uint32_t count;
    uint32_t first_shard;
    uint32_t round_trips; /* if they are executed one by one */
};

static void find_reads(const struct session *session, struct reads *reads)
{
    const struct exec *exec = session->sessions->exec;
    struct following_request next;
    uint32_t last_shard = SHARD_ALL;
    size_t size = 0;
    reads->count = reads->round_trips = 0;
    while (reads->count < READ_BATCH_MAX && session_peek_request(session, reads->count, &next) &&
           is_plain_read(session, &next) && (size += next.parsed->size) <= ORIGIN_CLIENT_SIZE_MAX) {
        uint32_t shard = prefetch_shard_of_key(exec, &next.parsed->hashed);
        if (reads->count == 0)
            reads->first_shard = shard;
        reads->round_trips += shard != last_shard && !leader_is_here(exec, shard);
        last_shard = shard;
        reads->commands[reads->count++] = (struct forward_command){next.argv, next.argc};
    }
}

/* A forwarded transaction ends the watches of its client at the leader. */
static bool may_use_transaction(const struct session *session)
{
    return session->request->queue == NULL && session->request->token == NULL &&
           !pipeline_watches_at_leader(session) && list_is_empty(&session->watches.watches) &&
           !session_has_option(session, SESSION_FOLLOWS_REDIRECTS) &&
           exec_has_transactions(session->sessions->exec);
}

/* Returns false if the current request is not part of a batch. Otherwise the request is held, until
 * the earlier requests or the batch are answered. */
static bool begin_batch(struct session *session)
{
    struct read_batch *batch = batch_of(session);
    struct following_request last;
    struct reads reads;
    if (!session_peek_request(session, ROUND_TRIPS_MIN - 1, &last) || !may_use_transaction(session))
        return false;
    find_reads(session, &reads);
    if (reads.round_trips < ROUND_TRIPS_MIN) {
        batch->unbatched = reads.count > 0 ? reads.count - 1 : 0;
        return false;
    }
    if (!pipeline_has_forwarded_requests(session) && forwarding_may_send_first(session)) {
        batch->count = reads.count;
        batch->number =
            forwarding_send_reads(session, reads.first_shard, reads.commands, reads.count);
    }
    forwarding_hold(session);
    return true;
}

/* ---- the replies ---- */

/* Returns the position of the first of the replies, or 0 if the answer lacks any of them. */
static size_t find_first_reply(const struct origin_answer *answer, uint32_t expected)
{
    if (answer->result != ORIGIN_ANSWERED || (answer->report.flags & REPORT_IS_TRUNCATED) != 0)
        return 0;
    struct bytes rest = answer->reply, array = resp_read_reply(&rest);
    size_t count;
    bool has_all = resp_read_head(&array, RESP_ARRAY, &count) && count == expected;
    return has_all ? (size_t)(array.data - answer->reply.data) : 0;
}

void read_batch_handle_answer(struct session *session, const struct origin_answer *answer)
{
    struct read_batch *batch = batch_of(session);
    ASSERT(batch->number == answer->number && batch->replies.size == 0);
    batch->number = 0;
    batch->at = find_first_reply(answer, batch->count);
    if (batch->at == 0) {
        batch->unbatched = batch->count;
        batch->count = 0;
    } else {
        buf_append(&batch->replies, answer->reply);
        batch->busy_us = answer->report.busy_us / batch->count;
        counters_add_lookups(session->sessions->exec, answer->report.hits, answer->report.misses);
    }
    forwarding_release(session);
}

static void take_reply(struct session *session)
{
    struct read_batch *batch = batch_of(session);
    struct bytes rest = buf_bytes_from(&batch->replies, batch->at), reply = resp_read_reply(&rest);
    ASSERT(reply.size > 0); /* find_first_reply has checked the whole array */
    buf_append(session_begin_reply(session).out, reply);
    batch->at += reply.size;
    request_clear_result(session->request);
    session->request->result.busy_us += batch->busy_us;
    if (--batch->count == 0)
        read_batch_drop(session);
    command_stats_record_request(session);
    session_finish_request(session, NULL, 0);
}

bool read_batch_takes_request(struct session *session)
{
    struct read_batch *batch = batch_of(session);
    ASSERT(batch->number == 0); /* forwarding_must_hold holds the request until the answer */
    if (batch->count > 0) {
        take_reply(session);
        return true;
    }
    if (batch->unbatched > 0) {
        batch->unbatched--;
        return false;
    }
    return session->sessions->config->pipeline_order == CONFIG_PIPELINE_ORDER_ALL &&
           begin_batch(session);
}

void read_batch_drop(struct session *session)
{
    struct read_batch *batch = batch_of(session);
    buf_free(&batch->replies);
    *batch = (struct read_batch){0};
}
