/* A simulated member of a shard without a log of its own. It grants every vote and acknowledges
 * every entry, unless the test forbids this. The shard under test is node 1 and the puppet is node
 * 2, so together they are a majority of three. Node 3 sends messages only when a test makes it the
 * leader. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/codec/members.h"
#include "raft/group/shard.h"

enum { PUPPET_NODE = 2, PUPPET_RIVAL = 3, PUPPET_ANSWERS_MAX = 16 };

struct puppet {
    bool is_silent;   /* ignores all messages */
    bool stores_none; /* answers heartbeats and vote requests, but no appends */
    raft_index received;
    raft_index commit; /* the commit index in the last heartbeat */
    struct raft_message answers[PUPPET_ANSWERS_MAX];
    size_t answer_count;
};

/* Returns the three nodes as the encoded members of a new shard. The caller frees the buffer. */
static inline struct buf puppet_members(void)
{
    struct members members = {.count = 3};
    struct buf bytes = {0};
    for (uint32_t i = 0; i < 3; i++)
        members.at[i] = (struct member){
            .node = i + 1, .is_voter = true, .store_id = 70 + i, .port = (uint16_t)(7001 + i)};
    members_append(&bytes, &members);
    return bytes;
}

static inline void puppet_receive(struct puppet *puppet, const struct raft_message *message)
{
    struct raft_message answer = {.from = PUPPET_NODE, .to = message->from, .term = message->term};
    if (message->to != PUPPET_NODE || puppet->is_silent)
        return;
    if (message->kind == RAFT_PRE_VOTE || message->kind == RAFT_VOTE) {
        answer.kind = message->kind == RAFT_VOTE ? RAFT_VOTE_ANSWER : RAFT_PRE_VOTE_ANSWER;
        answer.vote_answer.is_granted = true;
        puppet->received = 0; /* the next leader may have another log */
    } else if (message->kind == RAFT_APPEND && !puppet->stores_none) {
        puppet->received = message->append.prev_index + message->append.count;
        answer.kind = RAFT_APPEND_ANSWER;
        answer.append_answer =
            (struct raft_append_answer){.index = puppet->received, .is_accepted = true};
    } else if (message->kind == RAFT_HEARTBEAT) {
        puppet->commit = message->heartbeat.commit;
        answer.kind = RAFT_HEARTBEAT_ANSWER;
        answer.heartbeat_answer = (struct raft_heartbeat_answer){.round = message->heartbeat.round,
                                                                 .received = puppet->received};
    } else {
        return;
    }
    ASSERT(puppet->answer_count < PUPPET_ANSWERS_MAX);
    puppet->answers[puppet->answer_count++] = answer;
}

/* Handles the output of a shard's Raft core as a node does, and delivers the answers of the
 * puppet. */
static inline void puppet_collect(struct puppet *puppet, struct shard *shard, uint64_t boot_us)
{
    do {
        for (size_t i = 0; i < puppet->answer_count; i++)
            shard_handle_message(shard, boot_us, &puppet->answers[i], NULL);
        puppet->answer_count = 0;
        struct raft_ready ready;
        while (shard_next_raft_output(shard, boot_us, &ready)) {
            for (size_t i = 0; i < ready.message_count; i++)
                puppet_receive(puppet, &ready.messages[i]);
            shard_write_raft_output(shard, &ready);
        }
    } while (puppet->answer_count > 0);
}
