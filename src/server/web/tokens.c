#include "server/web/tokens.h"

#include "base/codec/hex.h"
#include "base/os/random.h"

static void clear_entry(struct web_token *entry)
{
    buf_free(&entry->user);
    buf_free(&entry->encrypted_password);
    *entry = (struct web_token){0};
}

void web_tokens_fini(struct web_tokens *tokens)
{
    for (size_t i = 0; i < WEB_TOKENS_MAX; i++)
        clear_entry(&tokens->all[i]);
}

/* HMAC in counter mode. Block 0 is the hash of the token, and the others are its key stream. */
static void derive_block(struct bytes token, uint64_t number, uint8_t out[static HMAC_SIZE])
{
    hmac_sha256(token, bytes_of(&number, sizeof(number)), out);
}

/* Encrypts or decrypts. A token is used for only one password, so no nonce is needed. */
static void append_with_key_stream(struct bytes token, struct bytes input, struct buf *out)
{
    uint8_t block[HMAC_SIZE];
    for (size_t at = 0; at < input.size; at += HMAC_SIZE) {
        size_t size = input.size - at < HMAC_SIZE ? input.size - at : HMAC_SIZE;
        derive_block(token, 1 + at / HMAC_SIZE, block);
        for (size_t i = 0; i < size; i++)
            block[i] ^= input.data[at + i];
        buf_append(out, bytes_of(block, size));
    }
}

static struct web_token *choose_entry(struct web_tokens *tokens, struct bytes user)
{
    struct web_token *oldest = tokens->all, *oldest_of_user = NULL;
    size_t count = 0;
    for (struct web_token *entry = tokens->all; entry < tokens->all + WEB_TOKENS_MAX; entry++) {
        if (entry->end_us < oldest->end_us)
            oldest = entry;
        if (entry->end_us == 0 || !bytes_equal(buf_bytes(&entry->user), user))
            continue;
        count++;
        if (oldest_of_user == NULL || entry->end_us < oldest_of_user->end_us)
            oldest_of_user = entry;
    }
    return count < WEB_TOKENS_PER_USER_MAX ? oldest : oldest_of_user;
}

void web_tokens_issue(struct web_tokens *tokens, struct bytes user, struct bytes password,
                      uint64_t now_us, char out[static WEB_TOKEN_SIZE])
{
    uint8_t secret[WEB_TOKEN_SIZE / 2];
    random_fill(secret, sizeof(secret));
    hex_format(bytes_of(secret, sizeof(secret)), out);
    struct bytes token = bytes_of(out, WEB_TOKEN_SIZE);

    struct web_token *entry = choose_entry(tokens, user);
    clear_entry(entry);
    derive_block(token, 0, entry->hash);
    entry->end_us = now_us + (uint64_t)WEB_TOKEN_HOURS * 3600 * 1000 * 1000;
    buf_append(&entry->user, user);
    append_with_key_stream(token, password, &entry->encrypted_password);
}

/* Returns WEB_TOKENS_MAX if the token is unknown. */
static size_t find_index(const struct web_tokens *tokens, struct bytes token)
{
    if (token.size != WEB_TOKEN_SIZE)
        return WEB_TOKENS_MAX;
    uint8_t hash[HMAC_SIZE];
    derive_block(token, 0, hash);
    for (size_t i = 0; i < WEB_TOKENS_MAX; i++) {
        if (tokens->all[i].end_us != 0 && hmac_equal(tokens->all[i].hash, hash))
            return i;
    }
    return WEB_TOKENS_MAX;
}

bool web_tokens_resolve(const struct web_tokens *tokens, struct bytes token, uint64_t now_us,
                        struct buf *decoded, struct bytes *user, struct bytes *password)
{
    ASSERT(decoded->size == 0);
    size_t index = find_index(tokens, token);
    if (index == WEB_TOKENS_MAX || tokens->all[index].end_us <= now_us)
        return false;
    const struct web_token *entry = &tokens->all[index];
    buf_append(decoded, buf_bytes(&entry->user));
    append_with_key_stream(token, buf_bytes(&entry->encrypted_password), decoded);
    *user = bytes_of(decoded->data, entry->user.size);
    *password = bytes_of(decoded->data + user->size, decoded->size - user->size);
    return true;
}

void web_tokens_revoke(struct web_tokens *tokens, struct bytes token)
{
    size_t index = find_index(tokens, token);
    if (index < WEB_TOKENS_MAX)
        clear_entry(&tokens->all[index]);
}
