/* The epochs of the shards: entering at a leader, sending requests, and finding out which of them
 * have taken effect. home.h has a drawing. */
#include "base/codec/fields.h"
#include "router/forward/home_internal.h"
#include "router/forward/mutants.h"
#include "router/forward/read_sample.h"

enum {
    /* While the leader commits the log that precedes the receipts, requests wait this many times
     * longer than without a leader. */
    CATCH_UP_SHARE = 12,
    PROGRESS_US = 250000, /* the log makes progress if an entry was applied within this time */
    /* If more time has passed since the last turn, the process was frozen or busy. Only this much
     * counts, because the messages of a new leader may not be handled yet. */
    TICK_MAX_US = 1000000,
};

/* ---- sending requests ---- */

/* A request that an earlier leader may have executed must not be sent again before the home knows
 * that it has had no effect. A new request only needs a leader. */
static bool may_send(const struct home_request *request)
{
    const struct home_shard *shard = request->shard;
    bool is_certain = shard->has_caught_up || !request->may_be_logged ||
                      FORWARD_MUTANT(requests_are_repeated_at_once);
    return shard->is_entered && is_certain;
}

static void send_unblock(struct home *home, const struct home_request *request)
{
    struct forward_message message = {
        .kind = FORWARD_UNBLOCK,
        .shard = request->shard->id,
        .epoch = request->epoch,
        .client = request->client->id,
        .number = request->answer.number,
        .flags = request->unblock == UNBLOCK_ERROR ? FORWARD_UNBLOCK_ERROR : 0,
    };
    transport_send(home->options.transport, request->shard->leader, request->client->id, &message);
}

static void send_request(struct home *home, struct home_request *request)
{
    struct home_client *client = request->client;
    const struct home_shard *shard = request->shard;
    ASSERT(!request->has_result && shard->epoch != 0 && !list_is_empty(&client->requests));
    const struct home_request *oldest =
        CONTAINER_OF(client->requests.next, struct home_request, by_client);
    forward_request_set_waited(&request->bytes, home->now_us - request->arrived_us);
    struct forward_message message = {
        .kind = FORWARD_REQUEST,
        .shard = shard->id,
        .epoch = shard->epoch,
        .client = client->id,
        .number = request->answer.number,
        .confirmed = FORWARD_MUTANT(missing_results_are_confirmed) ? request->answer.number
                                                                   : oldest->answer.number,
        .payload = buf_bytes(&request->bytes),
    };
    transport_send(home->options.transport, shard->leader, client->id, &message);
    request->epoch = shard->epoch;
    request->may_be_logged = true;
    request->suspicion.sent_to = shard->leader;
    request->suspicion.is_running = false;
    if (request->unblock != UNBLOCK_NONE)
        send_unblock(home, request);
}

/* Returns whether this is an EXEC whose WATCH was in another epoch. The leader of that time has
 * observed the watched keys, and this one cannot know whether they have changed since then. */
static bool has_lost_watches(const struct home_request *request)
{
    uint8_t both = FORWARD_HAS_WATCHES | FORWARD_IS_TRANSACTION;
    return (request->flags & both) == both && request->watch != request->shard->epoch &&
           !FORWARD_MUTANT(watches_survive_leaders);
}

static void answer_nil(struct home *home, struct home_request *request)
{
    struct home_answer answer = {
        .result = HOME_ANSWERED,
        .reply = request->protocol == 3 ? BYTES_LITERAL("_\r\n") : BYTES_LITERAL("*-1\r\n"),
        .database = request->answer.database,
    };
    home_end_request(home, request, &answer);
}

void home_stop_repeating_scripts(struct home *home)
{
    struct hash_node *at = NULL;
    while ((at = hash_index_next(&home->requests, at)) != NULL) {
        struct home_request *request = CONTAINER_OF(at, struct home_request, by_number);
        request->suspicion.is_culprit |= request->runs_script && request->epoch != 0;
    }
}

/* Sends the next request of the client, or passes over it if it needs not be sent. Returns false if
 * the request has to wait. */
