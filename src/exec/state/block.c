#include "exec/state/block.h"

#include "base/codec/slot.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "commands/core/service.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"

enum { DEADLINES_START = 64 };

static struct exec_shard *shard_of_request(struct exec *exec, const struct request *request)
{
    ASSERT(request->wait.block.shard < exec->shard_count);
    struct exec_shard *es = &exec->shards[request->wait.block.shard];
    exec_activate(es); /* A waiter that leaves may wake the next one. */
    return es;
}

/* ---- deadlines: a binary heap of requests ---- */

static bool has_earlier_deadline(const struct request *a, const struct request *b)
{
    ASSERT(a->wait.block.is_waiting && b->wait.block.is_waiting);
    return a->wait.block.deadline_us < b->wait.block.deadline_us;
}

static void set_deadline_position(struct exec *exec, size_t at, struct request *request)
{
    ASSERT(at < exec->blocked.deadline_capacity);
    exec->blocked.deadlines[at] = request;
    request->wait.block.deadline_at = at;
}

static void move_deadline_up(struct exec *exec, size_t at)
{
    ASSERT(at < exec->blocked.deadline_count);
    struct request *request = exec->blocked.deadlines[at];
    for (; at > 0 && has_earlier_deadline(request, exec->blocked.deadlines[(at - 1) / 2]);
         at = (at - 1) / 2)
        set_deadline_position(exec, at, exec->blocked.deadlines[(at - 1) / 2]);
    set_deadline_position(exec, at, request);
}

static void move_deadline_down(struct exec *exec, size_t at)
{
    ASSERT(at < exec->blocked.deadline_count);
    struct request *request = exec->blocked.deadlines[at];
    for (size_t child; (child = 2 * at + 1) < exec->blocked.deadline_count; at = child) {
        if (child + 1 < exec->blocked.deadline_count &&
            has_earlier_deadline(exec->blocked.deadlines[child + 1],
                                 exec->blocked.deadlines[child]))
            child++;
        if (!has_earlier_deadline(exec->blocked.deadlines[child], request))
            break;
        set_deadline_position(exec, at, exec->blocked.deadlines[child]);
    }
    set_deadline_position(exec, at, request);
}

static void add_deadline(struct exec *exec, struct request *request)
{
    ASSERT(request->wait.block.deadline_us != UINT64_MAX);
    if (exec->blocked.deadline_count == exec->blocked.deadline_capacity) {
        size_t capacity = exec->blocked.deadline_capacity == 0
                              ? DEADLINES_START
                              : exec->blocked.deadline_capacity * 2;
        exec->blocked.deadlines =
            mem_realloc(exec->blocked.deadlines, capacity * sizeof(*exec->blocked.deadlines));
        exec->blocked.deadline_capacity = capacity;
    }
    set_deadline_position(exec, exec->blocked.deadline_count++, request);
    move_deadline_up(exec, exec->blocked.deadline_count - 1);
}

/* Removes a request from the heap. The last request of the heap takes the free position, and may
 * have to move up or down from there. */
static void remove_deadline(struct exec *exec, struct request *request)
{
    size_t at = request->wait.block.deadline_at;
    ASSERT(at < exec->blocked.deadline_count && exec->blocked.deadlines[at] == request);
    struct request *last = exec->blocked.deadlines[--exec->blocked.deadline_count];
    if (last == request)
        return;
    set_deadline_position(exec, at, last);
    move_deadline_up(exec, at);
    move_deadline_down(exec, last->wait.block.deadline_at);
}

uint64_t block_next_deadline_us(const struct exec *exec)
{
    ASSERT(exec->blocked.deadline_count <= exec->blocked.count);
    return exec->blocked.deadline_count == 0 ? UINT64_MAX
                                             : exec->blocked.deadlines[0]->wait.block.deadline_us;
}

/* Sets when the command of a blocked request runs again at the latest: at its timeout, or earlier
 * if the command needs it. */
static void set_deadline(struct exec *exec, struct request *request, int64_t retry_ms)
{
    struct request_block *block = &request->wait.block;
    uint64_t deadline_us = block->timeout_us;
    ASSERT(retry_ms >= 0);
    ASSERT(block->is_waiting); /* block_leave_keys removes the deadline. */
    if (retry_ms > 0 && (uint64_t)retry_ms < (UINT64_MAX - exec->now.boot_us) / 1000) {
        uint64_t retry_us = exec->now.boot_us + (uint64_t)retry_ms * 1000;
        deadline_us = retry_us < deadline_us ? retry_us : deadline_us;
    }
    if (deadline_us == block->deadline_us)
        return;
    if (block->deadline_us != UINT64_MAX)
        remove_deadline(exec, request);
    block->deadline_us = deadline_us;
    if (deadline_us != UINT64_MAX)
        add_deadline(exec, request);
}

