/* The home of a request is the node that the client is connected to. If another node leads the
 * shard, the home forwards the request to that leader. This module keeps the forwarded requests of
 * this node until they are answered, and ensures that each of them takes effect once (L8).
 *
 * Whenever the leader or the link to it changes, the home begins a new *epoch*:
 *
 *   home                                   leader
 *    |------------- ENTER epoch ------------>|   ends all requests of this home's older epochs
 *    |------------- OPEN numbers ----------->|   only if the home has sent requests in older epochs
 *    |<------------ WELCOME -----------------|   new requests may be sent
 *    |<------------ RECEIPTS ----------------|   when the log that it had at WELCOME is applied
 *    |------------- REQUEST ---------------->|   executes it, unless the epoch has changed again
 *    |<------------ ANSWER ------------------|   after the log entry with the effect is committed
 *    |------------- OPEN numbers ----------->|   a later entry deletes the receipts of all others
 *
 * The log entry with the effect of a request also contains its number and its reply (effect.h). The
 * shard keeps them as a receipt (base/codec/receipts.h). So RECEIPTS shows which requests of the
 * older epochs have taken effect. All others cannot take effect any more, and are sent again. The
 * home needs no replica of the shard for this.
 *
 * The requests of one client are a sequence. They are sent without waiting for earlier answers, and
 * are executed in the order of home_send, even if some of them are sent again. Requests for another
 * shard are held back until all earlier requests of the client are answered. So a client may use
 * several shards, and still sees its requests take effect in order. A request with is_parallel
 * is not held back, and keeps its order only within its shard.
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
    HOME_CLIENT_REQUESTS_MAX = 1024,
    HOME_CLIENT_SIZE_MAX = 1 << 20,
    HOME_SIZE_MAX = 256 << 20,
    /* The last defence if no notice explains why nodes fail: a request that was under way to so
     * many lost nodes is not repeated, unless it may block. */
    HOME_LOST_NODES_MAX = 5,
    /* REPORT_WISH_COMMIT: a result waits at most this long until this node has applied its entry
     * and its positions. Then no result waits for a shard until the late entry is applied there. */
    HOME_APPLY_WAIT_US = 1000 * 1000,
    /* While requests end, the home reports the open ones at this interval (FORWARD_OPEN). */
    HOME_CONFIRM_EVERY_US = 100 * 1000,
};

struct home;

/* ---- for server/ ---- */

/* Returns whether home_send may be called for this client now. If not, one of the limits above is
 * reached: the client must execute no further requests until this function returns true, which can
 * only happen after home_next_answer has returned an answer, or after home_forget_client. */
bool home_accepts(const struct home *home, uint64_t client);

/* Copies the request, and sends it to the leader of the shard, now or later. Returns its number,
 * which is not 0 and larger than those of all earlier requests. home_next_answer returns exactly
 * one answer for it, unless home_forget_client is called before. REQUIRES: home_accepts. */
uint64_t home_send(struct home *home, uint32_t shard, uint64_t client,
                   const struct forward_request *request);

enum home_result {
    HOME_ANSWERED, /* `reply` is the reply of the leader */
    /* The time forward-timeout has passed without a leader, and the request has had no effect and
     * never will: -CLUSTERDOWN. */
    HOME_NOT_EXECUTED,
    /* Nobody can determine whether the request has taken effect, or what its reply was:
     * -INDETERMINATE. Never the result of a read. */
    HOME_UNKNOWN,
    /* The request is a culprit (notice.h). It has had no effect and never will: -ABORTED. */
    HOME_NOT_REPEATED,
};

struct home_answer {
    uint64_t number;
    uint64_t client;
    enum home_result result;
    struct bytes reply; /* RESP in the client's version; valid until the next call of this module */
    bool has_failed;    /* the reply is an error */
    uint32_t database;  /* the selected database afterwards */
    /* The log entry with the effect of the request; index 0: the request has changed nothing. The
     * entry is committed, but this node may not have applied it yet. */
    uint32_t shard;
    uint64_t term, index;
    /* What the request has done. Its bytes are valid as long as `reply`. All zero if the home
     * has created the result. */
    struct forward_report report;
    struct forward_note note;
    struct bytes request; /* for forward_request_decode; valid as long as `reply`; may be empty */
    uint64_t watch;       /* for WATCH: the value of forward_request.watch for its EXEC */
};

/* Returns the next answer; false: there is none. The answers for one client are returned in the
 * order of its requests. To be called in each turn until it returns false. */
bool home_next_answer(struct home *home, struct home_answer *answer);

bool home_has_answers(const struct home *home);

/* To be called when a client has disconnected. Its open requests get no answers any more. The
 * leader removes a blocked request from the queues of its keys; requests that are running end as
 * usual. No effect if the client has never sent anything. */
void home_forget_client(struct home *home, uint64_t client);