static bool handle_next_request(struct home *home, struct home_client *client)
{
    struct home_request *request = CONTAINER_OF(client->next, struct home_request, by_client);
    const struct home_request *oldest =
        CONTAINER_OF(client->requests.next, struct home_request, by_client);
    if (!request->has_result && !home_is_sent(request)) {
        /* The oldest request has no result yet, so all requests that are under way use its shard,
         * unless they are parallel.
         */
        bool is_other_shard = client->flying > 0 && oldest->shard != request->shard &&
                              !request->is_parallel && !FORWARD_MUTANT(shards_are_not_ordered);
        bool is_culprit = request->suspicion.is_culprit && !FORWARD_MUTANT(culprits_are_repeated);
        if (is_other_shard ||
            !(may_send(request) || (is_culprit && FORWARD_MUTANT(culprits_end_at_once))))
            return false;
        if (is_culprit) {
            home_give_up_request(home, request, HOME_NOT_REPEATED);
            return true;
        }
        if (has_lost_watches(request)) {
            answer_nil(home, request);
            return true;
        }
        send_request(home, request);
    }
    client->next = request->by_client.next;
    request->is_flying = !request->has_result;
    client->flying += request->is_flying;
    return true;
}

/* Considers all requests of the client again, because those of an older epoch must be repeated. */
static void restart_client(struct home_client *client)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &client->requests) {
        CONTAINER_OF(at, struct home_request, by_client)->is_flying = false;
    }
    client->flying = 0;
    client->next = client->requests.next;
    client->must_restart = false;
}

void home_send_requests(struct home *home, struct home_client *client)
{
    if (client->must_restart)
        restart_client(client);
    while (client->next != &client->requests && handle_next_request(home, client))
        continue;
}

void home_send_pending_requests(struct home *home)
{
    while (!list_is_empty(&home->pending)) {
        struct home_client *client =
            CONTAINER_OF(home->pending.next, struct home_client, pending_link);
        list_remove(&client->pending_link);
        home_send_requests(home, client);
    }
}

/* Restarts all clients with open requests for the shard. */
static void restart_clients(struct home *home, struct home_shard *shard)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &shard->requests) {
        struct home_client *client = CONTAINER_OF(at, struct home_request, by_shard)->client;
        client->must_restart = true;
        home_add_pending_client(home, client);
    }
    home_send_pending_requests(home);
}

/* ---- epochs ---- */

/* Ends the requests whose results are committed, because the epoch has nothing more to add. */
static void end_logged_requests(struct home *home, struct home_shard *shard)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &shard->requests) {
        struct home_request *request = CONTAINER_OF(at, struct home_request, by_shard);
        if (request->is_committed)
            home_end_request(home, request, NULL);
    }
    home_send_pending_requests(home);
}

/* Sends the numbers of the open requests, so that the leader can delete all other receipts. The
 * number of the tombstone in the list queries the receipts. */
static void send_open_requests(struct home *home, struct home_shard *shard)
{
    struct buf numbers = {0};
    struct list *at, *after;
    if (shard->awaits_receipts)
        put_u64(&numbers, RECEIPT_TOMBSTONE);
    LIST_FOR_EACH(at, after, &shard->requests) {
        if (shard->awaits_receipts || !FORWARD_MUTANT(open_requests_are_confirmed))
            put_u64(&numbers, CONTAINER_OF(at, struct home_request, by_shard)->answer.number);
    }
    struct forward_message message = {
        .kind = FORWARD_OPEN,
        .shard = shard->id,
        .epoch = shard->epoch,
        .number = home->last_number + 1,
        .payload = buf_bytes(&numbers),
    };
    transport_send(home->options.transport, shard->leader, 0, &message);
    buf_free(&numbers);
}

/* Returns whether only the receipts can show what has become of the request. */
static bool needs_receipt(const struct home_request *request)
{
    return request->may_be_logged && !home_is_sent(request);
}

static void query_receipts(struct home *home, struct home_shard *shard)
{
    for (struct list *at = shard->requests.next; at != &shard->requests; at = at->next)
        shard->awaits_receipts |= needs_receipt(CONTAINER_OF(at, struct home_request, by_shard));
    if (shard->awaits_receipts)
        send_open_requests(home, shard);
}

/* Ends the epoch of the shard, and enters at the leader if there is one and a link to it. */
static void begin_epoch(struct home *home, struct home_shard *shard)
{
    shard->is_entered = shard->has_caught_up = shard->awaits_receipts = false;
    shard->epoch = 0;
    end_logged_requests(home, shard);
    if (shard->leader == 0 || !transport_has_link(home->options.transport, shard->leader))
        return;
    shard->epoch = ++home->last_epoch;
    struct forward_message message = {
        .kind = FORWARD_ENTER,
        .shard = shard->id,
        .epoch = shard->epoch,
        .term = shard->term,
        .incarnation = home->options.incarnation,
    };
    transport_send(home->options.transport, shard->leader, 0, &message);
    query_receipts(home, shard);
    /* The last confirmation may be lost, or its leader has not used it any more. */
    shard->must_confirm = true;
}

