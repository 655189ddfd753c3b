/* Executes consecutive reads, or consecutive writes, of a pipeline as one transaction
 * (`pipeline-order all`).
 *
 * Requests for different shards cannot be sent in parallel, because the second one might be
 * executed before the first. One after the other, each costs a round trip or a commit. A
 * transaction executes all at one moment, which is after all of them have arrived and before any is
 * answered. One Redis could have executed them so, too.
 *
 * The first request is held until the answer. Then each request takes its reply, and nothing can
 * refuse it any more. If the transaction has certainly had no effect, the requests are executed one
 * by one, and get their own errors. That includes writes for which a client is blocked, because it
 * must be served between two of them. */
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
    /* Failed attempts delay the single writes of other clients, so they must be rare. */
    BACKOFF_MIN = 1024,
    BACKOFF_FACTOR = 4,
    BACKOFF_MAX = 16384,
};

static struct pipeline_batch *batch_of(const struct session *session)
{
    return &pipeline_of(session)->batch;
}

/* ---- finding the requests ---- */

/* The requests from the current one on. */
struct run {
    struct forward_command commands[PIPELINE_BATCH_MAX];
    uint32_t count;
    const struct parsed_request *waking[PIPELINE_BATCH_MAX]; /* of types on which clients block */
    uint32_t waking_count;
    bool has_writes;
    uint32_t first_shard;
    uint32_t round_trips; /* if they are executed one by one */
};

/* Replies that are too large together would be lost, and a write cannot be repeated. */
static bool is_small_write(const struct following_request *next)
{
    const struct command *command = next->parsed->command;
    return command_has_trait(command, TRAIT_SMALL_WRITE) &&
           (command->key_flags == NULL ||
            (command->key_flags(next->argv, next->argc) & KEY_ACCESS) == 0);
}

/* A participant overlooks a blocked client if the key is gone again, as after LPUSH and DEL. */
static bool may_undo_wake(const struct run *run, const struct following_request *next)
{
    for (uint32_t i = 0; i < run->waking_count; i++) {
        const struct parsed_request *earlier = run->waking[i];
        for (int at = 1; earlier->command != next->parsed->command && at < next->argc; at++) {
            if (bytes_equal(earlier->hashed.key, next->argv[at]))
                return true;
        }
    }
    return false;
}

static bool continues_run(const struct session *session, const struct run *run,
                          const struct following_request *next)
{
    const struct command *command = next->parsed->command;
    const uint32_t special = RUN_SCRIPT | RUN_ALL_SHARDS | RUN_WRAPS | RUN_INTERNAL;
    if (command == NULL || (command->flags & (run->has_writes ? CMD_WRITE : CMD_READONLY)) == 0 ||
        (command->runs & special) != 0 || command_is_service(command) ||
        next->parsed->hashed.key.data == NULL)
        return false;
    return forwarding_is_independent(session, command) &&
           refusal_permits_queueing(session, next->argv, next->argc, next->parsed) &&
           refusal_permits_user(session, next) &&
           (!run->has_writes || (is_small_write(next) && !may_undo_wake(run, next)));
}

static void find_run(const struct session *session, struct run *run)
{
    const struct exec *exec = session->sessions->exec;
    struct following_request next;
    uint32_t last_shard = SHARD_ALL;
    size_t size = 0;
    run->count = run->waking_count = run->round_trips = 0;
    run->has_writes = (session->request->command->flags & CMD_WRITE) != 0;
    while (run->count < PIPELINE_BATCH_MAX && session_peek_request(session, run->count, &next) &&
           continues_run(session, run, &next) &&
           (size += next.parsed->size) <= ORIGIN_CLIENT_SIZE_MAX) {
        uint32_t shard = prefetch_shard_of_key(exec, &next.parsed->hashed);
        if (run->count == 0)
            run->first_shard = shard;
        run->round_trips +=
            shard != last_shard && (run->has_writes || !leader_is_here(exec, shard));
        last_shard = shard;
        run->commands[run->count++] = (struct forward_command){next.argv, next.argc};
        const struct command *command = next.parsed->command;
        if (command->group == GROUP_LIST || command->group == GROUP_SORTED_SET ||
            command->group == GROUP_STREAM)
            run->waking[run->waking_count++] = next.parsed;
    }
}

