/* What remains of the protocol before cluster version 0.4, in which no shard keeps receipts. The
 * home of a request then searches the S row in its own log. When it has applied the log up to the
 * index of WELCOME, it has seen the effects of all requests of older epochs, unless a snapshot has
 * replaced the entries.
 *
 * A request keeps this protocol if the version rises while it is open. This file is needed until
 * VERSION_OLDEST is 0.4 (UPGRADES.md). */
#include "router/forward/home_internal.h"
#include "router/forward/mutants.h"

void log_search_handle_effect(struct home *home, struct home_request *request,
                              const struct effect *effect, uint64_t term, uint64_t index)
{
    if (home_has_receipt(request) || request->is_committed || FORWARD_MUTANT(effects_are_not_found))
        return;
    struct home_answer answer;
    if (!home_read_effect(request, effect, term, index, &answer))
        return;
    if ((effect->flags & EFFECT_AWAITS_ANSWER) == 0 || !home_is_sent(request)) {
        home_end_request(home, request, &answer);
        return;
    }
    home_store_result(home, request, &answer);
    request->is_committed = true;
}

void log_search_handle_snapshot(struct home_shard *shard)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &shard->requests)
    {
        struct home_request *request = CONTAINER_OF(at, struct home_request, by_shard);
        if (request->may_be_logged && !home_has_receipt(request))
            request->is_unknowable |= !FORWARD_MUTANT(snapshots_hide_nothing);
    }
}

bool log_search_is_complete(const struct home_shard *shard)
{
    if (shard->applied >= shard->last_index)
        return true;
    /* Requests without receipts are older than all others. */
    for (struct list *at = shard->requests.next; at != &shard->requests; at = at->next) {
        const struct home_request *request = CONTAINER_OF(at, struct home_request, by_shard);
        if (home_has_receipt(request))
            break;
        if (request->may_be_logged && !home_is_sent(request))
            return false;
    }
    return true;
}
