/* Active expiry deletes keys whose TTL has passed, even if no client reads them.
 *
 * For each TTL there is a T row. It contains the time of expiry and the name of the key that
 * expires, or that has an expiring element. The leader reads the T rows whose time has passed, in
 * the order of their time, and proposes the deletes. If the key has another TTL now, the leader
 * deletes only the T row. Followers never delete a key because of its TTL (L10).
 *
 * No rows are read until one is due. Each pass ends at the next T row, and the store reports the
 * earliest time of the T rows that it receives later. */
#include "exec/background/expiry.h"

#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "exec/background/background.h"
#include "exec/background/element_expiry.h"
#include "exec/background/own_request.h"
#include "exec/catalog/following.h"
#include "exec/load/load.h"
#include "exec/load/row_scan.h"
#include "exec/state/events.h"
#include "exec/state/leader.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"

enum {
    EXPIRY_ROWS_MAX = 1000, /* maximum number of T rows per read */
    EXPIRY_SLICE_SIZE = 1 << 20,
    EXPIRY_MARGIN_MS = 10000,     /* Two successive passes overlap by this much time. */
    EXPIRY_FULL_PERIOD = 256,     /* Of 256 passes, the first two start at the oldest T row. */
    EXPIRY_DAMAGED_US = 10000000, /* pause after a read that found damaged rows */
};

struct expiry_scan {
    struct row_scan rows;
    uint64_t due_us;       /* time of the next read, in microseconds since boot */
    uint64_t passed_ms;    /* Finished passes have read every T row with a time before this one. */
    uint64_t read_once_ms; /* T rows from this time on may have been read only once. */
    uint64_t passes;
    bool is_in_pass;      /* A pass is active, and `from` is where its next read starts. */
    uint64_t next_row_ms; /* no T row is due before this time */
    struct buf due_rows;  /* were read, and wait until the shard may be changed */
    uint64_t seen_ms;     /* passed_ms before these rows were read */
    /* A due key that passes might never delete: the locks of its readers may overlap, or it may be
     * paged out between two passes. A request waits for the lock, and pins the key that it
     * loads. */
    struct {
        struct buf name;
        int database;
        bool is_wanted;
        struct bytes argv[2];
        struct own_request own;
    } overdue;
};

static void delete_due_rows(struct expiry_scan *scan);

static row_scan_fn handle_expiry_slice;

static const struct row_scan_kind expiry_rows = {.on_slice = handle_expiry_slice,
                                                 .slice_size_max = EXPIRY_SLICE_SIZE};

/* Returns the state of the shard's expiry reads. Allocates it at the first call, because there may
 * be many shards that this node never leads. */
static struct expiry_scan *get_expiry_scan(struct exec_shard *es)
{
    ASSERT(exec_leads(es));
    if (background_of(es)->expiry == NULL) {
        background_of(es)->expiry = mem_zero(sizeof(*background_of(es)->expiry));
        row_scan_init(&background_of(es)->expiry->rows, &expiry_rows, es);
    }
    return background_of(es)->expiry;
}

/* Starts a new pass: sets the range of T rows that it reads. T rows are sorted by time, so all rows
 * before the current time are due. Rows that earlier passes have deleted remain in LevelDB as
 * tombstones until a compaction, and reading them costs time. Therefore a pass usually starts
 * shortly before the rows that it or the previous pass reads for the first time, not at the oldest
 * row. A row may need two passes, because the first one only loads a cold key. new_ms is the
 * earliest time of the rows that were applied since the previous pass, and may be long ago. */
