/* The data that the clients of a simulated cluster share. A "thing" is one key, or two keys of one
 * slot, of a certain type. Each thing has a small sequential model, with which history.h checks
 * whether the operations on it are linearizable. An "act" is one operation on a thing.
 *
 * Each write to a thing uses a new value, so a read shows which write it has seen. Values are
 * numbers in the model. In requests and replies, a value is its number followed by padding that
 * depends on the number. Replies are parsed back to numbers, and any other content is a
 * violation. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/util/prng.h"

enum {
    THING_OPS_MAX = 200,   /* then the thing is replaced, because a value is a number of one byte */
    THING_ITEMS_MAX = 230, /* largest number of items in a list or a text */
    THING_FIELDS = 4,
    THING_MEMBERS = 12,
};

enum thing_kind {
    THING_PAIR, /* two strings in one slot */
    THING_COUNTER,
    THING_TEXT, /* a string that grows by APPEND */
    THING_LIST,
    THING_QUEUE, /* a list that is often empty, so that BLPOP waits */
    THING_SET,
    THING_HASH,
    THING_RANKS, /* a sorted set */
    THING_STREAM,
    THING_KINDS,
};

enum act_kind {
    ACT_SET,
    ACT_SETNX,
    ACT_GETSET, /* SET … GET */
    ACT_GET,
    ACT_DEL,
    ACT_MGET,
    ACT_SET_BOTH, /* sets both strings in a MULTI block or a script */
    ACT_TURN,     /* GET a, SET a, GET b in a MULTI block or a script */
    ACT_SWAP,     /* SET in a MULTI block; the key was watched before `expected` was read */
    ACT_INCR,
    ACT_NUMBER,
    ACT_CLEAR, /* DEL of a thing that is not a pair */
    ACT_APPEND,
    ACT_TEXT,
    ACT_LENGTH,
    ACT_LPUSH,
    ACT_RPUSH,
    ACT_LPOP,
    ACT_RPOP,
    ACT_BLPOP,
    ACT_LRANGE,
    ACT_SADD,
    ACT_SREM,
    ACT_SISMEMBER,
    ACT_SCARD,
    ACT_SPOP,
    ACT_HSET,
    ACT_HGET,
    ACT_HDEL,
    ACT_HLEN,
    ACT_ZADD,
    ACT_ZINCRBY,
    ACT_ZSCORE,
    ACT_ZPOPMIN,
    ACT_XADD,
    ACT_XLEN,
    ACT_KINDS,
};

struct act {
    enum act_kind kind;
    uint8_t place;    /* number of the key, field or member */
    uint8_t value;    /* number of the value that is written */
    uint8_t expected; /* ACT_SWAP: the value that was read; 0: none */
    int32_t amount;
    int32_t timeout_ms; /* ACT_BLPOP */
    bool is_script;     /* several commands are sent as one EVAL, not as a MULTI block */
    bool hides_keys;
    int32_t loops;  /* empty loops of the script (op.h) */
    uint64_t token; /* the command is sent with ONCE and this token; 0: without */
};

/* A parsed reply. */
struct outcome {
    bool is_nil;
    int64_t number;
    uint64_t id_ms, id_seq; /* ACT_XADD */
    uint8_t count;
    uint8_t values[THING_ITEMS_MAX]; /* 0: nil */
};

/* The state of a thing in its model, initially all zero. States are compared and hashed as bytes,
 * so each change must be made in place. */
union thing_state {
    uint8_t pair[2];
    struct {
        int64_t value;
        uint64_t exists;
    } counter;
    struct {
        uint8_t count;
        uint8_t items[THING_ITEMS_MAX];
    } sequence;
    uint32_t members;
    uint8_t fields[THING_FIELDS];
    struct {
        uint64_t has;
        int32_t scores[THING_MEMBERS];
    } ranks;
    struct {
        uint64_t count, last_ms, last_seq;
    } stream;
    uint64_t words[30];
};

struct thing {
    int number; /* part of the names of its keys */
    enum thing_kind kind;
    size_t padding; /* number of padding bytes in each value */
    uint8_t writes; /* number of values used so far */
};

uint16_t thing_slot(const struct thing *thing);

/* Draws the next act on a thing. Each write gets a new value. */
struct act thing_draw(struct thing *thing, struct prng *prng);
struct act thing_draw_read(const struct thing *thing, struct prng *prng);
/* Returns the acts that read the complete state of a thing: call it with `step` 0, 1, … until it
 * returns false. */
bool thing_final(const struct thing *thing, int step, struct act *out);

bool act_changes(enum act_kind kind); /* returns whether the act can change the thing */
/* Returns whether the act is sent with a token. ACT_SWAP is not, because a client that repeats its
 * transaction would also have to watch and read the key again. */
bool act_accepts_token(enum act_kind kind);

/* Appends the commands of an act. Returns the number of replies; the last one has the result. */
int thing_append_wire(const struct thing *thing, const struct act *act, struct buf *out);
/* Appends the first two commands of ACT_SWAP, WATCH and GET. Returns the number of replies. */
int thing_append_watch(const struct thing *thing, const struct act *act, struct buf *out);
void thing_describe(const struct thing *thing, const struct act *act, struct buf *out);

/* Parses the reply to an act. Returns false if the reply is not possible in any state. */
MUST_USE bool thing_parse(const struct thing *thing, const struct act *act, struct bytes reply,
                          struct outcome *out);
MUST_USE bool thing_parse_value(const struct thing *thing, struct bytes *rest, uint8_t *value);

/* Applies an act to the state. Returns false if the reply `seen` is not possible in this state;
 * NULL: the reply is unknown. */
MUST_USE bool thing_step(const struct thing *thing, const struct act *act,
                         const struct outcome *seen, union thing_state *state);
