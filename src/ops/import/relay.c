#include "ops/import/relay.h"

#include "base/codec/upstream.h"
#include "base/util/mem.h"
#include "ops/import/shard_tag.h"
#include "router/forward/origin.h"
#include "server/internal/internal_client.h"

#define UNCONFIRMED BYTES_LITERAL("-CLUSTERDOWN the shard has not confirmed a batch in time\r\n")
#define TOO_LARGE   BYTES_LITERAL("-" UPSTREAM_FAILURE "a command is too large for a message\r\n")

struct relay_shard {
    struct shard_tag tag;
    struct internal_client *client;
};

struct relay {
    struct mailbox *mailbox;
    struct relay_shard shards[];
};

static void handle_answer(void *context, const struct origin_answer *answer)
{
    mailbox_answer(context, (uint32_t)(answer->client - UPSTREAM_CLIENT_FIRST),
                   answer->result == ORIGIN_ANSWERED ? answer->reply : UNCONFIRMED);
}

void relay_send(struct relay *relay)
{
    for (uint32_t id = 0; id < relay->mailbox->count; id++) {
        struct mailbox_slot *slot = &relay->mailbox->slots[id];
        struct relay_shard *shard = &relay->shards[id];
        if (slot->state != SLOT_REQUESTED || !internal_client_accepts(shard->client))
            continue;
        slot->state = SLOT_SENT;
        bool is_joint = slot->versions.size > 0;
        struct internal_write write = {
            .argv = {bytes_of_string(is_joint ? UPSTREAM_JOINT_REQUEST : UPSTREAM_REQUEST),
                     is_joint ? buf_bytes(&slot->versions) : bytes_of_string(shard->tag.text),
                     buf_bytes(&slot->batch)},
            .argc = 3,
        };
        if (!internal_client_send(shard->client, &write))
            mailbox_answer(relay->mailbox, id, TOO_LARGE);
    }
}

struct relay *relay_new(struct internal_clients *clients, struct mailbox *mailbox)
{
    struct relay *relay = mem_zero(sizeof(*relay) + mailbox->count * sizeof(*relay->shards));
    relay->mailbox = mailbox;
    for (uint32_t id = 0; id < mailbox->count; id++) {
        relay->shards[id].tag = shard_tag_find(mailbox->slot_map, id);
        relay->shards[id].client =
            internal_client_new(clients, UPSTREAM_CLIENT_FIRST + id, id, handle_answer, mailbox);
    }
    return relay;
}

void relay_free(struct relay *relay)
{
    for (uint32_t id = 0; relay != NULL && id < relay->mailbox->count; id++)
        internal_client_free(relay->shards[id].client);
    mem_free(relay);
}
