/* KEYS, SCAN, RANDOMKEY and DBSIZE, which read the whole database, on all shards. CLUSTERSCAN,
 * which reads one shard after the other, on any node. */
#include <stdio.h>

#include "base/codec/row_key.h"
#include "base/codec/slot.h"
#include "base/util/glob.h"
#include "base/util/number.h"
#include "base/util/permutation.h"
#include "commands/core/collection.h"
#include "data/registry/types.h"
#include "exec/commands/tables.h"
#include "exec/state/loan.h"
#include "exec/state/state.h"
#include "exec/task/key_walk.h"
#include "exec/task/outcome.h"
#include "exec/task/shards.h"
#include "exec/task/task.h"
#include "router/slots/gather.h"
#include "router/slots/slot_map.h"

enum {
    KEYS_SLICE = 4096,
    RANDOM_SLICE = 64, /* RANDOMKEY reads this many neighbouring keys and chooses one of them. */
    /* After this many attempts without a key, RANDOMKEY replies nil, because all keys may be
     * expired. */
    RANDOM_TRIES = 16,
    CURSOR_SHIFT = 48 - SCAN_CURSOR_HASH_BITS, /* A cursor lacks these bits of an order number. */
};

/* Returns the first order number of the shard. An order number is the slot of a key, followed by
 * its hash. */
static uint64_t first_order_number(const struct exec *exec, uint32_t shard)
{
    return (uint64_t)slot_map_range(exec->slot_map, shard).first << 48;
}

/* ---- KEYS ---- */

/* The reply starts with the number of keys, so the keys are collected in a separate buffer first.
 * If a read fails in the middle, the reply is only an error. */
struct key_list {
    struct reply reply;
    struct buf out;
    size_t count;
};

static void init_key_list(struct key_list *list, const struct call *c)
{
    *list = (struct key_list){.reply = {&list->out, c->reply.protocol, c->reply.bound}};
}

/* Adds the keys of the slice that match the pattern to the list. Skips keys that have expired, but
 * are not deleted yet. */
static void add_keys_of_slice(struct call *c, const struct key_slice *slice, struct bytes pattern,
                              struct key_list *list)
{
    ASSERT(list->reply.out == &list->out);
    for (size_t i = 0; i < slice->count; i++) {
        const struct walked_key *key = &slice->keys[i];
        bool is_match = glob_is_star(pattern) || glob_match(pattern, key->key, false);
        if (!is_match || !walked_key_is_alive(key, c->now_ms))
            continue;
        reply_bulk(&list->reply, key->key);
        list->count++;
    }
}

/* Adds the keys of the shard that match the pattern to the list. Returns false if the rows could
 * not be read. */
static bool add_keys_of_shard(struct call *c, struct exec_shard *es, struct bytes pattern,
                              struct key_list *list)
{
    ASSERT(task_includes_shard(task_of(c), es));
    uint64_t from = 0;
    for (;;) {
        struct key_slice slice;
        if (!key_slice_read(task_of(c), es, c->database, from, KEYS_SLICE, &slice))
            return false;
        add_keys_of_slice(c, &slice, pattern, list);
        bool is_complete = slice.is_complete;
        from = slice.next;
        key_slice_free(&slice);
        if (is_complete)
            return true;
    }
}

/* The task has locked its shards, so the reply shows the keys of one moment, as in Redis. */
static void keys_command(struct call *c)
{
    ASSERT(task_of(c) != NULL && !task_of(c)->is_aborted);
    struct exec *exec = task_of(c)->exec;
    struct key_list list;
    init_key_list(&list, c);
    const struct exec_shard *failed = NULL;
    for (uint32_t id = 0; id < exec->shard_count && failed == NULL; id++) {
        struct exec_shard *es = &exec->shards[id];
        if (task_includes_shard(task_of(c), es) && !add_keys_of_shard(c, es, c->argv[1], &list))
            failed = es;
    }
    if (failed == NULL) {
        reply_array(&c->reply, list.count);
        reply_append(&c->reply, buf_bytes(&list.out));
    } else {
        key_slice_reply_error(c, failed);
    }
    buf_free(&list.out);
}

/* ---- SCAN ---- */

