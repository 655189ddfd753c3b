#include "server/push/tracking.h"

#include <stdlib.h>

#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "exec/replica/freshness_rounds.h"
#include "exec/replica/txn_positions.h"
#include "exec/state/events.h"
#include "exec/state/leader.h"
#include "raft/group/shard_set.h"
#include "router/forward/origin.h"
#include "server/push/client_ids.h"
#include "server/push/invalidation.h"
#include "server/push/recent_changes.h"

enum {
    KEYS_FREED_PER_TURN = 10000, /* maximum number of old or surplus keys that a turn frees */
    /* A replica confirms its state once a second, so a shorter lag is no sign of trouble. */
    LAG_MIN_US = 3 * 1000 * 1000,
    /* For tracking-table-max-keys, so many bytes of a name count as a further key. */
    NAME_SIZE_PER_KEY = 128,
    /* The removal of a key with a longer name invalidates all keys of its readers. Otherwise the
     * name would only move to their output. */
    REMOVED_NAME_MAX = 1024,
};

/* A key and the clients that have read it since its last change. */
struct tracked_key {
    struct hash_node by_name;
    struct list link; /* on tracking->by_age */
    struct client_ids clients;
    uint64_t epoch; /* If tracking->epoch is larger, the key is invalid and will be freed. */
    uint64_t seen;  /* All readers have seen the changes up to this log index. */
    uint32_t name_size;
    uint8_t name[];
};

/* A prefix of CLIENT TRACKING BCAST, and the clients that have requested it. */
struct tracked_prefix {
    struct list link; /* on tracking->prefixes */
    struct buf text;
    struct client_ids clients;
    /* The keys with this prefix that have changed in this turn: for each key a struct changed_key
     * and the name. */
    struct buf changed;
    uint32_t changed_count;
};

struct changed_key {
    uint64_t writer; /* id of the only client that has changed the key; 0: unknown or several */
    size_t name_size;
};

/* The state for a shard whose requests another node may execute. */
struct tracked_shard {
    struct recent_changes recent;
    /* The newest write that this node had answered when the first client turned tracking on. It may
     * be applied here only later. But each read at a leader sees it, so it needs no message. */
    uint64_t answered_index;
};

/* Returns the number of elements of tracking->shards. */
static uint32_t count_shards(const struct tracking *tracking)
{
    return tracking->origin == NULL ? 0 : exec_shard_count(tracking->sessions->exec);
}

/* ---- the keys that clients have read ---- */

static struct tracked_key *find_tracked_key(const struct tracking *tracking, struct bytes key,
                                            uint64_t hash)
{
    struct hash_node *node = hash_index_find(&tracking->keys, hash);
    for (; node != NULL; node = hash_index_find_next(&tracking->keys, node)) {
        struct tracked_key *found = CONTAINER_OF(node, struct tracked_key, by_name);
        if (found->epoch == tracking->epoch &&
            bytes_equal(bytes_of(found->name, found->name_size), key))
            return found;
    }
    return NULL;
}

static void free_tracked_key(struct tracking *tracking, struct tracked_key *key)
{
    ASSERT(tracking->items >= key->clients.count);
    hash_index_remove(&tracking->keys, &key->by_name);
    list_remove(&key->link);
    tracking->items -= key->clients.count;
    tracking->further_keys -= key->name_size / NAME_SIZE_PER_KEY;
    client_ids_free(&key->clients);
    mem_free(key);
}

static struct tracked_key *find_oldest_key(const struct tracking *tracking)
{
    return list_is_empty(&tracking->by_age)
               ? NULL
               : CONTAINER_OF(tracking->by_age.next, struct tracked_key, link);
}

/* Frees the keys of earlier epochs. There may be millions of them, so each turn frees only some. */
static void free_old_keys(struct tracking *tracking)
{
    struct tracked_key *key = find_oldest_key(tracking);
    for (int i = 0; i < KEYS_FREED_PER_TURN && key != NULL && key->epoch < tracking->epoch; i++) {
        free_tracked_key(tracking, key);
        key = find_oldest_key(tracking);
    }
}

