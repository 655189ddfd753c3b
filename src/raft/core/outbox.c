/* The messages of the current raft_ready, and the answers that wait until term and vote are
 * durable. */
#include "base/util/mem.h"
#include "raft/core/internal.h"

/* Returns the place for an answer, or NULL if the list is full. A newer answer replaces an older
 * one of the same kind to the same peer. */
static struct raft_answer *find_answer_place(struct raft *raft, const struct raft_message *answer)
{
    for (uint32_t i = 0; i < raft->outbox.answer_count; i++) {
        struct raft_answer *held = &raft->outbox.answers[i];
        if (held->message.to == answer->to && held->message.kind == answer->kind)
            return held;
    }
    if (raft->outbox.answer_count == RAFT_ANSWERS_MAX)
        return NULL;
    return &raft->outbox.answers[raft->outbox.answer_count++];
}

/* If the list of answers is full, the answer is dropped. The peer then repeats its request, as it
 * does after a lost message. */
void raft_queue_answer(struct raft *raft, const struct raft_message *answer)
{
    ASSERT(answer->to != 0 && answer->to != raft->config.id);
    ASSERT(answer->term > 0 || answer->kind == RAFT_PRE_VOTE_ANSWER);
    struct raft_answer *place = find_answer_place(raft, answer);
    if (place == NULL) {
        raft->counters.answers_dropped++;
        return;
    }
    place->message = *answer;
    place->message.from = raft->config.id;
    place->hard_generation = RAFT_MUTANT(raft, vote_before_stored) ? 0 : raft->hard_generation;
    raft->is_dirty = true;
}

/* One raft_ready has at most all answers, and for each other member an append, a heartbeat or vote
 * request, an INSTALL and a TIMEOUT_NOW. */
static void reserve_messages(struct raft *raft)
{
    struct raft_outbox *outbox = &raft->outbox;
    uint32_t count = outbox->answer_count + 4 * raft->peer_count + 1;
    if (count <= outbox->message_capacity)
        return;
    mem_free(outbox->messages);
    outbox->messages = mem_alloc(count * sizeof(*outbox->messages));
    outbox->message_capacity = count;
}

struct raft_message *raft_add_message(struct raft *raft, enum raft_message_kind kind, raft_node to)
{
    ASSERT(raft->in_ready && raft->outbox.message_count < raft->outbox.message_capacity);
    ASSERT(to != 0 && to != raft->config.id);
    struct raft_message *message = &raft->outbox.messages[raft->outbox.message_count++];
    *message = (struct raft_message){
        .kind = kind,
        .from = raft->config.id,
        .to = to,
        .term = raft->hard.term,
    };
    return message;
}

/* Begins the messages of a raft_ready with the answers whose hard state (term and vote) is durable.
 * The others stay in the list (thesis 3.8). */
void raft_begin_messages(struct raft *raft)
{
    reserve_messages(raft);
    raft->outbox.message_count = 0;
    ASSERT(raft->in_ready && raft->hard_stored <= raft->hard_generation);
    uint32_t held = 0;
    for (uint32_t i = 0; i < raft->outbox.answer_count; i++) {
        const struct raft_answer *answer = &raft->outbox.answers[i];
        if (answer->hard_generation <= raft->hard_stored) {
            ASSERT(raft->outbox.message_count < raft->outbox.message_capacity);
            raft->outbox.messages[raft->outbox.message_count++] = answer->message;
        } else {
            raft->outbox.answers[held++] = *answer;
        }
    }
    raft->outbox.answer_count = held;
}