struct scan {
    int64_t count;
    struct bytes pattern; /* used only if has_pattern is true */
    bool has_pattern;
    int type;       /* TYPE_NONE: all types; -1: an unknown type, which no key has */
    int64_t slot;   /* option SLOT of CLUSTERSCAN; -1: not given */
    uint64_t begin; /* keys before this order number are left out */
    uint64_t end;   /* keys from this order number on are left out */
};

/* Returns the type with this name, or -1 if it is unknown. As in Redis, an unknown type is no
 * error, but matches no key. */
static int parse_type(struct bytes name)
{
    enum object_type type = type_by_name(name);
    return type == TYPE_NONE ? -1 : (int)type;
}

static bool parse_scan_option(struct call *c, int at, struct scan *scan)
{
    ASSERT(at + 1 < c->argc);
    if (call_is_word(c, at, "count")) {
        if (!call_parse_int(c, at + 1, &scan->count))
            return false;
        if (scan->count >= 1)
            return true;
    } else if (call_is_word(c, at, "match")) {
        scan->pattern = c->argv[at + 1];
        scan->has_pattern = !glob_is_star(scan->pattern);
        return true;
    } else if (call_is_word(c, at, "type")) {
        scan->type = parse_type(c->argv[at + 1]);
        return true;
    }
    call_error_syntax(c);
    return false;
}

/* Parses the arguments after the cursor with `parse`, which gets the position of each option. */
static bool parse_scan_options(struct call *c, struct scan *scan,
                               bool (*parse)(struct call *c, int at, struct scan *scan))
{
    *scan = (struct scan){
        .count = GATHER_SCAN_COUNT_DEFAULT, .type = TYPE_NONE, .slot = -1, .end = UINT64_MAX};
    for (int at = 2; at < c->argc; at += 2) {
        if (at + 1 >= c->argc) {
            call_error_syntax(c);
            return false;
        }
        if (!parse(c, at, scan))
            return false;
    }
    if (scan->count > GATHER_SCAN_COUNT_MAX)
        scan->count = GATHER_SCAN_COUNT_MAX;
    ASSERT(scan->count > 0);
    return true;
}

static bool scan_includes_key(const struct call *c, const struct scan *scan,
                              const struct walked_key *key)
{
    return key->order >= scan->begin && key->order < scan->end &&
           walked_key_is_alive(key, c->now_ms) &&
           (scan->type == TYPE_NONE || scan->type == key->type) &&
           (!scan->has_pattern || glob_match(scan->pattern, key->key, false));
}

static void add_scanned_keys(const struct call *c, const struct scan *scan,
                             const struct key_slice *slice, struct key_list *list)
{
    ASSERT(slice->keys != NULL || slice->count == 0);
    for (size_t i = 0; i < slice->count; i++) {
        if (!scan_includes_key(c, scan, &slice->keys[i]))
            continue;
        reply_bulk(&list->reply, slice->keys[i].key);
        list->count++;
    }
}

/* Replies with the next cursor and the keys, and frees the list. */
static void reply_scan(struct call *c, struct key_list *list, struct bytes next)
{
    reply_array(&c->reply, 2);
    reply_bulk(&c->reply, next);
    reply_array(&c->reply, list->count);
    reply_append(&c->reply, buf_bytes(&list->out));
    buf_free(&list->out);
}

/* Returns the next shard that the task includes, in the order of the slots and starting with
 * `shard`. Returns SLOT_MAP_END if there is none. */
static uint32_t next_included_shard(const struct task *task, uint32_t shard)
{
    const struct exec *exec = task->exec;
    while (shard != SLOT_MAP_END && !task_includes_shard(task, &exec->shards[shard]))
        shard = slot_map_next_shard(exec->slot_map, shard);
    return shard;
}

/* Returns SLOT_MAP_END for a cursor behind the last slot. */
static uint32_t shard_of_cursor(const struct exec *exec, uint64_t cursor)
{
    uint64_t slot = cursor >> SCAN_CURSOR_HASH_BITS;
    return slot >= SLOT_COUNT ? SLOT_MAP_END
                              : slot_map_shard_of_slot(exec->slot_map, (uint16_t)slot);
}

/* A node that has not applied a split yet sends the cursors of the new shard to its parent. Such a
 * cursor stays as it is, because the cursor 0 would end the scan. With cluster-enabled yes, a
 * transaction has only some shards, and its scan must end after the last one of these. */
static bool may_have_wrong_shard(const struct task *task)
{
    return request_only_shard(task->request) != SHARD_ALL &&
           (task->request->step == NULL || exec_has_transactions(task->exec));
}

