/* The interface that command functions use. struct call is one run of a command on a shard.
 * Commands use keys, values, replies and the time of the log. They do not use rows, sockets, Raft
 * or the clock.
 *
 * Rules for a command function:
 *   - It checks its arguments before it changes anything. After an error reply, nothing has
 *     changed.
 *   - A pointer to an object is valid until the next call of a function of this header that takes
 *     the same key or changes anything, because a change may move objects.
 *   - It does not maintain versions for WATCH, the number of changes, the deletion of expired keys
 *     or the gate of the reply. The functions of this header do.
 *
 * call_run.h has the functions that create and run a call. */
#pragma once

#include "base/resp/resp_reply.h"
#include "base/util/bytes.h"
#include "commands/core/command.h"
#include "data/keyspace/object.h"
#include "data/value/value.h"

struct object_cache;
struct index_range;
struct keyspace;
struct page_read;
struct paged;
struct session;
struct service_step;
struct call_env;
struct command_table;

enum { CALL_FOUND_MAX = 4, CALL_REMEMBERED_ARGUMENTS = 8 };

/* A cached lookup. If a command looks up the same argument again, the cached result is returned. */
struct call_found {
    struct bytes key; /* compared by address and size, not by content */
    uint64_t order;
    bool has_value;        /* the value is in memory, not only the head */
    struct object *object; /* NULL if there is no such key */
};

/* The lookups that need not be repeated. */
struct call_lookups {
    /* An argument that was hashed before the run, and its result of cache_key_order. The argument
     * is compared by address. data NULL: none. */
    struct bytes hashed_key;
    uint64_t hashed_order;
    int count;
    struct call_found found[CALL_FOUND_MAX];
};

/* The shard whose keys the command uses. */
struct call_shard {
    struct object_cache *cache; /* NULL for RUN_LOCAL and RUN_ALL_SHARDS */
    struct keyspace *keyspace;  /* the keyspace of call.database, or that of a service */
    /* Log index of the newest unapplied change that the reply depends on; see cache.h. */
    uint64_t gate;
    uint64_t entry_size_max; /* maximum size of the log entry, checked by call_check_entry_size */
};

/* The state of a blocking command; see call_block. */
struct call_block {
    /* These fields describe the earlier runs of the request. */
    bool was_blocked;
    bool is_timed_out; /* the request must not block again */
    /* The state that an earlier run has passed to call_block, maybe on another node; else empty. */
    struct bytes state;
    struct buf *state_out; /* call_block stores the state here; NULL: the run must not block */

    /* These fields are the result of this run. */
    bool is_blocked;                  /* call_block returned true */
    bool has_new_state;               /* call_block has stored a state that was not there before */
    bool leaves_data;                 /* see call_leave_data */
    uint8_t awaited_type;             /* type of the keys that the request waits for */
    bool awaits_group, awaits_claims; /* see call_set_awaited_group */
    struct bytes awaited_group;       /* name of the consumer group; points into the arguments */
    int64_t timeout_ms;
    int64_t retry_ms; /* see call_retry_after; 0: no retry */
};

/* How a page fault, or a wait for memory, has ended. Each result except the first aborts the call.
 */
enum call_page_result {
    CALL_PAGES_LOADED,
    CALL_STARTS_AGAIN,     /* after the request has waited for loads, or as a large one */
    CALL_PAGES_NEED_FIBER, /* the command starts again on a fiber */
    CALL_PAGES_UNREADABLE,
    CALL_PAGES_DAMAGED,
    CALL_PAGES_TOO_MANY, /* the pages or the reply do not fit into memory */
};

/* The use of paged values by the present command (call_pages.c). */
struct call_pages {
    /* The command is the user of the pager of this shard; NULL: of none. */
    struct object_cache *cache;
    enum call_page_result result; /* the first failure */
    size_t reply_begin;           /* size of the reply buffer before the first use */
    /* Bytes of all pages of the shard, plus 1, before a transaction or script first used one. */
    uint64_t memory_before;
};