/* If the message must not name the key, it invalidates all keys. Without any message, the client
 * would keep an old value in its cache. */
static void send_invalidation_of_key(struct session *session, struct bytes key)
{
    bool may_name_key = invalidation_may_name_key(session, key);
    invalidation_send(session, may_name_key ? invalidation_write_key : invalidation_write_null,
                      &key);
}

/* Sends an invalidation message to each client that has read the key, and removes the key from the
 * table. `writer` is the id of the client that has changed the key. If this client uses NOLOOP, it
 * gets no message. But it may already have read the new value, so the key stays in the table with
 * this client only. */
static void invalidate_key(struct tracking *tracking, struct tracked_key *key, uint64_t writer)
{
    ASSERT(key->epoch == tracking->epoch);
    struct bytes name = bytes_of(key->name, key->name_size);
    bool keeps_writer = false;
    for (size_t i = 0; i < key->clients.count; i++) {
        struct session *session =
            invalidation_find_receiver(tracking->sessions, key->clients.ids[i]);
        if (session == NULL || session->tracking == NULL || session->tracking->is_broadcast)
            continue;
        if (session->tracking->is_noloop && session->id == writer)
            keeps_writer = true;
        else
            send_invalidation_of_key(session, name);
    }
    if (!keeps_writer) {
        free_tracked_key(tracking, key);
        return;
    }
    tracking->items -= key->clients.count - 1;
    key->clients.ids[0] = writer;
    key->clients.count = 1;
}

/* Removes the disconnected clients from the clients that have read the key. Without this, a key
 * that is read often and never changes would collect the ids of all clients of the past. */
static void remove_closed_clients(struct tracking *tracking, struct tracked_key *key)
{
    size_t kept = 0;
    for (size_t i = 0; i < key->clients.count; i++) {
        const struct session *session =
            invalidation_find_receiver(tracking->sessions, key->clients.ids[i]);
        if (session != NULL && session->tracking != NULL)
            key->clients.ids[kept++] = session->id;
    }
    tracking->items -= key->clients.count - kept;
    key->clients.count = kept;
}

static void remove_key(struct tracking *tracking, struct tracked_key *key)
{
    bool is_current = key->epoch == tracking->epoch;
    if (is_current && key->name_size <= REMOVED_NAME_MAX) {
        invalidate_key(tracking, key, 0);
        return;
    }
    for (size_t i = 0; is_current && i < key->clients.count; i++) {
        struct session *session =
            invalidation_find_receiver(tracking->sessions, key->clients.ids[i]);
        if (session != NULL && session->tracking != NULL && !session->tracking->is_broadcast)
            invalidation_send(session, invalidation_write_null, NULL);
    }
    free_tracked_key(tracking, key);
}

/* Removes at most count_max of the oldest keys if there are more than tracking-table-max-keys.
 * Their readers would receive no message about a later change, so they receive the invalidation
 * message now. Returns whether the limit is met. */
static bool remove_keys_above_limit(struct tracking *tracking, int count_max)
{
    uint64_t keys_max = (uint64_t)tracking->sessions->config->tracking_table_max_keys;
    for (int i = 0; keys_max > 0 && tracking->keys.count + tracking->further_keys > keys_max; i++) {
        if (i == count_max)
            return false;
        remove_key(tracking, find_oldest_key(tracking));
    }
    return true;
}

/* Records that the client has read the key. The client then receives a message when the key
 * changes by a log entry after `seen`. */
