/* Executes requests on shards. This module finds the shard of each request, loads cold keys,
 * collects the changes of a turn in one log entry per shard, and reports for which log entries a
 * reply must wait.
 *
 * The caller (server/) provides the request, its arguments and the reply buffer. These must not
 * move until exec_run returns EXEC_DONE or exec_next_finished_request returns the request. Only the
 * loop thread calls these functions. */
#pragma once

#include "commands/core/command.h"
#include "exec/state/outbox.h"
#include "exec/state/request.h"
#include "exec/state/sessions.h"

struct call;
struct exec;
struct gather_plan;
struct object;
struct record_owner;
struct stored_scripts;
struct session;
struct records;
struct upstream_position;
struct upstream_target;

/* The message of a PUBLISH or SPUBLISH. */
struct exec_message {
    int kind; /* enum topic_kind, which exec only passes on */
    struct bytes channel, text;
};

/* Sets whether the outbox gets each key that an applied entry changes. This
 * works on leaders and followers. */
void exec_track_changes(struct exec *exec, bool is_on);

/* Returns the log index of the shard up to which the outbox has got the changed keys. */
uint64_t exec_reported_index(const struct exec *exec, uint32_t shard);

enum exec_result {
    EXEC_DONE, /* The reply is complete, or request->result.redirect names another node. */
    /* The request is not complete. exec keeps it until exec_next_finished_request returns it or
     * exec_cancel_request drops it. */
    EXEC_WAITING,
};

/* Runs one request. A transaction is one request: EXEC with its queued commands. The command must
 * not be RUN_LOCAL. The caller has already checked the command's name and arity, the permissions
 * and the connection state. */
enum exec_result exec_run(struct exec *exec, struct request *request);

/* Returns whether there are several shards, and a request may use the keys of any of them (L13).
 * Otherwise such a request gets CROSSSLOT: with `cluster-enabled yes` or `memory-only yes`. */
bool exec_has_transactions(const struct exec *exec);

/* Finds the command that a transaction or script is executing now. Returns false if there is none.
 * For the report of a crash: any thread that executes the request may call this function. */
bool exec_find_inner_command(const struct request *request, struct queued *inner);

/* Returns the next request that has waited and is now complete, or NULL if there is none. */
struct request *exec_next_finished_request(struct exec *exec);

/* Cancels a waiting request whose client has disconnected. Returns true if exec has dropped the
 * request. Returns false if the request runs on a fiber: a transaction is never stopped halfway.
 * The caller must then keep the request, its arguments and its reply buffer until
 * exec_next_finished_request returns the request. */
MUST_USE bool exec_cancel_request(struct exec *exec, struct request *request);

/* Copies a message that the running transaction or script of the request publishes. The message is
 * published in the order of the keyspace events, when the changes of the request and all earlier
 * changes of its shard are applied. It is dropped if they are lost (L1). */
void exec_store_message(struct request *request, const struct exec_message *message);
/* Publishes and frees request->result.unpublished. To be called after the reply of the request. */
void exec_publish_messages(struct exec *exec, struct request *request);

/* exec_queue_message copies a message, and publishes it after the events and messages of the entry
 * at the gate. REQUIRES: exec_can_queue_message, which returns false if the entry is applied or
 * lost, or if events of later entries may exist. */
bool exec_can_queue_message(const struct exec *exec, struct exec_gate gate);
void exec_queue_message(struct exec *exec, struct exec_gate gate,
                        const struct exec_message *message);

/* CLIENT PAUSE: while is_on is true, expired keys are not deleted. Reads treat them as missing. */
void exec_keep_expired_keys(struct exec *exec, bool is_on);

/* Tell the processor to fetch a key that will be used soon. exec_prefetch_table hashes the key,
 * stores the result in *hashed, and fetches its place in the hash table. exec_prefetch_object is
 * called later and fetches the object, or what the load of a cold key needs. `hashed` borrows the
 * key. */
void exec_prefetch_table(const struct exec *exec, int database, struct bytes key,
                         struct exec_hashed_key *hashed);
const struct object *exec_prefetch_object(struct exec *exec, int database,
                                          const struct exec_hashed_key *hashed);

/* Fetches the memory to which several objects point. It takes results of exec_prefetch_object that
 * are not NULL. REQUIRES: no request has run since these calls. */
void exec_prefetch_values(const struct object *const *objects, size_t count);

