/* Replaces src/router/forward/home.c in tests of server/. The test plays the leader: it reads the
 * requests that were sent, and answers them. One .c file of the test program includes this
 * header. */
#pragma once

#include "base/util/assert.h"
#include "base/util/mem.h"
#include "router/forward/home.h"

enum {
    FAKE_SENT_MAX = 2048,
    FAKE_WATCH = 5, /* home_answer.watch of each answer, unless the test changes it */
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

struct home {
    struct fake_sent sent[FAKE_SENT_MAX];
    size_t count;
    size_t next; /* the next request that fake_home_answer answers */
    struct home_answer answers[FAKE_SENT_MAX];
    struct buf replies[FAKE_SENT_MAX];
    size_t answer_count, answers_taken;
    bool refuses;       /* home_accepts returns false */
    uint64_t forgotten; /* the last client of home_forget_client */
    uint64_t unblocked; /* the last client of home_unblock */
};

static inline struct home *fake_home_new(void)
{
    return mem_zero(sizeof(struct home));
}

static inline void fake_home_free(struct home *home)
{
    for (size_t i = 0; i < home->count; i++)
        buf_free(&home->sent[i].text);
    for (size_t i = 0; i < home->answer_count; i++)
        buf_free(&home->replies[i]);
    mem_free(home);
}

bool home_accepts(const struct home *home, uint64_t client)
{
    (void)client;
    return !home->refuses;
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

uint64_t home_send(struct home *home, uint32_t shard, uint64_t client,
                   const struct forward_request *request)
{
    ASSERT(home->count < FAKE_SENT_MAX && !home->refuses);
    struct fake_sent *sent = &home->sent[home->count++];
    *sent = (struct fake_sent){.number = home->count,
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
static inline struct home_answer *fake_home_answer(struct home *home, const char *reply)
{
    ASSERT(home->next < home->count && home->answer_count < FAKE_SENT_MAX);
    const struct fake_sent *sent = &home->sent[home->next++];
    struct buf *text = &home->replies[home->answer_count];
    struct home_answer *answer = &home->answers[home->answer_count++];
    buf_append_string(text, reply);
    *answer = (struct home_answer){.number = sent->number,
                                   .client = sent->client,
                                   .result = HOME_ANSWERED,
                                   .reply = buf_bytes(text),
                                   .has_failed = reply[0] == '-',
                                   .database = sent->database,
                                   .shard = sent->shard,
                                   .note = sent->note,
                                   .watch = FAKE_WATCH};
    return answer;
}

bool home_next_answer(struct home *home, struct home_answer *answer)
{
    if (home->answers_taken == home->answer_count)
        return false;
    *answer = home->answers[home->answers_taken++];
    return true;
}

void home_forget_client(struct home *home, uint64_t client)
{
    home->forgotten = client;
}

void home_handle_dropped_requests(struct home *home, uint64_t node, uint64_t epoch, uint64_t client,
                                  uint64_t last_recorded)
{
    (void)home, (void)node, (void)epoch, (void)client, (void)last_recorded;
}

void home_stop_repeating_scripts(struct home *home)
{
    (void)home;
}

bool home_unblock(struct home *home, uint64_t client, bool with_error)
{
    (void)with_error;
    home->unblocked = client;
    return true;
}

uint64_t home_find_writer(const struct home *home, uint32_t shard, uint64_t index,
                          bool *runs_script)
{
    (void)home, (void)shard, (void)index;
    *runs_script = false;
    return 0;
}

void home_set_barrier(struct home *home)
{
    (void)home;
}

bool home_has_passed_barrier(const struct home *home)
{
    (void)home;
    return true;
}

bool home_awaits_culprit(struct home *home, uint64_t client)
{
    (void)home, (void)client;
    return false;
}

uint64_t home_answered_index(const struct home *home, uint32_t shard)
{
    (void)home, (void)shard;
    return 0;
}
