/* The table for WATCH records which connections must be notified when a key changes, on leaders and
 * followers. It has no rows, and costs nothing while no key is watched. Only WATCH adds entries
 * (exec/request/multi.c). */
#pragma once

#include "base/util/bytes.h"
#include "base/util/list.h"

struct watch_table;

/* hash_seed: must be secret, because clients choose the keys. */
struct watch_table *watch_table_new(uint64_t hash_seed);
void watch_table_free(struct watch_table *table); /* REQUIRES: no watch is left. NULL is legal */

/* Adds (database, key) to the watches of a connection; *is_dirty becomes true when the key changes.
 * Watching a key twice changes nothing. O(1). was_expired: the key had already expired, so that its
 * removal is not a change. */
void watch_add(struct watch_table *table, struct list *watches, bool *is_dirty, int database,
               struct bytes key, bool was_expired);
/* Removes all watches of one connection, in all shards. */
void watch_remove_all(struct list *watches);
/* Returns the memory of these watches in bytes. O(1). */
size_t watch_memory(const struct list *watches);

bool watch_is_empty(const struct watch_table *table);
/* Notifies the connections that watch a changed key. */
void watch_notify_key(struct watch_table *table, int database, struct bytes key);

/* Notifies the connections that watched a key before it expired, because the expired key was
 * removed. */
void watch_notify_expired_key(struct watch_table *table, int database, struct bytes key);

/* After watch_hold_notifications, no connection is notified until one of the other two functions is
 * called. watch_drop_held_notifications restores the watches as if no key had changed. */
void watch_hold_notifications(struct watch_table *table);
void watch_send_held_notifications(struct watch_table *table);
void watch_drop_held_notifications(struct watch_table *table);

/* Notifies all watches at once, even while notifications are held. */
void watch_notify_all(struct watch_table *table);

/* True if at least one key has expired since the connection began to watch it. is_expired must
 * return whether a key has expired. */
bool watch_has_expired_key(struct list *watches,
                           bool (*is_expired)(void *context, int database, struct bytes key),
                           void *context);

/* Returns whether the key has a watch that no change has notified, and whose is_dirty `matches`
 * accepts. Sets *was_expired as it was passed to watch_add. O(watches of the key). */
bool watch_find_unchanged(const struct watch_table *table, int database, struct bytes key,
                          bool (*matches)(void *context, const bool *is_dirty), void *context,
                          bool *was_expired);

/* Calls visit for each watched key of a connection. EXEC uses this function to load cold keys. */
void watch_visit_keys(struct list *watches,
                      void (*visit)(void *context, int database, struct bytes key), void *context);

/* Notifies the watches of a database that was flushed or swapped, or of EVERY_DATABASE. is_changed
 * must return whether the flush or swap changes this key; NULL: it changes all keys. is_changed may
 * also set *was_expired, which has the same meaning as in watch_add. */
void watch_notify_database(struct watch_table *table, int database,
                           bool (*is_changed)(void *context, struct bytes key, bool *was_expired),
                           void *context);