/* Starts to load the first key of a command that follows a waiting request in a pipeline, if the
 * key is cold and this node leads its shard. So the reads of a pipeline overlap. The command is not
 * checked or executed. REQUIRES: the arity fits, and `hashed` has the key. */
void exec_load_ahead(struct exec *exec, int database, const struct queued *command,
                     const struct exec_hashed_key *hashed);

/* Returns whether the script of this EVAL or EVALSHA is declared as read-only, either by the
 * command (EVAL_RO) or by the script's first line. */
bool exec_script_is_readonly(struct exec *exec, const struct command *command,
                             const struct bytes *argv);

/* Returns whether the request waits until a key changes, as BLPOP does. */
bool exec_is_blocked(const struct request *request);
/* Returns whether the wait of a blocked request ends at a timeout, as with BLPOP key 10. */
bool exec_has_deadline(const struct request *request);
/* Ends the wait of a blocked request (CLIENT UNBLOCK). The reply is the error, or the same as after
 * a timeout if error is NULL. exec_next_finished_request then returns the request. Returns false if
 * the request is not blocked. */
bool exec_unblock_request(struct exec *exec, struct request *request, const char *error);
/* Returns the number of blocked requests. */
uint64_t exec_blocked_count(const struct exec *exec);

/* Adds the lookups of a request that another node has executed for this node to the counters. */
void exec_count_lookups(struct exec *exec, uint64_t hits, uint64_t misses);

/* CONFIG RESETSTAT: sets struct exec_counters to zero. */
void exec_reset_counters(struct exec *exec);

struct exec_database_counts {
    int64_t keys, expiring, in_memory;
    /* Average time to live of some sampled keys in memory; 0: no sampled key expires. */
    int64_t ttl_ms;
    uint64_t table_memory; /* bytes of the hash table of the objects in memory */
};
/* Returns the numbers of keys in a database. Clients of Redis Cluster add up the numbers of all
 * nodes, so with `cluster-enabled yes`, only the shards that this node leads are counted. In plain
 * mode, all shards are counted; the numbers of the others may be some milliseconds old.
 * O(shards). */
struct exec_database_counts exec_database_counts(const struct exec *exec, int database);

/* Returns the bytes of all keys and values in memory. */
uint64_t exec_hot_memory(const struct exec *exec);

/* Returns the bytes of all keys and values, in memory or not (hot_recorded_size). */
uint64_t exec_data_size(const struct exec *exec);
uint64_t exec_shard_data_size(const struct exec *exec, uint32_t shard);
/* Returns whether the data need more than half of the memory for objects. They may then soon exceed
 * this memory, so that reads find cold keys. False if keys are evicted instead. */
bool exec_expects_cold_keys(const struct exec *exec);
/* Reduces the memory for objects, because other components need a part of maxmemory. At most half
 * of it can be reserved. */
void exec_reserve_memory(struct exec *exec, uint64_t size);

/* Returns whether the data have reached their limit and no key can be evicted. Commands that add
 * data then get the error EXEC_NO_ROOM. */
bool exec_is_full(const struct exec *exec);
#define EXEC_NO_ROOM "OOM command not allowed when used memory > 'maxmemory'."

/* Returns how many followers count for min-replicas-to-write, in the shard with the fewest of them
 * among those that this node leads; -1: it leads none. With too few, writes get
 * EXEC_NO_REPLICAS. */
int exec_count_good_replicas(const struct exec *exec);
#define EXEC_NO_REPLICAS "NOREPLICAS Not enough good replicas to write."

/* The state of a gate, that is, of the log entry for which a reply waits. After a lost leadership
 * another leader may still commit the entry. */
enum exec_gate_state {
    EXEC_GATE_CLOSED,   /* The result is not known yet: the reply waits. */
    EXEC_GATE_OPEN,     /* The entry is applied: the reply may be sent. */
    EXEC_GATE_REPLACED, /* Another leader has replaced the entry: its changes never took effect. */
    EXEC_GATE_UNKNOWN,  /* Whether the entry was committed could not be determined in time. */
};
enum exec_gate_state exec_gate_state(const struct exec *exec, struct exec_gate gate);

/* Appends the error that replaces a reply whose gate is EXEC_GATE_UNKNOWN although this node still
 * leads the shard (exec_set_stall). Returns false, and appends nothing, in all other cases. */
bool exec_append_stall_error(const struct exec *exec, struct exec_gate gate, struct buf *out);

