/* Makes the requests that this node executes for a client repeatable (L8). Their log entries may be
 * lost with the leadership. The next leader must then execute them again, in their order, and
 * before any later request of the client.
 *
 * This file decides what is kept of a request (kept_requests.h), and for which entry its reply
 * waits. output.h detects the loss of the entry, and server/request/forwarding.h sends the kept
 * requests. All functions REQUIRE session_is_forwarded. */
#pragma once

#include "server/session/session.h"

/* The state of one client. All zero is valid. */
struct repeatable {
    /* leader_count_losses when the last reply with a gate followed no waiting reply. */
    uint64_t lost_leaderships;
};

/* To be called for an executed request. If an earlier write of the client in the same shard still
 * waits for its log entry, the reply waits for this entry, too, unless it waits for a later one
 * already. If the entry is lost, both requests are executed again. Otherwise the reply would be
 * older than the effect of the write before it. */
void repeatable_order_after_writes(struct session *session);

/* Keeps the executed request until its gates are open (output_finish_reply). `database` was
 * selected before the request, and `size` is the size of the request in the input. May take the
 * memory of the arguments, so that the input is empty afterwards. */
void repeatable_keep_request(struct repeatable *repeatable, struct session *session, int database,
                             size_t size);

/* Returns whether this node has lost a leadership since the oldest reply began to wait at its gate.
 * REQUIRES: output_is_gated. */
bool repeatable_has_lost_leadership(const struct repeatable *repeatable,
                                    const struct session *session);
