/* A request of a simulated client: one command, a MULTI block, or a script that runs the same
 * commands. Also reads the replies. */
#pragma once

#include "base/util/buf.h"
#include "base/util/prng.h"

enum {
    OP_COMMANDS_MAX = 6,
    OP_ARGS_MAX = 10,
};

enum op_kind {
    OP_PLAIN,
    OP_MULTI,
    OP_SCRIPT, /* the reply has the form of an EXEC reply */
    OP_KEYS,
    OP_SCAN,
    OP_DBSIZE,
    OP_RANDOMKEY,
};

struct op {
    enum op_kind kind;
    bool is_refused;     /* the reply is an error, and nothing was changed */
    int64_t earliest_ms; /* the lowest time of the node's clock since the request was sent */
    int command_count;
    uint64_t token; /* The request is sent with ONCE and this token; 0: without */
    /* OP_SCRIPT: number of empty loops before each command, to make the script slow */
    int64_t loops;
    /* OP_SCRIPT: KEYS contains only the last key, so the others may not be loaded */
    bool hides_keys;
    struct op_command {
        int argc;
        uint32_t keys; /* a bit for each argument that is a key */
        /* Position and size of each argument in `text`. */
        size_t at[OP_ARGS_MAX], size[OP_ARGS_MAX];
    } commands[OP_COMMANDS_MAX];
    struct buf text;
};

struct op *op_new(enum op_kind kind);
void op_free(struct op *op);
void op_command(struct op *op, const char *name); /* starts a new command */
void op_arg(struct op *op, struct bytes arg);
void op_arg_key(struct op *op, struct bytes key);
void op_arg_text(struct op *op, const char *text);
void op_arg_int(struct op *op, int64_t number);

/* Writes the arguments of a command to argv, borrowed from op, and returns their number. */
int op_argv(const struct op *op, int command, struct bytes *argv);
/* Draws the number of loops of a script: none, or so many that the script yields up to some dozen
 * times. */
int32_t op_draw_loops(struct prng *prng);
void op_append_wire(const struct op *op, struct buf *out);
int op_reply_count(const struct op *op);
bool op_is_block(const struct op *op); /* several commands, of which all or none take effect */
/* Appends a reply as a script would return it: Lua converts integers to doubles. */
void op_append_as_lua(struct bytes reply, struct buf *out);
void op_describe(const struct op *op, struct buf *out); /* appends a short text for messages */

/* Returns the size of the first reply in data, or 0 if the reply is incomplete. Of the aggregates
 * of RESP3, only maps and push messages are known. */
size_t reply_size(struct bytes data);

/* Removes the next array element from *rest. Returns false if the element is not a bulk string. */
bool reply_take_bulk(struct bytes *rest, struct bytes *value);
/* Removes the id of a stream entry, which is a bulk string. */
bool reply_take_id(struct bytes *rest, uint64_t *ms, uint64_t *seq);
bool reply_take_count(struct bytes *rest, int64_t *count); /* "*n\r\n", ":n\r\n", "$n\r\n" */
bool reply_starts(struct bytes reply, const char *text);
/* A long script was running, so the request had no effect. */
bool reply_is_busy(struct bytes reply);
/* Returns whether all writes of a script were refused. */
bool reply_has_refused_writes(struct bytes reply);