/* Examines about scan->count keys of the shards of the task, and advances the cursor. Returns false
 * after it has replied an error. */
static bool scan_shards(struct call *c, struct scan *scan, uint64_t *cursor, struct key_list *list)
{
    struct task *task = task_of(c);
    struct exec *exec = task->exec;
    uint32_t first = shard_of_cursor(exec, *cursor), shard = next_included_shard(task, first);
    if (first != SLOT_MAP_END && shard == SLOT_MAP_END && may_have_wrong_shard(task))
        return true;
    uint64_t from = shard == first ? *cursor << CURSOR_SHIFT : 0;
    size_t wanted = (size_t)scan->count;
    while (shard != SLOT_MAP_END && wanted > 0) {
        struct key_slice slice;
        if (!key_slice_read(task, &exec->shards[shard], c->database,
                            from != 0 ? from : first_order_number(exec, shard), wanted, &slice)) {
            key_slice_reply_error(c, &exec->shards[shard]);
            return false;
        }
        size_t examined = slice.count;
        from = slice.is_complete ? 0 : slice.next;
        bool is_last = from >> CURSOR_SHIFT > *cursor;
        uint64_t rounded = from >> CURSOR_SHIFT << CURSOR_SHIFT;
        if (is_last && rounded != from) /* The next call returns the keys in between. */
            scan->end = rounded;
        add_scanned_keys(c, scan, &slice, list);
        key_slice_free(&slice);
        if (is_last) {
            *cursor = from >> CURSOR_SHIFT;
            return true;
        }
        if (from != 0) /* The next key has the same cursor, so the scan would never end. */
            continue;
        wanted -= examined < wanted ? examined : wanted;
        shard = slot_map_next_shard(exec->slot_map, shard);
        if (request_only_shard(task->request) != SHARD_ALL) /* Another task has the next shard. */
            break;
        shard = next_included_shard(task, shard);
    }
    *cursor = shard != SLOT_MAP_END ? first_order_number(exec, shard) >> CURSOR_SHIFT : 0;
    return true;
}

/* A cursor contains the slot and the hash of the next key, so it has the same meaning on every node
 * and after a restart or a split. Each shard has a contiguous range of slots, so the cursor
 * continues from one shard to the next. */
static void scan_command(struct call *c)
{
    struct scan scan;
    uint64_t cursor;
    char text[NUMBER_INTEGER_SIZE_MAX];
    if (!collection_parse_cursor(c->argv[1], &cursor)) {
        call_error(c, "ERR invalid cursor");
        return;
    }
    if (!parse_scan_options(c, &scan, parse_scan_option))
        return;
    struct key_list list;
    init_key_list(&list, c);
    uint64_t seed = task_of(c)->exec->hash_seed;
    cursor = permutation_invert(seed, SCAN_CURSOR_HASH_BITS, cursor);
    if (!scan_shards(c, &scan, &cursor, &list)) {
        buf_free(&list.out);
        return;
    }
    cursor = permutation_apply(seed, SCAN_CURSOR_HASH_BITS, cursor);
    reply_scan(c, &list, bytes_of(text, number_format_u64(text, cursor)));
}

/* ---- CLUSTERSCAN, a command of Valkey 9.1 (valkey.io/commands/clusterscan) ---- */

/* The first and the last cursor is "0". All others have the form "0-{tag}-hash". The hash tag has
 * the slot, so cluster clients find the node as for a key. The hash is the permuted position within
 * the slot. Valkey writes another text than "0" if the position has its own meaning; then the scan
 * of the slot begins again. */
#define CURSOR_LIMIT BYTES_LITERAL("0")

enum { CLUSTER_CURSOR_SIZE_MAX = SLOT_TAG_SIZE + NUMBER_INTEGER_SIZE_MAX + 8 };

/* Converts a cursor to the order number at which the scan continues. Returns false if the cursor is
 * invalid. */
