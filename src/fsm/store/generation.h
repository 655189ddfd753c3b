/* The directory of a shard, and which LevelDB generation in it is valid.
 *
 *      DIR/CURRENT         "gen-00000001\n", replaced atomically: the commit point (L5)
 *      DIR/gen-00000001    a LevelDB directory
 *      DIR/CREATING        exists while the first generation is created. If generations exist
 *                          without CURRENT and without CREATING, rows were lost.
 *
 * All functions block. Error texts name the file. */
#pragma once

#include "fsm/store/store.h"

enum { GENERATION_NAME_SIZE = 13 }; /* "gen-", eight digits and a 0 byte */

struct generation_dir {
    const char *path;
    struct disk *disk;
    struct kv_env *env;
};

/* Reads the name of the valid generation from CURRENT. Returns STORE_ABSENT if neither CURRENT nor
 * generations exist, or only those of an interrupted creation. Returns STORE_LOST if generations
 * exist without CURRENT, or if CURRENT does not contain the name of an existing generation. */
MUST_USE enum store_err generation_find_current(const struct generation_dir *dir,
                                                char name[GENERATION_NAME_SIZE], struct buf *error);

/* Syncs the directory, so that the CURRENT that generation_find_current found is durable. A killed
 * process may have replaced CURRENT only in the page cache. A power cut would then restore the old
 * CURRENT, and the generation that it names may already be deleted. */
MUST_USE enum store_err generation_sync_current(const struct generation_dir *dir,
                                                struct buf *error);

/* Writes the name: "gen-" and the number, which is from 1 to 99999999. */
void generation_format_name(uint32_t number, char name[GENERATION_NAME_SIZE]);

/* Creates DIR and the empty directory of the first generation, and first deletes the files of an
 * interrupted creation. The caller then fills the generation and publishes it. */
MUST_USE enum store_err generation_create_first(const struct generation_dir *dir,
                                                char name[GENERATION_NAME_SIZE], struct buf *error);

/* Creates DIR if it does not exist, and the empty directory of the generation after `current`.
 * Other generations were left by earlier attempts and are deleted. If current is "" because the
 * rows were lost, all generations are kept for an operator to examine, and the new one gets the
 * next free number. */
MUST_USE enum store_err generation_create_next(const struct generation_dir *dir,
                                               const char *current, char name[GENERATION_NAME_SIZE],
                                               struct buf *error);

/* Replaces CURRENT durably, so that `name` is the current generation. REQUIRES: the content of this
 * generation is durable. */
MUST_USE enum store_err generation_publish(const struct generation_dir *dir, const char *name,
                                           struct buf *error);

/* Removes CURRENT durably. Afterwards no generation is valid. */
MUST_USE enum store_err generation_unpublish(const struct generation_dir *dir, struct buf *error);

/* Deletes a generation that is not the current one. If deleting fails, the next start deletes
 * it. */
void generation_remove(const struct generation_dir *dir, const char *name);

/* Deletes every generation except `name`, and CREATING. REQUIRES: a durable CURRENT names `name`.
 * If deleting fails, the next start tries again. */
void generation_remove_others(const struct generation_dir *dir, const char *name);

/* Removes CURRENT, and then deletes every generation. If a step fails, the next start finds lost
 * rows, or rows that are older than the log. */
void generation_remove_all(const struct generation_dir *dir);

/* Appends DIR/name and a 0 byte. */
void generation_append_path(const struct generation_dir *dir, const char *name, struct buf *out);