/* The memory that a request has used (call_budget.c). */
struct call_budget {
    uint64_t used;        /* the cost of its changes (data/keyspace/change_cost.h) */
    uint64_t loaded;      /* bytes of the cold keys that its commands have waited for */
    uint64_t kept;        /* bytes that the command keeps: pages beyond maxmemory, or excerpts */
    uint64_t script;      /* bytes of the script that has called the command */
    bool is_exceeded;     /* The command fails with CALL_NO_MEMORY, and so does its task. */
    bool lacks_disk_room; /* The error is CALL_NO_DISK_ROOM instead. */
};

/* Where a command continues that has announced long work. */
enum call_thread {
    CALL_SAME_THREAD,
    CALL_HELPER_THREAD, /* the command has moved to a helper thread */
    CALL_NEEDS_FIBER,   /* the command must return, and starts again on a fiber */
};

#define SETTING_FIELD(type, field) type field;

/* The directives that command functions read. */
struct call_limits {
    uint64_t string_size_max; /* proto-max-bulk-len */
    bool dumps_for_valkey;    /* rdb-format */
    /* The budget of a request in bytes; 0: no limit. It follows from maxmemory and the data. */
    uint64_t request_memory_max;
    uint64_t service_token_ttl_ms; /* aws-once-ttl */
    DATA_SETTINGS(SETTING_FIELD)
};

/* Functions and settings that exec/ provides to commands. exec/ fills it in, and
 * commands only read it. */
struct call_env {
    /* Suspends the task and reads the rows of a cold key. Returns false if the read failed; a later
     * call may succeed. */
    bool (*load_cold_key)(struct call *c, uint64_t order, struct bytes key, bool needs_value);
    /* Loads pages as pager.fault does (data/paged/pager.h), and may suspend the task. */
    enum call_page_result (*load_pages)(struct call *c, struct paged *paged,
                                        struct page_read **reads, size_t count);
    void (*report_damaged_pages)(struct call *c);
    /* See service_begin_large_read and service_expect_work (commands/service/operation.h). */
    bool (*begin_large_read)(struct call *c);
    void (*expect_service_work)(struct call *c, uint64_t work);
    /* See service_read_index and service_load_keys (commands/service/indexes.h). */
    bool (*read_index)(struct call *c, const struct index_range *range, struct buf *rows,
                       bool *is_complete);
    void (*load_keys)(struct call *c, const struct bytes *keys, size_t count);
    /* begin_long_work: see call_expect_work; NULL: every command stays on its thread. end_long_work
     * is called after a command function has returned on a helper thread. */
    enum call_thread (*begin_long_work)(struct call *c, uint64_t work);
    void (*end_long_work)(struct call *c);
    void (*notify)(struct call *c, char event_class, const char *event, struct bytes key);
    bool (*permits_key)(const struct call *c, const struct command *action, struct bytes key,
                        uint32_t key_flags);
    /* See call_check_further_key. Before it returns false, it lets the request start again. */
    bool (*may_use_further_key)(const struct call *c, struct bytes key);
    bool (*may_use_all_shards)(const struct call *c, bool changes); /* likewise */
    /* See commands/service/change_times.h. */
    uint64_t (*take_change_time_us)(struct call *c);
    uint64_t (*advance_safe_time)(struct call *c, uint64_t wanted_us);
    void *context;             /* the task, if it can be suspended; otherwise NULL */
    uint64_t long_work_min;    /* see call_expect_work; usually CALL_LONG_WORK */
    int databases;             /* number of databases that clients can use */
    const char *write_refusal; /* the error while writes are refused, as on a full disk, or NULL */
    /* The disk has room for changes of this many bytes; 0: there is no such limit. */
    size_t change_size_max;
    uint64_t turn_cost;   /* while there is a limit: the cost of all changes of this turn */
    bool has_many_shards; /* there are several shards; a run can use the keys of only one */
    bool keeps_expired;   /* expired keys are not deleted now (CLIENT PAUSE) */
    bool is_room_scarce;  /* the data of this node are above 7/8 of maxdata */
    struct call_limits limits;
};

/* What a call has counted for INFO since call_take_counts. counters_add_call adds it up. */
struct call_counts {
    uint32_t hits, misses;
    uint32_t expired_keys, expired_subkeys;
    uint32_t of_commands[COMMAND_COUNTERS]; /* see call_count */
};

