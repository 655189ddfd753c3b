/* What a home concludes from notices and from lost nodes. epoch.c then does not repeat culprits. */
#include "router/forward/notice.h"

#include "router/forward/home_internal.h"

bool home_handle_notice(struct home *home, uint64_t node, uint64_t incarnation, uint64_t number,
                        unsigned notice)
{
    struct home_request *request = home_find_request(home, number);
    if (request == NULL || incarnation != home->options.incarnation ||
        request->suspicion.is_culprit)
        return false;
    struct suspicion *suspicion = &request->suspicion;
    suspicion->is_culprit = notice == FORWARD_NOTICE_CULPRIT;
    if (node == suspicion->sent_to)
        suspicion->is_running = notice == FORWARD_NOTICE_BEGUN;
    return suspicion->is_culprit;
}

bool home_awaits_culprit(struct home *home, uint64_t client)
{
    const struct home_client *found = home_find_client(home, client);
    return found != NULL && !list_is_empty(&found->requests) &&
           CONTAINER_OF(found->requests.next, struct home_request, by_client)->suspicion.is_culprit;
}

static void suspect_request(struct home_request *request)
{
    struct suspicion *suspicion = &request->suspicion;
    if (!suspicion->may_block && ++suspicion->lost_nodes >= HOME_LOST_NODES_MAX)
        suspicion->is_culprit = true;
    suspicion->is_culprit |= suspicion->is_running;
    suspicion->sent_to = 0;
    forward_request_mark_suspect(&request->bytes);
}

void home_handle_lost_node(struct home *home, uint64_t node)
{
    ASSERT(node != 0); /* In sent_to, 0 means that the request was not sent. */
    for (struct hash_node *at = NULL; (at = hash_index_next(&home->requests, at)) != NULL;) {
        struct home_request *request = CONTAINER_OF(at, struct home_request, by_number);
        if (request->suspicion.sent_to == node)
            suspect_request(request);
    }
}
