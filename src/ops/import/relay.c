#include "ops/import/relay.h"

#include "base/codec/upstream.h"
#include "base/util/mem.h"
#include "base/util/stable_array.h"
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
    struct internal_clients *clients;
    struct mailbox *mailbox;
    uint32_t count; /* of the shards that have a client */
    struct relay_shard *shards;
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
    struct relay *relay = mem_zero(sizeof(*relay));
    relay->clients = clients;
    relay->mailbox = mailbox;
    relay->shards = stable_array_new(SHARD_SET_MAX, sizeof(*relay->shards));
    return relay;
}

void relay_update_shards(struct relay *relay)
{
    struct mailbox *mailbox = relay->mailbox;
    if (relay->count == mailbox->count)
        return;
    /* The old tag of a shard may belong to the new shard of its split. */
    for (uint32_t id = 0; id < mailbox->count; id++)
        relay->shards[id].tag = shard_tag_find(mailbox->slot_map, id);
    for (uint32_t id = relay->count; id < mailbox->count; id++)
        relay->shards[id].client = internal_client_new(relay->clients, UPSTREAM_CLIENT_FIRST + id,
                                                       id, handle_answer, mailbox);
    relay->count = mailbox->count;
}

void relay_free(struct relay *relay)
{
    if (relay == NULL)
        return;
    for (uint32_t id = 0; id < relay->count; id++)
        internal_client_free(relay->shards[id].client);
    stable_array_free(relay->shards);
    mem_free(relay);
}
