#include "exec/multikey/scratch.h"

#include "base/util/hash.h"
#include "commands/core/call_run.h"
#include "commands/generic/dump.h"
#include "exec/state/state.h"

/* The loop decodes and encodes about this many bytes of values in a millisecond. */
enum { LOOP_SIZE_MAX = 64 << 10 };

/* The memory that the fetch of a key needs. */
enum {
    MISSED_KEY_SIZE = 1024, /* for a key that a pattern names, without its name */
    NAME_COPIES = 8,        /* as an event, a key, a command, a message and a lock */
};

/* In scratch->events, the key follows this struct. */
struct scratch_event {
    const char *name;
    size_t key_size;
    int database;
    char event_class;
};

static void record_event(struct call *c, char event_class, const char *name, struct bytes key);
static enum call_thread begin_long_work(struct call *c, uint64_t work);

void scratch_init(struct scratch *scratch, const struct multikey *multikey)
{
    const struct exec *exec = txn_exec(multikey->txn);
    *scratch = (struct scratch){.multikey = multikey,
                                .env = {.begin_long_work = begin_long_work,
                                        .notify = record_event,
                                        .long_work_min = exec->env.long_work_min,
                                        .databases = exec->env.databases,
                                        .limits = exec->env.limits},
                                .types = exec->limits.types};
    scratch->types.hash_seed = exec->hash_seed;
    scratch->copied_type = TYPE_NONE;
    scratch->end = &scratch->first;
}

void scratch_fini(struct scratch *scratch)
{
    for (struct scratch_key *key = scratch->first; key != NULL; key = key->next) {
        hash_index_remove(&scratch->keys, &key->by_name);
        buf_free(&key->payload);
    }
    hash_index_fini(&scratch->keys);
    buf_free(&scratch->reply);
    buf_free(&scratch->block_state);
    buf_free(&scratch->events);
}

/* ---- keys ---- */

static struct scratch_key *find_key(const struct scratch *scratch, int database, struct bytes name)
{
    struct hash_node *node =
        hash_index_find(&scratch->keys, hash_bytes(name, scratch->types.hash_seed));
    for (; node != NULL; node = hash_index_find_next(&scratch->keys, node)) {
        struct scratch_key *key = CONTAINER_OF(node, struct scratch_key, by_name);
        if (key->need.database == database && bytes_equal(key->need.key, name))
            return key;
    }
    return NULL;
}

struct scratch_key *scratch_add_key(struct scratch *scratch, struct scratch_need need)
{
    ASSERT(need.kind != EXCERPT_HEAD || need.is_exclusive); /* A shared head would count a hit. */
    struct scratch_key *key = find_key(scratch, need.database, need.key);
    if (key != NULL) {
        bool is_exclusive = key->need.is_exclusive || need.is_exclusive;
        if (key->need.kind == EXCERPT_HEAD)
            key->need = need;
        key->need.is_exclusive = is_exclusive;
        return key;
    }
    key = txn_allocate(scratch->multikey->txn, sizeof(*key));
    *key = (struct scratch_key){.need = need};
    hash_index_add(&scratch->keys, &key->by_name, hash_bytes(need.key, scratch->types.hash_seed));
    *scratch->end = key;
    scratch->end = &key->next;
    return key;
}

void scratch_request_again(struct scratch_key *key, enum excerpt_kind kind,
                           const struct bytes *arguments, int argument_count)
{
    key->need.kind = kind;
    key->need.arguments = arguments;
    key->need.argument_count = argument_count;
    key->is_fetched = false;
}

void scratch_request_part(const struct scratch *scratch, struct scratch_key *key,
                          enum excerpt_kind kind, uint64_t count)
{
    struct bytes *argument = txn_allocate(scratch->multikey->txn, sizeof(*argument));
    *argument = multikey_format_number(scratch->multikey, (int64_t)count);
    scratch_request_again(key, kind, argument, 1);
}

struct scratch_need scratch_need_of(const struct multikey *multikey, int index,
                                    enum excerpt_kind kind)
{
    return (struct scratch_need){.database = multikey->c->database,
                                 .key = multikey_key(multikey, index),
                                 .is_exclusive = (multikey->c->command->flags & CMD_WRITE) != 0,
                                 .kind = kind};
}

