/*   token -> digest:16 outcome:u8 reply
 *
 * The digest identifies the command, so that a token that is used for another command by mistake is
 * noticed. The outcome is ONCE_STORED, or ONCE_TOO_LARGE with an empty reply.
 *
 * The caller checks whether the user may run the command of a repeated request. But the arguments
 * of a script do not show which commands and keys it has used. So the digest of a script also
 * depends on the permissions with which the script ran. With TRAIT_LISTS_PERMITTED, it depends on
 * the name of the user instead, so the retry of an SDK survives a change of its permissions. */
#include "exec/request/once.h"

#include "base/resp/resp_reader.h"
#include "base/resp/resp_stored.h"
#include "base/util/endian.h"
#include "base/util/hash.h"
#include "base/util/mutants.h"
#include "commands/core/call_run.h"
#include "exec/load/load.h"
#include "exec/state/block.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"
#include "exec/task/task.h"

enum { DIGEST_SIZE = 16, HEAD_SIZE = DIGEST_SIZE + 1, ENTRY_SHARE = 8 };
enum outcome { ONCE_STORED = 0, ONCE_TOO_LARGE = 1 };

static bool has_token(const struct request *request)
{
    ASSERT(request->token == NULL ||
           (request->token->size > 0 && request->token->size <= ONCE_TOKEN_MAX));
    return request->token != NULL;
}

/* ---- digests ---- */

static bool may_differ_in_retry(const struct command *command, const struct bytes *argv, int argc,
                                int at)
{
    const struct service *service = command->service;
    return service != NULL && service->may_differ_in_retry != NULL &&
           service->may_differ_in_retry(argv, argc, at);
}

/* Adds a command to both halves of the digest. The hash of each argument is the seed of the next
 * one, so the digest depends on the order and on the sizes of the arguments. */
static void digest_command(uint64_t *halves, const struct command *command,
                           const struct bytes *argv, int argc)
{
    for (int half = 0; half < 2; half++) {
        halves[half] = hash_bytes(bytes_of_string(command->name), halves[half]);
        for (int i = 1; i < argc; i++) {
            if (!may_differ_in_retry(command, argv, argc, i))
                halves[half] = hash_bytes(argv[i], halves[half] + 1);
        }
    }
}

static bool has_revealing_command(const struct request *request)
{
    bool has_one = command_has_trait(request->command, TRAIT_LISTS_PERMITTED);
    for (int i = 0; request->queue != NULL && i < request->queue_count; i++)
        has_one |= command_has_trait(request->queue[i].command, TRAIT_LISTS_PERMITTED);
    return has_one;
}

/* Returns 0 if the reply to the request does not depend on permissions that the caller has not
 * checked. */
static uint64_t digest_user(const struct exec *exec, const struct request *request)
{
    const struct exec_permissions *permissions = exec->sessions.permissions;
    if (request_runs_scripts(request))
        return permissions->digest(request->session);
    return has_revealing_command(request) ? hash_bytes(permissions->user_name(request->session), 0)
                                          : 0;
}

static void digest_request(const struct exec *exec, const struct request *request, uint8_t *digest)
{
    uint64_t halves[2] = {(uint64_t)request->database, 1000 + (uint64_t)request->database};
    digest_command(halves, request->command, request->argv, request->argc);
    for (int i = 0; request->queue != NULL && i < request->queue_count; i++) {
        const struct queued *queued = &request->queue[i];
        digest_command(halves, queued->command, queued->argv, queued->argc);
    }
    put_le64(digest, halves[0]);
    put_le64(digest + 8, halves[1] ^ digest_user(exec, request));
}

/* ---- finding a token ---- */

/* All tokens of a shard have the same slot, because a repeated request finds its token even if it
 * names other keys by mistake. */
static uint64_t order_of_token(const struct exec_shard *es, struct bytes token)
{
    return cache_key_order(es->cache, TOKEN_SLOT, token);
}

/* Writes the stored reply, or an error if the token belongs to another command, or if the user may
 * not see the reply. */