/* Commands only read these fields. */
struct call {
    const struct bytes *argv;
    int argc;
    const struct command *command;
    const struct command_table *table; /* for COMMAND and call_context */
    struct reply reply;
    int database;
    int64_t now_ms; /* Unix time from the log; never decreases (L10) */
    int64_t now_us;
    /* Keys and fields have expired if their time is at most this one. It equals now_ms, except for
     * the commands of an upstream, which sends its own deletions. */
    int64_t expired_ms;
    uint64_t random;     /* a new random number for each run */
    bool in_transaction; /* in a transaction or script, where a command must not block */
    bool in_script;
    bool is_replica;       /* another node leads the shard: the run must not change data */
    bool keeps_access;     /* reading a key does not update its access time (CLIENT NO-TOUCH) */
    bool has_failed;       /* an error reply was written */
    bool is_error_counted; /* INFO has already counted this error (only in scripts) */
    /* True after a key could not be read. From then on, the functions of this header report all
     * keys as missing, and change, count and notify nothing. call_run replaces the reply by an
     * error. */
    bool is_aborted;
    bool wrong_shard; /* the task was aborted because a key belongs to another shard */
    /* The command has failed for a reason that Redis does not have: a key of another shard,
     * entry-max, the budget, or unreadable rows. A transaction or script must not continue without
     * it. */
    bool fails_task;
    uint64_t changes;  /* number of keys changed so far */
    uint64_t gap_size; /* bytes of zeros that the run has added to strings without logging them */
    const struct type_env *types; /* NULL if the command runs without a shard */
    struct session *session;      /* only used by connection-local commands */
    struct call_env *env;         /* provided by exec/ */
    struct service_step *step; /* NULL unless an action of a service is a step of a transaction */
    struct call_block block;
    /* For MULTIKEY_FALLIBLE_MSET. If only_checks is set, the command changes nothing, and replies
     * its error or OK. The command itself counts the keys that have passed, in their order. */
    bool only_checks;
    uint32_t checked_keys;

    /* Command functions do not use the fields below. */
    struct call_shard shard;
    bool has_reserved; /* call_check_edit_size has already checked the size of the arguments */
    /* The command must start again on a fiber, for long work or for a paged value. */
    bool needs_fiber;
    /* The types before and after the last replacement of a value; see call_notify_overwrite. */
    uint8_t old_type, new_type;
    bool has_moved; /* call_expect_work has moved the command to a helper thread */
    /* The events "keymiss" of this start, and how many of them earlier starts have sent. */
    uint32_t miss_count, sent_miss_count;
    struct call_counts counts;
    struct call_pages pages;
    struct call_budget budget;
    struct call_lookups lookups; /* the last field, because call_init does not clear its array */
};

/* Returns the component that has added the command to the table (command_table_add). */
static inline void *call_context(const struct call *c)
{
    return command_table_find_context(c->table, c->argv[0]);
}

/* Returns whether a master or an AOF has sent the command. Only such commands ignore expiry. */
static inline bool call_is_from_upstream(const struct call *c)
{
    return c->expired_ms != c->now_ms;
}

#define CALL_CROSS_SLOT "CROSSSLOT Keys in request don't hash to the same slot"
#define CALL_NO_MEMORY                                                                             \
    "OOM the request needs more memory than maxmemory allows for one request; nothing was "        \
    "changed; send it in parts"
#define CALL_VALUE_TOO_LARGE                                                                       \
    "OOM the command needs more of a large value at once than maxmemory allows; use the "          \
    "value in parts, or a hash tag if the keys of the command are in several shards"

#define CALL_NO_DISK_ROOM                                                                          \
    "MISCONF The disk is too full to record so many changes at once; nothing was changed; "        \
    "send the request in parts, or delete whole keys"
/* A smaller change is refused in advance only together with all other writes. */
enum { CALL_LARGE_CHANGE_SIZE = 1 << 20 };

/* Each of these functions writes an error reply and sets has_failed. Clients compare the texts, so
 * they must not change. */
void call_error(struct call *c, const char *format, ...)
    PRINTF_LIKE(2, 3);                       /* format includes the error code */
void call_error_syntax(struct call *c);      /* ERR syntax error */
void call_error_arity(struct call *c);       /* ERR wrong number of arguments for 'NAME' command */
void call_error_wrong_type(struct call *c);  /* WRONGTYPE Operation against a key holding … */
void call_error_not_integer(struct call *c); /* ERR value is not an integer or out of range */
void call_error_not_float(struct call *c);   /* ERR value is not a valid float */

