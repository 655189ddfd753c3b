/* The requests of the clients, from origin_send to origin_next_answer. */
#include "base/codec/split_rows.h"
#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "router/forward/origin_internal.h"
#include "router/forward/read_sample.h"

struct origin *origin_new(const struct origin_options *options)
{
    ASSERT(options->node != 0 && options->incarnation != 0 && options->shard_count > 0);
    struct origin *origin = mem_zero(sizeof(*origin));
    origin->options = *options;
    origin->options.shard_count = 0;
    origin->shards = stable_array_new(SLOT_TABLE_SHARDS_MAX, sizeof(*origin->shards));
    for (uint32_t id = 0; id < options->shard_count; id++)
        origin_add_shard(origin, id);
    list_init(&origin->answers);
    list_init(&origin->pending);
    return origin;
}

void origin_add_shard(struct origin *origin, uint32_t shard)
{
    ASSERT(shard == origin->options.shard_count && shard < SLOT_TABLE_SHARDS_MAX);
    origin->options.shard_count++;
    origin->shards[shard].id = shard;
    list_init(&origin->shards[shard].requests);
    list_init(&origin->shards[shard].unapplied);
}

static void free_request(struct origin_request *request)
{
    buf_free(&request->bytes);
    buf_free(&request->reply);
    buf_free(&request->commands);
    buf_free(&request->positions);
    mem_free(request);
}

static void free_returned_request(struct origin *origin)
{
    if (origin->returned != NULL)
        free_request(origin->returned);
    origin->returned = NULL;
}

void origin_free(struct origin *origin)
{
    if (origin == NULL)
        return;
    struct hash_node *node;
    while ((node = hash_index_next(&origin->clients, NULL)) != NULL)
        origin_forget_client(origin, CONTAINER_OF(node, struct origin_client, by_id)->id);
    free_returned_request(origin);
    hash_index_fini(&origin->clients);
    hash_index_fini(&origin->requests);
    for (uint32_t id = 0; id < origin->options.shard_count; id++)
        buf_free(&origin->shards[id].read_sample);
    stable_array_free(origin->shards);
    mem_free(origin);
}

struct origin_client *origin_find_client(const struct origin *origin, uint64_t id)
{
    struct hash_node *node = hash_index_find(&origin->clients, id);
    return node == NULL ? NULL : CONTAINER_OF(node, struct origin_client, by_id);
}

struct origin_request *origin_find_request(const struct origin *origin, uint64_t number)
{
    struct hash_node *node = hash_index_find(&origin->requests, number);
    return node == NULL ? NULL : CONTAINER_OF(node, struct origin_request, by_number);
}

static struct origin_client *find_or_add_client(struct origin *origin, uint64_t id)
{
    struct origin_client *client = origin_find_client(origin, id);
    if (client != NULL)
        return client;
    client = mem_zero(sizeof(*client));
    client->id = id;
    list_init(&client->requests);
    list_init(&client->pending_link);
    client->next = &client->requests;
    hash_index_add(&origin->clients, &client->by_id, id);
    return client;
}

bool origin_accepts(const struct origin *origin, uint64_t client)
{
    const struct origin_client *found = origin_find_client(origin, client);
    return origin->size < ORIGIN_SIZE_MAX &&
           (found == NULL ||
            (found->count < ORIGIN_CLIENT_REQUESTS_MAX && found->size < ORIGIN_CLIENT_SIZE_MAX));
}

static void refuse_large_request(struct origin *origin, struct origin_request *request)
{
    struct origin_answer answer = {
        .result = ORIGIN_ANSWERED,
        .reply = BYTES_LITERAL("-ERR The request is too large for another node\r\n"),
        .has_failed = true,
        .database = request->answer.database,
    };
    origin_end_request(origin, request, &answer);
}

/* A request may have waited before it is sent, for instance for its entry after a lost leadership.
 * The part of this time in which the shard had no leader counts for the timeout. */
static void begin_timeout(struct origin_request *request, uint64_t waited_us)
{
    struct origin_shard *shard = request->shard;
    uint64_t outage_us = shard->leaderless_us - shard->outage_began_us;
    request->leaderless_us = shard->leaderless_us - (waited_us < outage_us ? waited_us : outage_us);
    if (request->leaderless_us < shard->oldest_us)
        shard->oldest_us = request->leaderless_us;
}

