/* Serves the API of Amazon SQS on sqs-port. See README.md. Only the loop calls these functions. */
#pragma once

#include "base/util/log.h"
#include "base/config/config.h"

struct metrics;
struct server;
struct sqs;
struct tls;

/* Returns how many descriptors the component needs besides its connections, which maxclients
 * limits. */
uint64_t sqs_count_descriptors(const struct config *config);

struct sqs_options { /* all pointers are borrowed */
    const struct config *config;
    struct log *log;
    struct server *server;
};

/* Listens on sqs-port. On failure returns NULL, and `error` has the reason in one line. REQUIRES:
 * sqs-port is not 0. */
MUST_USE struct sqs *sqs_open(const struct sqs_options *options, struct buf *error);
void sqs_close(struct sqs *sqs); /* after server_free; NULL is legal */

/* Adds the metrics, and returns a descriptor. The loop calls sqs_serve when it is readable, and
 * before it reads the clock of the turn (L9). */
int sqs_attach(struct sqs *sqs, struct metrics *metrics);
void sqs_serve(struct sqs *sqs);

/* For a node that stops. The server closes the connections. */
void sqs_stop_listening(struct sqs *sqs);

/* Listens on other addresses if bind has changed. */
void sqs_apply_config(struct sqs *sqs);

/* Like web_load_certificates and web_use_certificates. */
MUST_USE struct tls *sqs_load_certificates(const struct config *config, struct buf *error);
void sqs_use_certificates(struct sqs *sqs, struct tls *tls);
