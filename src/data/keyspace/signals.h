/* A signal reports a changed key to the clients that watch it (watch.h), and to the requests that
 * wait for it (waiters.h). */
#pragma once

#include "base/util/buf.h"
#include "data/value/value.h"

struct signals {
    struct watch_table *watches;
    struct waiters *waiters;
    bool is_holding;    /* between signals_hold and signals_release */
    bool has_listeners; /* A key was watched or awaited when signals_hold was called. */
    struct buf held;    /* the signals that signals_release will send */
};

struct signal {
    int database;
    enum edit_signals receivers;
    /* An expired key is removed, so only watches that were set before it expired are notified. */
    bool is_expiring;
};

void signals_init(struct signals *signals, uint64_t hash_seed);
void signals_fini(struct signals *signals);

/* Notifies the watches and waiters of the key, now or in signals_release. */
void signals_send(struct signals *signals, struct signal signal, struct bytes key);

/* Between these two calls, signals are collected. signals_release sends them. Meanwhile a helper
 * thread may change objects, while the event loop adds and removes watches. */
void signals_hold(struct signals *signals);
void signals_release(struct signals *signals);
