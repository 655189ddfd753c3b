/* The origin of a request is the node that the client is connected to. If another node leads the
 * shard, the origin forwards the request to that leader. This module keeps the forwarded requests
 * of this node until they are answered, and ensures that each of them takes effect once (L8).
 *
 * Whenever the leader or the link to it changes, the origin begins a new *epoch*:
 *
 *  origin                                    leader
 *    |------------- ENTER epoch ------------>|   ends all requests of this origin's older epochs
 *    |------------- OPEN numbers ----------->|   only if it has sent requests in older epochs
 *    |<------------ WELCOME -----------------|   new requests may be sent
 *    |<------------ RECEIPTS ----------------|   when the log that it had at WELCOME is applied
 *    |------------- REQUEST ---------------->|   executes it, unless the epoch has changed again
 *    |<------------ ANSWER ------------------|   after the log entry with the effect is committed
 *    |------------- OPEN numbers ----------->|   a later entry deletes the receipts of all others
 *
 * The log entry with the effect of a request also contains its number and its reply (effect.h). The
 * shard keeps them as a receipt (base/codec/receipts.h). So RECEIPTS shows which requests of the
 * older epochs have taken effect. All others cannot take effect any more, and are sent again. The
 * origin needs no replica of the shard for this.
 *
 * The requests of one client are a sequence. They are sent without waiting for earlier answers, and
 * are executed in the order of origin_send, even if some of them are sent again. Requests for
 * another shard are held back until all earlier requests of the client are answered. So a client
 * may use several shards, and still sees its requests take effect in order. A request with
 * is_parallel is not held back, and keeps its order only within its shard.
 *
 * If this node itself becomes the leader of the shard, it enters at itself, and the requests are
 * executed here. If no leader is known, they wait. server/ needs no other path for these cases.
 *
 * A state machine without sockets and clocks. Only the loop thread calls it. server/ calls the
 * functions of the first part, exec/ and node/ those of the second part. */
#pragma once

#include "router/forward/message.h"
#include "router/forward/request.h"
#include "router/forward/transport.h"

enum {
    /* Limits for the open requests of one client, and for those of all clients together. A single
     * request of a client may be larger. */
    ORIGIN_CLIENT_REQUESTS_MAX = 1024,
    ORIGIN_CLIENT_SIZE_MAX = 1 << 20,
    ORIGIN_SIZE_MAX = 256 << 20,
    /* The last defence if no notice explains why nodes fail: a request that was under way to so
     * many lost nodes is not repeated, unless it may block. */
    ORIGIN_LOST_NODES_MAX = 5,
    /* REPORT_FLAG_COMMIT: a result waits at most this long until this node has applied its entry
     * and its positions. Then no result waits for a shard until the late entry is applied there. */
    ORIGIN_APPLY_WAIT_US = 1000 * 1000,
    /* While requests end, the origin reports the open ones at this interval (FORWARD_OPEN). */
    ORIGIN_CONFIRM_EVERY_US = 100 * 1000,
};

struct origin;

/* ---- for server/ ---- */

/* Returns whether origin_send may be called for this client now. If not, one of the limits above is
 * reached: the client must execute no further requests until this function returns true, which can
 * only happen after origin_next_answer has returned an answer, or after origin_forget_client. */
bool origin_accepts(const struct origin *origin, uint64_t client);

/* Copies the request, and sends it to the leader of the shard, now or later. Returns its number,
 * which is not 0 and larger than those of all earlier requests. origin_next_answer returns exactly
 * one answer for it, unless origin_forget_client is called before. REQUIRES: origin_accepts. */
uint64_t origin_send(struct origin *origin, uint32_t shard, uint64_t client,
                     const struct forward_request *request);

enum origin_result {
    ORIGIN_ANSWERED, /* `reply` is the reply of the leader */
    /* The time forward-timeout has passed without a leader, and the request has had no effect and
     * never will: -CLUSTERDOWN. */
    ORIGIN_NOT_EXECUTED,
    /* Nobody can determine whether the request has taken effect, or what its reply was:
     * -INDETERMINATE. Never the result of a read. */
    ORIGIN_UNKNOWN,
    /* The request is a poison request (notice.h). It has had no effect and never will: -ABORTED. */
    ORIGIN_NOT_REPEATED,
};

