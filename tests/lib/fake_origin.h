/* Replaces src/router/forward/origin.c in tests of server/. The test plays the leader: it reads the
 * requests that were sent, and answers them. One .c file of the test program includes this
 * header. */
#pragma once

#include "base/util/assert.h"
#include "base/util/mem.h"
#include "router/forward/origin.h"

enum {
    FAKE_SENT_MAX = 2048,
    FAKE_WATCH = 5, /* origin_answer.watch of each answer, unless the test changes it */
};

struct fake_sent {
    uint64_t number, client;
    uint32_t shard;
    uint8_t flags, protocol;
    uint32_t database;
    uint64_t watch, waited_us;
    struct forward_note note;
    struct buf text; /* the commands as "SET a 1" or "SET a 1; GET a" */
    bool may_block, is_answered;
};

struct origin {
    struct fake_sent sent[FAKE_SENT_MAX];
    size_t count;
    size_t next; /* the next request that fake_origin_answer answers */
    struct origin_answer answers[FAKE_SENT_MAX];
    struct buf replies[FAKE_SENT_MAX];
    size_t answer_count, answers_taken;
    bool refuses;       /* origin_accepts returns false */
    uint64_t forgotten; /* the last client of origin_forget_client */
    uint64_t unblocked; /* the last client of origin_unblock */
};

static inline struct origin *fake_origin_new(void)
{
    return mem_zero(sizeof(struct origin));
}

static inline void fake_origin_free(struct origin *origin)
{
    for (size_t i = 0; i < origin->count; i++)
        buf_free(&origin->sent[i].text);
    for (size_t i = 0; i < origin->answer_count; i++)
        buf_free(&origin->replies[i]);
    mem_free(origin);
}

bool origin_accepts(const struct origin *origin, uint64_t client)
{
    (void)client;
    return !origin->refuses;
}

static inline void fake_append_command(struct buf *out, const struct forward_command *command)
{
    if (out->size > 0)
        buf_append_string(out, "; ");
    for (int i = 0; i < command->argc; i++) {
        if (i > 0)
            buf_append_u8(out, ' ');
        buf_append(out, command->argv[i]);
    }
}

uint64_t origin_send(struct origin *origin, uint32_t shard, uint64_t client,
                     const struct forward_request *request)
{
    ASSERT(origin->count < FAKE_SENT_MAX && !origin->refuses);
    struct fake_sent *sent = &origin->sent[origin->count++];
    *sent = (struct fake_sent){.number = origin->count,
                               .client = client,
                               .shard = shard,
                               .flags = request->flags,
                               .protocol = request->protocol,
                               .database = request->database,
                               .watch = request->watch,
                               .may_block = request->may_block,
                               .note = request->note};
    for (int i = 0; i < request->command_count; i++)
        fake_append_command(&sent->text, &request->commands[i]);
    buf_append_u8(&sent->text, 0);
    return sent->number;
}

/* Answers the oldest open request. */
static inline struct origin_answer *fake_origin_answer(struct origin *origin, const char *reply)
{
    ASSERT(origin->next < origin->count && origin->answer_count < FAKE_SENT_MAX);
    const struct fake_sent *sent = &origin->sent[origin->next++];
    struct buf *text = &origin->replies[origin->answer_count];
    struct origin_answer *answer = &origin->answers[origin->answer_count++];
    buf_append_string(text, reply);
    *answer = (struct origin_answer){.number = sent->number,
                                     .client = sent->client,
                                     .result = ORIGIN_ANSWERED,
                                     .reply = buf_bytes(text),
                                     .has_failed = reply[0] == '-',
                                     .database = sent->database,
                                     .shard = sent->shard,
                                     .note = sent->note,
                                     .watch = FAKE_WATCH};
    return answer;
}

bool origin_next_answer(struct origin *origin, struct origin_answer *answer)
{
    if (origin->answers_taken == origin->answer_count)
        return false;
    *answer = origin->answers[origin->answers_taken++];
    return true;
}

bool origin_withdraw_requests(struct origin *origin, uint64_t client)
{
    (void)origin, (void)client;
    return false;
}

void origin_forget_client(struct origin *origin, uint64_t client)
{
    origin->forgotten = client;
}

void origin_handle_dropped_requests(struct origin *origin, uint64_t node, uint64_t epoch,
                                    uint64_t client, uint64_t last_recorded)
{
    (void)origin, (void)node, (void)epoch, (void)client, (void)last_recorded;
}

void origin_stop_repeating_scripts(struct origin *origin)
{
    (void)origin;
}

bool origin_unblock(struct origin *origin, uint64_t client, bool with_error)
{
    (void)with_error;
    origin->unblocked = client;
    return true;
}

void origin_unwatch(struct origin *origin, uint32_t shard, uint64_t client, uint64_t watch)
{
    (void)origin, (void)shard, (void)client, (void)watch;
}

uint64_t origin_find_writer(const struct origin *origin, uint32_t shard, uint64_t index,
                            bool *runs_script)
{
    (void)origin, (void)shard, (void)index;
    *runs_script = false;
    return 0;
}

void origin_update_routes(struct origin *origin, origin_route_fn *route, void *context)
{
    (void)origin, (void)route, (void)context;
}

void origin_set_barrier(struct origin *origin)
{
    (void)origin;
}

bool origin_has_passed_barrier(const struct origin *origin)
{
    (void)origin;
    return true;
}

bool origin_awaits_poison_request(struct origin *origin, uint64_t client)
{
    (void)origin, (void)client;
    return false;
}

size_t origin_client_size(const struct origin *origin, uint64_t client)
{
    (void)origin, (void)client;
    return 0;
}

uint64_t origin_answered_index(const struct origin *origin, uint32_t shard)
{
    (void)origin, (void)shard;
    return 0;
}