uint64_t origin_send(struct origin *origin, uint32_t shard, uint64_t client_id,
                     const struct forward_request *request)
{
    ASSERT(shard < origin->options.shard_count && origin_accepts(origin, client_id));
    struct origin_client *client = find_or_add_client(origin, client_id);
    struct origin_request *added = mem_zero(sizeof(*added));
    bool fits = forward_request_fits(request);
    added->report_flags = request->report_options.flags;
    if (fits)
        forward_request_encode(&added->bytes, request);
    added->client = client;
    added->shard = &origin->shards[shard];
    list_init(&added->by_apply);
    added->arrived_us = origin->now_us - request->waited_us;
    begin_timeout(added, request->waited_us);
    added->flags = request->flags;
    added->runs_script = request->runs_script;
    added->is_parallel = request->is_parallel;
    added->unblock = request->is_unblocked ? UNBLOCK_TIMEOUT : UNBLOCK_NONE;
    added->protocol = request->protocol;
    added->watch = request->watch;
    added->suspicion =
        (struct suspicion){.may_block = request->may_block, .is_poison = request->is_poison};
    added->answer = (struct origin_answer){.number = ++origin->last_number,
                                           .client = client_id,
                                           .note = request->note,
                                           .database = request->database,
                                           .shard = shard};
    hash_index_add(&origin->requests, &added->by_number, added->answer.number);
    list_push_back(&added->shard->requests, &added->by_shard);
    added->shard->log_readers += origin_reads_log(added);
    list_push_back(&client->requests, &added->by_client);
    if (client->next == &client->requests)
        client->next = &added->by_client;
    client->count++;
    client->size += added->bytes.size;
    origin->size += added->bytes.size;
    if (!fits)
        refuse_large_request(origin, added);
    else if (request->was_executed && (request->flags & FORWARD_IS_SENT_ONCE) != 0)
        origin_give_up_request(origin, added, ORIGIN_UNKNOWN);
    origin_send_requests(origin, client);
    return origin->last_number;
}

/* ---- splits ---- */

void origin_set_next_shard(struct origin_request *request, struct origin_shard *next)
{
    if (request->next_shard != NULL)
        request->next_shard->arriving_count--;
    request->next_shard = next;
    if (next != NULL)
        next->arriving_count++;
}

void origin_move_request(struct origin_request *request)
{
    struct origin_shard *from = request->shard, *to = request->next_shard;
    ASSERT(!request->may_be_logged && !request->is_flying);
    origin_set_next_shard(request, NULL);
    from->log_readers -= origin_reads_log(request);
    to->log_readers += origin_reads_log(request);
    from->must_confirm = true;
    list_remove(&request->by_shard);
    list_push_back(&to->requests, &request->by_shard);
    request->shard = to;
    request->answer.shard = to->id;
    request->epoch = 0;
    begin_timeout(request, 0);
}

/* ---- results ---- */

/* Removes the request from everything except the list of its client. */
static void close_request(struct origin *origin, struct origin_request *request)
{
    struct origin_client *client = request->client;
    size_t size = request->bytes.size;
    ASSERT(!request->has_result && client->size >= size && origin->size >= size);
    request->has_result = true;
    origin_set_next_shard(request, NULL);
    request->shard->log_readers -= origin_reads_log(request);
    request->shard->must_confirm = true;
    list_remove(&request->by_shard);
    list_remove(&request->by_apply);
    hash_index_remove(&origin->requests, &request->by_number);
    client->size -= size;
    origin->size -= size;
    if (request->is_flying)
        client->flying--;
    request->is_flying = false;
}

static void remove_from_client(struct origin_request *request)
{
    struct origin_client *client = request->client;
    ASSERT(client->count > 0);
    if (client->next == &request->by_client)
        client->next = request->by_client.next;
    list_remove(&request->by_client);
    client->count--;
}

/* Moves the results that no earlier request of the client delays to the answers. */
static void release_answers(struct origin *origin, struct origin_client *client)
{
    while (!list_is_empty(&client->requests)) {
        struct origin_request *first =
            CONTAINER_OF(client->requests.next, struct origin_request, by_client);
        if (!first->has_result)
            return;
        remove_from_client(first);
        list_push_back(&origin->answers, &first->by_client);
    }
}

void origin_add_pending_client(struct origin *origin, struct origin_client *client)
{
    if (list_is_empty(&client->pending_link))
        list_push_back(&origin->pending, &client->pending_link);
}

void origin_store_result(struct origin *origin, struct origin_request *request,
                         const struct origin_answer *answer)
{
    ASSERT(answer->result != ORIGIN_UNKNOWN || (request->flags & FORWARD_IS_READ) == 0);
    struct origin_answer *stored = &request->answer;
    uint64_t number = stored->number;
    struct forward_note note = stored->note;
    *stored = *answer;
    stored->number = number;
    stored->note = note;
    stored->client = request->client->id;
    stored->shard = request->shard->id;
    if (answer->index > request->shard->answered_index)
        request->shard->answered_index = answer->index;
    buf_clear(&request->commands);
    buf_append(&request->commands, answer->report.commands);
    stored->report.commands = buf_bytes(&request->commands);
    buf_clear(&request->positions);
    buf_append(&request->positions, answer->report.positions);
    stored->report.positions = buf_bytes(&request->positions);
    if (request->is_committed)
        buf_free(&request->reply);
    size_t at = transport_take_payload(origin->options.transport, answer->reply, &request->reply);
    if (answer->reply.size > 0)
        stored->reply = bytes_of(request->reply.data + at, answer->reply.size);
}

