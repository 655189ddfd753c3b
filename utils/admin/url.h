/* Parses the address of a server: redis[s]://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE]. The database
 * is ignored, because all subcommands concern the whole server. */
#pragma once

#include "base/codec/members.h"
#include "base/util/assert.h"
#include "base/util/buf.h"

struct url {
    bool has_tls;
    struct buf user, password; /* empty: not given */
    char host[MEMBERS_HOST_MAX + 1];
    uint16_t port;
};

/* Returns false if the text is malformed. Call url_free in both cases. */
MUST_USE bool url_parse(const char *text, struct url *out);
void url_free(struct url *url);

/* Parses HOST[:PORT]. An IPv6 address needs brackets only if no port follows. */
MUST_USE bool url_parse_address(struct bytes text, char host[static MEMBERS_HOST_MAX + 1],
                                uint16_t *port);