static struct txn_call make_fetch(const struct multikey *multikey, const struct scratch_need *need)
{
    int argc = 3 + need->argument_count;
    struct bytes *argv = txn_allocate(multikey->txn, (size_t)argc * sizeof(*argv) + 1);
    uint8_t *kind = (uint8_t *)(argv + argc);
    *kind = (uint8_t)need->kind;
    argv[0] = need->is_exclusive ? BYTES_LITERAL(EXCERPT_FOR_CHANGE_COMMAND)
                                 : BYTES_LITERAL(EXCERPT_COMMAND);
    argv[1] = need->key;
    argv[2] = bytes_of(kind, 1);
    for (int i = 0; i < need->argument_count; i++)
        argv[3 + i] = need->arguments[i];
    return (struct txn_call){.shard = txn_shard_of_key(multikey->txn, need->key),
                             .database = (uint16_t)need->database,
                             .flags = TXN_COMMAND_INTERNAL,
                             .argv = argv,
                             .argc = argc};
}

/* The fetch of each key may repeat the same long argument, such as the name of a group. */
static bool has_too_large_arguments(const struct scratch *scratch)
{
    uint64_t total = 0, largest = 0, max = scratch->env.limits.request_memory_max;
    for (const struct scratch_key *key = scratch->first; key != NULL; key = key->next) {
        uint64_t size = key->is_fetched ? 0
                                        : multikey_cost_of_arguments(key->need.arguments,
                                                                     key->need.argument_count);
        total += size;
        largest = size > largest ? size : largest;
    }
    return max != 0 && total - largest > max;
}

bool scratch_fetch(struct scratch *scratch)
{
    const struct multikey *multikey = scratch->multikey;
    size_t count = 0;
    if (has_too_large_arguments(scratch)) {
        txn_fail(multikey->txn, BYTES_LITERAL(CALL_NO_MEMORY));
        return false;
    }
    for (const struct scratch_key *key = scratch->first; key != NULL; key = key->next)
        count += !key->is_fetched;
    struct txn_call *calls = txn_allocate(multikey->txn, count * sizeof(*calls)), *call = calls;
    for (const struct scratch_key *key = scratch->first; key != NULL; key = key->next) {
        if (!key->is_fetched)
            *call++ = make_fetch(multikey, &key->need);
    }
    txn_limit_results(multikey->txn, scratch->env.limits.request_memory_max / TXN_RECEIVED_COPIES);
    bool continues = multikey_execute_checked(multikey, calls, count);
    txn_limit_results(multikey->txn, 0);
    if (!continues)
        return false;
    call = calls;
    for (struct scratch_key *key = scratch->first; key != NULL; key = key->next) {
        if (key->is_fetched)
            continue;
        key->is_fetched = true;
        if (!excerpt_decode(call++->result.reply, &key->excerpt))
            return multikey_fail_bad_reply(multikey);
        scratch->fetched_size += key->excerpt.payload.size;
    }
    if (scratch->fetched_size > EXCERPTS_SIZE_MAX)
        txn_fail(multikey->txn, BYTES_LITERAL(EXCERPTS_TOO_LARGE));
    return txn_keep_copies(multikey->txn, scratch->fetched_size, 0);
}

/* ---- the run, which may be on a helper thread ---- */

static void append_event(struct scratch *scratch, struct scratch_event event, struct bytes key)
{
    buf_append(&scratch->events, bytes_of(&event, sizeof(event)));
    buf_append(&scratch->events, key);
}

static bool has_too_many_names(const struct scratch *scratch)
{
    uint64_t max = scratch->env.limits.request_memory_max;
    return max != 0 && scratch->added_names_size + scratch->missed_names_size > max;
}

/* Each command reports each key that it changes, so the events also find the changed keys. A head
 * has another type in scratch memory than in its shard, so "type_changed" is decided here. */
