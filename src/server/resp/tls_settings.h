/* Passes the tls directives of the configuration to base/net/tls.h. */
#pragma once

#include "base/config/config.h"
#include "base/net/tls.h"

struct acceptor;

/* Return the files that the configuration names, and all settings for clients. Both borrow their
 * texts from config. */
struct tls_files tls_settings_files(const struct config *config);
struct tls_options tls_settings_for_clients(const struct config *config);

/* tls_new_for_dialling with the files, protocols and ciphers of the configuration. */
MUST_USE struct tls *tls_settings_new_for_dialling(const struct config *config, struct buf *error);

/* Loads all certificates again, also if the names of their files are the same as before. New
 * connections of clients, and new links to other nodes if with_links is true, use the new
 * certificates and settings. On failure returns false with the reason in error, and the old ones
 * remain in use. Files that are not needed, because no port and no link uses TLS, are not
 * read. Blocks on file I/O. */
MUST_USE bool tls_settings_load(struct acceptor *acceptor, bool with_links, struct buf *error);
