/* The front end for the writes that a node makes for itself: its catalog writes
 * (exec/catalog/writer.h), and the batches of an import. An *internal client* sends its writes to
 * one shard. They take effect once (L8) and in order, and each gets one answer, in the same order.
 *
 * A node with links passes the writes to its origin node, also with `cluster-enabled yes`. A node
 * without links has no origin node, and executes them in a session. */
#pragma once

#include "server/request/forwarding.h"
#include "server/session/front_end.h"

struct catalog_author;
struct internal_client;

struct internal_clients {
    struct front_end front_end;
    struct requests *requests;
    struct list all;
    struct internal_client *catalog; /* sends the catalog writes */
};

enum { INTERNAL_ARGUMENTS_MAX = 3 };

/* A command that catalog_writes_find_command knows. Its bytes are borrowed until the answer. */
struct internal_write {
    struct bytes argv[INTERNAL_ARGUMENTS_MAX];
    int argc;
    const struct catalog_author *author; /* NULL: the write needs no permission */
};

/* id: see UPSTREAM_CLIENT_FIRST. `handle` gets the answers; of their fields, a node without links
 * sets only client, result, reply, has_failed and index. */
struct internal_client *internal_client_new(struct internal_clients *clients, uint64_t id,
                                            uint32_t shard, forwarding_answer_fn *handle,
                                            void *context);
/* NULL is legal. REQUIRES: exec executes nothing more. */
void internal_client_free(struct internal_client *client);

bool internal_client_accepts(const struct internal_client *client);

/* Returns false, without an answer, if the write is too large for a message between nodes. To be
 * called in the phase that executes requests. REQUIRES: internal_client_accepts. */
MUST_USE bool internal_client_send(struct internal_client *client,
                                   const struct internal_write *write);

/* ---- for server/server.c ---- */

void internal_clients_init(struct internal_clients *clients, struct requests *requests);
void internal_clients_fini(struct internal_clients *clients); /* REQUIRES: the others are freed */
/* Continues delayed writes, and sends the catalog writes that have been submitted. */
void internal_clients_execute(struct internal_clients *clients);
/* Answers the writes of sessions whose log entries are applied. */
void internal_clients_handle_applied_entries(struct internal_clients *clients);
bool internal_clients_have_work(const struct internal_clients *clients);
