/* Compares the files in the directory of a backup with its manifest. Names that a backup never
 * writes are ignored. The caller holds the lock of the directory. */
#pragma once

#include "ops/backup/manifest.h"

/* Returns whether the directory has the files of any chain. */
bool prune_finds_chains(struct backup_storage storage, const char *dir);

/* Returns whether each file of the chain exists. Does not read the files. */
bool prune_finds_all_files(struct backup_storage storage, const char *dir,
                           const struct backup_chain *chain);

/* Deletes the files that the manifest does not count: dropped chains, and the remains of an
 * interrupted backup. REQUIRES: this manifest is durable. On false, appends a line to `error`. */
MUST_USE bool prune_files(struct backup_storage storage, const char *dir,
                          const struct backup_manifest *manifest, struct buf *error);