static void begin_expiry_pass(struct expiry_scan *scan, bool is_full, uint64_t new_ms,
                              uint64_t to_ms)
{
    ASSERT(!scan->is_in_pass);
    uint64_t unread_ms = new_ms < scan->passed_ms ? new_ms : scan->passed_ms;
    uint64_t first_ms = unread_ms < scan->read_once_ms ? unread_ms : scan->read_once_ms;
    uint64_t from_ms = is_full || first_ms < EXPIRY_MARGIN_MS ? 0 : first_ms - EXPIRY_MARGIN_MS;
    scan->read_once_ms = unread_ms;
    buf_clear(&scan->rows.from);
    buf_clear(&scan->rows.to);
    row_key_append_expiry(&scan->rows.from, from_ms, 0, 0, bytes_of(NULL, 0));
    row_key_append_expiry(&scan->rows.to, to_ms, 0, 0, bytes_of(NULL, 0));
}

static void expect_row_at(struct expiry_scan *scan, uint64_t time_ms)
{
    scan->next_row_ms = time_ms < scan->next_row_ms ? time_ms : scan->next_row_ms;
}

/* Begins a pass if a T row may be due. Returns whether it has. */
static bool begin_pass_if_due(struct expiry_scan *scan)
{
    const struct exec_shard *es = scan->rows.es;
    uint64_t now_ms = es->now_us / 1000;
    bool is_full = scan->passes++ % EXPIRY_FULL_PERIOD < 2;
    uint64_t new_ms = shard_take_new_expiry_ms(es->shard);
    expect_row_at(scan, new_ms);
    if (!is_full && now_ms < scan->next_row_ms)
        return false;
    begin_expiry_pass(scan, is_full, new_ms, now_ms + 1);
    scan->next_row_ms = UINT64_MAX;
    scan->is_in_pass = true;
    return true;
}

/* Deletes a key that has expired, or the expired elements of its value. `name` is a copy of the
 * key, because the object may be freed. */
static void delete_expired_object(struct exec_shard *es, struct keyspace *keyspace,
                                  struct object *object, struct bytes name)
{
    int64_t now_ms = (int64_t)(es->now_us / 1000);
    ASSERT(object_is_present(object) && cache_earliest_expiry_ms(object) <= now_ms);
    open_entry_begin(es);
    if (object_expire_ms(object) == cache_earliest_expiry_ms(object)) {
        es->exec->counters.expired_keys += !keyspace_is_internal(keyspace);
        (void)events_record(es, keyspace->database, 'x', "expired", name);
        cache_delete_expired_key(es->cache, keyspace, object);
        return;
    }
    element_expiry_delete(es, keyspace, object, name);
}

/* ---- reading T rows ---- */

/* Starts the next read of T rows if it is due. No key is deleted while clients are paused (CLIENT
 * PAUSE), deletes are refused, or the shard follows an upstream. */
void expiry_start_reading(struct exec_shard *es)
{
    ASSERT(es->holder == NULL);
    struct exec *exec = es->exec;
    struct expiry_scan *scan = get_expiry_scan(es);
    if (scan->rows.is_running || !exec->background->expires_actively || exec->env.keeps_expired ||
        !exec_accepts_deletes(es) || following_is_on(es))
        return;
    if (scan->due_rows.size > 0)
        delete_due_rows(scan);
    if (scan->due_rows.size > 0 || exec->now.boot_us < scan->due_us)
        return;
    scan->due_us = active_set_next_scan_us(exec->now.boot_us);
    if (scan->is_in_pass || begin_pass_if_due(scan))
        (void)row_scan_read(&scan->rows, EXPIRY_ROWS_MAX);
}

/* ---- overdue keys ---- */

/* The first lookup deletes the key if it has expired, and the second one its expired elements. */
static void look_up_key(struct call *c)
{
    const struct object *object = call_find_head(c, c->argv[1]);
    int64_t due_ms = object == NULL ? 0 : cache_earliest_expiry_ms(object);
    if (due_ms != 0 && due_ms <= c->now_ms)
        (void)call_peek(c, c->argv[1]);
    reply_ok(&c->reply);
}

static const struct command LOOKUP_COMMAND = {
    .name = "expire-key",
    .arity = 2,
    .runs = RUN_INTERNAL | RUN_SUSPENDS | RUN_HEAD_ONLY | RUN_NO_TOUCH,
    .function = look_up_key,
    .key_specs = {{.begin = KEY_BEGIN_INDEX, .begin_index = 1, .step = 1, .flags = KEY_RO}},
};