/* Runs the command of each request whose deadline has passed. After a timeout, the command replies
 * nil, because call_should_examine_keys returns false. */
void block_wake_timed_out(struct exec *exec)
{
    while (block_next_deadline_us(exec) <= exec->now.boot_us) {
        struct request *request = exec->blocked.deadlines[0];
        struct request_block *block = &request->wait.block;
        ASSERT(block->is_waiting);
        remove_deadline(exec, request);
        block->deadline_us = UINT64_MAX;
        block->is_timed_out = request->is_unblocked || block->timeout_us <= exec->now.boot_us;
        if (request->wait.stage == STAGE_BLOCKED)
            schedule_ready(exec, request);
    }
}

/* ---- requests with a token ---- */

/* Only requests with a token pay for this memory, so it is not a part of struct request. */
struct blocked_token {
    struct hash_node by_token;
    const struct request *request;
};

/* Returns a blocked request with the same token. If `self` is true, returns only the request
 * itself; otherwise, only another one. */
static struct blocked_token *find_blocked_token(const struct exec_shard *es,
                                                const struct request *request, bool self)
{
    struct hash_node *node = hash_index_find(&es->blocking.tokens, hash_bytes(*request->token, 0));
    for (; node != NULL; node = hash_index_find_next(&es->blocking.tokens, node)) {
        struct blocked_token *blocked = CONTAINER_OF(node, struct blocked_token, by_token);
        if ((blocked->request == request) == self &&
            bytes_equal(*blocked->request->token, *request->token))
            return blocked;
    }
    return NULL;
}

static void add_blocked_token(struct exec_shard *es, const struct request *request)
{
    ASSERT(find_blocked_token(es, request, true) == NULL);
    struct blocked_token *blocked = mem_zero(sizeof(*blocked));
    blocked->request = request;
    hash_index_add(&es->blocking.tokens, &blocked->by_token, hash_bytes(*request->token, 0));
}

static void remove_blocked_token(struct exec_shard *es, const struct request *request)
{
    struct blocked_token *blocked = find_blocked_token(es, request, true);
    hash_index_remove(&es->blocking.tokens, &blocked->by_token);
    mem_free(blocked);
    schedule_wake_shard_queue(es);
}

bool block_has_token(const struct exec_shard *es, const struct request *request)
{
    return find_blocked_token(es, request, false) != NULL;
}

/* ---- waiting for keys ---- */

/* A command does not wait for keys that it only creates, such as the destination of BLMOVE. */
void block_join_keys(struct exec_shard *es, struct waiter *waiter, const struct call *c)
{
    ASSERT(c->block.awaited_type != TYPE_NONE);
    /* The action of a service may have run as a transaction, whose call has no keyspace. */
    int database = command_is_service(c->command) ? c->command->service->keyspace
                                                  : c->shard.keyspace->database;
    struct command_key_list list;
    command_key_list_init(&list, c->command, c->argv, c->argc);
    for (int i = 0; i < list.count; i++) {
        struct awaited awaited = {.database = database,
                                  .key = c->argv[list.keys[i].position],
                                  .type = c->block.awaited_type,
                                  .is_shared =
                                      c->block.awaited_type != TYPE_STREAM || c->block.awaits_group,
                                  .group = c->block.awaited_group,
                                  .is_claim = c->block.awaits_claims};
        if ((list.keys[i].flags & KEY_INSERT) == 0)
            waiters_add(es->waiters, waiter, &awaited);
    }
    command_key_list_fini(&list);
}

/* Records which log entry the new state of the request depends on. */
static void note_block_state(struct exec_shard *es, struct request *request, const struct call *c)
{
    struct exec_gate *gate = &request->wait.block.state_gate;
    *gate =
        (struct exec_gate){.shard = es->id, .term = es->leadership.term, .index = c->shard.gate};
    if (request->origin != NULL)
        outbox_add(&es->exec->outbox, (struct outbox_item){.kind = OUTBOX_BLOCKED,
                                                           .gate = *gate,
                                                           .session = request->session});
}

/* Deletes the state if it depends on changes that are not committed. If they are lost with the
 * leadership, the state would be wrong: XREAD would wait for entries above an id that the stream
 * never had. */
