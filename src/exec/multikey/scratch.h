/* Runs the unchanged function of a command at the coordinator, in *scratch memory*: a private
 * object cache without rows, which has excerpts of the keys (excerpt.h). So the reply, the
 * precedence of errors, the events and the hits are those of one shard.
 *
 *   scratch_add_key ... -> scratch_fetch -> scratch_run -> scratch_report -> scratch_write_back
 *
 * Each function that returns bool returns false if the attempt has ended. */
#pragma once

#include "base/util/hash_index.h"
#include "data/rdb/value.h"
#include "exec/multikey/excerpt.h"
#include "exec/multikey/rules.h"

/* Which excerpt of a key the command needs. The bytes are borrowed. */
struct scratch_need {
    int database;
    struct bytes key;
    bool is_exclusive; /* The command may change the key. */
    enum excerpt_kind kind;
    const struct bytes *arguments;
    int argument_count;
};

/* In the memory of the transaction. */
struct scratch_key {
    struct hash_node by_name;
    struct scratch_key *next; /* in the order of scratch_add_key */
    struct scratch_need need;
    struct excerpt excerpt; /* set by scratch_fetch */
    bool is_fetched;
    /* The result of the last run: whether the key was changed, and its new value. */
    bool is_changed;
    uint8_t type;       /* after the last event "overwritten"; at first that of the excerpt */
    struct buf payload; /* empty: the key does not exist, or keeps_changes is false */
    int64_t expire_ms;
};

/* The rules only read the fields, except for keeps_changes and copied_type. */
struct scratch {
    const struct multikey *multikey;
    bool keeps_changes; /* scratch_run serializes the changed keys for scratch_write_back */
    /* The type of the value that the command copies, which may be only a head; else TYPE_NONE. */
    uint8_t copied_type;
    struct hash_index keys;
    struct scratch_key *first, **end;
    uint64_t fetched_size;
    /* Bytes of memory for the names that the command has made up, as from the patterns of SORT: for
     * the added keys, and for the keys that the present run has missed. */
    uint64_t added_names_size, missed_names_size;

    struct call_env env;
    struct type_env types;
    bool is_on_loop; /* The run must return before long work. */
    /* A copy of the client's bound, which the loop changes whenever it sends earlier replies. */
    struct reply_bound bound;

    /* The result of the last run. */
    struct call call; /* has_failed, changes, block and counts are valid */
    struct buf reply, block_state, events;
    enum rdb_err load_err; /* of the excerpts; after an error, the command has not run */
};

/* The struct must not move. */
void scratch_init(struct scratch *scratch, const struct multikey *multikey);
void scratch_fini(struct scratch *scratch);

/* Adds a key, which is missing for the command otherwise. If it was added before, it keeps the
 * earlier kind, unless that is EXCERPT_HEAD. */
struct scratch_key *scratch_add_key(struct scratch *scratch, struct scratch_need need);

/* Lets the next scratch_fetch replace the excerpt of the key. Borrows the arguments. */
void scratch_request_again(struct scratch_key *key, enum excerpt_kind kind,
                           const struct bytes *arguments, int argument_count);

/* The same for a kind whose argument is a count of elements, which is at least 1. */
void scratch_request_part(const struct scratch *scratch, struct scratch_key *key,
                          enum excerpt_kind kind, uint64_t count);

/* Returns the need for a declared key, without arguments. */
struct scratch_need scratch_need_of(const struct multikey *multikey, int index,
                                    enum excerpt_kind kind);

/* Locks the keys that were added or requested since the last call, and reads their excerpts, in at
 * most one round. */
MUST_USE bool scratch_fetch(struct scratch *scratch);

/* Runs the command with the fetched keys, on a helper thread if that takes long. Has no effect on
 * the transaction, so it may be repeated with more keys. */
MUST_USE bool scratch_run(struct scratch *scratch);

/* Adds each key that the last run has missed and that was not added before, with the other fields
 * of `need`. Returns false if the attempt has ended, because they exceed the budget. */
MUST_USE bool scratch_add_missed_keys(struct scratch *scratch, struct scratch_need need,
                                      bool *has_added);

/* Makes the result of the last run that of the command: its events and hits, and its reply or its
 * wait. The caller must change the keys accordingly. */
MUST_USE bool scratch_report(struct scratch *scratch);

/* Replaces or deletes the changed keys in their shards, in one round. REQUIRES: keeps_changes. */
MUST_USE bool scratch_write_back(struct scratch *scratch);

/* The same after a run that has copied the head of `source`. Each changed key that exists gets the
 * whole value of `source` instead, which the coordinator does not decode. */
MUST_USE bool scratch_write_back_copy(struct scratch *scratch, const struct scratch_key *source);

/* Runs and reports the command as if none of its keys existed. It must not change any. */
MUST_USE bool scratch_run_without_keys(const struct multikey *multikey);

/* Only locks the declared keys exclusively. */
MUST_USE bool scratch_lock_keys(const struct multikey *multikey);