static void record_event(struct call *c, char event_class, const char *name, struct bytes key)
{
    struct scratch *scratch = CONTAINER_OF(c->env, struct scratch, env);
    if (event_class == 'm' && find_key(scratch, c->database, key) == NULL)
        scratch->missed_names_size += sizeof(struct scratch_event) + NAME_COPIES * key.size;
    if (event_class != 'c' && !has_too_many_names(scratch))
        append_event(scratch, (struct scratch_event){name, key.size, c->database, event_class},
                     key);
    if (event_class == 'm')
        return;
    struct scratch_key *changed = find_key(scratch, c->database, key);
    ASSERT(changed != NULL);
    changed->is_changed = changed->need.is_exclusive;
    uint8_t new_type = scratch->copied_type != TYPE_NONE ? scratch->copied_type : c->new_type;
    if (event_class != 'o' || changed->type == new_type)
        return;
    changed->type = new_type;
    append_event(scratch, (struct scratch_event){"type_changed", key.size, c->database, 'c'}, key);
}

static bool next_event(struct bytes *rest, struct scratch_event *event, struct bytes *key)
{
    if (rest->size == 0)
        return false;
    memcpy(event, rest->data, sizeof(*event));
    *key = bytes_of(rest->data + sizeof(*event), event->key_size);
    *rest = bytes_of(key->data + key->size, rest->size - sizeof(*event) - key->size);
    return true;
}

static enum call_thread begin_long_work(struct call *c, uint64_t work)
{
    (void)work;
    return CONTAINER_OF(c->env, struct scratch, env)->is_on_loop ? CALL_NEEDS_FIBER
                                                                 : CALL_SAME_THREAD;
}

/* The values must fit into the budget, together with their payloads. */
static enum rdb_err load_key(const struct scratch *scratch, struct object_cache *cache,
                             const struct scratch_key *key)
{
    struct keyspace *keyspace = cache_keyspace(cache, key->need.database);
    struct bytes name = key->need.key;
    struct rdb_result result;
    struct type_env types = cache->env;
    uint64_t max = scratch->env.limits.request_memory_max;
    uint64_t used = scratch->fetched_size + cache_memory(cache);
    if (key->excerpt.type == TYPE_NONE)
        return RDB_OK;
    if (max != 0 && used >= max)
        return RDB_TOO_LARGE;
    types.zset_max_listpack_entries = 0; /* A packed score cannot be -0. */
    enum rdb_err err =
        rdb_read_limited_payload(key->excerpt.payload, &types, max == 0 ? 0 : max - used, &result);
    if (err != RDB_OK)
        return err;
    uint64_t order = cache_order_of_key(cache, name);
    if (result.value == NULL)
        (void)cache_set_string(cache, keyspace, order, name, NULL, buf_bytes(&result.text),
                               key->excerpt.expire_ms);
    else
        (void)cache_set_value(cache, keyspace, order, name, NULL, rdb_result_take_value(&result),
                              key->excerpt.expire_ms);
    rdb_result_free(&result);
    return RDB_OK;
}

static void save_key(struct object_cache *cache, struct scratch_key *key)
{
    char text[STRING_INT_TEXT_MAX];
    struct bytes name = key->need.key;
    struct object *object;
    if (cache_find(cache, cache_keyspace(cache, key->need.database),
                   cache_order_of_key(cache, name), name, CACHE_VALUE, &object) != CACHE_PRESENT)
        return;
    struct rdb_source source = dump_source_of(object, text);
    source.is_lossless = true;
    rdb_write_payload(&source, &key->payload);
    key->expire_ms = object_expire_ms(object);
}