/* Like call_error, for a reason that Redis does not have. It also ends the transaction or script
 * (fails_task). */
void call_error_and_fail_task(struct call *c, const char *text);

/* Sets has_failed, after the caller has written an error to c->reply with other functions. */
void call_note_error(struct call *c);

/* Returns whether the command has replied an error or is aborted, so that it must not continue. */
static inline bool call_has_ended(const struct call *c)
{
    return c->is_aborted || c->has_failed;
}

/* Makes the command write to another reply, for example to a temporary buffer or with another
 * version of RESP. Returns the previous reply. */
static inline struct reply call_swap_reply(struct call *c, struct reply reply)
{
    struct reply previous = c->reply;
    c->reply = reply;
    return previous;
}

/* These functions parse an argument. If it is invalid, they reply one of the errors above and
 * return false. call_parse_int_range replies `error`, or "value is not an integer …" if error is
 * NULL. */
bool call_parse_int(struct call *c, int position, int64_t *value);
bool call_parse_int_range(struct call *c, int position, int64_t min, int64_t max, int64_t *value,
                          const char *error);
bool call_parse_float(struct call *c, int position, long double *value);

/* Parses a timeout in milliseconds; 0 means no timeout. Replies an error and returns false if the
 * timeout is invalid. As in Redis, the time at which it ends must fit into 64 bits. */
bool call_parse_timeout_ms(struct call *c, int position, int64_t *timeout_ms);

/* Checks a timeout that was parsed already. Replies an error and returns false if it is negative or
 * ends at a time that does not fit into 64 bits. */
bool call_check_timeout(struct call *c, int64_t timeout_ms);

/* A command that may take long calls this when it has computed how much work is left. The unit is
 * about a microsecond: the work of changing or copying one element. Short work returns true at
 * once. Before long work, the command moves to a helper thread, so that it does not block other
 * clients. This may need another start of the command, or abort it: then the result is false, and
 * the command must return at once. The command must not have replied or changed anything before.
 * Objects that it has found remain valid. */
enum { CALL_LONG_WORK = 4000 };
enum { CALL_READS_PER_WORK = 8, CALL_BYTES_PER_WORK = 1024 };

bool call_begin_long_work(struct call *c, uint64_t work); /* only for call_expect_work */

static inline bool call_expect_work(struct call *c, uint64_t work)
{
    return work < c->env->long_work_min || call_begin_long_work(c, work);
}

/* The same for a command that only reads `count` elements. */
static inline bool call_expect_reads(struct call *c, uint64_t count)
{
    return call_expect_work(c, count / CALL_READS_PER_WORK);
}

/* The same for a command that copies or reads `size` bytes. */
static inline bool call_expect_bytes(struct call *c, uint64_t size)
{
    return call_expect_work(c, size / CALL_BYTES_PER_WORK);
}

/* A command that needs memory for its work, which may be much more than its arguments, calls this
 * with the total size before it allocates, or while this memory grows. If the budget of the request
 * has no room, aborts the call and returns false. call_check_result does the same for a value that
 * the command is building. call_memory_left returns the largest size that is accepted. */
bool call_check_memory(struct call *c, uint64_t size);
bool call_check_result(struct call *c, const struct value *result);
uint64_t call_memory_left(const struct call *c);

/* Aborts the call with CALL_NO_MEMORY. REQUIRES: it has changed nothing, or runs as a task. */
void call_exceed_budget(struct call *c);

/* Like call_check_memory, before `count` of the `total` elements of a value are removed. Each of
 * them needs a row, which may be much larger than the element. Removing all of them needs none
 * (collection_delete_if_emptied). call_removals_max returns the largest count that is accepted. */
bool call_check_removals(struct call *c, uint64_t count, uint64_t total);
uint64_t call_removals_max(const struct call *c);

/* For a command with RUN_MAKES_ROOM that does not delete in each case. Unless `deletes` is true,
 * fails the task and returns false while writes are refused. */
bool call_check_disk_room(struct call *c, bool deletes);

/* For a command that may change up to count_max elements, but does not call call_expect_work. If
 * this might exceed the budget, the command must run as a task, which can be undone. The result has
 * the same meaning as that of call_expect_work. */
