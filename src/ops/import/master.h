/* The connection of the import thread to the master. Its functions block, and keep the shard queues
 * going meanwhile. They return false like the functions of shard_queues.h, and also after an order
 * to finish. */
#pragma once

#include "ops/import/shard_queues.h"

struct master {
    struct attempt *attempt;
    struct shard_queues *queues;
    struct conn conn;
    struct buf input;  /* The caller removes what it has used. */
    struct buf output; /* not sent yet */
    uint64_t progress_us;
};

/* Connects, logs in, and names the capabilities of this replica. master_close must follow in any
 * case. */
MUST_USE bool master_open(struct master *master, struct attempt *attempt,
                          struct shard_queues *queues);
void master_close(struct master *master);

/* Appends at least one byte to master->input. */
MUST_USE bool master_receive(struct master *master);

/* Moves the next line that is not empty to `line`, without its end but with a 0 byte. */
MUST_USE bool master_read_line(struct master *master, struct buf *line);

/* master_send queues bytes, and master_send_command a command whose last word is followed by NULL.
 * Both send what the socket takes without blocking. master_receive sends the rest, and reports
 * errors. */
void master_send(struct master *master, struct bytes bytes);
void master_send_command(struct master *master, const char *const *words);