static void record_reader_of_key(struct session *session, struct bytes name, uint64_t seen)
{
    ASSERT(!session->tracking->is_broadcast);
    struct tracking *tracking = session->tracking->table;
    uint64_t hash = hash_bytes(name, tracking->seed);
    struct tracked_key *key = find_tracked_key(tracking, name, hash);
    if (key == NULL) {
        key = mem_zero(sizeof(*key) + name.size);
        key->epoch = tracking->epoch;
        key->seen = seen;
        key->name_size = (uint32_t)name.size;
        memcpy(key->name, name.data, name.size);
        list_init(&key->link);
        list_push_back(&tracking->by_age, &key->link);
        hash_index_add(&tracking->keys, &key->by_name, hash);
        tracking->further_keys += name.size / NAME_SIZE_PER_KEY;
    }
    if (seen < key->seen)
        key->seen = seen;
    if (key->clients.count > 2 * tracking->clients)
        remove_closed_clients(tracking, key);
    tracking->items += client_ids_add(&key->clients, session->id);
    (void)remove_keys_above_limit(tracking, 1 + (int)(name.size / NAME_SIZE_PER_KEY));
}

/* ---- executed commands ---- */

bool tracking_records_reads(const struct session *session)
{
    const struct client_tracking *tracking = session->tracking;
    if (tracking == NULL || tracking->is_broadcast)
        return false;
    return tracking->is_optin    ? tracking->is_caching_set
           : tracking->is_optout ? !tracking->is_caching_set
                                 : true;
}

static bool must_record_read_keys(const struct session *session, const struct command *command)
{
    return (command->flags & CMD_READONLY) != 0 && (command->runs & RUN_SCRIPT) == 0 &&
           tracking_records_reads(session);
}

static void record_command(struct tracking *tracking, struct session *session,
                           const struct command *command, const struct bytes *argv, int argc,
                           const struct exec_gate *gate, bool in_script)
{
    bool reads = must_record_read_keys(session, command);
    bool writes = tracking->noloop_clients > 0 && gate != NULL && (command->flags & CMD_WRITE) != 0;
    tracking->has_local_requests |= session->tracking != NULL && (command->runs & RUN_LOCAL) == 0;
    if (!reads && !writes)
        return;
    struct command_key_list list;
    command_key_list_init(&list, command, argv, argc);
    if (reads && list.count > 0)
        session->tracking->has_read = true;
    for (int i = 0; i < list.count; i++) {
        if ((list.keys[i].flags & KEY_NOT_KEY) != 0)
            continue;
        if (reads)
            record_reader_of_key(session, argv[list.keys[i].position], 0);
        if (writes && (list.keys[i].flags & KEY_RO) == 0)
            key_writers_add(&tracking->writers, *gate, argv[list.keys[i].position],
                            (struct key_writer){session->id, in_script});
    }
    command_key_list_fini(&list);
}

void tracking_record_command(struct tracking *tracking, struct session *session,
                             const struct command *command, const struct bytes *argv, int argc,
                             const struct exec_gate *gate)
{
    record_command(tracking, session, command, argv, argc, gate, false);
}

void tracking_record_inner_command(struct tracking *tracking, const struct exec_inner *inner)
{
    record_command(tracking, inner->session, inner->command, inner->argv, inner->argc,
                   inner->gate.index == 0 ? NULL : &inner->gate, inner->in_script);
}

void tracking_end_request(struct session *session)
{
    const struct command *command = session->request->command;
    bool is_caching = command != NULL && command_has_trait(command, TRAIT_SETS_CACHING);
    struct client_tracking *tracking = session->tracking;
    if (session->transaction == NULL && !is_caching)
        tracking->is_caching_set = false;
    tracking->has_read = false;
    if (tracking->held.size == 0)
        return;
    struct buf held = tracking->held;
    tracking->held = (struct buf){0};
    invalidation_push(session, buf_bytes(&held));
    buf_free(&held);
}

/* ---- reads at other nodes ---- */

/* Returns true if this node has applied a change of the key after `seen` that needs a message,
 * and rarely also if it has not. */
static bool may_have_changed(const struct session *session, struct bytes key, uint32_t shard,
                             uint64_t seen)
{
    const struct tracking *tracking = session->tracking->table;
    uint64_t ignored = session->tracking->is_noloop ? session->id : 0;
    return seen == 0 || seen < txn_positions_flush_index(session->sessions->exec, shard) ||
           recent_changes_contain(&tracking->shards[shard].recent, hash_bytes(key, tracking->seed),
                                  seen, ignored);
}

