/* The queues of the import thread: one *lane* of items for each shard. A lane has at most one batch
 * under way, and collects the next one meanwhile. So a busy upstream gets large batches.
 *
 *   lanes_add* --> lanes_advance --> batches --> confirmed
 *   (not marked)   (a mark: a batch may end here)
 *
 * The items of a *unit*, such as a transaction, take effect together. If they need several shards,
 * they enter the *joint lane*, whose batches are transactions over shards. The items of the other
 * lanes are always older, so a joint batch is sent only when no other batch is under way.
 *
 * Functions that return false have recorded the problem in the attempt, or the loop has aborted it.
 * Then no lane sends items any more. */
#pragma once

#include "ops/import/attempt.h"
#include "router/slots/router.h"

/* A place in the commands of the upstream. */
struct place {
    uint64_t offset;
    uint32_t database;
};

struct lanes;

/* Borrows the attempt. */
struct lanes *lanes_new(struct attempt *attempt);
void lanes_free(struct lanes *lanes);

/* Reads the positions of all shards. To be called first. */
MUST_USE bool lanes_read_positions(struct lanes *lanes);
/* Returns the last position that the shard has confirmed. */
const struct upstream_position *lanes_position(const struct lanes *lanes, uint32_t shard);
uint32_t lanes_count(const struct lanes *lanes);
const struct slot_map *lanes_slot_map(const struct lanes *lanes); /* finds the lane of a key */

/* Sets a function that is called whenever the thread has waited. It must not use the lanes, except
 * for lanes_confirmed_offset. NULL: none. */
void lanes_set_keep_alive(struct lanes *lanes, void (*keep_alive)(void *context), void *context);

/* ---- the state that the next batches store ---- */

/* The first call also lets the lanes send batches. Earlier items must be confirmed. */
void lanes_set_mode(struct lanes *lanes, enum upstream_mode mode, const char *history);
void lanes_set_link(struct lanes *lanes, enum upstream_link link, const char *problem);
/* Continues at the lowest offset of the shards, and returns it. */
struct place lanes_resume(struct lanes *lanes);
/* Continues at this place, whatever the offsets of the shards are. */
void lanes_restart(struct lanes *lanes, struct place place);
/* The shard gets no batches. */
void lanes_leave_out(struct lanes *lanes, uint32_t shard);

/* ---- items ---- */

/* Returns whether the shard has the effect of the command that ends at this offset. */
bool lanes_has_applied(const struct lanes *lanes, uint32_t shard, uint64_t offset);

/* Makes the items up to the next lanes_advance a unit. Returns false if their shards must apply
 * them separately: the cluster has no transactions, clients cannot read the data yet, a shard may
 * have applied some of the items, or the unit has been too large. REQUIRES: all items are
 * marked. */
bool lanes_open_unit(struct lanes *lanes);
bool lanes_has_open_unit(const struct lanes *lanes);

/* Copies the item. In a unit, `shard` may be LANES_SEVERAL. */
#define LANES_SEVERAL UINT32_MAX
void lanes_add(struct lanes *lanes, uint32_t shard, const struct upstream_item *item);
size_t lanes_unmarked_size(const struct lanes *lanes);

/* Marks the items that were added. Their shards will store this place with them. REQUIRES: no unit
 * is open. */
void lanes_mark(struct lanes *lanes, struct place place);
/* Like lanes_mark, but ends the unit, and all other shards may store the place, too. May block,
 * for instance while the lanes are full. */
MUST_USE bool lanes_advance(struct lanes *lanes, struct place place);

/* Returns the replies of the items UPSTREAM_READ of a shard. The caller clears the buffer. */
struct buf *lanes_replies(struct lanes *lanes, uint32_t shard);

/* ---- waiting ---- */

/* Handles the answers and sends the next batches, without blocking. */
MUST_USE bool lanes_update(struct lanes *lanes);
/* Also blocks for at most 100 ms, until the descriptor has one of the `events` of poll. */
MUST_USE bool lanes_wait(struct lanes *lanes, int fd, short events);
/* Blocks until the marked items and the state are confirmed. */
MUST_USE bool lanes_drain(struct lanes *lanes);
/* The same for the last time: all shards store the place of lanes_advance, and the problem of the
 * attempt. If a command has failed, they only store the problem. */
void lanes_finish(struct lanes *lanes);

/* Returns the offset up to which the effects of all commands are committed. O(shards). */
uint64_t lanes_confirmed_offset(const struct lanes *lanes);
