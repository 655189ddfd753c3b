/* Clients that send requests for a few keys in all shards (serial.h): commands with one key and
 * with several, MULTI with and without WATCH, scripts, blocking commands and ONCE.
 *
 *   - All requests together are strictly serializable (L13), in the order of each connection.
 *   - A request takes effect once. A refused request has no effect (L8).
 *   - EXEC is executed only if the watched keys still have the values that the client has read.
 *   - While all nodes work, no request starves. In a storm, no request gets an error.
 *   - Without faults, a request for all keys and whole shards succeeds. */
#pragma once

#include "serial.h"
#include "talk.h"

enum { TELLERS_MAX = 6, TELLER_DEPTH_MAX = 3 };

/* What the largest requests of a run use. */
enum teller_reach {
    TELLER_KEYS,
    TELLER_COUNTS,     /* also DBSIZE and KEYS */
    TELLER_DATABASES,  /* also FLUSHDB and SWAPDB */
    TELLER_EVERYTHING, /* also FLUSHALL */
    TELLER_REACHES,
};

struct teller {
    struct talk talk;
    int database;
    uint32_t send;  /* chance to send a request in a step, per million */
    uint32_t depth; /* largest number of unanswered requests */
    bool uses_tokens;
    bool has_selected;
    bool needs_last_read;
    struct teller_request *due[TELLER_DEPTH_MAX], *repeats[TELLER_DEPTH_MAX];
    uint32_t due_count, repeat_count;
    struct teller_request *previous; /* the last request with a place in the connection's order */
    struct teller_request *watch;    /* WATCH and MGET are answered, and MULTI follows */
    uint32_t overtaken; /* replies to others while all nodes work and due[0] has none */
};

struct tellers {
    struct teller all[TELLERS_MAX];
    int count; /* 0: no tellers in this run */
    struct serial_source source;
    struct teller_request *requests; /* all of the run, in the order of their calls */
    size_t request_count;
    uint64_t moment;
    uint32_t lost_count; /* writes whose outcome will never be known */
};

void tellers_init(struct tellers *tellers, struct cluster *cluster, enum teller_reach reach);
void tellers_fini(struct tellers *tellers);
void tellers_step(struct tellers *tellers, struct cluster *cluster);
void tellers_hang_up(struct tellers *tellers, int node); /* call before the node stops */

void tellers_read_back(struct tellers *tellers); /* makes them read all keys */
bool tellers_are_idle(const struct tellers *tellers);
void tellers_check(struct tellers *tellers, struct cluster *cluster);