void tracking_record_forwarded_read(struct session *session, const struct queued *command,
                                    uint32_t shard, uint64_t seen)
{
    if (!must_record_read_keys(session, command->command))
        return;
    struct command_key_list list;
    command_key_list_init(&list, command->command, command->argv, command->argc);
    session->tracking->has_read = true;
    for (int i = 0; i < list.count; i++) {
        struct bytes key = command->argv[list.keys[i].position];
        if ((list.keys[i].flags & KEY_NOT_KEY) != 0)
            continue;
        if (may_have_changed(session, key, shard, seen))
            send_invalidation_of_key(session, key);
        else
            record_reader_of_key(session, key, seen);
    }
    command_key_list_fini(&list);
}

static bool has_tracked_prefix(const struct session *session, struct bytes key)
{
    struct bytes prefix;
    for (const struct list *at = NULL; tracking_next_prefix(session, &at, &prefix);) {
        if (bytes_start_with(key, prefix))
            return true;
    }
    return false;
}

void tracking_repeat_broadcasts(struct session *session, const struct queued *command,
                                uint32_t shard, uint64_t seen)
{
    struct command_key_list list;
    command_key_list_init(&list, command->command, command->argv, command->argc);
    for (int i = 0; i < list.count; i++) {
        struct bytes key = command->argv[list.keys[i].position];
        if ((list.keys[i].flags & KEY_NOT_KEY) == 0 && has_tracked_prefix(session, key) &&
            may_have_changed(session, key, shard, seen))
            send_invalidation_of_key(session, key);
    }
    command_key_list_fini(&list);
}

void tracking_invalidate_cache(struct session *session)
{
    session->tracking->has_read = true;
    invalidation_send(session, invalidation_write_null, NULL);
}

/* ---- changes ---- */

static void append_changed_key(struct buf *out, uint64_t writer, struct bytes name)
{
    struct changed_key changed = {.writer = writer, .name_size = name.size};
    buf_append(out, bytes_of(&changed, sizeof(changed)));
    buf_append(out, name);
}

/* Adds the changed key to each prefix that it begins with. `writer` is the id of the client that
 * has changed the key; 0: unknown. */
static void add_changed_key_to_prefixes(struct tracking *tracking, uint64_t writer,
                                        struct bytes key)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &tracking->prefixes) {
        struct tracked_prefix *prefix = CONTAINER_OF(at, struct tracked_prefix, link);
        if (!bytes_start_with(key, buf_bytes(&prefix->text)))
            continue;
        append_changed_key(&prefix->changed, writer, key);
        prefix->changed_count++;
    }
}

/* Sends a message to all clients with CLIENT TRACKING, which means that all keys may have
 * changed. */
static void invalidate_all(struct tracking *tracking)
{
    struct list *at, *after;
    tracking->epoch++;
    LIST_FOR_EACH(at, after, &tracking->sessions->all) {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        if (session->tracking != NULL && !session->is_closing_soon && !session->is_closing)
            invalidation_send(session, invalidation_write_null, NULL);
    }
}

/* A node that is cut off, or cannot store entries, does not see the changes that it would have to
 * report. So that no cache stays old for longer than a replica may, such a node invalidates all
 * keys at this interval. This includes a leader, which may step down much later. */
static void invalidate_all_if_lagging(struct tracking *tracking)
{
    const struct sessions *sessions = tracking->sessions;
    uint64_t now_us = sessions->now.boot_us;
    uint64_t allowed_us = (uint64_t)sessions->config->replica_staleness_max_ms * 1000;
    uint64_t lag_max_us = allowed_us > LAG_MIN_US ? allowed_us : LAG_MIN_US;
    if (now_us - tracking->complete_us < lag_max_us)
        return;
    uint64_t applied_us = now_us;
    for (uint32_t id = 0; id < count_shards(tracking); id++) {
        uint64_t time_us = freshness_time_us(sessions->exec, id);
        applied_us = time_us < applied_us ? time_us : applied_us;
    }
    bool lags = now_us - applied_us >= lag_max_us;
    tracking->complete_us = lags ? now_us : applied_us;
    if (lags)
        invalidate_all(tracking);
}