static inline bool exec_gate_is_open(const struct exec *exec, struct exec_gate gate)
{
    return exec_gate_state(exec, gate) == EXEC_GATE_OPEN;
}

/* Returns the redirect that exec_run would currently return for the command. The server calls this
 * for commands that it does not pass to exec at once: those queued by MULTI, and WATCH. If the
 * command has keys, `shard` of the result is set in any case. */
struct exec_redirect exec_find_redirect(struct exec *exec, const struct command *command,
                                        const struct bytes *argv, int argc, bool accepts_stale);

/* To be called once if the server forwards requests to other nodes (server/request/forwarding.h).
 * From then on, exec returns each request for a shard that this node does not lead at once, with
 * the reason EXEC_REDIRECT_LEADER, even if no leader is known. Otherwise such a request waits for
 * the election. */
void exec_enable_forwarding(struct exec *exec);

/* Returns to which shards a command with RUN_ALL_SHARDS must be sent, and how their replies are
 * merged (router/slots/gather.h). The arguments may be invalid; the first shard then replies the
 * error. */
struct gather_plan exec_plan_gather(struct exec *exec, const struct queued *command);

/* Finds the only shard that the request uses. Returns false if it uses several shards or none. A
 * request without keys that uses a shard, such as ACL SETUSER, uses the first one. */
bool exec_find_shard(const struct exec *exec, const struct request *request, uint32_t *shard);
/* Returns whether the request may become a transaction that changes several shards. Any script or
 * action of a service may. */
bool exec_may_write_several_shards(const struct exec *exec, const struct request *request);

uint32_t exec_shard_count(const struct exec *exec);

/* Returns whether the request may be executed again without consequences: it changes nothing,
 * including its scripts, and is no transaction that publishes messages. */
bool exec_request_only_reads(struct exec *exec, const struct request *request);

/* Returns whether this node leads the shard. */
bool exec_leads_shard(const struct exec *exec, uint32_t shard);

/* Returns whether requests for the shard currently wait for an election. */
bool exec_shard_waits_for_leader(const struct exec *exec, uint32_t shard);

/* Returns how often this node has lost the leadership of a shard. */
uint64_t exec_lost_leaderships(const struct exec *exec);

/* Return the records of the cluster (data/keyspace/records.h), their owner
 * (exec/catalog/owner.h), and the scripts among them (exec/catalog/stored_scripts.h). */
struct records *exec_records(const struct exec *exec);
struct record_owner *exec_record_owner(const struct exec *exec);
struct stored_scripts *exec_stored_scripts(const struct exec *exec);

/* Passes the records that applied entries have changed to their handlers. To be called in each turn
 * before requests are executed, and after entries were applied. */
void exec_apply_records(struct exec *exec);

/* Returns the command for a record write (exec/catalog/writer.h) or a batch of an upstream, or
 * NULL.
 */
const struct command *exec_find_record_write_command(struct bytes name);

/* Returns the error with which this node refuses writes, for instance on a full disk, or NULL. */
const char *exec_get_write_refusal(const struct exec *exec);

/* Copy the applied records of the upstream (base/codec/upstream.h). The text of the target is valid
 * until an entry is applied. */
void exec_get_upstream_target(const struct exec *exec, struct upstream_target *target);
void exec_get_upstream_position(const struct exec *exec, uint32_t shard,
                                struct upstream_position *position);

/* Returns the error for clients while an import has left any shard incomplete, or NULL.
 * O(shards). */
const char *exec_get_loading_error(const struct exec *exec);
/* Returns whether a shard that this turn visits (raft/group/agenda.h) follows an upstream, or has
 * been left incomplete by one. */
bool exec_active_shard_has_upstream(const struct exec *exec);
#define EXEC_LOADING "LOADING Redis is loading the dataset in memory"

static inline bool exec_is_loading(const struct exec *exec)
{
    return exec_get_loading_error(exec) != NULL;
}

/* Returns whether this node is the only member of the cluster. */
bool exec_is_single_node(const struct exec *exec);

/* WATCH: from now on, set->is_dirty becomes true when the key changes or expires. The caller has
 * initialised set->watches with list_init. exec_unwatch_all empties the set and clears is_dirty. */
void exec_watch_key(struct exec *exec, struct watch_set *set, int database, struct bytes key);
void exec_unwatch_all(struct exec *exec, struct watch_set *set);