void home_set_leader(struct home *home, uint32_t shard_id, uint64_t node, uint64_t term)
{
    ASSERT(shard_id < home->options.shard_count && (node == 0 || term > 0));
    struct home_shard *shard = &home->shards[shard_id];
    if (shard->leader == node && (shard->term == term || node == 0))
        return;
    if (node != 0 && term < shard->term && !FORWARD_MUTANT(older_terms_are_trusted))
        return;
    shard->leader = node;
    if (node != 0)
        shard->term = term;
    begin_epoch(home, shard);
}

void home_handle_link(struct home *home, uint64_t node, bool is_up)
{
    ASSERT(transport_has_link(home->options.transport, node) == is_up);
    for (uint32_t id = 0; id < home->options.shard_count; id++) {
        if (home->shards[id].leader == node)
            begin_epoch(home, &home->shards[id]);
    }
}

static bool may_have_changed_data(const struct home_request *request)
{
    if ((request->flags & FORWARD_IS_READ) != 0)
        return false;
    if (!request->has_result && !request->is_committed)
        return request->is_unknowable;
    return request->answer.index != 0 || request->answer.result == HOME_UNKNOWN;
}

/* Returns the result of a request of an older epoch, if nobody can know the true result.
 * HOME_ANSWERED: the request may be sent again. A read may not be repeated if a later write of the
 * same client may have taken effect, because it would see this write. */
static enum home_result unknowable_result(const struct home_request *request)
{
    if ((request->flags & FORWARD_IS_READ) == 0)
        return HOME_UNKNOWN;
    if (FORWARD_MUTANT(reads_are_repeated_after_writes))
        return HOME_ANSWERED;
    const struct list *requests = &request->client->requests;
    for (const struct list *at = request->by_client.next; at != requests; at = at->next) {
        const struct home_request *later = CONTAINER_OF(at, struct home_request, by_client);
        if (later->shard == request->shard && may_have_changed_data(later))
            return HOME_NOT_EXECUTED;
    }
    return HOME_ANSWERED;
}

/* The home has the receipts of all entries that the leader had when the epoch began. So each
 * request of an older epoch that has no result yet, and is not unknowable, has had no effect and
 * never will. */
static void resolve_older_requests(struct home *home, struct home_shard *shard)
{
    struct list *at, *after;
    ASSERT(shard->is_entered && !shard->has_caught_up);
    shard->has_caught_up = true;
    LIST_FOR_EACH(at, after, &shard->requests) {
        struct home_request *request = CONTAINER_OF(at, struct home_request, by_shard);
        /* A BLPOP may outlast any number of leaders, so their elections must not add up. */
        if (request->suspicion.may_block)
            request->leaderless_us = shard->leaderless_us;
        if (home_is_sent(request) || !request->may_be_logged)
            continue;
        if (!FORWARD_MUTANT(migrations_are_repeated))
            request->is_unknowable |= (request->flags & FORWARD_IS_SENT_ONCE) != 0;
        enum home_result result =
            request->is_unknowable ? unknowable_result(request) : HOME_ANSWERED;
        if (result != HOME_ANSWERED)
            home_give_up_request(home, request, result);
        else
            request->may_be_logged = request->is_unknowable = false;
    }
    restart_clients(home, shard);
}

void home_handle_dropped_requests(struct home *home, uint64_t node, uint64_t epoch,
                                  uint64_t client_id, uint64_t last_recorded)
{
    struct home_client *client = home_find_client(home, client_id);
    if (node != home->options.node || client == NULL)
        return;
    for (struct list *at = client->requests.next; at != &client->requests; at = at->next) {
        struct home_request *request = CONTAINER_OF(at, struct home_request, by_client);
        bool is_dropped = request->epoch == epoch && !home_is_sent(request);
        if (is_dropped && request->answer.number > last_recorded &&
            (request->flags & FORWARD_IS_SENT_ONCE) == 0)
            request->may_be_logged = false;
    }
}