static struct key_writer find_writer(const struct tracking *tracking, uint32_t shard,
                                     uint64_t index, struct bytes key)
{
    struct key_writer writer = {0};
    if (tracking->noloop_clients == 0)
        return writer;
    if (tracking->origin != NULL)
        writer.id = origin_find_writer(tracking->origin, shard, index, &writer.is_script);
    return writer.id != 0 ? writer : key_writers_find(&tracking->writers, shard, index, key);
}

void tracking_handle_changed_key(struct tracking *tracking, uint32_t shard, uint64_t index,
                                 const struct bytes *key)
{
    struct tracked_shard *forwarded = tracking->origin == NULL ? NULL : &tracking->shards[shard];
    if (tracking->clients == 0 ||
        (forwarded != NULL && index <= forwarded->answered_index && !tracking->has_local_requests))
        return;
    if (key == NULL) {
        if (forwarded != NULL)
            recent_changes_add_all(&forwarded->recent, index);
        invalidate_all(tracking);
        return;
    }
    uint64_t hash = hash_bytes(*key, tracking->seed);
    struct key_writer writer = find_writer(tracking, shard, index, *key);
    if (forwarded != NULL)
        recent_changes_add_key(&forwarded->recent, hash, index, writer.id);
    struct tracked_key *found = find_tracked_key(tracking, *key, hash);
    if (found != NULL && index > found->seen)
        invalidate_key(tracking, found, writer.id);
    /* As in Redis, a client with BCAST also receives the keys that its scripts have changed. */
    add_changed_key_to_prefixes(tracking, writer.is_script ? 0 : writer.id, *key);
}

/* The changed keys with a prefix that are sent to one client. */
struct broadcast {
    struct buf names; /* each name as a bulk string */
    size_t count;
};

static void write_changed_keys(struct reply *reply, const void *ctx)
{
    const struct broadcast *broadcast = ctx;
    reply_array(reply, broadcast->count);
    buf_append(reply->out, buf_bytes(&broadcast->names));
}

/* Sends the changed keys of the prefix that the user of the client may read. If the receiver of
 * REDIRECT may not read one of them, the message invalidates all keys. */
static void send_broadcast(struct session *session, const struct tracked_prefix *prefix)
{
    struct broadcast broadcast = {0};
    struct reply names = {.out = &broadcast.names, .protocol = 2};
    bool may_name_all = true;
    for (size_t at = 0; at < prefix->changed.size && may_name_all;) {
        struct changed_key key;
        memcpy(&key, prefix->changed.data + at, sizeof(key));
        struct bytes name = bytes_of(prefix->changed.data + at + sizeof(key), key.name_size);
        at += sizeof(key) + key.name_size;
        if ((session->tracking->is_noloop && key.writer == session->id) ||
            !users_may_read_key(session, name))
            continue;
        may_name_all = session->tracking->redirect == 0 || invalidation_may_name_key(session, name);
        reply_bulk(&names, name);
        broadcast.count++;
    }
    if (broadcast.count > 0)
        invalidation_send(session, may_name_all ? write_changed_keys : invalidation_write_null,
                          &broadcast);
    buf_free(&broadcast.names);
}

struct changed_name {
    struct bytes name;
    uint64_t writer;
};

static int compare_names(const void *a, const void *b)
{
    const struct changed_name *first = a, *second = b;
    return bytes_compare(first->name, second->name);
}

/* Sorts the changed keys, and merges the changes of the same key, so that each message has the key
 * only once. If several clients have changed a key, its writer becomes unknown. */
