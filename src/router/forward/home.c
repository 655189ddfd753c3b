/* The requests of the clients, from home_send to home_next_answer. */
#include "base/util/mem.h"
#include "router/forward/home_internal.h"
#include "router/forward/read_sample.h"

struct home *home_new(const struct home_options *options)
{
    ASSERT(options->node != 0 && options->incarnation != 0 && options->shard_count > 0);
    struct home *home = mem_zero(sizeof(*home));
    home->options = *options;
    home->shards = mem_zero(options->shard_count * sizeof(*home->shards));
    for (uint32_t id = 0; id < options->shard_count; id++) {
        home->shards[id].id = id;
        list_init(&home->shards[id].requests);
        list_init(&home->shards[id].unapplied);
    }
    list_init(&home->answers);
    list_init(&home->pending);
    return home;
}

static void free_request(struct home_request *request)
{
    buf_free(&request->bytes);
    buf_free(&request->reply);
    buf_free(&request->commands);
    buf_free(&request->positions);
    mem_free(request);
}

static void free_returned_request(struct home *home)
{
    if (home->returned != NULL)
        free_request(home->returned);
    home->returned = NULL;
}

void home_free(struct home *home)
{
    if (home == NULL)
        return;
    struct hash_node *node;
    while ((node = hash_index_next(&home->clients, NULL)) != NULL)
        home_forget_client(home, CONTAINER_OF(node, struct home_client, by_id)->id);
    free_returned_request(home);
    hash_index_fini(&home->clients);
    hash_index_fini(&home->requests);
    for (uint32_t id = 0; id < home->options.shard_count; id++)
        buf_free(&home->shards[id].read_sample);
    mem_free(home->shards);
    mem_free(home);
}

struct home_client *home_find_client(const struct home *home, uint64_t id)
{
    struct hash_node *node = hash_index_find(&home->clients, id);
    return node == NULL ? NULL : CONTAINER_OF(node, struct home_client, by_id);
}

struct home_request *home_find_request(const struct home *home, uint64_t number)
{
    struct hash_node *node = hash_index_find(&home->requests, number);
    return node == NULL ? NULL : CONTAINER_OF(node, struct home_request, by_number);
}

static struct home_client *find_or_add_client(struct home *home, uint64_t id)
{
    struct home_client *client = home_find_client(home, id);
    if (client != NULL)
        return client;
    client = mem_zero(sizeof(*client));
    client->id = id;
    list_init(&client->requests);
    list_init(&client->pending_link);
    client->next = &client->requests;
    hash_index_add(&home->clients, &client->by_id, id);
    return client;
}

bool home_accepts(const struct home *home, uint64_t client)
{
    const struct home_client *found = home_find_client(home, client);
    return home->size < HOME_SIZE_MAX &&
           (found == NULL ||
            (found->count < HOME_CLIENT_REQUESTS_MAX && found->size < HOME_CLIENT_SIZE_MAX));
}

static void refuse_large_request(struct home *home, struct home_request *request)
{
    struct home_answer answer = {
        .result = HOME_ANSWERED,
        .reply = BYTES_LITERAL("-ERR The request is too large for another node\r\n"),
        .has_failed = true,
        .database = request->answer.database,
    };
    home_end_request(home, request, &answer);
}

/* A request may have waited before it is sent, for instance for its entry after a lost leadership.
 * The part of this time in which the shard had no leader counts for the timeout. */
static void begin_timeout(struct home_request *request, uint64_t waited_us)
{
    struct home_shard *shard = request->shard;
    uint64_t outage_us = shard->leaderless_us - shard->outage_began_us;
    request->leaderless_us = shard->leaderless_us - (waited_us < outage_us ? waited_us : outage_us);
    if (request->leaderless_us < shard->oldest_us)
        shard->oldest_us = request->leaderless_us;
}

uint64_t home_send(struct home *home, uint32_t shard, uint64_t client_id,
                   const struct forward_request *request)
{
    ASSERT(shard < home->options.shard_count && home_accepts(home, client_id));
    struct home_client *client = find_or_add_client(home, client_id);
    struct home_request *added = mem_zero(sizeof(*added));
    bool fits = forward_request_fits(request);
    added->wishes = request->wishes.flags;
    if (fits)
        forward_request_encode(&added->bytes, request);
    added->client = client;
    added->shard = &home->shards[shard];
    list_init(&added->by_apply);
    added->arrived_us = home->now_us - request->waited_us;
    begin_timeout(added, request->waited_us);
    added->flags = request->flags;
    added->runs_script = request->runs_script;
    added->is_parallel = request->is_parallel;
    added->protocol = request->protocol;
    added->watch = request->watch;
    added->suspicion =
        (struct suspicion){.may_block = request->may_block, .is_culprit = request->is_culprit};
    added->answer = (struct home_answer){.number = ++home->last_number,
                                         .client = client_id,
                                         .note = request->note,
                                         .database = request->database,
                                         .shard = shard};
    hash_index_add(&home->requests, &added->by_number, added->answer.number);
    list_push_back(&added->shard->requests, &added->by_shard);
    added->shard->log_readers += home_reads_log(added);
    list_push_back(&client->requests, &added->by_client);
    if (client->next == &client->requests)
        client->next = &added->by_client;
    client->count++;
    client->size += added->bytes.size;
    home->size += added->bytes.size;
    if (!fits)
        refuse_large_request(home, added);
    else if (request->was_executed && (request->flags & FORWARD_IS_SENT_ONCE) != 0)
        home_give_up_request(home, added, HOME_UNKNOWN);
    home_send_requests(home, client);
    return home->last_number;
}

/* ---- results ---- */