static void reply_stored(const struct exec *exec, struct request *request, struct bytes value)
{
    uint8_t digest[DIGEST_SIZE];
    struct bytes token = *request->token;
    digest_request(exec, request, digest);
    request->result.has_failed = true;
    if (value.size < HEAD_SIZE || memcmp(value.data, digest, DIGEST_SIZE / 2) != 0) {
        reply_error(&request->reply, "ONCEUSED The token '%.*s' was used with another command",
                    (int)token.size, (const char *)token.data);
    } else if (memcmp(value.data, digest, DIGEST_SIZE) != 0 &&
               exec->sessions.permissions->digest(request->session) != 0) {
        bool is_script = request_runs_scripts(request);
        reply_error(&request->reply, "NOPERM The %s of the token '%.*s' was executed %s",
                    is_script ? "script" : "command", (int)token.size, (const char *)token.data,
                    is_script ? "with other permissions" : "by another user");
    } else if (value.data[DIGEST_SIZE] == ONCE_TOO_LARGE) {
        reply_error(&request->reply,
                    "ONCELARGE The command of the token '%.*s' was executed, but its reply was too "
                    "large to be stored",
                    (int)token.size, (const char *)token.data);
    } else {
        struct bytes stored = bytes_of(value.data + HEAD_SIZE, value.size - HEAD_SIZE);
        request->result.has_failed = resp_is_error(stored);
        if (!resp_convert(&request->reply, stored))
            reply_error(&request->reply, "IOERR the stored reply is damaged");
    }
}

static bool has_too_many_tokens(const struct exec_shard *es)
{
    return cache_keyspace(es->cache, KEYSPACE_TOKENS)->keys >= (int64_t)es->exec->limits.tokens_max;
}

/* Tokens are never evicted. If their rows are in memory, they must leave room for the keys. */
static bool lacks_token_memory(const struct exec_shard *es)
{
    enum { TOKEN_SHARE = 4 };
    const struct exec_limits *limits = &es->exec->limits;
    return limits->has_rows_in_memory &&
           (uint64_t)cache_keyspace(es->cache, KEYSPACE_TOKENS)->size >
               limits->memory_max / TOKEN_SHARE / es->exec->shard_count;
}

enum once_state once_check_token(struct exec_shard *es, struct request *request, uint64_t *gate)
{
    ASSERT(has_token(request) && exec_leads(es) &&
           (es->holder == NULL || request->wait.txn != NULL));
    struct keyspace *tokens = cache_keyspace(es->cache, KEYSPACE_TOKENS);
    uint64_t order = order_of_token(es, *request->token);
    struct object *object;
    enum cache_found found =
        cache_find(es->cache, tokens, order, *request->token, CACHE_VALUE, &object);
    if (found == CACHE_COLD) {
        struct load *load = loader_load_key(es, tokens, order, *request->token, object, true);
        if (load != NULL) {
            loader_join(load, request);
            return ONCE_LOADING;
        }
        found = cache_find(es->cache, tokens, order, *request->token, CACHE_VALUE, &object);
    }
    *gate = cache_object_change_index(es->cache, tokens, object);
    if (found == CACHE_PRESENT && object->type == TYPE_STRING) {
        char scratch[STRING_INT_TEXT_MAX];
        cache_touch_object(es->cache, object, prng_next(&es->exec->prng));
        reply_stored(es->exec, request, string_value(object, scratch));
        return ONCE_REPEATED;
    }
    if (found != CACHE_MISSING) {
        reply_error(&request->reply, "IOERR the reply of the token could not be read from disk");
    } else if (block_has_token(es, request)) {
        return ONCE_ACTIVE;
    } else if (has_too_many_tokens(es)) {
        reply_error(&request->reply,
                    "ONCEFULL The shard has once-max tokens; nothing was executed");
    } else if (lacks_token_memory(es)) {
        reply_error(&request->reply, "ONCEFULL The tokens of the shard use their part of "
                                     "maxmemory; nothing was executed");
    } else {
        return ONCE_NEW;
    }
    request->result.has_failed = true;
    return ONCE_REPEATED;
}

/* ---- running a command with a token ---- */

static size_t reply_size_max(const struct exec *exec, const struct request *request)
{
    uint64_t share = exec->limits.entry_size_max / ENTRY_SHARE;
    size_t max =
        command_is_service_write(request->command) ? ONCE_SERVICE_REPLY_MAX : ONCE_REPLY_MAX;
    return share < max ? (size_t)share : max;
}

void once_begin(struct once_reply *once, const struct request *request, struct call *c)
{
    if (!has_token(request))
        return;
    *once = (struct once_reply){.reply = c->reply};
    if (c->reply.bound != NULL)
        once->bound = *c->reply.bound;
    struct reply stored = {.out = &once->stored,
                           .protocol = REPLY_STORED,
                           .bound = c->reply.bound == NULL ? NULL : &once->bound};
    (void)call_swap_reply(c, stored);
    /* The entry needs room for the reply. */
    call_reserve_entry_size(c, reply_size_max(CONTAINER_OF(c->env, struct exec, env), request) +
                                   ONCE_TOKEN_MAX);
}

/* Returns whether a repeated request must get the same reply. EXEC has executed nothing if a
 * watched key has changed. */