static void prepare_call(struct scratch *scratch, struct object_cache *cache)
{
    const struct call *outer = scratch->multikey->c;
    struct call *c = &scratch->call;
    struct reply reply = {&scratch->reply, outer->reply.protocol, &scratch->bound};
    buf_clear(&scratch->reply);
    buf_clear(&scratch->events);
    scratch->missed_names_size = 0;
    buf_clear(&scratch->block_state);
    buf_append(&scratch->block_state, outer->block.state);
    call_init(c, &(struct call_setup){
                     .argv = outer->argv,
                     .argc = outer->argc,
                     .command = outer->command,
                     .table = outer->table,
                     .reply = reply,
                     .database = outer->database,
                     .now_us = (uint64_t)outer->now_us,
                     .random = outer->random,
                     .in_transaction = outer->in_transaction,
                     .env = &scratch->env,
                     .entry_size_max = UINT64_MAX, /* The participants check their own entries. */
                     .was_blocked = outer->block.was_blocked,
                     .is_timed_out = outer->block.is_timed_out,
                     .block_state = outer->block.state_out == NULL ? NULL : &scratch->block_state,
                 });
    if (outer->in_script)
        (void)call_enter_script_command(c, c->command, c->argv, c->argc, reply);
    if (call_is_from_upstream(outer))
        call_ignore_expiry(c);
    call_use_shard(c, cache);
}

static void run_in_new_memory(void *context)
{
    struct scratch *scratch = context;
    struct object_cache *cache = cache_new(scratch->types.hash_seed);
    cache_set_shard(cache, (struct cache_shard){.last_slot = SLOT_COUNT - 1, .is_scratch = true});
    cache_set_encoding_limits(cache, &scratch->types);
    cache_set_term(cache, 1);
    cache_open_entry(cache, 1);
    for (struct scratch_key *key = scratch->first; key != NULL && scratch->load_err == RDB_OK;
         key = key->next) {
        ASSERT(key->is_fetched);
        key->is_changed = false;
        key->type = key->excerpt.type;
        buf_clear(&key->payload);
        scratch->load_err = load_key(scratch, cache, key);
    }
    prepare_call(scratch, cache);
    scratch->call.budget.kept = scratch->fetched_size + cache_memory(cache);
    if (scratch->load_err == RDB_OK)
        call_run(&scratch->call);
    for (struct scratch_key *key = scratch->first; key != NULL; key = key->next) {
        if (key->is_changed && scratch->keeps_changes)
            save_key(cache, key);
    }
    cache_free(cache);
}

bool scratch_run(struct scratch *scratch)
{
    struct reply_bound *bound = scratch->multikey->c->reply.bound;
    scratch->bound = bound != NULL ? *bound : (struct reply_bound){.size_max = SIZE_MAX};
    scratch->is_on_loop = scratch->fetched_size <= LOOP_SIZE_MAX;
    if (scratch->is_on_loop)
        run_in_new_memory(scratch);
    if (!scratch->is_on_loop || scratch->call.needs_fiber) {
        scratch->is_on_loop = false;
        if (!txn_offload(scratch->multikey->txn, run_in_new_memory, scratch))
            return false;
    }
    if (bound != NULL && scratch->bound.is_exceeded)
        bound->is_exceeded = true;
    if (scratch->load_err == RDB_TOO_LARGE || has_too_many_names(scratch)) {
        txn_fail(scratch->multikey->txn, BYTES_LITERAL(CALL_NO_MEMORY));
        return false;
    }
    return scratch->load_err == RDB_OK || multikey_fail_bad_reply(scratch->multikey);
}

/* ---- the result ---- */

bool scratch_add_missed_keys(struct scratch *scratch, struct scratch_need need, bool *has_added)
{
    struct bytes rest = buf_bytes(&scratch->events), key;
    uint64_t key_size =
        MISSED_KEY_SIZE + multikey_cost_of_arguments(need.arguments, need.argument_count);
    *has_added = false;
    scratch->missed_names_size = 0;
    for (struct scratch_event event; next_event(&rest, &event, &key);) {
        if (find_key(scratch, event.database, key) != NULL)
            continue;
        scratch->added_names_size += key_size + NAME_COPIES * key.size;
        if (has_too_many_names(scratch)) {
            txn_fail(scratch->multikey->txn, BYTES_LITERAL(CALL_NO_MEMORY));
            return false;
        }
        uint8_t *copy = txn_allocate(scratch->multikey->txn, key.size);
        memcpy(copy, key.data, key.size);
        need.key = bytes_of(copy, key.size);
        scratch_add_key(scratch, need);
        *has_added = true;
    }
    return true;
}

