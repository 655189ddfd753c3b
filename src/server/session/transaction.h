/* The queue of commands between MULTI and EXEC. The arguments are copied, because the query buffer
 * is reused for the next request.
 *
 *   (none) --MULTI--> open --refused command--> aborted
 *   open | aborted --EXEC, DISCARD, RESET, disconnect--> (none) */
#pragma once

#include "base/util/buf.h"
#include "exec/state/request.h"

struct transaction {
    bool is_aborted;  /* a command was refused: EXEC will return an error */
    bool is_sealed;   /* the queue is complete: no command can be added any more */
    struct buf bytes; /* the bytes of all arguments */
    /* An array of struct bytes, with one element for each argument. While is_sealed is false, the
     * `data` of an element is not a pointer, but an offset into the buffer above. */
    struct buf args;
    /* An array of struct queued, with one element for each command. While is_sealed is false, the
     * `argv` of the elements is not set. */
    struct buf queue;
    int count;      /* number of queued commands */
    uint32_t flags; /* all flags of the queued commands (enum command_flag) */
};

struct transaction *transaction_new(void);
void transaction_free(struct transaction *transaction); /* NULL is legal */

/* Adds a command and copies its arguments. No effect on an aborted transaction. */
void transaction_queue_command(struct transaction *transaction, const struct command *command,
                               const struct bytes *argv, int argc);

/* Aborts the transaction and frees its queue. */
void transaction_abort(struct transaction *transaction);

/* Completes the queue, to which no command can be added afterwards. Returns the queue for exec. It
 * is valid until transaction_free, and never NULL, even if it is empty. */
const struct queued *transaction_finish_queue(struct transaction *transaction);

/* Returns the memory of the queue in bytes. */
size_t transaction_memory(const struct transaction *transaction);
