/* What one connection copies for a backup: a cut, and one stream of frames at a time
 * (ops/backup/FORMAT.md). The stream is produced part by part as the client reads it, so a slow
 * client costs no memory.
 *
 *   backup_export_new --> the archive is on --> the watermarks have passed --> the cut is ready
 *                     --> any number of streams of the log --> at most one stream of the base
 *
 * All functions run on the loop and do not block. */
#pragma once

#include "base/resp/resp_reply.h"
#include "ops/cluster/cluster_state.h"

struct backup_export;

enum backup_export_state {
    BACKUP_EXPORT_WAITING,
    BACKUP_EXPORT_READY, /* the cut, and if a stream is open, its next part or its end */
    BACKUP_EXPORT_FAILED,
};

/* Borrows `cluster`. Without has_rows, only the time and the indexes of the cut are kept. */
struct backup_export *backup_export_new(const struct cluster_state *cluster, bool has_rows);
/* If a job is reading the cut, the export is freed when the job ends. */
void backup_export_free(struct backup_export *export);

/* Continues the work. After WAITING, call it again in each turn. */
enum backup_export_state backup_export_poll(struct backup_export *export);

/* Returns the error reply, without '-'; NULL: the last poll has not returned FAILED. */
const char *backup_export_error(const struct backup_export *export);
/* Returns whether only the stream of the log has failed, so that another one may be opened. */
bool backup_export_has_gap(const struct backup_export *export);

/* ---- REQUIRES: a poll has returned READY ---- */

uint32_t backup_export_shard_count(const struct backup_export *export); /* of its cut */
uint64_t backup_export_time_us(const struct backup_export *export);
uint64_t backup_export_last_index(const struct backup_export *export, uint32_t shard);

bool backup_export_has_rows(const struct backup_export *export);
bool backup_export_has_stream(const struct backup_export *export);
bool backup_export_has_opened_base(const struct backup_export *export);

/* Both end the previous stream. `first_indexes` has an index above 0 for each shard, and is copied.
 * REQUIRES: !backup_export_has_opened_base, and for the base backup_export_has_rows. */
void backup_export_open_log(struct backup_export *export, const uint64_t *first_indexes);
/* The base begins with this row of this shard, or the next one. The key is copied. */
void backup_export_open_base(struct backup_export *export, uint32_t shard, struct bytes first_key);

/* Replies with the next part of the stream, or with null at its end. REQUIRES: a stream is open,
 * and the last call was a poll that has returned READY. */
void backup_export_reply_part(struct backup_export *export, struct reply *reply);
