/* The owner of the catalog entries (data/keyspace/catalog.h) on this node. It passes each
 * applied change to the component that uses this kind of catalog entry, and then reports to the
 * other nodes that the change is in use. README.md has a drawing. */
#pragma once

#include "data/keyspace/catalog.h"
#include "exec/catalog/confirmation.h"
#include "exec/catalog/writer.h"

/* The functions of the component that uses one kind of catalog entry. Each may be NULL. */
struct catalog_handler {
    /* Called for each changed catalog entry. It uses entry->exists and entry->data. After a
     * received snapshot, it is also called for catalog entries that are the same as before. */
    void (*apply)(void *context, const struct catalog_entry *entry);
    /* Called once after one or more catalog entries of the kind have changed. */
    void (*finish)(void *context);
    void *context;
};

struct catalog_owner;

/* Borrows `catalog`. */
struct catalog_owner *catalog_owner_new(struct catalog *catalog);
void catalog_owner_free(struct catalog_owner *owner); /* NULL is legal */

/* To be called once for each kind, before the first catalog_owner_apply. Changes of a kind without
 * a handler are ignored. */
void catalog_owner_set_handler(struct catalog_owner *owner, enum catalog_kind kind,
                               struct catalog_handler handler);

/* Calls the handlers for the catalog entries that have changed since the last call, and returns
 * whether there were any. applied_index is that of shard 0. No command may be running. */
bool catalog_owner_apply(struct catalog_owner *owner, uint64_t applied_index);

/* Returns the applied_index of the last catalog_owner_apply that has returned. */
uint64_t catalog_owner_applied_index(const struct catalog_owner *owner);
/* Returns whether this entry is applied, and neither it nor a later one has changed a catalog
 * entry. */
bool catalog_owner_is_unchanged_since(const struct catalog_owner *owner, uint64_t index);

/* The time in which a changed library or user reaches the other nodes. A transaction waits for it,
 * so that no request finds its keys with the function or the permission of before (README.md). */
struct catalog_rollout {
    uint64_t index;    /* catalog_library_or_user_index */
    uint64_t until_us; /* since boot; a node that has not confirmed the index by then is left out */
};

/* Returns the rollout of the newest change, whose time begins with the first call. */
struct catalog_rollout catalog_owner_track_rollout(struct catalog_owner *owner, uint64_t now_us);
/* O(links) until the time of the rollout is over. */
bool catalog_owner_has_rolled_out(const struct catalog_owner *owner, struct catalog_rollout rollout,
                                  uint64_t now_us);

/* catalog_owner_send_status sends the status of this node (confirmation.h). To be called in each
 * turn. catalog_owner_has_work returns whether the status has changed since then, so that the loop
 * must not sleep. */
void catalog_owner_send_status(struct catalog_owner *owner);
bool catalog_owner_has_work(const struct catalog_owner *owner);

struct catalog_writer *catalog_owner_writer(const struct catalog_owner *owner);
struct catalog_confirmation *catalog_owner_confirmation(const struct catalog_owner *owner);