static void check_progress(struct home *home, struct home_shard *shard)
{
    if (shard->is_entered && !shard->has_caught_up && !shard->awaits_receipts)
        resolve_older_requests(home, shard);
}

/* ---- the log ---- */

static void note_writer(struct home_request *request, const struct effect *effect, uint64_t index)
{
    if ((request->wishes & REPORT_WISH_OWN_ENTRY) == 0 ||
        (effect->flags & (EFFECT_IS_NONE | EFFECT_SHARES_ENTRY)) != 0)
        return;
    request->shard->writer.index = index;
    request->shard->writer.client = request->client->id;
    request->shard->writer.runs_script = request->runs_script;
}

/* Returns the open request of this process that has had the effect, or NULL. */
static struct home_request *find_request_of_effect(const struct home *home,
                                                   const struct effect *effect)
{
    bool is_ours =
        effect->home == home->options.node && effect->incarnation == home->options.incarnation;
    return is_ours ? home_find_request(home, effect->number) : NULL;
}

static bool must_wait_for_entry(const struct home_shard *shard, uint64_t index)
{
    return index > shard->applied && shard->late_index <= shard->applied;
}

/* Finds an entry for which the result must wait: that of its effect, or one that its reply shows.
 * Such an entry names the other parts of its transactions, whose keys are then invalidated with the
 * reply (L15). Ignores shards that do not exist (L11). */
static bool find_awaited_entry(const struct home *home, const struct home_request *request,
                               const struct home_answer *answer, struct txn_position *entry)
{
    struct bytes rest = answer->report.positions;
    *entry = (struct txn_position){request->shard->id, answer->index};
    do {
        if (entry->shard < home->options.shard_count &&
            must_wait_for_entry(&home->shards[entry->shard], entry->index))
            return true;
    } while (txn_position_next(&rest, entry));
    return false;
}

/* Lets the stored result wait for its next entry, or ends the request if there is none. */
static void await_next_entry(struct home *home, struct home_request *request)
{
    struct txn_position entry;
    if (!find_awaited_entry(home, request, &request->answer, &entry)) {
        home_end_request(home, request, NULL);
        return;
    }
    struct list *unapplied = &home->shards[entry.shard].unapplied, *next = unapplied;
    while (next->prev != unapplied &&
           CONTAINER_OF(next->prev, struct home_request, by_apply)->answered_us >
               request->answered_us)
        next = next->prev;
    request->awaited_index = entry.index;
    list_push_back(next, &request->by_apply);
}

/* Ends the request with this result, as soon as this node has applied its entries. */
static void end_when_applied(struct home *home, struct home_request *request,
                             const struct home_answer *answer)
{
    home_store_result(home, request, answer);
    request->is_committed = true;
    request->answered_us = home->now_us;
    await_next_entry(home, request);
}

/* Continues the results whose entries of this shard are applied, or that have waited for too
 * long. */
static void end_applied_requests(struct home *home, struct home_shard *shard)
{
    while (!list_is_empty(&shard->unapplied)) {
        struct home_request *first =
            CONTAINER_OF(shard->unapplied.next, struct home_request, by_apply);
        bool is_late = home->now_us - first->answered_us >= HOME_APPLY_WAIT_US;
        struct txn_position entry;
        while (is_late && find_awaited_entry(home, first, &first->answer, &entry))
            home->shards[entry.shard].late_index = entry.index;
        if (must_wait_for_entry(shard, first->awaited_index))
            return;
        list_remove(&first->by_apply);
        await_next_entry(home, first);
    }
}

void home_apply_entry(struct home *home, uint32_t shard_id, uint64_t index, struct bytes rows)
{
    struct home_shard *shard = &home->shards[shard_id];
    ASSERT(index > shard->applied);
    shard->applied = index;
    shard->applied_us = home->now_us;
    struct effect effect;
    while (shard->log_readers > 0 && effect_next_row(&rows, &effect)) {
        struct home_request *request = find_request_of_effect(home, &effect);
        if (request != NULL)
            note_writer(request, &effect, index);
    }
    end_applied_requests(home, shard);
    home_send_pending_requests(home);
}

void home_handle_snapshot(struct home *home, uint32_t shard_id, uint64_t index)
{
    ASSERT(shard_id < home->options.shard_count);
    struct home_shard *shard = &home->shards[shard_id];
    ASSERT(index >= shard->applied);
    shard->applied = index;
}

