/* Client-side caching (CLIENT TRACKING): clients cache the values that they have read, and the
 * server sends them a message when a value changes.
 *
 * The server records which clients have read a key. When an applied log entry changes the key,
 * these clients receive an invalidation message, and the server deletes the record. The changed
 * keys are taken from the rows of the log entry. So every kind of change is reported, on leaders
 * and on followers, and never before it is committed (L1). The keys of a transaction over several
 * shards are also reported when they are prepared (exec/replica/txn_positions.h).
 *
 * Clients with the option BCAST get the names of all changed keys that begin with certain prefixes.
 * The server does not record what these clients read.
 *
 * A message names only keys that the user of the client may read, and with REDIRECT also the user
 * of the receiver.
 *
 * A request that another node executes reports its reads with its result. By then this node may
 * have applied a later change of such a key. So the newest changes are kept by the hashes of their
 * keys, and the message for a key that has changed since the read follows the reply.
 *
 * When this node loses a leadership or receives a snapshot, it sends all clients a message to drop
 * their whole cache. It does the same again and again while it lags behind a leader. */
#pragma once

#include "base/util/hash_index.h"
#include "commands/core/command.h"
#include "exec/state/sessions.h"
#include "server/push/key_writers.h"
#include "server/session/session.h"

struct origin;
struct tracked_shard;

struct tracking {
    struct sessions *sessions;
    const struct origin *origin; /* NULL: no requests are forwarded */
    uint64_t clients;            /* number of clients with CLIENT TRACKING */
    uint64_t noloop_clients;     /* number of clients with the option NOLOOP */
    struct hash_index keys;      /* struct tracked_key: the keys that clients have read */
    struct list by_age;          /* the same keys as a list, the oldest first */
    uint64_t epoch;              /* Keys of earlier epochs are invalid, but not freed yet. */
    uint64_t further_keys;       /* what long names add to the count for tracking-table-max-keys */
    uint64_t items;              /* total number of clients that are recorded for the keys */
    struct list prefixes;        /* struct tracked_prefix: the prefixes of clients with BCAST */
    uint64_t prefix_count;
    struct key_writers writers;   /* only while a client has the option NOLOOP */
    struct tracked_shard *shards; /* only with an origin node */
    bool has_local_requests;      /* This node has executed a request of a tracking client. */
    uint64_t complete_us; /* All changes that were committed before this time are reported. */
    uint64_t seed;        /* seed of the hash functions */
};

/* The options of CLIENT TRACKING ON. The caller of tracking_start fills it in. */
struct tracking_mode {
    bool is_broadcast, is_optin, is_optout, is_noloop;
    uint64_t redirect; /* id of the client that receives the messages; 0: the client itself */
};

/* The options and the state of CLIENT TRACKING for one client. */
struct client_tracking {
    struct tracking *table;
    bool is_broadcast, is_optin, is_optout, is_noloop;
    bool is_caching_set;     /* CLIENT CACHING applies to the next command or transaction. */
    bool is_redirect_broken; /* The client of the option REDIRECT has disconnected. */
    uint64_t redirect;       /* id of the client that receives the messages; 0: the client itself */
    int prefix_count;
    /* The current request has read keys, and its reply is not complete. Until the reply is
     * complete, messages for the client wait in `held`. Otherwise a message could arrive before the
     * value that it invalidates. */
    bool has_read;
    struct buf held;
};

void tracking_init(struct tracking *tracking, struct sessions *sessions, uint64_t seed);
void tracking_fini(struct tracking *tracking);
void tracking_set_origin(struct tracking *tracking, const struct origin *origin);

/* These functions record which keys a command has read or changed. They are called after each
 * command; the second one after those of transactions and scripts. `gate` is the log entry with the
 * changes; NULL: there are none. */
void tracking_record_command(struct tracking *tracking, struct session *session,
                             const struct command *command, const struct bytes *argv, int argc,
                             const struct exec_gate *gate);
void tracking_record_inner_command(struct tracking *tracking, const struct exec_inner *inner);

/* Returns whether the keys that the session's current request reads are recorded. */
bool tracking_records_reads(const struct session *session);

/* Records the keys that a command has read at the leader of the shard, which had applied the log up
 * to `seen`; 0: unknown. The reply of the request must not be complete yet. */
void tracking_record_forwarded_read(struct session *session, const struct queued *command,
                                    uint32_t shard, uint64_t seen);

/* For a client with BCAST whose read may have blocked at the leader. Its messages are not delayed
 * during such a request, so they can overtake the value that they invalidate. Sends another message
 * for each key that may have changed. The parameters are those of the function above. */
void tracking_repeat_broadcasts(struct session *session, const struct queued *command,
                                uint32_t shard, uint64_t seen);

/* Sends the client a message after the reply of its current request to drop its whole cache. */
void tracking_invalidate_cache(struct session *session);

/* To be called when the reply of the current request is complete. Sends the messages that had to
 * wait for this reply, and ends the effect of CLIENT CACHING. session->tracking must not be
 * NULL. */
void tracking_end_request(struct session *session);

/* Sends a message to the clients that have read the key, because an applied log entry has changed
 * it. key NULL: any key may have changed. */
void tracking_handle_changed_key(struct tracking *tracking, uint32_t shard, uint64_t index,
                                 const struct bytes *key);

/* Sends the changed keys to the clients with the option BCAST. To be called whenever log entries
 * were applied, before a client begins its next request. Otherwise the message would follow the
 * reply to this request, although an earlier reply has shown the entries (L15). */
void tracking_send_broadcasts(struct tracking *tracking);

/* Invalidates all keys if this node lags, and applies a lowered tracking-table-max-keys. To be
 * called once per turn. Returns false if the next turn must continue with this. */
bool tracking_maintain(struct tracking *tracking);

/* Turns CLIENT TRACKING off for the client. No effect if it is already off. */
void tracking_stop(struct session *session);

/* ---- for tracking_commands.c ---- */

/* Turns on tracking with the wanted options, or changes the options if it is already on. */
void tracking_start(struct tracking *tracking, struct session *session,
                    const struct tracking_mode *wanted);

/* CLIENT CACHING: applies to the next command or transaction. */
void tracking_set_caching(struct session *session);

void tracking_add_prefix(struct session *session, struct bytes text); /* only with BCAST */

/* Finds the next prefix of the client. *at is NULL for the first one. Returns false at the end. */
bool tracking_next_prefix(const struct session *session, const struct list **at,
                          struct bytes *text);
