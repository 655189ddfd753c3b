/* Finds credentials, the region and the endpoint where the tools of AWS look for them ("AWS SDKs
 * and Tools Reference Guide", standardized credential providers). */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum credential { CREDENTIAL_KEY_ID, CREDENTIAL_SECRET, CREDENTIAL_TOKEN, CREDENTIAL_COUNT };

struct account {
    struct buf region;
    struct buf endpoint;                      /* without a final slash; empty: that of AWS */
    struct buf credentials[CREDENTIAL_COUNT]; /* The token may be empty. */
};

void account_init(struct account *account); /* finds the region and the endpoint */
void account_fini(struct account *account);

/* Replaces the credentials. Those of a role expire, so call this every few minutes. On false they
 * are unchanged, and one line is appended to `error`. May block for some seconds. */
MUST_USE bool account_find_credentials(struct account *account, struct buf *error);