static bool must_store_reply(const struct request *request, const struct call *c,
                             struct bytes reply)
{
    if (request->wait.task != NULL && task_has_failed(request->wait.task))
        return false;
    if (request->queue != NULL)
        return c->in_transaction && !NODE_MUTANT(tokens_of_transactions_are_not_stored);
    if (request->wait.task != NULL && NODE_MUTANT(tokens_of_scripts_are_not_stored))
        return false;
    if (NODE_MUTANT(retried_batches_are_doubled) && command_is_service(request->command))
        return false;
    /* The error of a script does not set c->has_failed. */
    return c->changes > 0 || !(c->has_failed || bytes_start_with(reply, BYTES_LITERAL("-")));
}

static int64_t end_of_token_ms(const struct exec_shard *es, const struct request *request)
{
    const struct exec_limits *limits = &es->exec->limits;
    uint64_t ttl_ms = command_is_service(request->command) ? limits->commands.service_token_ttl_ms
                                                           : limits->token_ttl_ms;
    return (int64_t)(es->now_us / 1000 + (NODE_MUTANT(tokens_expire_early) ? 1000 : ttl_ms));
}

static bool lacks_disk_room(const struct exec *exec, const struct request *request, size_t size)
{
    const struct service *service = request->command->service;
    return exec->env.write_refusal != NULL && size > ONCE_FULL_DISK_REPLY_MAX &&
           (service == NULL || !service->limits_replies_on_full_disk);
}

static void store_reply(struct exec_shard *es, const struct request *request, struct call *c,
                        const struct once_reply *once)
{
    struct object_cache *cache = es->cache;
    if (NODE_MUTANT(tokens_have_their_own_entries) && request->wait.task == NULL) {
        open_entry_close(es);
        open_entry_begin(es);
    }
    ASSERT(cache->is_open && exec_leads(es));
    bool is_kept = once->stored.size <= reply_size_max(es->exec, request) &&
                   !once->bound.is_exceeded &&
                   !lacks_disk_room(es->exec, request, once->stored.size);
    struct buf value = {0};
    digest_request(es->exec, request, buf_extend(&value, DIGEST_SIZE));
    buf_append_u8(&value, is_kept ? ONCE_STORED : ONCE_TOO_LARGE);
    if (is_kept)
        buf_append(&value, buf_bytes(&once->stored));
    struct keyspace *tokens = cache_keyspace(cache, KEYSPACE_TOKENS);
    uint64_t order = order_of_token(es, *request->token);
    struct object *object;
    enum cache_found found = cache_find(cache, tokens, order, *request->token, CACHE_HEAD, &object);
    /* once_check_token has found that the token is new, and the shard was locked since then. If the
     * task was suspended, the object cache may have forgotten this. */
    ASSERT(found == CACHE_MISSING || (found == CACHE_COLD && object == NULL));
    (void)cache_set_string(cache, tokens, order, *request->token, object, buf_bytes(&value),
                           end_of_token_ms(es, request));
    c->shard.gate = cache->open_index;
    buf_free(&value);
}

static bool has_reply(const struct request *request, const struct call *c)
{
    const struct task *task = request->wait.task;
    bool is_complete = !c->block.is_blocked && !c->needs_fiber && !call_starts_again(c);
    /* A failed attempt over several shards has ended in the middle of its reply. */
    return is_complete && (task == NULL || !(task->is_aborted ||
                                             (task_txn(task) != NULL && task_has_failed(task))));
}

bool once_stores_reply(const struct once_reply *once, const struct request *request,
                       const struct call *c)
{
    return has_token(request) && has_reply(request, c) &&
           must_store_reply(request, c, buf_bytes(&once->stored)) &&
           !NODE_MUTANT(tokens_are_not_stored);
}

void once_end(struct once_reply *once, struct exec_shard *es, const struct request *request,
              struct call *c)
{
    if (!has_token(request))
        return;
    ASSERT(c->reply.out == &once->stored);
    (void)call_swap_reply(c, once->reply);
    if (once_stores_reply(once, request, c))
        store_reply(es, request, c, once);
    if (has_reply(request, c) && once->bound.is_exceeded) {
        /* The client is closed, because its reply is cut. */
        c->reply.bound->is_exceeded = true;
    } else if (has_reply(request, c) && !resp_convert(&c->reply, buf_bytes(&once->stored))) {
        ASSERT(request->wait.txn != NULL); /* The reply is that of another node (L11). */
        call_error(c, "ERR The command was executed, but a shard has sent an invalid reply");
    }
    buf_free(&once->stored);
}
