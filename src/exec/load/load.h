/* A load brings a cold key into memory without blocking the loop.
 *
 * During a load the key has an object in the state LOADING, which no command changes. A load first
 * searches the row buffer. If the key is not there, a reader thread reads its K row from LevelDB.
 * If the value is needed and has element rows, the thread then reads these in slices and builds the
 * value. When the database is flushed or the leadership is lost, the load is abandoned: its result
 * is discarded, and the requests that wait for it are admitted again.
 *
 * Of a paged value, only the K row is loaded with the key. Each of its pages has a load of its own.
 * A value that is too large to load gets a page index first, and the requests wait for that.
 *
 * A load of a long string first ends with its head, because many commands need only some of its
 * pages. The next load of this head reads the whole string. Without loader_has_room, this holds for
 * each value with element rows: a request cannot know the sizes of its keys when it starts their
 * loads. */
#pragma once

#include "base/util/hash_index.h"
#include "data/keyspace/cache.h"
#include "exec/state/state.h"

struct load;
struct page_read;
struct paged;

/* A replica read whose keys changed during this many loads continues on a fiber. */
enum { LOAD_ROUNDS_MAX = 4 };

/* A request starts or frees at most this many loads in one turn. */
enum { LOAD_SLICE_KEYS = 2048 };

/* The loads of one shard: active ones, and finished ones whose objects are still in use. */
struct shard_loads {
    struct list all;
    struct hash_index by_object;
    struct hash_index by_ticket;  /* the active loads of pages */
    struct load *conversion;      /* see loader_await_conversion; NULL: nobody waits */
    uint64_t conversion_since_us; /* the earliest wait.conversion_since_us of its requests */
};

/* The loads of all shards, and the limits of their reads. */
struct loader {
    /* Loads that wait until LevelDB is open, or until fewer reads are in progress. */
    struct list deferred;
    struct list left; /* struct load_waiter: see loader_free_left */
    uint64_t size;    /* bytes of all loads of keys, with the values that they keep in memory */
    /* The part of `size` for large values whose rows are being read, in shards that are not lent.
     */
    uint64_t reading_size;
    size_t reads_in_progress;
    size_t disk_reads;       /* reads in progress that the kernel has already passed to the disk */
    struct buf key_row;      /* the LevelDB key of the last key that was used without a load */
    struct buf value;        /* its row, or the head of this row */
    size_t read_now_left;    /* bytes that the loop itself may still read in this turn */
    size_t collected_rows;   /* buffered rows that the loop has collected for reads in this turn */
    struct request *request; /* of the last command without a fiber; valid while it runs */
    struct bytes replaced_key; /* see loader_load_replaced_key; data NULL: none */
    uint64_t replaced_order;
    bool has_read_now;   /* The loop has read a key since loader_begin_command. */
    bool is_memory_full; /* In the last turn, the objects needed more memory than they may use. */
    /* In the last turn, paging out has left more than loader_excess_max beyond maxmemory. */
    bool is_memory_exceeded;
    struct shard_loads *shards;
};

struct loader *loader_new(void);
void loader_add_shard(struct exec_shard *es);

/* Abandons all loads, and frees exec->loader. REQUIRES: no request has joined a load. */
void loader_free(struct exec *exec);

static inline struct shard_loads *loads_of(const struct exec_shard *es)
{
    return &es->exec->loader->shards[es->id];
}

static inline bool loader_has_loads(const struct exec_shard *es)
{
    return !list_is_empty(&loads_of(es)->all);
}

/* Returns by how many bytes the keys that requests use may exceed maxmemory. */
static inline uint64_t loader_excess_max(const struct exec *exec)
{
    return (24 << 20) + exec->limits.memory_max / 8;
}

static inline uint64_t loader_size_max(const struct exec *exec)
{
    return (16 << 20) + exec->limits.memory_max / 4;
}

/* Returns whether a request may load further keys before it begins. If not, its task loads them one
 * after the other, and fails if they do not fit into memory (exec/task/suspend.h). */
static inline bool loader_has_room(const struct exec *exec)
{
    return !exec->loader->is_memory_exceeded && exec->loader->size < loader_size_max(exec);
}

static inline void loader_begin_command(struct loader *loader, struct request *request)
{
    loader->request = request;
    loader->has_read_now = false;
}

/* Starts to load a key, or returns the load that is already active. `object` is the key's object in
 * memory, or NULL. If needs_value is false, only type, expiry and size are loaded. Returns NULL if
 * the load finished at once: then the key is in memory, or the load has failed and
 * counters.load_errors was incremented. */
struct load *loader_load_key(struct exec_shard *es, struct keyspace *keyspace, uint64_t order,
                             struct bytes key, struct object *object, bool needs_value);