static void drop_uncommitted_block_state(const struct exec *exec, struct request *request)
{
    struct exec_gate *gate = &request->wait.block.state_gate;
    if (gate->index != 0 && !gate_is_open(exec, *gate))
        buf_free(&request->block_state);
    gate->index = 0;
}

void block_check_state(const struct exec_shard *es, struct request *request)
{
    if (request->wait.block.state_gate.term != es->leadership.term)
        drop_uncommitted_block_state(es->exec, request);
}

static void clear_woken(struct exec_shard *es, struct request_block *block)
{
    es->blocking.woken_count -= block->is_woken;
    block->is_woken = false;
}

/* After a split, the keys of a blocked request may belong to another shard, or to several ones. The
 * request keeps its timeout. */
static void follow_keys(struct exec_shard *es, struct request *request, const struct call *c)
{
    struct request_block *block = &request->wait.block;
    bool joins_keys = request->wait.txn == NULL || command_is_service(c->command);
    if (block->shard == es->id && joins_keys)
        return;
    struct exec_shard *old = shard_of_request(es->exec, request);
    waiters_remove(old->waiters, &block->waiter);
    if (old == es)
        return;
    clear_woken(old, block);
    block->shard = es->id;
    if (joins_keys)
        block_join_keys(es, &block->waiter, c);
    if (request->token != NULL) {
        remove_blocked_token(old, request);
        add_blocked_token(es, request);
    }
}

/* Blocks the request. If it was blocked before and was woken without finding data, it keeps its
 * positions in the queues of its keys, so that later requests do not overtake it. */
enum exec_result block_request(struct exec_shard *es, struct request *request, const struct call *c)
{
    struct request_block *block = &request->wait.block;
    ASSERT(c->block.is_blocked && exec_leads(es) && request->queue == NULL);
    if (!block->is_waiting) {
        block->is_waiting = true;
        block->shard = es->id;
        request->result.has_ungated_events = true;
        block->timeout_us = block->deadline_us = UINT64_MAX;
        waiter_init(&block->waiter);
        /* The participants of a transaction leave waiters themselves, except for services. */
        if (request->wait.txn == NULL || command_is_service(c->command))
            block_join_keys(es, &block->waiter, c);
        uint64_t wait_ms = (uint64_t)c->block.timeout_ms, now_us = es->exec->now.boot_us;
        uint64_t waited_us = NODE_MUTANT(timeouts_begin_again) ? 0 : request->waited_us;
        if (request->is_unblocked) {
            block->timeout_us = now_us;
        } else if (wait_ms > 0 && wait_ms < (UINT64_MAX - now_us) / 1000) {
            uint64_t wait_us = wait_ms * 1000;
            block->timeout_us = now_us + (waited_us < wait_us ? wait_us - waited_us : 0);
        }
        es->exec->blocked.count++;
        if (request->token != NULL)
            add_blocked_token(es, request);
    } else {
        follow_keys(es, request, c);
        if (c->block.leaves_data)
            waiters_pass_on(es->waiters, &block->waiter);
    }
    clear_woken(es, block);
    if (c->block.has_new_state)
        note_block_state(es, request, c);
    ASSERT(block->shard == es->id && list_is_empty(&request->wait.link));
    /* A request that becomes the first one is woken, and then sets its own time. */
    bool retries = !command_is_service(c->command) || waiter_is_first(&block->waiter);
    set_deadline(es->exec, request, retries ? c->block.retry_ms : 0);
    ASSERT(block->deadline_us <= block->timeout_us);
    request->wait.load_rounds = 0;
    request->wait.kept_random = 0;
    request->wait.sent_miss_count = 0;
    request->wait.stage = STAGE_BLOCKED;
    list_push_back(&es->exec->blocked.all, &request->wait.link);
    return EXEC_WAITING;
}

void block_leave_keys(struct exec *exec, struct request *request)
{
    struct request_block *block = &request->wait.block;
    /* The caller uses the state only if the leadership is lost. */
    drop_uncommitted_block_state(exec, request);
    if (!block->is_waiting)
        return;
    block->is_waiting = false;
    clear_woken(shard_of_request(exec, request), block);
    waiters_remove(shard_of_request(exec, request)->waiters, &block->waiter);
    if (request->token != NULL)
        remove_blocked_token(shard_of_request(exec, request), request);
    if (block->deadline_us != UINT64_MAX)
        remove_deadline(exec, request);
    ASSERT(exec->blocked.count > 0);
    exec->blocked.count--;
    ASSERT(exec->blocked.deadline_count <= exec->blocked.count);
}

