/* The model for requests over several shards: one server with two databases and a few keys, which
 * executes one request after the other. A string and a list are both a sequence of numbers, and
 * each write adds a number of its own. So a reply shows which writes came before it, and in which
 * order.
 */
#pragma once

#include "op.h"

enum {
    SERIAL_STRINGS = 4, /* The keys below this number are mostly strings, the others lists. */
    SERIAL_KEYS = 7,
    SERIAL_ITEMS_MAX = 46,
    SERIAL_NUMBER_MAX = 9999,
};

struct serial_value {
    uint16_t is_list, count; /* count 0: the key does not exist, and all bytes are zero */
    uint16_t items[SERIAL_ITEMS_MAX];
};

struct serial_state {
    struct serial_value databases[2][SERIAL_KEYS]; /* databases 1 and 2 */
};

/* What a run draws its requests from. */
struct serial_source {
    struct prng *prng;
    char prefix;                    /* of the names of all keys; it decides their shards */
    uint16_t number;                /* the last one that was used */
    bool has_wholes;                /* DBSIZE and KEYS in MULTI and scripts */
    bool has_flushes, has_flushall; /* FLUSHDB and SWAPDB; FLUSHALL */
};

/* Each of these returns a new request for a client that has selected this database. */
struct op *serial_draw(struct serial_source *source, int database);
struct op *serial_draw_multi(struct serial_source *source, int database);
struct op *serial_draw_mget(struct serial_source *source);
struct op *serial_read_all(const struct serial_source *source);

bool serial_writes(const struct op *op);
bool serial_uses_whole_shards(const struct op *op);
bool serial_blocks(const struct op *op);
/* A BLPOP that has waited may be served from either of its keys. */
int serial_choices(const struct op *op);

/* Executes the request. Returns false if the reply is not the right one; an empty reply is unknown.
 * Commands of MULTI or a script that have failed because of the disk have no effect. */
bool serial_execute(struct serial_state *state, const struct op *op, int database, int choice,
                    struct bytes reply);