bool call_expect_changes(struct call *c, uint64_t count_max);

/* The same before a change for which the change stream may repeat names without a known limit.
 * call_edit_begin calls it where necessary. An earlier call only saves the work before that. */
bool call_expect_repeated_names(struct call *c);

/* Returns true if the argument at `position` exists and equals `word`, ignoring case. */
bool call_is_word(const struct call *c, int position, const char *word);

/* Looks up a key. Returns NULL if the key does not exist. An expired key is deleted, and the reply
 * waits until the deletion is committed. The value is in memory unless the command is
 * RUN_HEAD_ONLY or RUN_PARTS. A string that is too long to be loaded aborts the call. */
struct object *call_find(struct call *c, struct bytes key);

/* Like call_find, but the lookup is neither counted in keyspace_hits and keyspace_misses nor
 * reported as the event "keymiss". The value is loaded. */
struct object *call_find_again(struct call *c, struct bytes key);

/* Like call_find_again, for a caller that does not read the bytes of a string. Of a string that is
 * too long to be loaded, it returns the head. */
struct object *call_peek(struct call *c, struct bytes key);

/* Like call_find, but a missing key is not reported as the event "keymiss". Of a string that is
 * too long to be loaded, it returns the head. */
struct object *call_find_without_event(struct call *c, struct bytes key);

/* Like call_find, but never loads the value. Callers may use type, expiry and size of the
 * object. */
struct object *call_find_head(struct call *c, struct bytes key);

/* Returns the number of elements of the key's value. Returns 0 for a string or if there is no such
 * key. The lookup is not counted. The value is loaded. */
uint64_t call_count_elements(struct call *c, struct bytes key);

/* Looks up a string. Replies WRONGTYPE and returns false if the key has another type. *object is
 * NULL if there is no such key. string_size and string_value (data/keyspace/object.h) read it. */
bool call_find_string(struct call *c, struct bytes key, struct object **object);

/* A RUN_PARTS command may find a paged string, which it reads with string/string_parts.h. If it
 * uses the string again after its first change, it calls this function before. If the result is
 * false, the command must return at once, and starts again on a fiber. `string` may be NULL. */
bool call_expect_string_writes(struct call *c, const struct object *string);

/* Looks up a value of this type. Replies WRONGTYPE and returns false if the key has another type.
 * *value is NULL if there is no such key. For RUN_HEAD_ONLY commands, only the head of the value
 * may be in memory (VALUE_FORM_HEAD). */
bool call_find_value(struct call *c, struct bytes key, enum object_type type,
                     const struct value **value);

/* Returns true if a blocking command should examine its keys, which are `count` arguments from
 * `first` on. Returns false if the request was blocked before, and either none of its keys has the
 * awaited type or the request has timed out. The command must then block again or reply nil. */
bool call_should_examine_keys(struct call *c, int first, int count, enum object_type type);

/* call_edit_begin begins a change of a value that is not a string. It sets edit->value to the value
 * of the key, or to a new empty value if there is no such key. It replies an error and returns
 * false if the key has another type (WRONGTYPE), or if the arguments do not fit into the log entry.
 * The size is checked only before the first change of a run.
 *
 * Between call_edit_begin and call_edit_end, the command changes edit->value with the functions of
 * the type. Of the functions in this header, it may call only call_error and call_notify.
 * call_edit_end deletes the key if the value has become empty (and notifies "del"), and discards a
 * new value that is empty or unchanged. The expiry is kept. */
bool call_edit_begin(struct call *c, struct bytes key, enum object_type type, struct edit *edit);

/* Replies an error and returns false if the arguments of the command do not fit into the log entry.
 * call_edit_begin does the same. A command that begins its reply before its first edit must call
 * this before the reply. */
bool call_check_edit_size(struct call *c);
void call_edit_end(struct call *c, struct bytes key, struct edit *edit, bool has_changed);

/* Sets the key to a value and replaces any old value. Takes ownership of the value, which must not
 * be empty and must not belong to a key. expire_ms has the same meaning as in call_set_string.
 * call_check_value_size must be called before; it checks that the value fits into the log entry,
 * and replies an error and returns false if not. */
void call_set_value(struct call *c, struct bytes key, struct value *value, int64_t expire_ms);
bool call_check_value_size(struct call *c, const struct value *value);