void origin_end_request(struct origin *origin, struct origin_request *request,
                        const struct origin_answer *answer)
{
    struct origin_client *client = request->client;
    if (answer != NULL)
        origin_store_result(origin, request, answer);
    close_request(origin, request);
    release_answers(origin, client);
    origin_answer_probe(origin, client);
    origin_add_pending_client(origin, client);
}

void origin_set_block_state(struct origin *origin, struct origin_request *request,
                            struct bytes state)
{
    ASSERT(!request->has_result);
    size_t before = request->bytes.size;
    forward_request_add_block_state(&request->bytes, state);
    size_t added = request->bytes.size - before;
    request->client->size += added;
    origin->size += added;
}

void origin_give_up_request(struct origin *origin, struct origin_request *request,
                            enum origin_result result)
{
    ASSERT(result != ORIGIN_ANSWERED);
    struct origin_answer answer = {.result = result, .has_failed = true};
    origin_end_request(origin, request, &answer);
}

bool origin_next_answer(struct origin *origin, struct origin_answer *answer)
{
    free_returned_request(origin);
    if (list_is_empty(&origin->answers))
        return false;
    struct origin_request *first =
        CONTAINER_OF(origin->answers.next, struct origin_request, by_client);
    list_remove(&first->by_client);
    origin->returned = first;
    *answer = first->answer;
    answer->request = buf_bytes(&first->bytes);
    return true;
}

bool origin_has_answers(const struct origin *origin)
{
    return !list_is_empty(&origin->answers);
}

/* ---- clients ---- */

/* Drops the answers that were not returned yet. */
static void drop_answers_of_client(struct origin *origin, const struct origin_client *client)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &origin->answers) {
        struct origin_request *request = CONTAINER_OF(at, struct origin_request, by_client);
        if (request->client != client)
            continue;
        list_remove(at);
        free_request(request);
    }
}

bool origin_withdraw_requests(struct origin *origin, uint64_t id)
{
    const struct origin_client *client = origin_find_client(origin, id);
    if (client == NULL || client->count == 0)
        return false;
    transport_withdraw_requests(origin->options.transport, id);
    return true;
}

void origin_forget_client(struct origin *origin, uint64_t id)
{
    struct origin_client *client = origin_find_client(origin, id);
    if (client == NULL)
        return;
    drop_answers_of_client(origin, client);
    while (!list_is_empty(&client->requests)) {
        struct origin_request *request =
            CONTAINER_OF(client->requests.next, struct origin_request, by_client);
        if (!request->has_result)
            close_request(origin, request);
        remove_from_client(request);
        free_request(request);
    }
    struct forward_message message = {.kind = FORWARD_FORGET, .client = id};
    transport_send_to_all(origin->options.transport, id, &message);
    list_remove(&client->pending_link);
    hash_index_remove(&origin->clients, &client->by_id);
    buf_free(&client->probes);
    mem_free(client);
}

uint64_t origin_request_count(const struct origin *origin)
{
    return origin->last_number;
}

size_t origin_client_size(const struct origin *origin, uint64_t id)
{
    const struct origin_client *client = origin_find_client(origin, id);
    return client == NULL ? 0 : client->size;
}

size_t origin_open_count(const struct origin *origin)
{
    return origin->requests.count;
}

uint64_t origin_find_writer(const struct origin *origin, uint32_t shard_id, uint64_t index,
                            bool *runs_script)
{
    const struct origin_shard *shard = &origin->shards[shard_id];
    *runs_script = shard->writer.runs_script;
    return shard->writer.index == index ? shard->writer.client : 0;
}

uint64_t origin_answered_index(const struct origin *origin, uint32_t shard)
{
    return origin->shards[shard].answered_index;
}

void origin_set_barrier(struct origin *origin)
{
    for (uint32_t id = 0; id < origin->options.shard_count; id++)
        origin->shards[id].barrier_index = origin->shards[id].answered_index;
}

bool origin_has_passed_barrier(const struct origin *origin)
{
    for (uint32_t id = 0; id < origin->options.shard_count; id++) {
        if (origin->shards[id].applied < origin->shards[id].barrier_index)
            return false;
    }
    return true;
}

/* ---- reads of the replica ---- */

bool origin_samples_reads(const struct origin *origin, uint32_t shard)
{
    enum { USUAL_KEY_MAX = 256 };
    return origin->shards[shard].read_sample.size < READ_SAMPLE_SIZE_MAX - USUAL_KEY_MAX;
}

void origin_sample_read(struct origin *origin, uint32_t shard, uint32_t database, struct bytes key)
{
    read_sample_add(&origin->shards[shard].read_sample, database, key);
}