/* A participant with an exclusive lock deletes the expired key itself. The choice among several
 * keys is random, so that a key whose rows cannot be read does not hide the others. */
static void note_overdue_key(struct exec_shard *es, const struct keyspace *keyspace,
                             struct bytes name)
{
    struct expiry_scan *scan = background_of(es)->expiry;
    if ((scan->overdue.is_wanted && prng_below(&es->exec->prng, 2) == 0) ||
        scan->overdue.own.is_active || keyspace_is_internal(keyspace) ||
        locking_is_key_locked_for_change(es, keyspace->database, name))
        return;
    buf_clear(&scan->overdue.name);
    buf_append(&scan->overdue.name, name);
    scan->overdue.database = keyspace->database;
    scan->overdue.is_wanted = true;
}

struct request *expiry_begin_overdue_key(struct exec_shard *es)
{
    struct expiry_scan *scan = background_of(es)->expiry;
    if (scan == NULL || !scan->overdue.is_wanted)
        return NULL;
    scan->overdue.is_wanted = false;
    if (!exec_leads(es))
        return NULL;
    struct request *request =
        own_request_begin(es->exec, &scan->overdue.own, &LOOKUP_COMMAND, NULL);
    scan->overdue.argv[0] = request->argv[0];
    scan->overdue.argv[1] = buf_bytes(&scan->overdue.name);
    request->argv = scan->overdue.argv;
    request->argc = 2;
    request->database = scan->overdue.database;
    return request;
}

/* ---- deleting the keys of T rows ---- */

/* Deletes a T row whose key no longer has this TTL. */
static void delete_expiry_row(struct exec_shard *es, struct bytes row_key)
{
    ASSERT(exec_leads(es) && row_key.size > 0);
    open_entry_begin(es);
    cache_delete_row(es->cache, row_key);
}

/* Loads a cold key. If that takes time, the result is CACHE_COLD, and the next pass finds it. */
static enum cache_found find_or_load(struct exec_shard *es, struct keyspace *keyspace,
                                     const struct row_key *due, enum cache_need need,
                                     struct object **object)
{
    uint64_t order = cache_key_order(es->cache, due->slot, due->name);
    enum cache_found found = cache_find(es->cache, keyspace, order, due->name, need, object);
    if (found != CACHE_COLD ||
        loader_load_key(es, keyspace, order, due->name, *object, need == CACHE_VALUE) != NULL)
        return found;
    return cache_find(es->cache, keyspace, order, due->name, need, object);
}

/* Deletes the key of a due T row, or the expired elements of that key, if the TTL in the row is
 * still valid. */
static void delete_due_key(struct exec_shard *es, struct keyspace *keyspace,
                           const struct row_key *due, struct bytes row_key)
{
    ASSERT(due->kind == ROW_KIND_EXPIRY && due->ksid == keyspace->id);
    if (locking_is_key_locked(es, keyspace, due->name)) {
        note_overdue_key(es, keyspace, due->name);
        return; /* A later pass reads the row again. */
    }
    struct object *object;
    enum cache_found found = find_or_load(es, keyspace, due, CACHE_HEAD, &object);
    if (found == CACHE_COLD) {
        if (due->expire_ms < background_of(es)->expiry->seen_ms)
            note_overdue_key(es, keyspace, due->name);
        return;
    }
    int64_t due_ms = found == CACHE_PRESENT ? cache_earliest_expiry_ms(object) : 0;
    if (due_ms == 0 || due_ms != (int64_t)due->expire_ms) {
        /* If the key has a change that is not applied yet, the log entry of that change also
         * deletes the T row. */
        if (object == NULL || cache_object_change_index(es->cache, keyspace, object) == 0)
            delete_expiry_row(es, row_key);
        return;
    }
    if (due_ms > (int64_t)(es->now_us / 1000))
        return;
    ASSERT(found == CACHE_PRESENT); /* No other key has a TTL. */
    if (object_expire_ms(object) == due_ms ||
        find_or_load(es, keyspace, due, CACHE_VALUE, &object) == CACHE_PRESENT)
        delete_expired_object(es, keyspace, object, due->name);
}

