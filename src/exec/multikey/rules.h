/* The rules for commands over several shards, and the functions that they share. Only the files of
 * this folder use this header.
 *
 * A rule, and each function here that returns bool, returns false if the attempt has ended. */
#pragma once

#include "exec/coordinator/steps.h"

/* One command that spread_run executes. */
struct spread {
    struct txn *txn;
    struct call *c;
    const struct command_key *keys; /* the declared keys, in the order of the key specs */
    int key_count;                  /* at least 1 */
};

typedef bool spread_rule_fn(struct spread *spread);

/* split.c: each shard runs the command with its own keys. */
spread_rule_fn spread_mget, spread_mset, spread_sum, spread_migrate;
/* pop.c: only the first key that exists is changed. */
spread_rule_fn spread_pop;
/* streams.c */
spread_rule_fn spread_read_streams;
/* pass.c: only the moved elements, or the result, leave the shard of the source. */
spread_rule_fn spread_move_elements, spread_move_member, spread_store_result;
/* copy.c: the command runs in scratch memory, with copies of its keys. */
spread_rule_fn spread_copy_sources, spread_copy_command, spread_sort;

static inline struct bytes spread_key(const struct spread *spread, int index)
{
    return spread->c->argv[spread->keys[index].position];
}

/* Returns the name under which the parts find the command, if possible as the client spelled it. */
struct bytes spread_command_name(const struct call *c);

/* Returns the first `count` arguments with this name, and room for `more` arguments after them. */
struct bytes *spread_copy_arguments(const struct spread *spread, int count, int more);

/* Returns a call for the shard of the key, in the database of the command. Its arguments are a copy
 * of `argv` in the memory of the transaction; their bytes are borrowed. */
struct txn_call spread_make_call(const struct spread *spread, struct bytes key, uint8_t flags,
                                 const struct bytes *argv, int argc);

/* Returns a text in the memory of the transaction. */
struct bytes spread_format_number(const struct spread *spread, int64_t number);

/* Executes calls that the command has already checked. So any error fails the transaction. */
MUST_USE bool spread_execute_checked(const struct spread *spread, struct txn_call *calls,
                                     size_t count);

/* Fails the transaction because a part has replied something else than its command can reply (L11).
 * Returns false. */
bool spread_fail_bad_reply(const struct spread *spread);

/* Finds the next option of the command's key_options from argument *at on, and moves *at behind its
 * values. Returns the position of the option, or 0 if no complete option follows. */
int spread_next_option(const struct command *command, const struct bytes *argv, int argc, int *at);

/* ---- dividing the keys by shards (split.c) ---- */

/* How the command of each shard is composed: `head`, and then for each key `width` arguments. */
struct split_form {
    const struct bytes *head;
    int head_count;
    int width;
    uint8_t flags; /* enum txn_command_flag */
    /* The events must have the order of the keys. So only consecutive keys share a call. */
    bool keeps_order;
};

/* In the memory of the transaction. */
struct split {
    struct txn_call *calls;
    size_t count;
    uint32_t *call_of_key; /* for each key, its position in `calls` */
};

struct split spread_split_keys(const struct spread *spread, struct split_form form);

/* ---- blocking (pop.c) ---- */

/* Leaves a waiter in the queues of the keys, and blocks the command as `block` describes. REQUIRES:
 * the keys are locked, and the command function has blocked in scratch memory. */
MUST_USE bool spread_block(const struct spread *spread, const struct call_block *block);
