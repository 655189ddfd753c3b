/* Applies log entries with very many K rows, such as that of an MSET of a million keys, in several
 * turns. Each K row changes a key filter, which needs random accesses to memory.
 *
 *   turns        1 ... n                 n              n ... m
 *   key filter   new keys are added                     deleted keys are removed
 *   rows                                 applied
 *
 * So the filter never lacks a key that exists. Commands of the shard run as usual meanwhile, but no
 * other entry is applied. The reply to the command is sent when the rows are applied. */
#pragma once

#include "base/util/buf.h"

struct entry;
struct exec_shard;

/* The K rows of a large log entry, which are processed in several turns. */
struct large_entry {
    struct entry *entry; /* NULL: none */
    size_t at;           /* position of the next K row in the payload */
};

/* To be called before the entry is applied. Returns false if the entry must wait for the next turn.
 * Returns true at once for all other entries. */
bool large_entry_add_new_keys(struct exec_shard *es, struct entry *entry);

/* To be called after an entry was applied, and in each turn before the next one is applied. Returns
 * false if the next entry must wait for the next turn. */
bool large_entry_remove_deleted_keys(struct exec_shard *es);

/* Returns the rows that the object cache needs when the entry is applied. *copy is empty, or has a
 * copy of the rows, which the caller frees. */
struct bytes large_entry_rows_for_memory(const struct entry *entry, struct buf *copy);

/* Returns the K rows that only the functions above process; empty for all other entries. */
struct bytes large_entry_key_rows(const struct entry *entry);

/* Forgets the entry, because a snapshot has replaced the rows, or because the process ends. */
void large_entry_forget(struct exec_shard *es);