/* CLIENT UNBLOCK: ends the wait of the client's oldest request at the leader, as
 * block_end_wait does. The request is then answered like any other. Returns whether
 * there is such a request, and it may block. */
bool home_unblock(struct home *home, uint64_t client, bool with_error);

/* SCRIPT KILL: the open requests with a script that were sent already are not sent again. If their
 * leader fails before they have taken effect, their result is HOME_NOT_REPEATED. O(open
 * requests). */
void home_stop_repeating_scripts(struct home *home);

/* To be called when this node, as a leader, has ended the requests that `node` had sent for a
 * client in an epoch. No log entry has an effect of those after the number `last_recorded`. If they
 * are requests of this home, and it has left the epoch, it sends them to the next leader without
 * waiting for receipts. If none is elected, their result is HOME_NOT_EXECUTED, not HOME_UNKNOWN. */
void home_handle_dropped_requests(struct home *home, uint64_t node, uint64_t epoch, uint64_t client,
                                  uint64_t last_recorded);

/* Returns the client whose request has made all changes of the log entry (REPORT_WISH_OWN_ENTRY);
 * 0: unknown. Only the entry that was applied last is known. *runs_script: as in its request. */
uint64_t home_find_writer(const struct home *home, uint32_t shard, uint64_t index,
                          bool *runs_script);

/* Returns the index of the newest log entry with the effect of an answered request; 0: none. */
uint64_t home_answered_index(const struct home *home, uint32_t shard);

/* A barrier is passed when this node has applied the effects of all requests that had a result when
 * the barrier was set. A new barrier replaces the earlier one. Both functions are O(shards). */
void home_set_barrier(struct home *home);
bool home_has_passed_barrier(const struct home *home);

/* Returns the number of requests that have no result yet. */
size_t home_open_count(const struct home *home);
uint64_t home_request_count(const struct home *home); /* calls of home_send so far */

/* ---- for exec/ ---- */

/* To be called for each applied entry, in order, because CLIENT TRACKING relies on them. `rows` are
 * the rows of the entry; none for entries of other kinds. */
void home_apply_entry(struct home *home, uint32_t shard, uint64_t index, struct bytes rows);
/* To be called when a snapshot has replaced the entries of the shard up to this index. */
void home_handle_snapshot(struct home *home, uint32_t shard, uint64_t index);
/* Adds a key that was read from this node's replica to the sample for the leader (read_sample.h).
 * home_samples_reads returns false while the sample is full. */
bool home_samples_reads(const struct home *home, uint32_t shard);
void home_sample_read(struct home *home, uint32_t shard, uint32_t database, struct bytes key);

/* ---- for node/ ---- */

struct home_options {
    struct transport *transport; /* borrowed */
    uint64_t node;               /* id of this node */
    uint64_t incarnation;        /* random number of this process, not 0 */
    uint32_t shard_count;
    uint64_t timeout_us; /* the directive forward-timeout */
};

struct home *home_new(const struct home_options *options);
void home_free(struct home *home); /* NULL is legal */

void home_set_timeout(struct home *home, uint64_t timeout_us);
/* Sets the time for all other functions, and ends requests that have waited for too long. To be
 * called once in each turn. */
void home_tick(struct home *home, uint64_t now_us);
/* Sets the leader of a shard as this node knows it, which may be this node. node 0: unknown.
 * No effect if a newer term is known: a deposed leader lacks the receipts of its successors. */
void home_set_leader(struct home *home, uint32_t shard, uint64_t node, uint64_t term);
/* Why the requests for a shard may make no progress although its leader is known. The time counts
 * as time without a leader. */
struct home_trouble {
    bool is_link_silent; /* nothing arrives on the link from the leader */
    /* No snapshot and no large entry is on its way to this node. So the log, which the leader must
     * commit before it sends receipts, makes progress only if entries are applied. */
    bool is_log_idle;
};
void home_set_trouble(struct home *home, uint32_t shard, struct home_trouble trouble);
/* To be called after transport_open_link and transport_close_link. */
void home_handle_link(struct home *home, uint64_t node, bool is_up);
/* Handles a notice (enum forward_notice) about the request `number` of the process `incarnation`.
 * Ignores unknown requests and kinds. Returns whether the request has become a culprit by this
 * notice. */
bool home_handle_notice(struct home *home, uint64_t node, uint64_t incarnation, uint64_t number,
                        unsigned notice);
/* Returns whether the oldest open request of the client is a culprit, which may never end. */
bool home_awaits_culprit(struct home *home, uint64_t client);
/* To be called when the link that carries the notices of the node has ended, after all of these
 * notices were handled. The process of the node may have ended. O(open requests). */
void home_handle_lost_node(struct home *home, uint64_t node);
/* Handles a message of a leader. Returns false if it is no message for a home (L11). */
MUST_USE bool home_receive(struct home *home, uint64_t node, const struct forward_message *message);
