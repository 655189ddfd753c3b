/* The leader's side of forwarded requests; origin.h explains the protocol. This module accepts the
 * epochs of the origins, keeps the order of each client's requests, and sends the answers. An
 * executor (server/proxy/proxy.h) executes the requests.
 *
 * A result without a log entry, such as that of a read or of a SETNX that found the key, exists
 * only in the answer. If the answer is lost, the origin sends the request again. That would be
 * wrong if a later request of the same client had already taken effect: after GET and SET in a
 * pipeline, the repeated GET would return the new value. So the log entry of the later request also
 * contains the earlier results, unless the origin has confirmed them. If they are too large for
 * that, the later request waits until the origin has them.
 *
 * A state machine without sockets and clocks. Only the loop thread calls it. */
#pragma once

#include "base/codec/members.h"
#include "base/codec/receipts.h"
#include "router/forward/message.h"
#include "router/forward/request.h"
#include "router/forward/transport.h"

enum {
    /* Maximum bytes of earlier results of a client that an entry contains. While the client has no
     * further requests, only FORWARD_SERVER_IDLE_MAX bytes are kept for it. */
    FORWARD_SERVER_UNCONFIRMED_MAX = 64 << 10,
    FORWARD_SERVER_IDLE_MAX = 4 << 10,
    /* No requests of an origin are started while this many bytes of answers wait for its link, or
     * while this many bytes of results for all origins wait for forward_server_answer. */
    FORWARD_SERVER_ANSWERS_MAX = 64 << 20,
    /* Receipts are deleted at this interval, by entries that are proposed anyway. An entry of its
     * own would cost a sync on each member. So there is one only after the log has been idle for
     * FORWARD_SERVER_DELETE_IDLE_US, or if the receipts have FORWARD_SERVER_DELETE_SIZE bytes. */
    FORWARD_SERVER_DELETE_EVERY_US = 100 * 1000,
    FORWARD_SERVER_DELETE_IDLE_US = 10 * 1000 * 1000,
    FORWARD_SERVER_DELETE_SIZE = 1 << 20,
};

/* Replaces a reply of more than FORWARD_MESSAGE_MAX bytes. */
#define FORWARD_SERVER_LARGE_REPLY                                                                 \
    "-ERR The command was executed, but its reply is too large for another node\r\n"

struct forward_server;
struct forward_server_client; /* a client of another node, as far as it uses one shard */

struct forward_server *forward_server_new(struct transport *transport, uint32_t shard_count);
/* REQUIRES: `shard` is the next free id. */
void forward_server_add_shard(struct forward_server *server, uint32_t shard);
/* Ends all requests, because the process ends. */
void forward_server_drop_all(struct forward_server *server);
/* NULL is legal. REQUIRES: the executor has released all clients. */
void forward_server_free(struct forward_server *server);

/* ---- for node/ ---- */

/* Sets the term in which this node leads the shard and may execute requests; 0: it does not. To be
 * called in each turn before any request is executed. If the term changes, all requests end. */
void forward_server_set_leadership(struct forward_server *server, uint32_t shard, uint64_t term);
/* Accepts the origins that have entered, if none of their older requests is running any more.
 * Returns whether there was one.
 * `last_index` is the last index of the log, the open entry included. To be called in each turn
 * after requests were executed. */
bool forward_server_welcome_origins(struct forward_server *server, uint32_t shard,
                                    uint64_t last_index);

/* The state of a shard that this node leads. */
struct forward_server_log {
    const struct receipts *receipts;
    uint64_t applied_index;
    /* The nodes that may be origins. If the list wrongly lacks a node that has no link, the open
     * writes of this node get ORIGIN_UNKNOWN. */
    const struct members *nodes;
    bool has_open_entry; /* An entry with other content is about to be proposed. */
    uint64_t next_index; /* of that entry, or of a new one */
};

/* Sends the receipts that accepted origins have queried, once the log that preceded their WELCOME
 * is applied. To be called in each turn. */
void forward_server_send_receipts(struct forward_server *server, uint32_t shard,
                                  const struct receipts *receipts, uint64_t applied_index);
/* If a deletion is due, appends the S rows that delete the receipts which nobody needs any more.
 * The entry log->next_index must get them. To be called in each turn in which this is possible. */