/* A forwarded transaction ends the watches of its client at the leader. */
static bool may_use_transaction(const struct session *session)
{
    return session->request->queue == NULL && session->request->token == NULL &&
           !pipeline_watches_at_leader(session) && list_is_empty(&session->watches.watches) &&
           !session_has_option(session, SESSION_FOLLOWS_REDIRECTS) && !session->has_left_in_pause &&
           !requests_of(session)->forwarding.is_stopping &&
           !leader_is_single_node(session->sessions->exec) &&
           exec_has_transactions(session->sessions->exec);
}

/* Returns false if the current request is not part of a batch. Otherwise the request is held, until
 * the earlier requests or the batch are answered. */
static bool begin_batch(struct session *session)
{
    struct pipeline_batch *batch = batch_of(session);
    struct following_request last;
    struct run run;
    if (!session_peek_request(session, ROUND_TRIPS_MIN - 1, &last) || !may_use_transaction(session))
        return false;
    find_run(session, &run);
    if (run.round_trips < ROUND_TRIPS_MIN) {
        batch->unbatched = run.count > 0 ? run.count - 1 : 0;
        return false;
    }
    if (!pipeline_has_forwarded_requests(session) && forwarding_may_send_first(session)) {
        batch->count = run.count;
        batch->has_writes = run.has_writes;
        if (run.has_writes)
            session_note_write(session, SHARD_ALL);
        batch->number = forwarding_send_batch(session, run.first_shard, run.commands, run.count);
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

static bool may_have_taken_effect(const struct origin_answer *answer)
{
    if (answer->result != ORIGIN_ANSWERED)
        return answer->result == ORIGIN_UNKNOWN;
    return !resp_is_error(answer->reply) || resp_has_error_code(answer->reply, "INDETERMINATE") ||
           (answer->report.flags & REPORT_IS_TRUNCATED) != 0;
}

static bool was_contended(const struct origin_answer *answer)
{
    return answer->result == ORIGIN_ANSWERED &&
           bytes_start_with(answer->reply, BYTES_LITERAL("-" EXEC_DISCARDED REPORT_CONTENDED));
}

static uint32_t raise_backoff(struct pipeline_batch *batch)
{
    uint32_t raised = batch->backoff * BACKOFF_FACTOR + BACKOFF_MIN;
    return batch->backoff = raised < BACKOFF_MAX ? raised : BACKOFF_MAX;
}

void pipeline_batch_handle_answer(struct session *session, const struct origin_answer *answer)
{
    struct pipeline_batch *batch = batch_of(session);
    ASSERT(batch->number == answer->number && batch->replies.size == 0);
    batch->number = 0;
    batch->at = find_first_reply(answer, batch->count);
    if (batch->at == 0 && batch->has_writes && may_have_taken_effect(answer)) {
        for (uint32_t i = 0; i < batch->count; i++)
            buf_append_string(&batch->replies, FORWARDING_UNKNOWN);
    } else if (batch->at == 0) {
        batch->unbatched = was_contended(answer) ? raise_backoff(batch) : batch->count;
        batch->count = 0;
    } else {
        buf_append(&batch->replies, answer->reply);
        batch->busy_us = answer->report.busy_us / batch->count;
        counters_add_lookups(session->sessions->exec, answer->report.hits, answer->report.misses);
    }
    forwarding_release(session);
}

void pipeline_batch_take_reply(struct session *session)
{
    struct pipeline_batch *batch = batch_of(session);
    struct bytes rest = buf_bytes_from(&batch->replies, batch->at), reply = resp_read_reply(&rest);
    ASSERT(reply.size > 0); /* find_first_reply has checked the whole array */
    buf_append(session_begin_reply(session).out, reply);
    batch->at += reply.size;
    request_clear_result(session->request);
    session->request->result.busy_us += batch->busy_us;
    if (--batch->count == 0)
        pipeline_batch_drop(session);
    command_stats_record_request(session);
    session_finish_request(session, NULL, 0);
}

bool pipeline_batch_takes_request(struct session *session)
{
    struct pipeline_batch *batch = batch_of(session);
    ASSERT(batch->count == 0); /* forwarding_must_hold holds the request until the answer */
    if (batch->unbatched > 0) {
        batch->unbatched--;
        return false;
    }
    return session->sessions->config->pipeline_order == CONFIG_PIPELINE_ORDER_ALL &&
           begin_batch(session);
}

void pipeline_batch_drop(struct session *session)
{
    struct pipeline_batch *batch = batch_of(session);
    buf_free(&batch->replies);
    *batch = (struct pipeline_batch){.backoff = batch->backoff * 7 / 8};
}
