/* Keyspace events (notify-keyspace-events), and the messages that transactions and scripts publish.
 * Commands report both while they run. Each shard has one FIFO queue for them. The node that ran
 * the command publishes an event or message when the log entry with the change is applied (L1).
 *
 * A task that holds a shard collects its events and messages in request->result.unpublished,
 * because it is not known before its end for which entry they must wait, and whether the task is
 * aborted. */
#pragma once

#include "base/util/buf.h"
#include "exec/state/request.h"

struct entry;
struct exec;
struct exec_shard;
struct request;

/* The message of a PUBLISH or SPUBLISH. */
struct exec_message {
    int kind; /* enum topic_kind, which exec only passes on */
    struct bytes channel, text;
};

/* Sets whether the outbox gets each key that an applied entry changes. This
 * works on leaders and followers. */
void events_track_changes(struct exec *exec, bool is_on);

/* Returns the log index of the shard up to which the outbox has got the changed keys. */
uint64_t events_reported_index(const struct exec *exec, uint32_t shard);

/* Copies a message that the running transaction or script of the request publishes. The message is
 * published in the order of the keyspace events, when the changes of the request and all earlier
 * changes of its shard are applied. It is dropped if they are lost (L1). */
void events_store_message(struct request *request, const struct exec_message *message);
/* Publishes and frees request->result.unpublished. To be called after the reply of the request. */
void events_publish_stored(struct exec *exec, struct request *request);

/* events_queue_message copies a message, and publishes it after the events and messages of the
 * entry at the gate. REQUIRES: events_can_queue_message, which returns false if the entry is
 * applied or lost, or if events of later entries may exist. */
bool events_can_queue_message(const struct exec *exec, struct exec_gate gate);
void events_queue_message(struct exec *exec, struct exec_gate gate,
                          const struct exec_message *message);

/* ---- for exec/ ---- */

struct event_queue {
    struct buf queue; /* events and messages in log order; each waits until its entry is applied */
    size_t published; /* The events in this many bytes at the start are published already. */
    uint64_t newest_term, newest_index; /* log position of the last event */
    struct buf *held; /* collects new events while a task holds the shard; NULL: none does */
};

/* Stores an event until its log entry is applied. The event belongs to a change in the open entry
 * of the shard, or to a key that was not found (class 'm'). `event` must be a static text. Events
 * whose class is not configured are ignored. Returns the index of that entry, or 0 if the event was
 * ignored, was published at once, or is collected by a task. */
uint64_t events_record(struct exec_shard *es, int database, char event_class, const char *event,
                       struct bytes key);

bool events_is_class_enabled(const struct exec *exec, char event_class);

/* Adds an event of any shard to those that the request has collected. Copies the name. */
void events_store(struct request *request, int database, struct bytes name, struct bytes key);

/* Collects new events of the shard in the result of the request, until a call with NULL. */
void events_hold(struct exec_shard *es, struct request *request);

/* Returns the log index at which all queued events and messages are published; 0: there are
 * none. */
uint64_t events_gate_of_queued(const struct exec_shard *es);

/* Returns the log index for an event or message that belongs to no change; 0: it need not wait. */
uint64_t events_gate_of_next(const struct exec_shard *es);

/* Moves the events and messages that the request has collected to the queue of the shard, where
 * they wait for the entry at `index`. */
void events_queue_held(struct exec_shard *es, struct request *request, uint64_t index);

/* Appends the events that the request has collected, for txn_event_next. */
void events_encode_held(const struct request *request, struct buf *out);

void events_drop_held(struct request *request);

/* Publishes the events of an applied entry if this node proposed the entry. This may happen after
 * this node has lost the leadership. If another entry has replaced the proposed one in the log, its
 * events are dropped. */
void events_publish_applied(struct exec_shard *es, const struct entry *entry);

/* Returns whether the rows flush or swap databases. A P row that will do so does not count. */
bool events_rows_change_databases(struct bytes rows);

/* Adds each key that the rows of an applied entry name to the outbox. */
void events_report_changes(const struct exec_shard *es, uint64_t index, struct bytes rows);
/* The same for a whole entry. Also reports its flush or SWAPDB, unless this has happened. */
void events_report_entry(const struct exec_shard *es, uint64_t index, struct bytes rows,
                         bool is_flush_reported);

/* Adds OUTBOX_ALL_CHANGED for this entry. */
void events_report_any_change(struct exec *exec, uint32_t shard, uint64_t index);

/* The same for the applied index, if changes are tracked. Needed when the rows of the shard were
 * replaced or its uncommitted changes were dropped. */
void events_report_all_keys(const struct exec_shard *es);

void events_free_queue(struct exec_shard *es);