static void merge_changed_keys(struct tracked_prefix *prefix)
{
    const struct buf *changed = &prefix->changed;
    size_t count = prefix->changed_count, at = 0;
    if (count < 2)
        return;
    struct changed_name *names = mem_alloc(count * sizeof(*names));
    for (size_t i = 0; i < count; i++) {
        struct changed_key key;
        memcpy(&key, changed->data + at, sizeof(key));
        names[i] =
            (struct changed_name){.name = bytes_of(changed->data + at + sizeof(key), key.name_size),
                                  .writer = key.writer};
        at += sizeof(key) + key.name_size;
    }
    ASSERT(at == changed->size);
    qsort(names, count, sizeof(*names), compare_names);
    struct buf merged = {0};
    prefix->changed_count = 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t writer = names[i].writer;
        for (; i + 1 < count && bytes_equal(names[i].name, names[i + 1].name); i++)
            writer = writer == names[i + 1].writer ? writer : 0;
        append_changed_key(&merged, writer, names[i].name);
        prefix->changed_count++;
    }
    mem_free(names);
    buf_free(&prefix->changed);
    prefix->changed = merged;
}

void tracking_send_broadcasts(struct tracking *tracking)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &tracking->prefixes) {
        struct tracked_prefix *prefix = CONTAINER_OF(at, struct tracked_prefix, link);
        merge_changed_keys(prefix);
        for (size_t i = 0; i < prefix->clients.count && prefix->changed_count > 0; i++) {
            struct session *session =
                invalidation_find_receiver(tracking->sessions, prefix->clients.ids[i]);
            if (session != NULL && session->tracking != NULL)
                send_broadcast(session, prefix);
        }
        buf_free(&prefix->changed);
        prefix->changed_count = 0;
    }
}

bool tracking_maintain(struct tracking *tracking)
{
    key_writers_free_completed(&tracking->writers, tracking->sessions->exec);
    if (tracking->clients > 0)
        invalidate_all_if_lagging(tracking);
    free_old_keys(tracking);
    /* CONFIG SET may have lowered the limit. */
    return remove_keys_above_limit(tracking, KEYS_FREED_PER_TURN);
}

/* ---- prefixes ---- */

static struct tracked_prefix *find_prefix(const struct tracking *tracking, struct bytes text)
{
    const struct list *all = &tracking->prefixes;
    for (const struct list *at = all->next; at != all; at = at->next) {
        struct tracked_prefix *prefix = CONTAINER_OF(at, struct tracked_prefix, link);
        if (bytes_equal(buf_bytes(&prefix->text), text))
            return prefix;
    }
    return NULL;
}

void tracking_add_prefix(struct session *session, struct bytes text)
{
    ASSERT(session->tracking->is_broadcast);
    struct tracking *tracking = session->tracking->table;
    struct tracked_prefix *prefix = find_prefix(tracking, text);
    if (prefix == NULL) {
        prefix = mem_zero(sizeof(*prefix));
        buf_append(&prefix->text, text);
        list_init(&prefix->link);
        list_push_back(&tracking->prefixes, &prefix->link);
        tracking->prefix_count++;
    }
    if (!client_ids_add(&prefix->clients, session->id))
        return;
    session->tracking->prefix_count++;
    session->prefix_memory += sizeof(*prefix) + prefix->text.capacity;
}

bool tracking_next_prefix(const struct session *session, const struct list **at, struct bytes *text)
{
    if (session->tracking == NULL)
        return false;
    const struct list *all = &session->tracking->table->prefixes;
    for (*at = *at == NULL ? all->next : (*at)->next; *at != all; *at = (*at)->next) {
        const struct tracked_prefix *prefix = CONTAINER_OF(*at, struct tracked_prefix, link);
        *text = buf_bytes(&prefix->text);
        if (client_ids_has(&prefix->clients, session->id))
            return true;
    }
    return false;
}

static void free_prefix(struct tracking *tracking, struct tracked_prefix *prefix)
{
    ASSERT(prefix->clients.count == 0 && tracking->prefix_count > 0);
    list_remove(&prefix->link);
    tracking->prefix_count--;
    buf_free(&prefix->text);
    buf_free(&prefix->changed);
    client_ids_free(&prefix->clients);
    mem_free(prefix);
}