/* ---- messages of the leader ---- */

static void handle_welcome(struct home *home, struct home_shard *shard)
{
    if (shard->is_entered)
        return;
    shard->is_entered = true;
    check_progress(home, shard);
    if (!shard->has_caught_up)
        restart_clients(home, shard); /* new requests need not wait */
}

static struct home_answer answer_of_receipt(const struct home_request *request,
                                            const struct receipt *receipt,
                                            const struct effect *effect)
{
    bool is_none = (effect->flags & EFFECT_IS_NONE) != 0;
    return (struct home_answer){
        .result = HOME_ANSWERED,
        .reply = effect->reply,
        .report = effect->report,
        .has_failed = (effect->flags & EFFECT_HAS_FAILED) != 0,
        .database = effect->database,
        .term = is_none ? 0 : receipt->term,
        .index = is_none ? 0 : receipt->index,
        .watch = request->epoch,
    };
}

static void handle_receipt(struct home *home, struct home_request *request,
                           const struct receipt *receipt)
{
    struct effect effect;
    if (!effect_read_receipt(receipt, &effect) || (effect.flags & EFFECT_LACKS_REPLY) != 0) {
        request->is_unknowable = !FORWARD_MUTANT(effects_without_replies_are_ignored);
        return;
    }
    struct home_answer answer = answer_of_receipt(request, receipt, &effect);
    bool needs_entry =
        (request->wishes & REPORT_WISH_COMMIT) != 0 || (effect.flags & EFFECT_AWAITS_ENTRY) != 0;
    if (!needs_entry || !must_wait_for_entry(request->shard, answer.index)) {
        home_end_request(home, request, &answer);
        return;
    }
    request->epoch = request->shard->epoch; /* It must not be sent again. */
    end_when_applied(home, request, &answer);
}

/* The shard has deleted the receipts of this node, because the node was removed for a while. */
static void handle_tombstone(struct home_shard *shard)
{
    for (struct list *at = shard->requests.next; at != &shard->requests; at = at->next) {
        struct home_request *request = CONTAINER_OF(at, struct home_request, by_shard);
        request->is_unknowable |= needs_receipt(request) && !FORWARD_MUTANT(tombstones_are_ignored);
    }
}

/* Returns false if the receipts are invalid. */
static bool handle_receipts(struct home *home, struct home_shard *shard, struct bytes receipts)
{
    struct receipt receipt;
    if (!shard->awaits_receipts)
        return true;
    while (receipt_next(&receipts, &receipt)) {
        struct home_request *request = home_find_request(home, receipt.number);
        if (receipt.number == RECEIPT_TOMBSTONE)
            handle_tombstone(shard);
        else if (request != NULL && request->shard == shard && needs_receipt(request) &&
                 !FORWARD_MUTANT(receipts_are_ignored))
            handle_receipt(home, request, &receipt);
    }
    shard->awaits_receipts = receipts.size > 0;
    check_progress(home, shard);
    home_send_pending_requests(home);
    return receipts.size == 0;
}

/* A result without a log entry, such as that of a read, is valid only in the epoch in which the
 * request was sent last. Otherwise the request might have been executed again since then. */
static void handle_answer(struct home *home, const struct forward_message *message)
{
    struct home_request *request = home_find_request(home, message->number);
    if (request == NULL || message->shard != request->shard->id ||
        (message->epoch != request->epoch && !FORWARD_MUTANT(older_answers_count)))
        return;
    struct home_answer answer = {
        .result = HOME_ANSWERED,
        .reply = message->payload,
        .report = message->report,
        .has_failed = (message->flags & FORWARD_ANSWER_FAILED) != 0,
        .database = message->database,
        .term = message->term,
        .index = message->index,
        .watch = message->epoch,
    };
    if ((request->wishes & REPORT_WISH_COMMIT) != 0 && home_is_sent(request) &&
        list_is_empty(&request->by_apply))
        end_when_applied(home, request, &answer);
    else
        home_end_request(home, request, &answer);
    home_send_pending_requests(home);
}

/* The request waits at the leader, and another leader must continue the wait with the same state.
 * The first state is valid, because the later ones were derived from it. */
static void handle_blocked(struct home *home, const struct forward_message *message)
{
    struct home_request *request = home_find_request(home, message->number);
    if (request == NULL || message->shard != request->shard->id ||
        message->epoch != request->epoch || FORWARD_MUTANT(block_states_are_forgotten))
        return;
    if (message->payload.size <= FORWARD_MESSAGE_MAX - request->bytes.size)
        home_set_block_state(home, request, message->payload);
}

