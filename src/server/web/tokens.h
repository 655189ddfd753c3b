/* The tokens of /login. A token stands for a user and a password, so that a browser can keep a
 * login without storing the password. It grants nothing by itself: each request still runs AUTH.
 *
 * The table has only a hash of each token, and the password is encrypted with the token. So the
 * table alone reveals neither. All functions are O(WEB_TOKENS_MAX). */
#pragma once

#include "base/codec/hmac.h"
#include "base/util/assert.h"
#include "base/util/buf.h"

enum {
    WEB_TOKEN_SIZE = 64, /* hexadecimal digits */
    WEB_TOKEN_HOURS = 12,
    WEB_TOKENS_MAX = 1024,
    WEB_TOKENS_PER_USER_MAX = 64, /* so that one user cannot log out all others */
};

struct web_token {
    uint8_t hash[HMAC_SIZE];
    uint64_t end_us; /* since boot; 0: the entry is free */
    struct buf user, encrypted_password;
};

struct web_tokens { /* all zeros: empty */
    struct web_token all[WEB_TOKENS_MAX];
};

void web_tokens_fini(struct web_tokens *tokens);

/* Writes a new token to `out`. At a limit, it replaces the oldest token of the user, or of all. */
void web_tokens_issue(struct web_tokens *tokens, struct bytes user, struct bytes password,
                      uint64_t now_us, char out[static WEB_TOKEN_SIZE]);

/* Returns false if the token is unknown or has expired. Otherwise *user and *password point into
 * `decoded`, which must be empty. */
MUST_USE bool web_tokens_resolve(const struct web_tokens *tokens, struct bytes token,
                                 uint64_t now_us, struct buf *decoded, struct bytes *user,
                                 struct bytes *password);

void web_tokens_revoke(struct web_tokens *tokens, struct bytes token); /* any bytes are legal */