/* Call this before a change, with the size of the value that will be written. Replies an error and
 * returns false if the log entry would exceed entry-max, or the change the budget of the request.
 */
bool call_check_entry_size(struct call *c, size_t size);

/* Replies an error and returns false if a string of this size would exceed proto-max-bulk-len. Call
 * this before changing a part of a string, with the size after the change. */
bool call_check_string_size(struct call *c, uint64_t size);

/* Counts `size` bytes of zeros that the string argv[1] gains. They need memory but no room in the
 * log entry. Replies an error and returns false if the run has added too many. */
bool call_check_gap_size(struct call *c, uint64_t size);

/* Returns true if a read-only command may store its result in the value, as PFCOUNT does with the
 * count. Returns false while writes are refused, or if `size` more bytes do not fit into the log
 * entry. Under a shared lock, it also returns false, and the command runs again with an exclusive
 * one. */
bool call_may_store_result(const struct call *c, size_t size);

enum { CALL_KEEP_EXPIRE = -1, CALL_NO_EXPIRE = 0 };

/* Sets the key to a copy of the string and replaces any old value. expire_ms is an absolute time,
 * CALL_NO_EXPIRE or CALL_KEEP_EXPIRE. If the time has passed already, the key is deleted
 * instead. */
void call_set_string(struct call *c, struct bytes key, struct bytes value, int64_t expire_ms);

/* Overwrites a part of an existing string. If offset is beyond the old end, fills the gap with
 * zeros. The expiry is kept. call_check_entry_size must be called before. */
void call_write_string(struct call *c, struct bytes key, size_t offset, struct bytes bytes);

/* Replaces an existing string by `value` as decimal text. The expiry is kept. */
void call_set_int(struct call *c, struct bytes key, int64_t value);

/* Deletes a key. Returns false if there was no such key. */
bool call_delete(struct call *c, struct bytes key);

/* Sets the expiry of an existing key to an absolute time or to CALL_NO_EXPIRE. If the time has
 * passed already, deletes the key. */
void call_set_expire(struct call *c, struct bytes key, int64_t expire_ms);

/* Renames the existing key `from` to `to` and keeps its expiry. Any old value of `to` is deleted.
 * The names must be different. O(1), even for large values. */
void call_rename(struct call *c, struct bytes from, struct bytes to);

/* The two halves of a rename between shards; see data/keyspace/cache_relocation.h. They return
 * false if the key is missing or the head is invalid, and if the task was aborted. */
struct head;
MUST_USE bool call_take_value(struct call *c, struct bytes key, struct buf *head, struct buf *rows);
MUST_USE bool call_adopt_value(struct call *c, struct bytes key, struct bytes from,
                               const struct head *head);

/* A blocking command calls this if its keys contain nothing to return. If the result is true, the
 * request is blocked, and the command must return at once without a reply. When one of its keys
 * changes in any way, the command function is called again from its beginning. Several blocked
 * requests run in the order of their arrival. The request also ends by timeout or CLIENT UNBLOCK.
 * Changes that the task made before stay, such as the new consumer of XREADGROUP.
 *
 * If the result is false, the command must reply nil, because it runs in a transaction or has timed
 * out.
 *
 * timeout_ms counts from the first run; 0 means no timeout. The next run finds a copy of `state` in
 * c->block.state. For example, XREAD stores the id there that `$` had in the first run. If another
 * node becomes the leader, the next run is on that node. So the format must not depend on the
 * machine, and the command must accept any bytes (L11). */
bool call_block(struct call *c, int64_t timeout_ms, struct bytes state);

/* Call this before call_block if other requests may find data in the keys in which this request has
 * not found enough. Then the next blocked request runs, too. */
void call_leave_data(struct call *c);

/* Call this before call_block if the request must run again after this time, which is positive,
 * even if no key has changed. */
void call_retry_after(struct call *c, int64_t retry_ms);

/* Call this before call_block if the request waits for new entries of a consumer group. Each entry
 * is delivered to one consumer only. So if several requests wait for the group and one of them
 * finds no entry, exec/ does not run the others. Requests that can also claim pending entries
 * (`claims`) may find an entry when the others do not, so they have a queue of their own. */