struct origin_answer {
    uint64_t number;
    uint64_t client;
    enum origin_result result;
    struct bytes reply; /* RESP in the client's version; valid until the next call of this module */
    bool has_failed;    /* the reply is an error */
    uint32_t database;  /* the selected database afterwards */
    /* The log entry with the effect of the request; index 0: the request has changed nothing. The
     * entry is committed, but this node may not have applied it yet. */
    uint32_t shard;
    uint64_t term, index;
    /* What the request has done. Its bytes are valid as long as `reply`. All zero if the origin
     * has created the result. */
    struct forward_report report;
    struct forward_note note;
    struct bytes request; /* for forward_request_decode; valid as long as `reply`; may be empty */
    uint64_t watch;       /* for WATCH: the value of forward_request.watch for its EXEC */
};

/* Returns the next answer; false: there is none. The answers for one client are returned in the
 * order of its requests. To be called in each turn until it returns false. */
bool origin_next_answer(struct origin *origin, struct origin_answer *answer);

bool origin_has_answers(const struct origin *origin);

/* To be called when a client has disconnected. Its open requests get no answers any more. The
 * leader removes a blocked request from the queues of its keys; requests that are running end as
 * usual. No effect if the client has never sent anything. */
void origin_forget_client(struct origin *origin, uint64_t client);

/* Removes the requests of the client from the queues of the links, and returns whether it has open
 * requests. If so, origin_forget_client must be called before the links are served again.
 * O(queued bytes). */
bool origin_withdraw_requests(struct origin *origin, uint64_t client);

/* CLIENT UNBLOCK: ends the wait of the client's oldest request at the leader, as
 * block_end_wait does. The request is then answered like any other. Returns whether
 * there is such a request, and it may block. */
bool origin_unblock(struct origin *origin, uint64_t client, bool with_error);

/* Lets the leader free the watches of the client. `watch` is origin_answer.watch of its WATCH; no
 * effect if that epoch has ended. REQUIRES: the client has no open WATCH, or EXEC with watches. */
void origin_unwatch(struct origin *origin, uint32_t shard, uint64_t client, uint64_t watch);

/* SCRIPT KILL: the open requests with a script that were sent already are not sent again. If their
 * leader fails before they have taken effect, their result is ORIGIN_NOT_REPEATED. O(open
 * requests). */
void origin_stop_repeating_scripts(struct origin *origin);

/* To be called when this node, as a leader, has ended the requests that `node` had sent for a
 * client in an epoch. No log entry has an effect of those after the number `last_recorded`. If they
 * are requests of this origin, and it has left the epoch, it sends them to the next leader without
 * waiting for receipts. If none is elected, their result is ORIGIN_NOT_EXECUTED, not
 * ORIGIN_UNKNOWN. */
void origin_handle_dropped_requests(struct origin *origin, uint64_t node, uint64_t epoch,
                                    uint64_t client, uint64_t last_recorded);

/* Returns the client whose request has made all changes of the log entry (REPORT_FLAG_OWN_ENTRY);
 * 0: unknown. Only the entry that was applied last is known. *runs_script: as in its request. */
uint64_t origin_find_writer(const struct origin *origin, uint32_t shard, uint64_t index,
                            bool *runs_script);

/* Returns the index of the newest log entry with the effect of an answered request; 0: none. */
uint64_t origin_answered_index(const struct origin *origin, uint32_t shard);

/* A barrier is passed when this node has applied the effects of all requests that had a result when
 * the barrier was set. A new barrier replaces the earlier one. Both functions are O(shards). */
void origin_set_barrier(struct origin *origin);
bool origin_has_passed_barrier(const struct origin *origin);

/* Returns the bytes of the client's requests that have no result yet. */
size_t origin_client_size(const struct origin *origin, uint64_t client);

