/* A client that verifies its data. It sends writes, large values, deletes, transactions and
 * scripts, each with unique values. After each new connection it reads all keys. The result must be
 * the effect of a prefix of its requests. This prefix must include all answered requests, and no
 * transaction or script may be applied partly. */
#pragma once

#include "base/util/buf.h"
#include "base/util/prng.h"
#include "server/server.h"

enum {
    WRITER_KEYS = 10,
    WRITER_CHANGES_MAX = 3,
    WRITER_OPS_MAX = 4096,
    WRITER_DEPTH_MAX = 3, /* unanswered requests */
};

struct writer_op {
    int count; /* number of changes; more than one: a MULTI block or a script */
    bool is_script;
    int replies;
    bool is_refused; /* the reply is an error, and nothing was changed */
    struct {
        int key;
        uint32_t value; /* 0: the key is deleted */
    } changes[WRITER_CHANGES_MAX];
};

struct writer {
    struct session *client; /* NULL: not connected */
    struct prng prng;
    struct buf unsent, received;
    struct writer_op ops[WRITER_OPS_MAX]; /* all requests since the keys were read last */
    size_t count, answered;
    uint32_t first[WRITER_KEYS]; /* the values before ops[0] */
    uint32_t serial;
    /* Answered requests may be lost, because they were acknowledged before a sync. */
    bool may_forget;
    bool is_reading;
    int keys_read;
    uint32_t found[WRITER_KEYS];
    uint64_t replies, readings;
    char broken[256]; /* the first violation; "": none */
};

void writer_init(struct writer *writer, uint64_t seed);
void writer_fini(struct writer *writer);

void writer_connect(struct writer *writer, struct server *server);
void writer_disconnect(struct writer *writer);

void writer_send(struct writer *writer);    /* sends a request, unless too many are unanswered */
void writer_receive(struct writer *writer); /* reads and checks the replies */
/* Connected, all keys are read, and no request is unanswered. */
bool writer_is_idle(const struct writer *writer);