static void delete_due_keys(struct exec_shard *es, struct bytes rows)
{
    ASSERT(exec_leads(es) && es->holder == NULL);
    struct row row;
    while (rows_next(&rows, &row) == ROWS_OK) {
        struct row_key due;
        if (!row_key_decode(row.key, &due) || due.kind != ROW_KIND_EXPIRY)
            continue;
        struct keyspace *keyspace = cache_find_keyspace(es->cache, due.ksid);
        if (keyspace == NULL)
            delete_expiry_row(es, row.key);
        else
            delete_due_key(es, keyspace, &due, row.key);
        open_entry_close_if_full(es);
    }
}

/* The rows are kept while the shard cannot be changed. If they were read again instead, each read
 * might end while another task holds the shard. */
static void delete_due_rows(struct expiry_scan *scan)
{
    struct exec_shard *es = scan->rows.es;
    struct exec *exec = es->exec;
    if (!leader_may_change_shard(es) || exec->env.keeps_expired || following_is_on(es) ||
        locking_is_whole_shard_locked(es))
        return;
    uint64_t begin_us = exec_measure_us(exec);
    delete_due_keys(es, buf_bytes(&scan->due_rows));
    buf_free(&scan->due_rows);
    uint64_t took_us = exec_measure_us(exec) - begin_us;
    exec->counters.expiry_us += took_us;
    exec->delays.expiry_us += took_us;
}

/* Returns the time of the row that follows a complete read. That of a damaged T row is unknown. */
static uint64_t time_of_following_row(const struct store_read *read)
{
    struct row_key key;
    if (read->following.size == 0 || read->following.data[0] != ROW_KIND_EXPIRY)
        return UINT64_MAX;
    return row_key_decode(buf_bytes(&read->following), &key) ? key.expire_ms : 0;
}

/* If the read stopped at its limit, the next one starts at once where this one ended. */
static void take_due_rows(struct expiry_scan *scan)
{
    ASSERT(scan->is_in_pass);
    struct exec_shard *es = scan->rows.es;
    buf_free(&scan->due_rows);
    scan->seen_ms = scan->passed_ms;
    scan->due_rows = row_scan_take_rows(&scan->rows);
    if (scan->due_rows.size > 0)
        expect_row_at(scan, 0); /* The rows of cold and locked keys remain for the next pass. */
    if (!scan->rows.read.complete) {
        es->exec->counters.expiry_cuts++;
        row_scan_advance(&scan->rows);
        scan->due_us = es->exec->now.boot_us;
        return;
    }
    struct row_key end;
    bool is_key = row_key_decode(buf_bytes(&scan->rows.to), &end);
    ASSERT(is_key);
    scan->passed_ms = end.expire_ms;
    scan->is_in_pass = false;
    expect_row_at(scan, time_of_following_row(&scan->rows.read));
}

static void handle_expiry_slice(struct row_scan *rows, enum store_err err)
{
    struct expiry_scan *scan = CONTAINER_OF(rows, struct expiry_scan, rows);
    struct exec_shard *es = rows->es;
    struct exec *exec = es->exec;
    if (err == STORE_OK && exec_leads(es)) {
        take_due_rows(scan);
        delete_due_rows(scan);
    }
    if (err == STORE_DAMAGED)
        scan->due_us = exec->now.boot_us + EXPIRY_DAMAGED_US;
}

void expiry_free(struct exec_shard *es)
{
    struct expiry_scan *scan = background_of(es)->expiry;
    if (scan == NULL)
        return;
    row_scan_fini(&scan->rows);
    buf_free(&scan->due_rows);
    buf_free(&scan->overdue.name);
    own_request_clear(&scan->overdue.own);
    mem_free(scan);
}