/* Like loader_load_key for a key without an object, but the load begins in the next turn. So a
 * request can always join the load, which keeps the object in memory. */
struct load *loader_load_key_later(struct exec_shard *es, struct keyspace *keyspace, uint64_t order,
                                   struct bytes key, bool needs_value);

/* Starts to load the head of a key that has no object, for a request that has not begun. Does
 * nothing if the load would be deferred, or if loader_load_replaced_key will need no read. */
void loader_load_key_ahead(struct exec_shard *es, struct keyspace *keyspace, uint64_t order,
                           struct bytes key, bool is_replaced);

/* Lets the processor fetch the memory that loader_load_key needs for a key without an object. */
void loader_prefetch_row(struct exec_shard *es, const struct keyspace *keyspace, uint64_t order,
                         struct bytes key);

/* Returns whether a command with `count` keys only overwrites or deletes one key. */
static inline bool load_replaces_key(const struct command_key *first, int count, bool needs_value)
{
    return count == 1 && !needs_value && (first->flags & (KEY_OW | KEY_RM)) != 0;
}

/* Creates the object of a key that has none, if its head is known without a read
 * (store_find_head). The object lacks the bytes of its string, so only a command that overwrites
 * or deletes it may use it. loader_drop_replaced_key must be called directly after this command; it
 * drops the object if the command has not changed it. Borrows the key until then. */
bool loader_load_replaced_key(struct exec_shard *es, struct keyspace *keyspace, uint64_t order,
                              struct bytes key);
void loader_drop_replaced_key(struct exec_shard *es, struct keyspace *keyspace);

/* Starts to load a page of a value in memory, or returns the load that is already active. Takes
 * `read`. */
struct load *loader_load_page(struct exec_shard *es, struct keyspace *keyspace, struct paged *paged,
                              struct page_read *read);
void loader_log_damaged_pages(struct exec_shard *es);

/* Returns whether the object is a head whose value must get a page index before it is used. If so,
 * it becomes the next value that is converted (exec/paging/). `object` may be NULL. */
bool loader_request_index(struct exec_shard *es, const struct keyspace *keyspace,
                          const struct object *object);

/* Returns a load that ends with loader_end_conversion_wait, which is called whenever a conversion
 * has ended or none is possible. The task that holds the shard must not wait for this load. */
struct load *loader_await_conversion(struct exec_shard *es);
void loader_end_conversion_wait(struct exec_shard *es);

/* Ends this load in the middle of a conversion. The wait does not count in wait.load_rounds,
 * because a request that needs the index may be woken very often. */
void loader_interrupt_conversion_wait(struct exec_shard *es);

/* Ends the wait of the requests that have waited for conversions for CONVERSION_WAIT_US, and sets
 * their wait.is_conversion_late. To be called in each turn. */
void loader_limit_conversion_wait(struct exec_shard *es);

enum { CONVERSION_WAIT_US = 60 * 1000 * 1000 };
#define EXEC_CONVERSION_LATE "TRYAGAIN A large value is still being converted for paging"

/* Makes the request wait for an unfinished load. The loaded object stays in memory until
 * loader_leave is called. This happens when the request has run, waits for something else, or
 * is cancelled. */
void loader_join(struct load *load, struct request *request);
void loader_leave(struct request *request);

/* Of a request with very many loads, loader_leave frees only a slice. This function frees the
 * next slice, and is called in each turn. Returns whether further loads remain. */
bool loader_free_left(struct exec *exec);

/* Discards the active loads of a flushed keyspace. keyspace NULL: all loads of the shard. */
void loader_abandon(struct exec_shard *es, const struct keyspace *keyspace);

/* To be called once in each turn: allows the event loop to read some values itself, which a load
 * does if this takes only microseconds (store_read_now), and to collect further buffered rows. */
void loader_allow_reads_now(struct exec *exec);

/* Of the objects that the loop can read again itself, one of this many stays in a full memory. To
 * make room for it costs as much as one read by a system call, or as five rows in memory. */
static inline uint32_t loader_kept_share(const struct exec *exec)
{
    return exec->limits.has_rows_in_memory ? 64 : 8;
}

/* To be called after a command with one key that the event loop has read itself
 * (loader.has_read_now). If the memory is full, usually drops the object of this key. It can be
 * read again at the same low cost. Otherwise, the loop would have to search another object to drop
 * for each of these reads, and keys that are read once would replace those that are read often. */
void loader_drop_key_read_now(struct exec_shard *es, const struct call *c);

/* Starts loads that had to wait because LevelDB was not open or too many reads were in progress. */
void loader_start_deferred(struct exec *exec);
