/* Parses the commands of a master or of an append-only file, and adds them to the shard queues of
 * their shards. A shard gets only the commands after its own offset. The commands of a transaction
 * are a unit (shard_queues.h), and are marked together when its EXEC has arrived. */
#pragma once

#include "base/resp/resp_parser.h"
#include "ops/import/shard_queues.h"

struct command_stream {
    struct attempt *attempt;
    struct shard_queues *queues;
    struct resp_parser parser;
    struct buf args;
    struct place place; /* after the last complete command */
    bool in_transaction;
    /* The master has sent REPLCONF GETACK, and waits until this offset is acknowledged. */
    uint64_t awaited_offset;
};

/* Borrows the attempt and the shard queues. The first command begins at `place`. */
void command_stream_init(struct command_stream *stream, struct attempt *attempt,
                         struct shard_queues *queues, struct place place);
void command_stream_fini(struct command_stream *stream);

/* Handles the complete commands at the beginning of `input`, and removes them. The next call needs
 * the rest, followed by more bytes. May block. Returns false like the functions of
 * shard_queues.h. */
MUST_USE bool command_stream_consume(struct command_stream *stream, struct buf *input);
