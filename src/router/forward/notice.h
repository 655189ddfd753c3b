/* A request costs at most one node. Repeating a request at a new leader is right if the old
 * leader was killed, and fatal if the request has killed it. So a leader sends *notices* about
 * single requests to their origins:
 *
 *   - A *poison request* is a request during which the leader has crashed, or which has occupied it
 *     for too long. The origin still returns the reply if it arrives or is in the log. But it does
 *     not send the request again.
 *   - A process that the kernel kills for its memory sends nothing. So all requests that were under
 *     way to a lost node are *suspects*, and are repeated with FORWARD_IS_SUSPECT. The next leader
 *     reports when it begins and ends to execute a suspect. If this leader is lost in between, the
 *     suspect is a poison request.
 *
 * Notices are not in the batches of transport.h, which only the event loop can send, and only at
 * the end of a turn. They are written to the control link at once (peers_send_notice). A lost
 * notice costs one more repeat. No notice can make a request take effect twice (L8). */
#pragma once

enum forward_notice {
    FORWARD_NOTICE_POISON = 1,
    FORWARD_NOTICE_BEGUN = 2, /* the leader is executing the suspect */
    FORWARD_NOTICE_ENDED = 3, /* the suspect is complete, or waits for something */
};
