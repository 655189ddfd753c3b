/* Reads certificates and creates the contexts of OpenSSL, which contain the settings of all
 * sessions that are created from them. Only base/net/tls.c uses this header. */
#pragma once

#include <openssl/ssl.h>

#include "base/net/tls.h"

/* See tls_new_for_nodes and the like. On an error, these functions return NULL. */
MUST_USE SSL_CTX *tls_context_new_for_nodes(const struct tls_files *files, struct buf *error);
MUST_USE SSL_CTX *tls_context_new_for_clients(const struct tls_options *options, struct buf *error);
MUST_USE SSL_CTX *tls_context_new_for_dialling(const struct tls_options *options,
                                               struct buf *error);