/* Returns the name of the set, which gets a new one if it has none. The sets that other leaders
 * keep for the same client need this name, too. */
uint64_t exec_name_watches(struct exec *exec, struct watch_set *set);

/* Replaces the content of `out` by the keys of the set and of `others` (data/keyspace/watch.h;
 * may be NULL). As request.block_state of an EXEC, this list stands for request.watches, and can be
 * sent to any node. REQUIRES: exec_has_transactions. */
void exec_list_watched_keys(struct watch_set *set, struct list *others, struct buf *out);

uint32_t exec_find_shard_of_key(const struct exec *exec, struct bytes key);

/* Returns the exec that runs the command. REQUIRES: c->env is not NULL. */
struct exec *exec_of_call(const struct call *c);

/* Returns the engine that stores and runs Lua scripts. */
struct script_engine *exec_script_engine(struct exec *exec);

/* Returns whether the request, or a command of its transaction, changes records of the cluster. */
bool exec_request_changes_records(const struct request *request);

/* SCRIPT KILL and FUNCTION KILL: end all scripts of EVAL, or all functions of FCALL, that run on
 * this node. If the results for them differ, returns the largest one. base/net/PEER.md has these
 * numbers. */
enum exec_kill {
    EXEC_KILL_NONE = 0,
    EXEC_KILL_OTHER = 1,   /* SCRIPT KILL found a function, or FUNCTION KILL found a script. */
    EXEC_KILL_REFUSED = 2, /* The script has written, and the memory-only mode cannot undo this. */
    EXEC_KILL_DONE = 3,
};
enum exec_kill exec_kill_script(struct exec *exec, bool is_function);

#define EXEC_BUSY_SCRIPT                                                                           \
    "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
#define EXEC_BUSY_FUNCTION                                                                         \
    "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."

/* Returns the error BUSY if there is only one shard, this node leads it, and a script has held it
 * for longer than busy-reply-threshold. Otherwise returns NULL. */
const char *exec_get_busy_error(const struct exec *exec);

/* The beginning of the error of an EXEC that has had no effect. The reason follows. */
#define EXEC_DISCARDED "EXECABORT Transaction discarded because of: "

/* exec_get_running_function describes the function of FCALL that has run for the longest time. It
 * returns false if no function runs. Plain data: this function fills it in. */
struct exec_running_function {
    const struct bytes *argv; /* the arguments of FCALL */
    int argc;
    uint64_t busy_us;
};
bool exec_get_running_function(const struct exec *exec, struct exec_running_function *running);

/* Finds the library that has a function with this name. *library is the name of the library, which
 * is valid until a library changes. */
bool exec_find_library_of_function(struct exec *exec, struct bytes name, struct bytes *library);

/* For FUNCTION LOAD: compiles a library and runs its code once. Appends the library to `data` in
 * the form of its record (commands/lua/library.h). Returns false and writes the reason to `error`
 * if the code is invalid. May suspend the run. REQUIRES: the command runs on a fiber
 * (RUN_SUSPENDS). */
bool exec_check_library(struct exec *exec, struct bytes code, struct buf *data, struct buf *error);

/* Adds the commands that exec implements itself because they use several shards or can be
 * suspended: KEYS, SCAN, RANDOMKEY, DBSIZE, FLUSHDB, FLUSHALL, SWAPDB, MIGRATE, EVAL and DEBUG. */
void exec_register_commands(struct command_table *table);

/* Implement CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT. If another node leads the slot, they write
 * no reply and return a redirect. In the command table, both commands must have the same flags as
 * KEYS. */
MUST_USE struct exec_redirect exec_count_keys_in_slot(struct call *c);
MUST_USE struct exec_redirect exec_get_keys_in_slot(struct call *c);

/* Implements CLUSTER SLOT-STATS, for the slots of the shards that this node leads. In the command
 * table, it must have the same flags as SCAN. */
void exec_reply_slot_stats(struct call *c);

/* The tables of several shards together do not fit into the processor's cache. So with several
 * shards, exec_prefetch_table only fetches what this function needs to fetch the place of the
 * key. */
void exec_prefetch_place(const struct exec *exec, int database,
                         const struct exec_hashed_key *hashed);

/* Returns the shard of a key for which exec_prefetch_table was called. */
uint32_t exec_shard_of_hashed_key(const struct exec *exec, const struct exec_hashed_key *hashed);