static bool parse_cluster_cursor(const struct exec *exec, struct bytes text, uint64_t *from)
{
    const uint8_t *end = text.data + text.size;
    const uint8_t *tag = text.size == 0 ? NULL : memchr(text.data, '-', text.size);
    const uint8_t *hash = tag == NULL ? NULL : memchr(tag + 1, '-', (size_t)(end - tag - 1));
    uint64_t position;
    if (hash == NULL ||
        !number_parse_u64(bytes_of(hash + 1, (size_t)(end - hash - 1)), &position) ||
        position > ROW_KEY_HASH_MAX)
        return false;
    bool is_own = bytes_equal(bytes_of(text.data, (size_t)(tag - text.data)), CURSOR_LIMIT);
    *from = (uint64_t)slot_of_key(NULL, text) << 48 |
            (is_own ? permutation_invert(exec->hash_seed, 48, position) : 0);
    ASSERT(*from < (uint64_t)SLOT_COUNT << 48);
    return true;
}

static struct bytes format_cluster_cursor(const struct exec *exec, uint64_t from,
                                          char text[static CLUSTER_CURSOR_SIZE_MAX])
{
    ASSERT(from < (uint64_t)SLOT_COUNT << 48);
    char tag[SLOT_TAG_SIZE];
    slot_write_tag((uint16_t)(from >> 48), tag);
    uint64_t position = permutation_apply(exec->hash_seed, 48, from & ROW_KEY_HASH_MAX);
    int size = snprintf(text, CLUSTER_CURSOR_SIZE_MAX, "0-{%.*s}-%llu", SLOT_TAG_SIZE, tag,
                        (unsigned long long)position);
    ASSERT(size > 0 && size < CLUSTER_CURSOR_SIZE_MAX);
    return bytes_of(text, (size_t)size);
}

static bool parse_cluster_scan_option(struct call *c, int at, struct scan *scan)
{
    if (!call_is_word(c, at, "slot"))
        return parse_scan_option(c, at, scan);
    if (scan->slot < 0)
        return call_parse_int_range(c, at + 1, 0, SLOT_COUNT - 1, &scan->slot,
                                    "ERR Invalid or out of range slot");
    call_error(c, "ERR SLOT option can only be specified once");
    return false;
}

/* Returns the order number that follows the last key of the shard. */
static uint64_t order_number_after_shard(const struct exec *exec, uint32_t shard)
{
    return (uint64_t)(slot_map_range(exec->slot_map, shard).last + 1) << 48;
}

/* Scans the keys from the order number `from` on, in the shard that has this number. */
static void scan_one_shard(struct call *c, const struct scan *scan, uint64_t from)
{
    ASSERT(from < scan->end && scan->end <= (uint64_t)SLOT_COUNT << 48);
    struct exec *exec = task_of(c)->exec;
    struct exec_shard *es = exec_shard_of_slot(exec, (uint16_t)(from >> 48));
    char text[CLUSTER_CURSOR_SIZE_MAX];
    struct key_slice slice;
    if (es != task_of(c)->shard) { /* The cursor of a script may belong to any shard. */
        call_error(c, CALL_CROSS_SLOT);
        return;
    }
    if (!key_slice_read(task_of(c), es, c->database, from, (size_t)scan->count, &slice)) {
        key_slice_reply_error(c, es);
        return;
    }
    uint64_t next = slice.is_complete ? order_number_after_shard(exec, es->id) : slice.next;
    struct key_list list;
    init_key_list(&list, c);
    add_scanned_keys(c, scan, &slice, &list);
    reply_scan(c, &list,
               next >= scan->end ? CURSOR_LIMIT : format_cluster_cursor(exec, next, text));
    key_slice_free(&slice);
}

/* The request belongs to the shard of its cursor. So it is executed, redirected or delayed like a
 * request with a key. */
static void cluster_scan_command(struct call *c)
{
    ASSERT(task_of(c) != NULL && !task_of(c)->is_aborted);
    struct scan scan;
    uint64_t from;
    char text[CLUSTER_CURSOR_SIZE_MAX];
    bool is_start = bytes_equal(c->argv[1], CURSOR_LIMIT);
    if (!parse_scan_options(c, &scan, parse_cluster_scan_option))
        return;
    if (is_start) {
        from = scan.slot < 0 ? 0 : (uint64_t)scan.slot << 48;
        reply_scan(c, &(struct key_list){0}, format_cluster_cursor(task_of(c)->exec, from, text));
        return;
    }
    if (!parse_cluster_cursor(task_of(c)->exec, c->argv[1], &from)) {
        call_error(c, "ERR Invalid cursor");
        return;
    }
    int64_t slot = (int64_t)(from >> 48);
    if (scan.slot >= 0 && scan.slot != slot) {
        call_error(c, "ERR Cursor slot mismatch with SLOT argument");
        return;
    }
    scan.begin = scan.slot < 0 ? 0 : (uint64_t)slot << 48;
    scan.end = (uint64_t)(scan.slot < 0 ? SLOT_COUNT : slot + 1) << 48;
    scan_one_shard(c, &scan, from);
}

