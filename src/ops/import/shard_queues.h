/* The *shard queues* of the import thread: one queue of items for each shard. A queue has at most
 * one batch under way, and collects the next one meanwhile. So a busy upstream gets large batches.
 *
 *   shard_queues_add* --> shard_queues_advance --> batches --> confirmed
 *   (not marked)          (a mark: a batch may end here)
 *
 * The items of a *unit*, such as a transaction, take effect together. If they need several shards,
 * they enter the *joint queue*, whose batches are transactions over shards. The items of the other
 * queues are always older, so a joint batch is sent only when no other batch is under way.
 *
 * Functions that return false have recorded the problem in the attempt, or the loop has aborted it.
 * Then no queue sends items any more. */
#pragma once

#include "ops/import/attempt.h"
#include "router/slots/slot_map.h"

/* A place in the commands of the upstream. */
struct place {
    uint64_t offset;
    uint32_t database;
};

struct shard_queues;

/* Borrows the attempt. */
struct shard_queues *shard_queues_new(struct attempt *attempt);
void shard_queues_free(struct shard_queues *queues);

/* Reads the positions of all shards. To be called first. */
MUST_USE bool shard_queues_read_positions(struct shard_queues *queues);
/* Returns the last position that the shard has confirmed. */
const struct upstream_position *shard_queues_position(const struct shard_queues *queues,
                                                      uint32_t shard);
uint32_t shard_queues_count(const struct shard_queues *queues);
/* Finds the queue of a key. */
const struct slot_map *shard_queues_slot_map(const struct shard_queues *queues);

/* Sets a function that is called whenever the thread has waited. It must not use the queues, except
 * for shard_queues_confirmed_offset. NULL: none. */
void shard_queues_set_keep_alive(struct shard_queues *queues, void (*keep_alive)(void *context),
                                 void *context);

/* ---- the state that the next batches store ---- */

/* The first call also lets the queues send batches. Earlier items must be confirmed. */
void shard_queues_set_mode(struct shard_queues *queues, enum upstream_mode mode,
                           const char *history);
void shard_queues_set_link(struct shard_queues *queues, enum upstream_link link,
                           const char *problem);
/* Continues at the lowest offset of the shards, and returns it. */
struct place shard_queues_resume(struct shard_queues *queues);
/* Continues at this place, whatever the offsets of the shards are. */
void shard_queues_restart(struct shard_queues *queues, struct place place);
/* The shard gets no batches. */
void shard_queues_leave_out(struct shard_queues *queues, uint32_t shard);

/* ---- items ---- */

/* Returns whether the shard has the effect of the command that ends at this offset. */
bool shard_queues_has_applied(const struct shard_queues *queues, uint32_t shard, uint64_t offset);

/* Makes the items up to the next shard_queues_advance a unit. Returns false if their shards must
 * apply them separately: the cluster has no transactions, a shard
 * may have applied some of the items, or the unit has been too large. REQUIRES: all items are
 * marked. */
bool shard_queues_open_unit(struct shard_queues *queues);
bool shard_queues_has_open_unit(const struct shard_queues *queues);

/* Copies the item. In a unit, `shard` may be SHARD_QUEUES_SEVERAL. */
#define SHARD_QUEUES_SEVERAL UINT32_MAX
void shard_queues_add(struct shard_queues *queues, uint32_t shard,
                      const struct upstream_item *item);
size_t shard_queues_unmarked_size(const struct shard_queues *queues);

/* Marks the items that were added. Their shards will store this place with them. REQUIRES: no unit
 * is open. */
void shard_queues_mark(struct shard_queues *queues, struct place place);
/* Like shard_queues_mark, but ends the unit, and all other shards may store the place, too. May
 * block, for instance while the queues are full. */
MUST_USE bool shard_queues_advance(struct shard_queues *queues, struct place place);

/* Returns the replies of the items UPSTREAM_READ of a shard. The caller clears the buffer. */
struct buf *shard_queues_replies(struct shard_queues *queues, uint32_t shard);

/* ---- waiting ---- */

/* Handles the answers and sends the next batches, without blocking. */
MUST_USE bool shard_queues_update(struct shard_queues *queues);
/* Also blocks for at most 100 ms, until the descriptor has one of the `events` of poll. */
MUST_USE bool shard_queues_wait(struct shard_queues *queues, int fd, short events);
/* Blocks until the marked items and the state are confirmed. */
MUST_USE bool shard_queues_drain(struct shard_queues *queues);
/* The same for the last time: all shards store the place of shard_queues_advance, and the problem
 * of the attempt. If a command has failed, they only store the problem. */
void shard_queues_finish(struct shard_queues *queues);

/* Returns the offset up to which the effects of all commands are committed. O(shards). */
uint64_t shard_queues_confirmed_offset(const struct shard_queues *queues);