/* The leader queries whether this node has the results of the client's requests up to this number,
 * because it must not forget them before. */
static void handle_probe(struct home *home, struct home_shard *shard,
                         const struct forward_message *message)
{
    struct home_client *client = home_find_client(home, message->client);
    if (client == NULL)
        return;
    struct home_probe *probes = (void *)client->probes.data;
    size_t at = 0, count = client->probes.size / sizeof(*probes);
    while (at < count && probes[at].shard != shard)
        at++;
    struct home_probe *probe =
        at < count ? &probes[at] : (void *)buf_extend(&client->probes, sizeof(*probe));
    *probe = (struct home_probe){shard, message->epoch, message->number};
    home_answer_probe(home, client);
}

void home_answer_probe(struct home *home, struct home_client *client)
{
    struct home_probe *probes = (void *)client->probes.data;
    size_t kept = 0, count = client->probes.size / sizeof(*probes);
    if (count == 0)
        return;
    struct forward_message message = {
        .kind = FORWARD_CONFIRM, .client = client->id, .confirmed = home->last_number + 1};
    if (!list_is_empty(&client->requests))
        message.confirmed =
            CONTAINER_OF(client->requests.next, struct home_request, by_client)->answer.number;
    for (size_t i = 0; i < count; i++) {
        const struct home_shard *shard = probes[i].shard;
        message.shard = shard->id;
        message.epoch = probes[i].epoch;
        if (message.confirmed <= probes[i].number)
            probes[kept++] = probes[i];
        else if (message.epoch == shard->epoch)
            transport_send(home->options.transport, shard->leader, client->id, &message);
    }
    client->probes.size = kept * sizeof(*probes);
}

bool home_receive(struct home *home, uint64_t node, const struct forward_message *message)
{
    bool is_for_home = message->kind == FORWARD_WELCOME || message->kind == FORWARD_ANSWER ||
                       message->kind == FORWARD_PROBE || message->kind == FORWARD_BLOCKED ||
                       message->kind == FORWARD_RECEIPTS;
    if (!is_for_home || message->shard >= home->options.shard_count)
        return false;
    struct home_shard *shard = &home->shards[message->shard];
    if (message->kind == FORWARD_ANSWER)
        handle_answer(home, message);
    else if (message->kind == FORWARD_BLOCKED)
        handle_blocked(home, message);
    else if (shard->leader != node || shard->epoch != message->epoch)
        return true; /* a late message */
    else if (message->kind == FORWARD_WELCOME)
        handle_welcome(home, shard);
    else if (message->kind == FORWARD_RECEIPTS)
        return handle_receipts(home, shard, message->payload);
    else
        handle_probe(home, shard, message);
    return true;
}

bool home_unblock(struct home *home, uint64_t client_id, bool with_error)
{
    struct home_client *client = home_find_client(home, client_id);
    if (client == NULL || list_is_empty(&client->requests))
        return false;
    struct home_request *request =
        CONTAINER_OF(client->requests.next, struct home_request, by_client);
    enum unblock unblock = with_error ? UNBLOCK_ERROR : UNBLOCK_TIMEOUT;
    bool is_new = request->unblock != unblock;
    request->unblock = (uint8_t)unblock;
    if (is_new && home_is_sent(request))
        send_unblock(home, request);
    return request->suspicion.may_block;
}

/* ---- time ---- */

/* Ends the requests that have waited for too long without a leader. A request that the leader has
 * received in this epoch is executed, even if the receipts have not arrived yet. If the
 * link is silent, a new epoch makes the leader end its requests, in case the link recovers. */