/* Removes the request from everything except the list of its client. */
static void close_request(struct home *home, struct home_request *request)
{
    struct home_client *client = request->client;
    size_t size = request->bytes.size;
    ASSERT(!request->has_result && client->size >= size && home->size >= size);
    request->has_result = true;
    request->shard->log_readers -= home_reads_log(request);
    request->shard->must_confirm = true;
    list_remove(&request->by_shard);
    list_remove(&request->by_apply);
    hash_index_remove(&home->requests, &request->by_number);
    client->size -= size;
    home->size -= size;
    if (request->is_flying)
        client->flying--;
    request->is_flying = false;
}

static void remove_from_client(struct home_request *request)
{
    struct home_client *client = request->client;
    ASSERT(client->count > 0);
    if (client->next == &request->by_client)
        client->next = request->by_client.next;
    list_remove(&request->by_client);
    client->count--;
}

/* Moves the results that no earlier request of the client delays to the answers. */
static void release_answers(struct home *home, struct home_client *client)
{
    while (!list_is_empty(&client->requests)) {
        struct home_request *first =
            CONTAINER_OF(client->requests.next, struct home_request, by_client);
        if (!first->has_result)
            return;
        remove_from_client(first);
        list_push_back(&home->answers, &first->by_client);
    }
}

void home_add_pending_client(struct home *home, struct home_client *client)
{
    if (list_is_empty(&client->pending_link))
        list_push_back(&home->pending, &client->pending_link);
}

void home_store_result(struct home *home, struct home_request *request,
                       const struct home_answer *answer)
{
    ASSERT(answer->result != HOME_UNKNOWN || (request->flags & FORWARD_IS_READ) == 0);
    struct home_answer *stored = &request->answer;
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
    size_t at = transport_take_payload(home->options.transport, answer->reply, &request->reply);
    if (answer->reply.size > 0)
        stored->reply = bytes_of(request->reply.data + at, answer->reply.size);
}

void home_end_request(struct home *home, struct home_request *request,
                      const struct home_answer *answer)
{
    struct home_client *client = request->client;
    if (answer != NULL)
        home_store_result(home, request, answer);
    close_request(home, request);
    release_answers(home, client);
    home_answer_probe(home, client);
    home_add_pending_client(home, client);
}

void home_set_block_state(struct home *home, struct home_request *request, struct bytes state)
{
    ASSERT(!request->has_result);
    size_t before = request->bytes.size;
    forward_request_add_block_state(&request->bytes, state);
    size_t added = request->bytes.size - before;
    request->client->size += added;
    home->size += added;
}

void home_give_up_request(struct home *home, struct home_request *request, enum home_result result)
{
    ASSERT(result != HOME_ANSWERED);
    struct home_answer answer = {.result = result, .has_failed = true};
    home_end_request(home, request, &answer);
}

bool home_next_answer(struct home *home, struct home_answer *answer)
{
    free_returned_request(home);
    if (list_is_empty(&home->answers))
        return false;
    struct home_request *first = CONTAINER_OF(home->answers.next, struct home_request, by_client);
    list_remove(&first->by_client);
    home->returned = first;
    *answer = first->answer;
    answer->request = buf_bytes(&first->bytes);
    return true;
}

bool home_has_answers(const struct home *home)
{
    return !list_is_empty(&home->answers);
}

/* ---- clients ---- */

/* Drops the answers that were not returned yet. */
static void drop_answers_of_client(struct home *home, const struct home_client *client)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &home->answers) {
        struct home_request *request = CONTAINER_OF(at, struct home_request, by_client);
        if (request->client != client)
            continue;
        list_remove(at);
        free_request(request);
    }
}

void home_forget_client(struct home *home, uint64_t id)
{
    struct home_client *client = home_find_client(home, id);
    if (client == NULL)
        return;
    drop_answers_of_client(home, client);
    while (!list_is_empty(&client->requests)) {
        struct home_request *request =
            CONTAINER_OF(client->requests.next, struct home_request, by_client);
        if (!request->has_result)
            close_request(home, request);
        remove_from_client(request);
        free_request(request);
    }
    struct forward_message message = {.kind = FORWARD_FORGET, .client = id};
    transport_send_to_all(home->options.transport, id, &message);
    list_remove(&client->pending_link);
    hash_index_remove(&home->clients, &client->by_id);
    buf_free(&client->probes);
    mem_free(client);
}

uint64_t home_request_count(const struct home *home)
{
    return home->last_number;
}

size_t home_open_count(const struct home *home)
{
    return home->requests.count;
}

uint64_t home_find_writer(const struct home *home, uint32_t shard_id, uint64_t index,
                          bool *runs_script)
{
    const struct home_shard *shard = &home->shards[shard_id];
    *runs_script = shard->writer.runs_script;
    return shard->writer.index == index ? shard->writer.client : 0;
}

uint64_t home_answered_index(const struct home *home, uint32_t shard)
{
    return home->shards[shard].answered_index;
}

void home_set_barrier(struct home *home)
{
    for (uint32_t id = 0; id < home->options.shard_count; id++)
        home->shards[id].barrier_index = home->shards[id].answered_index;
}

bool home_has_passed_barrier(const struct home *home)
{
    for (uint32_t id = 0; id < home->options.shard_count; id++) {
        if (home->shards[id].applied < home->shards[id].barrier_index)
            return false;
    }
    return true;
}

/* ---- reads of the replica ---- */

bool home_samples_reads(const struct home *home, uint32_t shard)
{
    enum { USUAL_KEY_MAX = 256 };
    return home->shards[shard].read_sample.size < READ_SAMPLE_SIZE_MAX - USUAL_KEY_MAX;
}

void home_sample_read(struct home *home, uint32_t shard, uint32_t database, struct bytes key)
{
    read_sample_add(&home->shards[shard].read_sample, database, key);
}
