/* The owner of the records of the cluster (data/keyspace/records.h) on this node. It passes each
 * applied change to the component that uses this kind of record, and then reports to the other
 * nodes that the change is in use. README.md has a drawing. */
#pragma once

#include "data/keyspace/records.h"
#include "exec/catalog/confirmation.h"
#include "exec/catalog/writer.h"

/* The functions of the component that uses one kind of record. Each may be NULL. */
struct record_handler {
    /* Called for each changed record. It uses record->exists and record->data. After a received
     * snapshot, it is also called for records that are the same as before. */
    void (*apply)(void *context, const struct record *record);
    /* Called once after one or more records of the kind have changed. */
    void (*finish)(void *context);
    void *context;
};

struct record_owner;

/* Borrows `records`. */
struct record_owner *record_owner_new(struct records *records);
void record_owner_free(struct record_owner *owner); /* NULL is legal */

/* To be called once for each kind, before the first record_owner_apply. Changes of a kind without a
 * handler are ignored. */
void record_owner_set_handler(struct record_owner *owner, enum record_kind kind,
                              struct record_handler handler);

/* Calls the handlers for the records that have changed since the last call, and returns whether
 * there were any. applied_index is that of shard 0. No command may be running. */
bool record_owner_apply(struct record_owner *owner, uint64_t applied_index);

/* Returns the applied_index of the last record_owner_apply. */
uint64_t record_owner_applied_index(const struct record_owner *owner);
/* Returns whether this entry is applied, and neither it nor a later one has changed a record. */
bool record_owner_is_unchanged_since(const struct record_owner *owner, uint64_t index);

/* record_owner_send_status sends the status of this node (confirmation.h). To be called in each
 * turn. record_owner_has_work returns whether the status has changed since then, so that the loop
 * must not sleep. */
void record_owner_send_status(struct record_owner *owner);
bool record_owner_has_work(const struct record_owner *owner);

struct record_writer *record_owner_writer(const struct record_owner *owner);
struct record_confirmation *record_owner_confirmation(const struct record_owner *owner);