static void end_overdue_requests(struct home *home, struct home_shard *shard)
{
    struct list *at, *after;
    shard->oldest_us = shard->leaderless_us;
    LIST_FOR_EACH(at, after, &shard->requests) {
        struct home_request *request = CONTAINER_OF(at, struct home_request, by_shard);
        if (request->leaderless_us < shard->oldest_us)
            shard->oldest_us = request->leaderless_us;
        if (shard->leaderless_us - request->leaderless_us < home->options.timeout_us)
            continue;
        if (shard->trouble.is_link_silent && shard->is_entered) {
            /* This ends requests whose results are committed, so the list is read anew. */
            begin_epoch(home, shard);
            end_overdue_requests(home, shard);
            return;
        }
        bool is_served = shard->is_entered && home_is_sent(request);
        bool is_read = (request->flags & FORWARD_IS_READ) != 0 ||
                       FORWARD_MUTANT(late_writes_count_as_not_executed);
        /* CLUSTERDOWN would invite the client to send a culprit again. */
        enum home_result result =
            request->suspicion.is_culprit ? HOME_NOT_REPEATED : HOME_NOT_EXECUTED;
        if (!is_served)
            home_give_up_request(home, request,
                                 request->may_be_logged && !is_read ? HOME_UNKNOWN : result);
    }
    home_send_pending_requests(home);
}

void home_set_timeout(struct home *home, uint64_t timeout_us)
{
    ASSERT(timeout_us > 0);
    home->options.timeout_us = timeout_us;
}

/* A BLPOP may outlast any number of short silences of its link, so they must not add up. */
static void restart_timeouts_of_blocked_requests(struct home_shard *shard)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &shard->requests) {
        struct home_request *request = CONTAINER_OF(at, struct home_request, by_shard);
        if (request->suspicion.may_block && home_is_sent(request))
            request->leaderless_us = shard->leaderless_us;
    }
}

void home_set_trouble(struct home *home, uint32_t shard_id, struct home_trouble trouble)
{
    ASSERT(shard_id < home->options.shard_count);
    struct home_shard *shard = &home->shards[shard_id];
    if (shard->trouble.is_link_silent && !trouble.is_link_silent && shard->has_caught_up)
        restart_timeouts_of_blocked_requests(shard);
    shard->trouble = trouble;
}

/* Returns whether the leader is known, and this node is receiving the log up to the present. */
static bool is_catching_up(const struct home *home, const struct home_shard *shard)
{
    return shard->is_entered && !shard->trouble.is_link_silent &&
           (!shard->trouble.is_log_idle || home->now_us - shard->applied_us < PROGRESS_US);
}

/* A link that does not keep up gets no samples, so they cannot fill its queue. */
static void send_read_samples(struct home *home)
{
    struct transport *transport = home->options.transport;
    home->sampled_us = home->now_us;
    for (uint32_t id = 0; id < home->options.shard_count; id++) {
        struct home_shard *shard = &home->shards[id];
        struct forward_message message = {
            .kind = FORWARD_READS, .shard = id, .payload = buf_bytes(&shard->read_sample)};
        if (message.payload.size > 0 && shard->is_entered &&
            transport_queued_size(transport, shard->leader) < TRANSPORT_WINDOW)
            transport_send(transport, shard->leader, 0, &message);
        buf_free(&shard->read_sample);
    }
}

static void send_confirmations(struct home *home)
{
    home->confirmed_us = home->now_us;
    for (uint32_t id = 0; id < home->options.shard_count; id++) {
        struct home_shard *shard = &home->shards[id];
        if (!shard->must_confirm || !shard->has_caught_up || shard->trouble.is_link_silent)
            continue;
        shard->must_confirm = false;
        send_open_requests(home, shard);
    }
}

void home_tick(struct home *home, uint64_t now_us)
{
    ASSERT(now_us >= home->now_us);
    uint64_t passed_us = home->now_us == 0 ? 0 : now_us - home->now_us;
    home->now_us = now_us;
    if (passed_us > TICK_MAX_US)
        passed_us = TICK_MAX_US;
    if (now_us - home->sampled_us >= READ_SAMPLE_EVERY_US)
        send_read_samples(home);
    if (now_us - home->confirmed_us >= HOME_CONFIRM_EVERY_US)
        send_confirmations(home);
    for (uint32_t id = 0; id < home->options.shard_count; id++) {
        struct home_shard *shard = &home->shards[id];
        if (!list_is_empty(&shard->unapplied)) {
            end_applied_requests(home, shard);
            home_send_pending_requests(home);
        }
        if (shard->has_caught_up && !shard->trouble.is_link_silent) {
            shard->outage_began_us = shard->leaderless_us;
            continue;
        }
        shard->leaderless_us +=
            is_catching_up(home, shard) ? passed_us / CATCH_UP_SHARE : passed_us;
        if (shard->leaderless_us - shard->oldest_us >= home->options.timeout_us)
            end_overdue_requests(home, shard);
    }
}
