/* A client that uses two databases alone, so their exact content is known. Every reply is compared
 * with a model (model.h). After a crash, the data of each shard must be the result of a prefix of
 * the requests, and the prefix must include all acknowledged requests. */
#pragma once

#include "model.h"
#include "op.h"
#include "world.h"

struct owner_options {
    int tags;
    uint32_t depth_max;   /* largest number of unanswered requests */
    bool is_alone;        /* there are no other clients, so FLUSHALL is allowed */
    uint32_t weights[32]; /* the weight of each kind of request (generate.c); some are 0 */
    uint32_t large;       /* the chance of a value with many chunks, per million */
};

struct owner {
    struct world *world;
    struct owner_options options;
    struct prng prng;
    int number;
    struct session *client; /* NULL: not connected */
    struct buf unsent, received;

    struct model acked; /* the result of all answered requests */
    struct model base;  /* the data before ops[0]; used only with appendfsync everysec and no */
    /* The answered requests (only if `base` is used), then the unanswered ones. */
    struct op **ops;
    size_t op_count, op_capacity;
    size_t acked_count;
    size_t required;        /* how many of the answered requests are synced */
    bool has_unsynced_base; /* The log was not synced since `base` was read from the node. */
    int64_t base_ms;        /* the latest time of the world at that moment */
    uint64_t serial;        /* makes each value unique */
    int sent_database;      /* the database that the last SELECT has chosen */
    int watching;           /* number of requests that still belong to the WATCH; 0: none */
    int watched;

    bool is_scanning;
    uint64_t scan_cursor;
    bool scan_seen[MODEL_KEYS_MAX];
    int64_t scan_earliest_ms;

    /* State of the reads that verify all data after a restart. */
    bool is_verifying;
    bool is_known[MODEL_DATABASES][MODEL_KEYS_MAX];
    struct verify_step {
        int database, key; /* MODEL_NO_KEY: the step selects the database */
    } * steps;
    size_t step_count, step_at;
    struct model actual;
    struct model fold; /* the expected data during a comparison */
    uint64_t replies, refusals;
};

void owner_init(struct owner *owner, struct world *world, int number,
                const struct owner_options *options);
void owner_fini(struct owner *owner);

void owner_disconnect(struct owner *owner); /* call before the node stops */
/* After a restart: connects and starts to read all data. */
void owner_verify(struct owner *owner);

/* Sends new random requests. */
void owner_send(struct owner *owner);
/* Sends the bytes that the node has not accepted yet, reads and checks the replies, and returns
 * their number. */
size_t owner_receive(struct owner *owner);
/* Call after each turn. The node may have executed the unanswered requests at the time of that
 * turn. */
void owner_note_time(struct owner *owner);
/* Records that all answered requests are synced, so no crash may lose them. */
void owner_note_synced(struct owner *owner);
/* Call before the node crashes. `loses` means that unsynced writes may be lost. */
void owner_note_crash(struct owner *owner, bool loses);

/* All requests are answered, and all data is verified. */
bool owner_is_idle(const struct owner *owner);
void owner_end_with(struct owner *owner, const char *command); /* sends one more request */

/* Returns the next random request, or NULL (generate.c). */
struct op *owner_draw(struct owner *owner);