bool scratch_report(struct scratch *scratch)
{
    const struct multikey *multikey = scratch->multikey;
    const struct call *c = &scratch->call;
    struct bytes rest = buf_bytes(&scratch->events), key;
    if (c->fails_task) {
        ASSERT(call_has_exceeded_budget(c, 0) || scratch->bound.is_exceeded);
        txn_fail(multikey->txn, BYTES_LITERAL(CALL_NO_MEMORY));
        return false;
    }
    for (struct scratch_event event; next_event(&rest, &event, &key);) {
        struct bytes name = bytes_of(event.name, strlen(event.name));
        txn_add_event(multikey->txn, event.event_class,
                      (struct txn_event){(uint16_t)event.database, name, key});
    }
    txn_count_lookups(multikey->txn, c->counts.hits, c->counts.misses);
    if (c->block.is_blocked)
        return multikey_block(multikey, &c->block);
    reply_append(&multikey->c->reply, buf_bytes(&scratch->reply));
    if (c->has_failed)
        call_note_error(multikey->c);
    return true;
}

static struct txn_call make_write(const struct multikey *multikey, const struct scratch_key *key,
                                  struct bytes payload)
{
    struct bytes name = key->need.key;
    struct bytes restore[] = {BYTES_LITERAL("restore"),
                              name,
                              multikey_format_number(multikey, key->expire_ms),
                              payload,
                              BYTES_LITERAL("replace"),
                              BYTES_LITERAL("absttl")};
    struct bytes del[] = {BYTES_LITERAL("del"), name};
    struct txn_call call =
        key->payload.size > 0
            ? multikey_make_call(multikey, name, TXN_COMMAND_QUIET, restore, COUNT_OF(restore))
            : multikey_make_call(multikey, name, TXN_COMMAND_QUIET, del, COUNT_OF(del));
    call.database = (uint16_t)key->need.database;
    return call;
}

/* `copy` replaces the payloads of the keys, unless it is empty. */
static bool write_back(struct scratch *scratch, struct bytes copy)
{
    const struct multikey *multikey = scratch->multikey;
    ASSERT(scratch->keeps_changes);
    struct txn_call *calls = txn_allocate(multikey->txn, scratch->keys.count * sizeof(*calls));
    size_t count = 0, size = 0;
    for (const struct scratch_key *key = scratch->first; key != NULL; key = key->next) {
        struct bytes payload = copy.size > 0 ? copy : buf_bytes(&key->payload);
        if (key->is_changed)
            calls[count++] = make_write(multikey, key, payload);
        size += key->is_changed ? payload.size : 0;
    }
    return txn_keep_copies(multikey->txn, scratch->fetched_size + copy.size, size) &&
           multikey_execute_checked(multikey, calls, count);
}

bool scratch_write_back(struct scratch *scratch)
{
    return write_back(scratch, bytes_of(NULL, 0));
}

bool scratch_write_back_copy(struct scratch *scratch, const struct scratch_key *source)
{
    const struct multikey *multikey = scratch->multikey;
    struct bytes argv[] = {BYTES_LITERAL(EXCERPT_TO_COPY_COMMAND), source->need.key};
    struct txn_call call =
        multikey_make_call(multikey, argv[1], TXN_COMMAND_INTERNAL, argv, COUNT_OF(argv));
    struct excerpt whole;
    if (!multikey_execute_checked(multikey, &call, 1))
        return false;
    if (!excerpt_decode(call.result.reply, &whole) || whole.payload.size == 0)
        return multikey_fail_bad_reply(multikey);
    return write_back(scratch, whole.payload);
}

bool scratch_run_without_keys(const struct multikey *multikey)
{
    struct scratch scratch;
    scratch_init(&scratch, multikey);
    bool continues = scratch_run(&scratch) && scratch_report(&scratch);
    scratch_fini(&scratch);
    return continues;
}

bool scratch_lock_keys(const struct multikey *multikey)
{
    struct scratch scratch;
    scratch_init(&scratch, multikey);
    for (int i = 0; i < multikey->key_count; i++)
        scratch_add_key(&scratch, scratch_need_of(multikey, i, EXCERPT_HEAD));
    bool continues = scratch_fetch(&scratch);
    scratch_fini(&scratch);
    return continues;
}