void forward_server_delete_receipts(struct forward_server *server, uint32_t shard,
                                    const struct forward_server_log *log, uint64_t now_us,
                                    struct buf *rows);

/* To be called when an answer has left the queue of a link: clients that have waited for this, or
 * for forward_server_answer, may continue. */
void forward_server_retry_stalled_clients(struct forward_server *server);
/* The link to the node was lost: all of its requests end. */
void forward_server_handle_link_down(struct forward_server *server, uint64_t node);
/* Handles a message of an origin. Returns false if it is no message for a leader (L11). */
MUST_USE bool forward_server_receive(struct forward_server *server, uint64_t node,
                                     const struct forward_message *message);

/* Returns the keys that replicas have read (read_sample.h), for read_sample_next. They are kept
 * until forward_server_forget_reads is called. */
struct bytes forward_server_get_reads(const struct forward_server *server, uint32_t shard);
void forward_server_forget_reads(struct forward_server *server, uint32_t shard);

/* ---- for the executor ---- */

/* Where the client is connected, and the data that the executor keeps for it. */
struct forward_server_identity {
    uint64_t origin, incarnation, client;
    uint64_t epoch; /* in which the origin has sent all requests of this forward_server_client */
    uint32_t shard;
};
struct forward_server_identity forward_server_identity(const struct forward_server_client *client);
void **forward_server_executor_data(struct forward_server_client *client);

/* Returns the next client whose requests must end, or NULL. The executor cancels the request of
 * this client, or waits until it is complete, and then calls forward_server_release_client. To be
 * called until it returns NULL, before any other request is executed in a turn. A message of this
 * node's own origin may drop a client later in the turn, and its result is then ignored. */
struct forward_server_client *forward_server_next_dropped_client(struct forward_server *server);
void forward_server_release_client(struct forward_server *server,
                                   struct forward_server_client *client);

struct forward_server_work {
    struct forward_server_client *client;
    uint64_t number; /* number of the request */
    bool is_unwatch; /* The watches of the client end. It has no running request. */
    bool is_unblock; /* CLIENT UNBLOCK for the running request; neither: a new request */
    bool with_error; /* for is_unblock */
    struct forward_received request; /* valid until the next call of this function */
    /* Rows with earlier results. If the request has an effect, its entry must contain them. Valid
     * until forward_server_finish_request. */
    struct bytes earlier;
};

/* Returns the next piece of work. Each client has at most one running request. */
MUST_USE bool forward_server_next_work(struct forward_server *server,
                                       struct forward_server_work *work);

/* Returns whether forward_server_next_work may return work, or forward_server_next_dropped_client a
 * client. */
bool forward_server_has_work(const struct forward_server *server);

struct forward_server_result {
    struct bytes reply;
    struct forward_report report;
    bool has_failed;
    uint32_t database; /* the selected database afterwards */
    /* The reply shows changes of other shards. They may be lost although the log entry of a later
     * request is committed. */
    bool shows_other_shards;
    /* The log entry `term`, `index` contains the effect of the request, its reply and the earlier
     * results. */
    bool is_recorded;
    uint64_t term, index;
};

/* The running request of the client is blocked. Sends the origin the state with which the request
 * must be executed again if another node becomes the leader. */
void forward_server_report_block(struct forward_server *server,
                                 struct forward_server_client *client, uint64_t number,
                                 struct bytes state);

/* The running request of the client is executed, and its result is known. Its log entry may not be
 * committed yet. */
void forward_server_finish_request(struct forward_server *server,
                                   struct forward_server_client *client,
                                   const struct forward_server_result *result);
/* Sends the result. To be called once everything that it shows is committed (L1), in the order of
 * the requests. */
void forward_server_answer(struct forward_server *server, struct forward_server_client *client,
                           uint64_t number, const struct forward_server_result *result);

/* Takes the next shard in which an origin has begun to wait for forward_server_welcome_origins or
 * forward_server_send_receipts. Returns false if there is none. */
bool forward_server_take_news(struct forward_server *server, uint32_t *shard);

/* Sets shard_slots_version, before the leadership with which it becomes valid. An origin node that
 * knows fewer shards sends no requests. */
void forward_server_set_slots_version(struct forward_server *server, uint32_t shard,
                                      uint32_t version);