/* ---- waking requests whose key has changed ---- */

/* Also returns true for a cold key, whose type is not known before it is loaded, for a locked key,
 * whose change may be undone, and for XREADGROUP and services, whose requests get a reply even if
 * the group or the key was deleted. */
bool block_may_have_data(struct exec_shard *es, const struct awaited *awaited)
{
    ASSERT(awaited->database >= 0 && awaited->database < KEYSPACE_MAX);
    struct object *object;
    bool is_group = awaited->type == TYPE_STREAM && awaited->is_shared;
    if (is_group || keyspace_is_of_service(awaited->database))
        return true;
    if (locking_is_key_locked_for_change(es, awaited->database, awaited->key))
        return true;
    uint64_t order = cache_order_of_key(es->cache, awaited->key);
    enum cache_found found = cache_find(es->cache, cache_keyspace(es->cache, awaited->database),
                                        order, awaited->key, CACHE_HEAD, &object);
    return found == CACHE_COLD || (found == CACHE_PRESENT && object->type == awaited->type);
}

void block_wake_all(struct exec_shard *es)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &es->exec->blocked.all) {
        struct request *request = CONTAINER_OF(at, struct request, wait.link);
        ASSERT(request->wait.stage == STAGE_BLOCKED && request->wait.block.is_waiting);
        if (request->wait.block.shard == es->id)
            schedule_ready(es->exec, request);
    }
}

bool block_begin_serving_woken(struct exec_shard *es)
{
    bool is_first = !es->blocking.serves_woken;
    es->blocking.serves_woken = true;
    return is_first;
}

void block_end_serving_woken(struct exec_shard *es)
{
    es->blocking.serves_woken = false;
}

struct request *block_take_woken(struct exec_shard *es, struct waiter *waiter,
                                 const struct awaited *awaited)
{
    struct request *request = CONTAINER_OF(waiter, struct request, wait.block.waiter);
    ASSERT(request->wait.block.is_waiting && request->wait.block.shard == es->id);
    if (request->wait.stage != STAGE_BLOCKED || !block_may_have_data(es, awaited))
        return NULL; /* The request is running already, or would find no data. */
    ASSERT(!list_is_empty(&request->wait.link)); /* on exec->blocked.all */
    list_remove(&request->wait.link);
    request->wait.block.is_woken = true;
    es->blocking.woken_count++;
    return request;
}

void block_postpone_wake(struct exec_shard *es, const struct awaited *awaited)
{
    txn_lock_append(&es->blocking.postponed,
                    (struct txn_lock){(uint16_t)awaited->database, false, awaited->key});
}

void block_repeat_postponed_wakes(struct exec_shard *es)
{
    struct txn_lock key;
    if (es->blocking.postponed.size == 0)
        return;
    for (struct bytes rest = buf_bytes(&es->blocking.postponed); txn_lock_next(&rest, &key);)
        waiters_wake_key(es->waiters, key.keyspace, key.key);
    buf_free(&es->blocking.postponed);
    exec_activate(es);
}

/* ---- CLIENT UNBLOCK ---- */

bool block_is_waiting(const struct request *request)
{
    return request->wait.stage == STAGE_BLOCKED;
}

bool block_has_deadline(const struct request *request)
{
    return request->wait.block.timeout_us != UINT64_MAX;
}

uint64_t block_count_waiting(const struct exec *exec)
{
    return exec->blocked.count;
}

void block_fail_request(struct request *request, const char *error)
{
    reply_error(&request->reply, "%s", error);
    request->result.has_failed = true;
    request->result.gates = NULL;
    request->result.gate_count = 0;
    request->wait.stage = STAGE_NEW;
}

/* With an error, the request is complete at once. Without an error, its command runs again and
 * replies as after a timeout. */
bool block_end_wait(struct exec *exec, struct request *request, const char *error)
{
    ASSERT(request->wait.task == NULL || !block_is_waiting(request));
    if (!block_is_waiting(request))
        return false;
    ASSERT(request->wait.block.is_waiting && !list_is_empty(&request->wait.link));
    if (error == NULL) {
        request->is_unblocked = request->wait.block.is_timed_out = true;
        schedule_ready(exec, request);
        return true;
    }
    block_fail_request(request, error);
    block_leave_keys(exec, request);
    schedule_finished(exec, request);
    return true;
}
