/* What http-port serves: /health, /ready, /metrics, /resp and the files of the web page.
 *
 *   web_open --> starting --web_attach--> serving --web_detach--> stopped --> web_close
 *
 * While the node starts, its thread blocks in imports and in the recovery. So a thread of this
 * component answers until web_attach; it uses nothing of the node. Afterwards only the loop
 * does. */
#pragma once

#include "base/util/log.h"
#include "base/config/config.h"

struct metrics;
struct server;
struct tls;
struct web;

/* Returns how many descriptors the component needs at most. */
uint64_t web_count_descriptors(const struct config *config);

/* Listens on http-port, and begins to answer. Borrows both arguments. On failure returns NULL, and
 * `error` has the reason in one line. REQUIRES: http-port is not 0. */
MUST_USE struct web *web_open(const struct config *config, struct log *log, struct buf *error);

/* Sets the reason that /ready reports until web_attach. `phase` is a literal that continues "this
 * node ". NULL is legal for `web`. */
void web_set_start_phase(struct web *web, const char *phase);

struct web_node { /* all pointers are borrowed */
    struct server *server;
    struct metrics *metrics;
    /* Appends one line for each reason why the node cannot serve. */
    void (*explain_unreadiness)(void *context, struct buf *out);
    bool (*is_stopping)(void *context);
    void *context;
};

/* Ends the thread, adds the metrics of HTTP, and returns a descriptor. The loop calls web_serve
 * when it is readable, and before it reads the clock of the turn (L9). */
int web_attach(struct web *web, const struct web_node *node);
void web_serve(struct web *web);

/* To be called before the first component of the node is freed; web_close after server_free. NULL
 * is legal for both. */
void web_detach(struct web *web);
void web_close(struct web *web);

/* Listens on other addresses if bind has changed. NULL is legal. */
void web_apply_config(struct web *web);

/* web_load_certificates reads the files of the tls directives, and returns NULL with an error if
 * one is invalid. web_use_certificates takes its result for new connections. */
MUST_USE struct tls *web_load_certificates(const struct config *config, struct buf *error);
void web_use_certificates(struct web *web, struct tls *tls);
