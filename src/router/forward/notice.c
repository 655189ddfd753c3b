/* What an origin concludes from notices and from lost nodes. epoch.c then does not repeat poison
 * requests. */
#include "router/forward/notice.h"

#include "router/forward/origin_internal.h"

bool origin_handle_notice(struct origin *origin, uint64_t node, uint64_t incarnation,
                          uint64_t number, unsigned notice)
{
    struct origin_request *request = origin_find_request(origin, number);
    if (request == NULL || incarnation != origin->options.incarnation ||
        request->suspicion.is_poison)
        return false;
    struct suspicion *suspicion = &request->suspicion;
    suspicion->is_poison = notice == FORWARD_NOTICE_POISON;
    if (node == suspicion->sent_to)
        suspicion->is_running = notice == FORWARD_NOTICE_BEGUN;
    return suspicion->is_poison;
}

bool origin_awaits_poison_request(struct origin *origin, uint64_t client)
{
    const struct origin_client *found = origin_find_client(origin, client);
    return found != NULL && !list_is_empty(&found->requests) &&
           CONTAINER_OF(found->requests.next, struct origin_request, by_client)
               ->suspicion.is_poison;
}

static void suspect_request(struct origin_request *request)
{
    struct suspicion *suspicion = &request->suspicion;
    if (!suspicion->may_block && ++suspicion->lost_nodes >= ORIGIN_LOST_NODES_MAX)
        suspicion->is_poison = true;
    suspicion->is_poison |= suspicion->is_running;
    suspicion->sent_to = 0;
    forward_request_mark_suspect(&request->bytes);
}

void origin_handle_lost_node(struct origin *origin, uint64_t node)
{
    ASSERT(node != 0); /* In sent_to, 0 means that the request was not sent. */
    for (struct hash_node *at = NULL; (at = hash_index_next(&origin->requests, at)) != NULL;) {
        struct origin_request *request = CONTAINER_OF(at, struct origin_request, by_number);
        if (request->suspicion.sent_to == node)
            suspect_request(request);
    }
}