static void remove_client_from_prefixes(struct session *session)
{
    struct tracking *tracking = session->tracking->table;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &tracking->prefixes) {
        struct tracked_prefix *prefix = CONTAINER_OF(at, struct tracked_prefix, link);
        client_ids_remove(&prefix->clients, session->id);
        if (prefix->clients.count == 0)
            free_prefix(tracking, prefix);
    }
    session->prefix_memory = 0;
}

/* ---- turning tracking on and off ---- */

void tracking_stop(struct session *session)
{
    if (session->tracking == NULL)
        return;
    struct tracking *tracking = session->tracking->table;
    remove_client_from_prefixes(session);
    ASSERT(tracking->clients > 0);
    ASSERT(tracking->noloop_clients >= session->tracking->is_noloop);
    tracking->clients--;
    tracking->noloop_clients -= session->tracking->is_noloop;
    buf_free(&session->tracking->held);
    mem_free(session->tracking);
    session->tracking = NULL;
    if (tracking->clients > 0)
        return;
    tracking->epoch++; /* No client needs the recorded keys any more. */
    events_track_changes(session->sessions->exec, false);
}

static void begin_with_first_client(struct tracking *tracking)
{
    tracking->has_local_requests = false;
    tracking->complete_us = tracking->sessions->now.boot_us;
    for (uint32_t id = 0; id < count_shards(tracking); id++)
        tracking->shards[id].answered_index = origin_answered_index(tracking->origin, id);
    events_track_changes(tracking->sessions->exec, true);
}

void tracking_start(struct tracking *tracking, struct session *session,
                    const struct tracking_mode *wanted)
{
    ASSERT(!wanted->is_optin || !wanted->is_optout);
    if (session->tracking == NULL) {
        struct client_tracking *state = mem_zero(sizeof(*state));
        state->table = tracking;
        session->tracking = state;
        if (tracking->clients++ == 0)
            begin_with_first_client(tracking);
    }
    tracking->noloop_clients += wanted->is_noloop;
    tracking->noloop_clients -= session->tracking->is_noloop;
    struct client_tracking *now = session->tracking;
    now->is_broadcast = wanted->is_broadcast;
    now->is_optin = wanted->is_optin;
    now->is_optout = wanted->is_optout;
    now->is_noloop = wanted->is_noloop;
    now->is_caching_set = now->is_redirect_broken = false;
    now->redirect = wanted->redirect;
    struct session *receiver = invalidation_find_receiver(session->sessions, wanted->redirect);
    if (receiver != NULL)
        session_set_option(receiver, SESSION_IS_RECEIVER, true);
}

void tracking_set_caching(struct session *session)
{
    session->tracking->is_caching_set = true;
}

void tracking_set_origin(struct tracking *tracking, const struct origin *origin)
{
    tracking->origin = origin;
    tracking->shards = stable_array_new(SHARD_SET_MAX, sizeof(*tracking->shards));
}

void tracking_init(struct tracking *tracking, struct sessions *sessions, uint64_t seed)
{
    list_init(&tracking->by_age);
    list_init(&tracking->prefixes);
    key_writers_init(&tracking->writers, seed);
    tracking->seed = seed;
    tracking->sessions = sessions;
}

void tracking_fini(struct tracking *tracking)
{
    ASSERT(tracking->clients == 0 && list_is_empty(&tracking->prefixes));
    tracking->epoch++;
    while (!list_is_empty(&tracking->by_age))
        free_old_keys(tracking);
    key_writers_fini(&tracking->writers);
    ASSERT(tracking->items == 0 && tracking->keys.count == 0);
    for (uint32_t id = 0; id < count_shards(tracking); id++)
        recent_changes_free(&tracking->shards[id].recent);
    stable_array_free(tracking->shards);
    hash_index_fini(&tracking->keys);
}
