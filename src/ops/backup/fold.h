/* The rows of all shards at one time, folded from the sections of a chain in temporary files.
 *
 *     backup_fold_new --> backup_fold_add* --> backup_fold_finish --> backup_fold_sources
 *
 * All functions block. The first error is final, and backup_fold_error has its text. */
#pragma once

#include "base/codec/row_source.h"
#include "ops/backup/file.h"
#include "ops/bulkload/sorter.h"
#include "raft/group/shard_set.h"

struct backup_fold;

struct backup_fold *backup_fold_new(const struct sorter_options *options, uint32_t shard_count);
void backup_fold_free(struct backup_fold *fold); /* after all cursors; NULL is legal */

/* From now on, the K, E and T rows of these shards are dropped. The other rows are small, and
 * decide the transactions of all shards. */
void backup_fold_omit_keys(struct backup_fold *fold, const struct shard_set *shards);

/* REQUIRES: backup_section_next has accepted the section, and its shard exists. */
MUST_USE bool backup_fold_add(struct backup_fold *fold, const struct backup_section *section);
MUST_USE bool backup_fold_finish(struct backup_fold *fold);

/* Returns one source for each shard, valid as long as the fold. */
struct row_source *const *backup_fold_sources(const struct backup_fold *fold);

const char *backup_fold_error(const struct backup_fold *fold); /* NULL: none */
