#include "data/keyspace/signals.h"

#include "data/keyspace/waiters.h"
#include "data/keyspace/watch.h"

/* In signals->held, the key follows the struct. */
struct held_signal {
    struct signal signal;
    size_t key_size;
};

void signals_init(struct signals *signals, uint64_t hash_seed)
{
    *signals =
        (struct signals){.watches = watch_table_new(hash_seed), .waiters = waiters_new(hash_seed)};
}

void signals_fini(struct signals *signals)
{
    watch_table_free(signals->watches);
    waiters_free(signals->waiters);
}

static void notify_listeners(struct signals *signals, struct signal signal, struct bytes key)
{
    bool is_watched = !watch_is_empty(signals->watches) && signal.receivers == EDIT_SIGNALS_ALL;
    if (is_watched && signal.is_expiring)
        watch_notify_expired_key(signals->watches, signal.database, key);
    else if (is_watched)
        watch_notify_key(signals->watches, signal.database, key);
    if (!waiters_is_empty(signals->waiters) && signal.receivers != EDIT_SIGNALS_NOBODY)
        waiters_wake_key(signals->waiters, signal.database, key);
}

void signals_send(struct signals *signals, struct signal signal, struct bytes key)
{
    if (!signals->is_holding) {
        notify_listeners(signals, signal, key);
    } else if (signals->has_listeners && signal.receivers != EDIT_SIGNALS_NOBODY) {
        struct held_signal held = {signal, key.size};
        buf_append(&signals->held, bytes_of(&held, sizeof(held)));
        buf_append(&signals->held, key);
    }
}

/* If nobody listens now, nothing is collected. A watch that is set later need not report the
 * changes: no request can read the keys before signals_release. */
void signals_hold(struct signals *signals)
{
    ASSERT(!signals->is_holding && signals->held.size == 0);
    signals->is_holding = true;
    signals->has_listeners =
        !watch_is_empty(signals->watches) || !waiters_is_empty(signals->waiters);
}

void signals_release(struct signals *signals)
{
    ASSERT(signals->is_holding);
    signals->is_holding = false;
    for (size_t at = 0; at < signals->held.size;) {
        struct held_signal held;
        memcpy(&held, signals->held.data + at, sizeof(held));
        at += sizeof(held);
        notify_listeners(signals, held.signal, bytes_of(signals->held.data + at, held.key_size));
        at += held.key_size;
    }
    buf_free(&signals->held);
}