/* ---- RANDOMKEY ---- */

/* Replies with a random key of a database whose keys are all in memory. Each key has the same
 * probability. Returns false if no key was found. */
static bool reply_random_from_memory(struct call *c, const struct keyspace *keyspace,
                                     struct prng *prng)
{
    ASSERT(keyspace->is_complete);
    for (int i = 0; i < RANDOM_TRIES && keyspace->table.count > 0; i++) {
        struct object *object;
        table_random_objects(&keyspace->table, prng, &object, 1);
        if (!object_is_present(object) || object_is_expired(object, c->now_ms))
            continue;
        reply_bulk(&c->reply, object_key(object));
        return true;
    }
    return false;
}

/* Replies with a random key among the first keys from the order number `from` on. Returns 1 if it
 * has replied, 0 if there is no such key, and -1 if the rows could not be read. */
static int reply_random_from_rows(struct call *c, struct exec_shard *es, uint64_t from,
                                  struct prng *prng)
{
    ASSERT(task_includes_shard(task_of(c), es));
    struct key_slice slice;
    if (!key_slice_read(task_of(c), es, c->database, from, RANDOM_SLICE, &slice))
        return -1;
    size_t alive = 0;
    for (size_t i = 0; i < slice.count; i++) {
        if (walked_key_is_alive(&slice.keys[i], c->now_ms))
            slice.keys[alive++] = slice.keys[i];
    }
    if (alive > 0)
        reply_bulk(&c->reply, slice.keys[prng_below(prng, alive)].key);
    key_slice_free(&slice);
    return alive > 0;
}

static uint64_t random_order_number(const struct exec *exec, uint32_t shard, struct prng *prng)
{
    ASSERT(shard < exec->shard_count);
    uint64_t low = first_order_number(exec, shard);
    uint64_t high = order_number_after_shard(exec, shard);
    ASSERT(low < high);
    return low + prng_below(prng, high - low);
}

static int64_t count_keys(const struct task *task, uint32_t shard, int database)
{
    ASSERT(shard < task->exec->shard_count);
    const struct exec_shard *es = &task->exec->shards[shard];
    return task_includes_shard(task, es) ? loan_shard_database_counts(es, database).keys : 0;
}

static int64_t count_included_keys(const struct task *task, int database)
{
    int64_t keys = 0;
    for (uint32_t id = 0; id < task->exec->shard_count; id++)
        keys += count_keys(task, id, database);
    return keys;
}

/* Chooses a shard with a probability in proportion to its number of keys. Returns NULL if the
 * database is empty. */
static struct exec_shard *choose_random_shard(const struct task *task, int database,
                                              struct prng *prng)
{
    struct exec *exec = task->exec;
    int64_t keys = count_included_keys(task, database);
    if (keys <= 0)
        return NULL;
    uint64_t at = prng_below(prng, (uint64_t)keys);
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        uint64_t here = (uint64_t)count_keys(task, id, database);
        if (at < here)
            return &exec->shards[id];
        at -= here;
    }
    UNREACHABLE();
}

/* Makes the reply wait until all changes that it shows are committed. This is also necessary for a
 * count or for "no such key" (L1). */
static void add_gates_of_all_shards(struct call *c)
{
    struct exec *exec = task_of(c)->exec;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        if (task_includes_shard(task_of(c), &exec->shards[id]))
            outcome_add_gate(task_of(c), &exec->shards[id],
                             loan_last_change_index(&exec->shards[id]));
    }
}

static void randomkey_command(struct call *c)
{
    struct exec *exec = task_of(c)->exec;
    struct prng prng = prng_init(c->random);
    for (int i = 0; i < RANDOM_TRIES; i++) {
        /* The previous attempt may have suspended the task. Meanwhile other requests may have
         * changed keys, so the gates are added again. */
        add_gates_of_all_shards(c);
        struct exec_shard *es = choose_random_shard(task_of(c), c->database, &prng);
        if (es == NULL)
            break;
        const struct keyspace *keyspace =
            es->holder == NULL ? cache_keyspace(es->cache, c->database) : NULL;
        if (keyspace != NULL && keyspace->is_complete &&
            reply_random_from_memory(c, keyspace, &prng))
            return;
        int found = reply_random_from_rows(c, es, random_order_number(exec, es->id, &prng), &prng);
        if (found == 0)
            found = reply_random_from_rows(c, es, first_order_number(exec, es->id), &prng);
        if (found < 0)
            key_slice_reply_error(c, es);
        if (found != 0)
            return;
    }
    reply_null(&c->reply);
}