/* Returns the number of requests that have no result yet. */
size_t origin_open_count(const struct origin *origin);
uint64_t origin_request_count(const struct origin *origin); /* calls of origin_send so far */

/* ---- for exec/ ---- */

/* To be called for each applied entry, in order, because CLIENT TRACKING relies on them. `rows` are
 * the rows of the entry; none for entries of other kinds. */
void origin_apply_entry(struct origin *origin, uint32_t shard, uint64_t index, struct bytes rows);
/* To be called when a snapshot has replaced the entries of the shard up to this index. */
void origin_handle_snapshot(struct origin *origin, uint32_t shard, uint64_t index);
/* Adds a key that was read from this node's replica to the sample for the leader (read_sample.h).
 * origin_samples_reads returns false while the sample is full. */
bool origin_samples_reads(const struct origin *origin, uint32_t shard);
void origin_sample_read(struct origin *origin, uint32_t shard, uint32_t database, struct bytes key);

/* ---- for node/ ---- */

struct origin_options {
    struct transport *transport; /* borrowed */
    uint64_t node;               /* id of this node */
    uint64_t incarnation;        /* random number of this process, not 0 */
    uint32_t shard_count;        /* origin_add_shard raises it */
    uint64_t timeout_us;         /* the directive forward-timeout */
};

struct origin *origin_new(const struct origin_options *options);
void origin_free(struct origin *origin); /* NULL is legal */
/* Adds a shard without a known leader. REQUIRES: `shard` is the next free id. */
void origin_add_shard(struct origin *origin, uint32_t shard);

void origin_set_timeout(struct origin *origin, uint64_t timeout_us);
/* Sets the time for all other functions, and ends requests that have waited for too long. To be
 * called once in each turn. */
void origin_tick(struct origin *origin, uint64_t now_us);
/* Sets the leader of a shard as this node knows it, which may be this node. node 0: unknown.
 * No effect if a newer term is known: a deposed leader lacks the receipts of its successors. */
void origin_set_leader(struct origin *origin, uint32_t shard, uint64_t node, uint64_t term);
/* Why the requests for a shard may make no progress although its leader is known. The time counts
 * as time without a leader. */
struct origin_trouble {
    bool is_link_silent; /* nothing arrives on the link from the leader */
    /* No snapshot and no large entry is on its way to this node. So the log, which the leader must
     * commit before it sends receipts, makes progress only if entries are applied. */
    bool is_log_idle;
};
void origin_set_trouble(struct origin *origin, uint32_t shard, struct origin_trouble trouble);
/* To be called after transport_open_link and transport_close_link. */
void origin_handle_link(struct origin *origin, uint64_t node, bool is_up);
/* Handles a notice (enum forward_notice) about the request `number` of the process `incarnation`.
 * Ignores unknown requests and kinds. Returns whether the request has become a poison request by
 * this notice. */
bool origin_handle_notice(struct origin *origin, uint64_t node, uint64_t incarnation,
                          uint64_t number, unsigned notice);
/* Returns whether the oldest open request of the client is a poison request, which may never
 * end. */
bool origin_awaits_poison_request(struct origin *origin, uint64_t client);
/* To be called when the link that carries the notices of the node has ended, after all of these
 * notices were handled. The process of the node may have ended. O(open requests). */
void origin_handle_lost_node(struct origin *origin, uint64_t node);
/* Handles a message of a leader. Returns false if it is no message for an origin (L11). */
MUST_USE bool origin_receive(struct origin *origin, uint64_t node,
                             const struct forward_message *message);

/* Returns the present shard of an encoded request that was sent to `shard`. */
typedef uint32_t origin_route_fn(void *context, uint32_t shard, struct bytes request);

/* To be called when the origin has gained shards by splits. An open request whose keys belong to a
 * child now is sent there, in its order, once the receipts of the parent show that it has had no
 * effect. O(open requests). */
void origin_update_routes(struct origin *origin, origin_route_fn *route, void *context);
