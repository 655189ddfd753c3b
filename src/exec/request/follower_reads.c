#include "exec/request/follower_reads.h"

#include "data/keyspace/cache_pages.h"

enum {
    ARGUMENTS_MAX = 128,
    WAIT_US_MAX = 50000, /* for a round and its entries */
    /* Reads count as frequent for this long after two have come together. */
    FREQUENT_US = 20000,
};

uint64_t follower_reads_time_us(const struct exec_shard *es)
{
    uint64_t reported_us = freshness_of(es)->leader_time_us;
    uint64_t applied_us = shard_watermark_us(es->shard);
    return reported_us > applied_us ? reported_us : applied_us;
}

static bool are_reads_frequent(struct freshness *freshness, const struct request *request,
                               uint64_t now_us)
{
    if (request->read_run.count > 1 || freshness->read_us == now_us)
        freshness->frequent_until_us = now_us + FREQUENT_US;
    freshness->read_us = now_us;
    return now_us < freshness->frequent_until_us;
}

/* A pruned object lacks the fields that have expired by the clock of this node. */
static bool can_read_key(struct exec_shard *es, const struct request *request, struct bytes key)
{
    struct object *object;
    uint64_t order = key.data == request->hashed.key.data ? request->hashed.order
                                                          : cache_order_of_key(es->cache, key);
    enum cache_found found = cache_find(es->cache, cache_keyspace(es->cache, request->database),
                                        order, key, CACHE_VALUE, &object);
    if (found != CACHE_PRESENT)
        return found == CACHE_MISSING;
    if (object->is_pruned || object_is_paged(object))
        return false;
    int64_t expire_ms = cache_earliest_expiry_ms(object);
    return expire_ms == 0 || (uint64_t)expire_ms > follower_reads_time_us(es) / 1000;
}

static bool can_read_keys(struct exec_shard *es, const struct request *request)
{
    struct command_key_list list;
    bool can_read = true;
    command_key_list_init(&list, request->command, request->argv, request->argc);
    for (int i = 0; i < list.count && can_read; i++)
        can_read = can_read_key(es, request, request->argv[list.keys[i].position]);
    command_key_list_fini(&list);
    return can_read;
}

static bool is_replica_usable(const struct exec_shard *es)
{
    return es->holder == NULL && !exec_is_lent(es) && es->leadership.leader[0] != 0 &&
           es->exec->limits.data_max == 0 && shard_is_verified(es->shard);
}

enum freshness_verdict follower_reads_check(struct exec_shard *es, struct request *request)
{
    struct exec *exec = es->exec;
    bool is_new = request->wait.replica_since_us == 0;
    if (request->wait.needs_leader || request->argc > ARGUMENTS_MAX || !is_replica_usable(es) ||
        (is_new && !are_reads_frequent(freshness_of(es), request, exec->now.boot_us)))
        return FRESHNESS_LATE;
    request_note_replica_check(request, request->read_run.since_us);
    enum freshness_verdict verdict = freshness_check_newest(es, request, WAIT_US_MAX);
    if (verdict == FRESHNESS_LATE || (verdict == FRESHNESS_AWAITED && !is_new))
        return verdict;
    bool is_locked = locking_reads_locked_key(es, request);
    return is_locked || !can_read_keys(es, request) ? FRESHNESS_LATE : verdict;
}