/* ---- DBSIZE ---- */

static void dbsize_command(struct call *c)
{
    add_gates_of_all_shards(c);
    reply_int(&c->reply, count_included_keys(task_of(c), c->database));
}

static const struct command_history SCAN_HISTORY[] = {{"6.0.0", "Added the `TYPE` subcommand."},
                                                      {0}};

static const char *const KEYS_TIPS[] = {"request_policy:all_shards",
                                        "nondeterministic_output_order", NULL};
static const char *const SCAN_TIPS[] = {"nondeterministic_output", "request_policy:special",
                                        "response_policy:special", NULL};
static const char *const RANDOMKEY_TIPS[] = {"request_policy:all_shards", "response_policy:special",
                                             "nondeterministic_output", NULL};
static const char *const DBSIZE_TIPS[] = {"request_policy:all_shards", "response_policy:agg_sum",
                                          NULL};

const struct command exec_keys_commands[] = {
    {.name = "keys",
     .summary = "Returns all key names that match a pattern.",
     .complexity = "O(N) with N being the number of keys in the database.",
     .since = "1.0.0",
     .group = GROUP_GENERIC,
     .arity = 2,
     .flags = CMD_READONLY,
     .runs = RUN_ALL_SHARDS | RUN_SUSPENDS,
     .function = keys_command,
     .syntax = "pattern",
     .tips = KEYS_TIPS,
     .acl_extra = "@dangerous"},
    {.name = "scan",
     .summary = "Iterates over the key names in the database.",
     .complexity = "O(1) for every call. O(N) for a complete iteration.",
     .since = "2.8.0",
     .group = GROUP_GENERIC,
     .arity = -2,
     .flags = CMD_READONLY | CMD_TOUCHES_ARBITRARY_KEYS,
     .runs = RUN_ALL_SHARDS | RUN_SUSPENDS | RUN_INTERLEAVED,
     .traits = TRAIT_CURSOR,
     .function = scan_command,
     .syntax = "cursor:integer [MATCH pattern] [COUNT count] [TYPE type]@6.0.0",
     .history = SCAN_HISTORY,
     .tips = SCAN_TIPS},
    {.name = "clusterscan",
     .summary = "Iterates over the key names of the whole cluster.",
     .complexity = "O(1) for every call. O(N) for a complete iteration.",
     .since = "9.1.0",
     .group = GROUP_CLUSTER,
     .arity = -2,
     .flags = CMD_READONLY,
     .runs = RUN_SUSPENDS | RUN_INTERLEAVED | RUN_IN_CLUSTER,
     .function = cluster_scan_command,
     .key_specs = {{.begin = KEY_BEGIN_INDEX, .begin_index = 1, .step = 1, .flags = KEY_NOT_KEY}},
     .syntax = "cursor [MATCH match-pattern:pattern] [COUNT count] [TYPE type] "
               "[SLOT slot:integer]",
     .tips = SCAN_TIPS,
     .acl_extra = "@keyspace"},
    {.name = "randomkey",
     .summary = "Returns a random key name from the database.",
     .complexity = "O(1)",
     .since = "1.0.0",
     .group = GROUP_GENERIC,
     .arity = 1,
     .flags = CMD_READONLY | CMD_TOUCHES_ARBITRARY_KEYS,
     .runs = RUN_ALL_SHARDS | RUN_SUSPENDS | RUN_INTERLEAVED,
     .function = randomkey_command,
     .tips = RANDOMKEY_TIPS},
    {.name = "dbsize",
     .summary = "Returns the number of keys in the database.",
     .complexity = "O(1)",
     .since = "1.0.0",
     .group = GROUP_SERVER,
     .arity = 1,
     .flags = CMD_READONLY | CMD_FAST,
     .runs = RUN_ALL_SHARDS,
     .function = dbsize_command,
     .tips = DBSIZE_TIPS,
     .acl_extra = "@keyspace"},
    {0},
};
