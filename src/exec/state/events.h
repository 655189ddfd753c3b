/* Keyspace events (notify-keyspace-events), and the messages that transactions and scripts publish.
 * Commands report both while they run. Each shard has one FIFO queue for them. The node that ran
 * the command publishes an event or message when the log entry with the change is applied (L1).
 *
 * A run that holds a shard collects its events and messages in request->result.unpublished, because
 * it is not known before its end for which entry they must wait, and whether the run is aborted. */
#pragma once

#include "exec/internal.h"

/* Stores an event until its log entry is applied. The event belongs to a change in the open entry
 * of the shard, or to a key that was not found (class 'm'). `event` must be a static text. Events
 * whose class is not configured are ignored. */
void exec_record_event(struct exec_shard *es, int database, char event_class, const char *event,
                       struct bytes key);

/* To be called at the end of a run that was not aborted, before its gates are collected. Moves its
 * events and messages to the queue of its shard, and makes its reply wait for the same entry. So
 * the client receives the reply only after they are published. */
void exec_queue_events_of_run(struct run *run);

/* Returns whether any class of events is configured. */
static inline bool exec_publishes_events(const struct exec *exec)
{
    return exec->limits.events[0] != 0;
}

/* Publishes the events of an applied entry if this node proposed the entry. This may happen after
 * this node has lost the leadership. If another entry has replaced the proposed one in the log, its
 * events are dropped. */
void exec_publish_events(struct exec_shard *es, const struct entry *entry);

/* Calls exec_callbacks.changed for each key that the rows of an applied entry change. */
void exec_report_changes(const struct exec_shard *es, uint64_t index, struct bytes rows);

/* Calls exec_callbacks.changed for all keys of the shard. Needed when the rows of the shard were
 * replaced or its uncommitted changes were dropped. */
void exec_report_all_keys_changed(const struct exec_shard *es);

void exec_free_events(struct exec_shard *es);
