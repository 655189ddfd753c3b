/* Requests that this node has executed, and whose replies still wait for a log entry. If the node
 * loses the leadership and another leader replaces this entry, the request has had no effect, and
 * is sent to the new leader (server/request/forwarding.h). Until then its arguments must be kept.
 *
 * The requests are a FIFO queue, in the order of the replies. Only nodes of a cluster keep
 * requests: a single node commits all its entries. */
#pragma once

#include "base/util/buf.h"
#include "exec/state/request.h"
#include "router/forward/request.h"

/* All zero is valid and empty. */
struct kept_requests {
    struct buf bytes; /* the copied requests, see kept_requests.c */
    size_t head;      /* bytes of removed requests at the start */
    uint32_t count;
};

/* A kept request in the form in which it can be sent. */
struct kept_request {
    struct forward_request request; /* borrows from `parts` and from the queue */
    uint32_t shard;
    uint64_t arrived_us;
    struct buf parts; /* the arrays of `request` */
};

void kept_requests_free(struct kept_requests *kept); /* the queue is empty and valid afterwards */

struct kept_options {
    int database;        /* selected before the request */
    uint64_t arrived_us; /* the client has sent the request at this time */
    uint32_t shard;      /* has executed the request */
    uint8_t flags;       /* enum forward_flag */
    /* The name of the user, because AUTH may change the user of the client before the request is
     * repeated. Borrowed as long as the request is kept. */
    const struct buf *user;
    /* A buffer that has the arguments of all commands. Its memory is taken, and the buffer is empty
     * afterwards. NULL: the arguments are copied. */
    struct buf *arguments;
};

/* Adds the command, or the commands of a transaction, to the end of the queue. */
void kept_requests_add(struct kept_requests *kept, const struct request *request,
                       const struct kept_options *options);

/* Removes the first `count` requests. */
void kept_requests_remove(struct kept_requests *kept, uint32_t count);

/* Reads the first request. `out` is valid until the queue changes, and must be freed with
 * kept_request_free. The address and the name of the client are not set. */
void kept_requests_read_first(const struct kept_requests *kept, struct kept_request *out);
void kept_request_free(struct kept_request *request);