void call_set_awaited_group(struct call *c, struct bytes group, bool claims);

/* Call this before call_block if the request waits for the key of a service that it names. All
 * such requests wait for the same change, so call_retry_after counts only for the first of them. */
void call_await_service_key(struct call *c);

/* These functions write or delete a catalog entry: an ACL user or a function library
 * (data/keyspace/catalog.h). Only RUN_CHANGES_CATALOG commands may call these functions; they
 * run on the first shard. The change belongs to the open log entry, and the reply waits for this
 * entry. call_put_catalog_entry replies an error and returns false if the catalog entry does not
 * fit into the log entry. A deleted catalog entry must exist. */
bool call_put_catalog_entry(struct call *c, int kind, struct bytes name, struct bytes data);
/* call_put_catalog_entry for a function library. `code` is the argument of FUNCTION LOAD. */
bool call_put_library(struct call *c, struct bytes name, struct bytes data, struct bytes code);
void call_delete_catalog_entry(struct call *c, int kind, struct bytes name);
/* For a command that has changed the catalog itself, and so added `size` bytes to the entry. */
void call_note_catalog_changes(struct call *c, size_t size);
/* For a command that has changed the object cache itself. */
void call_note_change(struct call *c);

/* For the commands of services: returns whether the client's user may run `action` with a key that
 * its key specs do not name. key_flags (enum key_flag) say what the action does with the key;
 * 0: any pattern of the user that matches the name is enough. */
bool call_permits_key(const struct call *c, const struct command *action, struct bytes name,
                      uint32_t key_flags);

/* For the command of a service in a request of one shard: returns whether it may use the key. If
 * the key is in another shard or is locked, aborts the task, which then starts again as a
 * transaction. */
MUST_USE bool call_check_further_key(struct call *c, struct bytes key);
/* The same for a command that uses all shards of its service: returns whether its own shard is the
 * only one. With `changes`, it may then change the catalog. Objects that the command has found are
 * invalid afterwards. */
MUST_USE bool call_check_all_shards(struct call *c, bool changes);

/* Increases a counter of INFO (data/value/registry.h). REQUIRES: the command cannot start again,
 * for instance because its edit has begun. */
void call_count(struct call *c, enum command_counter counter);

/* Reports a keyspace event. A command calls this once for each event that it causes. event_class is
 * one of the letters "g$lshzxetmdnoc" of the directive notify-keyspace-events. */
void call_notify(struct call *c, char event_class, const char *event, struct bytes key);

/* Reports "overwritten" and "type_changed" if they apply to the last call_set_string,
 * call_set_value or call_rename. For commands that replace a value without using the old one. */
void call_notify_overwrite(struct call *c, struct bytes key);

/* Returns the time since the object was last used, with a precision of about 0.1 s. Only useful in
 * RUN_NO_TOUCH commands, because the lookup of any other command updates the access time. */
int64_t call_idle_seconds(const struct call *c, const struct object *object);

/* The policy allkeys-lfu and similar ones count how often an object is used. These functions return
 * whether the current policy does that, and whether it also needs the time of the last use. */
bool call_counts_uses(const struct call *c);
bool call_measures_idle_time(const struct call *c);

/* Returns the logarithmic counter of uses. REQUIRES: call_counts_uses. */
uint8_t call_use_counter(const struct call *c, const struct object *object);
/* Sets the counter; -1: as for a new key. Does nothing if the policy does not count uses. */
void call_set_use_counter(const struct call *c, struct object *object, int counter);

/* Sets the access time as if the object had been used `seconds` ago, even after CLIENT NO-TOUCH.
 * Does nothing if the policy does not need this time. */
void call_set_idle_seconds(const struct call *c, struct object *object, int64_t seconds);

/* Counts a lookup of the key argv[1] in keyspace_hits, or in keyspace_misses if the key does not
 * exist, which is also the event "keymiss". Only commands that read a key and also change it, like
 * GETDEL, must call this. Lookups of other commands are counted automatically. */
void call_count_read(struct call *c, bool exists);

/* Makes the functions of this header use another database, which must exist. Objects that were
 * looked up before stay valid until the next change. The session keeps the database that is in use
 * when the command ends, so COPY and MOVE switch back, and SELECT does not. */
void call_use_database(struct call *c, int database);
