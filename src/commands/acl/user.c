#include "commands/acl/user.h"

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include "base/codec/hex.h"
#include "base/util/mem.h"

/* ---- creating and freeing users ---- */

static struct acl_selector *
add_selector(struct acl_user *user, const struct acl_catalogue *catalogue, bool has_all_channels)
{
    user->selectors =
        mem_realloc(user->selectors, (user->selector_count + 1) * sizeof(*user->selectors));
    struct acl_selector *added = &user->selectors[user->selector_count++];
    acl_selector_init(added, catalogue);
    added->has_all_channels = has_all_channels;
    return added;
}

void acl_user_init(struct acl_user *user, const struct acl_catalogue *catalogue,
                   bool has_all_channels)
{
    *user = (struct acl_user){0};
    (void)add_selector(user, catalogue, has_all_channels);
}

static void remove_selectors(struct acl_user *user, size_t kept)
{
    while (user->selector_count > kept)
        acl_selector_fini(&user->selectors[--user->selector_count]);
}

void acl_user_fini(struct acl_user *user)
{
    remove_selectors(user, 0);
    mem_free(user->selectors);
    mem_free(user->passwords);
    *user = (struct acl_user){0};
}

/* ---- passwords ---- */

void acl_hash_password(struct bytes password, char out[static ACL_HASH_SIZE])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    const void *text = password.size == 0 ? "" : (const void *)password.data;
    (void)SHA256(text, password.size, digest);
    hex_format(bytes_of(digest, sizeof(digest)), out);
}

/* Returns the position of the hash in the user's list of passwords, or the length of the list if it
 * is not there. */
static size_t find_password(const struct acl_user *user, const char hash[static ACL_HASH_SIZE])
{
    size_t found = user->password_count;
    for (size_t i = user->password_count; i-- > 0;) {
        if (CRYPTO_memcmp(user->passwords[i], hash, ACL_HASH_SIZE) == 0)
            found = i;
    }
    return found;
}

bool acl_user_has_password(const struct acl_user *user, struct bytes password)
{
    char hash[ACL_HASH_SIZE];
    acl_hash_password(password, hash);
    return user->has_no_password || find_password(user, hash) < user->password_count;
}

static void remove_all_passwords(struct acl_user *user, bool has_no_password)
{
    mem_free(user->passwords);
    user->passwords = NULL;
    user->password_count = 0;
    user->has_no_password = has_no_password;
}

static void add_password(struct acl_user *user, const char hash[static ACL_HASH_SIZE])
{
    size_t count = user->password_count;
    user->has_no_password = false;
    if (find_password(user, hash) < count)
        return;
    user->passwords = mem_realloc(user->passwords, (count + 1) * sizeof(*user->passwords));
    memcpy(user->passwords[count], hash, ACL_HASH_SIZE);
    user->password_count++;
}

static enum acl_err remove_password(struct acl_user *user, const char hash[static ACL_HASH_SIZE])
{
    size_t at = find_password(user, hash);
    if (at == user->password_count)
        return ACL_NO_SUCH_PASSWORD;
    user->password_count--;
    memmove(user->passwords[at], user->passwords[at + 1],
            (user->password_count - at) * sizeof(*user->passwords));
    return ACL_OK;
}

static bool is_password_hash(struct bytes text)
{
    if (text.size != ACL_HASH_SIZE)
        return false;
    for (size_t i = 0; i < text.size; i++) {
        uint8_t digit = text.data[i];
        if (!((digit >= '0' && digit <= '9') || (digit >= 'a' && digit <= 'f')))
            return false;
    }
    return true;
}

/* Applies a rule for passwords. ">text" adds and "<text" removes a password. "#hash" and "!hash" do
 * the same with its hash. */
static enum acl_err apply_password_rule(struct acl_user *user, struct bytes rule)
{
    char hash[ACL_HASH_SIZE];
    char sign = (char)rule.data[0];
    struct bytes text = bytes_of(rule.data + 1, rule.size - 1);
    bool is_hashed = sign == '#' || sign == '!';
    if (is_hashed && !is_password_hash(text))
        return ACL_BAD_HASH;
    if (is_hashed)
        memcpy(hash, text.data, ACL_HASH_SIZE);
    else
        acl_hash_password(text, hash);
    if (sign == '<' || sign == '!')
        return remove_password(user, hash);
    add_password(user, hash);
    return ACL_OK;
}

/* ---- rules ---- */

/* Removes the next word from *rest. Words are separated by spaces. Returns false at the end. */
static bool next_word(struct bytes *rest, struct bytes *word)
{
    while (rest->size > 0 && rest->data[0] == ' ')
        *rest = bytes_of(rest->data + 1, rest->size - 1);
    if (rest->size == 0)
        return false;
    const uint8_t *blank = memchr(rest->data, ' ', rest->size);
    size_t size = blank == NULL ? rest->size : (size_t)(blank - rest->data);
    *word = bytes_of(rest->data, size);
    *rest = bytes_of(rest->data + size, rest->size - size);
    return true;
}

/* Applies a rule in parentheses, such as "(+get ~k*)", which adds a selector. */
static enum acl_err apply_selector_rule(struct acl_user *user,
                                        const struct acl_catalogue *catalogue, struct bytes rule,
                                        bool has_all_channels)
{
    if (rule.size < 2 || rule.data[rule.size - 1] != ')')
        return ACL_BAD_SYNTAX;
    struct acl_selector *added = add_selector(user, catalogue, has_all_channels);
    struct bytes rest = bytes_of(rule.data + 1, rule.size - 2), word;
    enum acl_err err = ACL_OK;
    while (err == ACL_OK && next_word(&rest, &word))
        err = acl_selector_apply_rule(added, catalogue, word);
    if (err != ACL_OK)
        remove_selectors(user, user->selector_count - 1);
    return err;
}

static bool apply_flag_rule(struct acl_user *user, struct bytes rule)
{
    bool is_on = bytes_is_word(rule, "on");
    bool skips = bytes_is_word(rule, "skip-sanitize-payload");
    bool has_no_password = bytes_is_word(rule, "nopass");
    if (is_on || bytes_is_word(rule, "off"))
        user->is_on = is_on;
    else if (skips || bytes_is_word(rule, "sanitize-payload"))
        user->skips_sanitizing = skips;
    else if (has_no_password || bytes_is_word(rule, "resetpass"))
        remove_all_passwords(user, has_no_password);
    else if (bytes_is_word(rule, "clearselectors"))
        remove_selectors(user, 1);
    else
        return false;
    return true;
}

enum acl_err acl_user_apply_rule(struct acl_user *user, const struct acl_catalogue *catalogue,
                                 struct bytes rule, bool has_all_channels)
{
    if (rule.size == 0 || apply_flag_rule(user, rule))
        return ACL_OK;
    if (bytes_is_word(rule, "reset")) {
        acl_user_fini(user);
        acl_user_init(user, catalogue, has_all_channels);
        return ACL_OK;
    }
    if (memchr("><#!", rule.data[0], 4) != NULL)
        return apply_password_rule(user, rule);
    if (rule.data[0] == '(')
        return apply_selector_rule(user, catalogue, rule, has_all_channels);
    return acl_selector_apply_rule(&user->selectors[0], catalogue, rule);
}

void acl_user_append_rules(const struct acl_user *user, bool is_exact, struct buf *out)
{
    buf_append_string(out, user->is_on ? "on" : "off");
    buf_append_string(out, user->has_no_password ? " nopass" : "");
    buf_append_string(out, user->skips_sanitizing ? " skip-sanitize-payload" : " sanitize-payload");
    for (size_t i = 0; i < user->password_count; i++) {
        buf_append_string(out, " #");
        buf_append(out, bytes_of(user->passwords[i], ACL_HASH_SIZE));
    }
    for (size_t i = 0; i < user->selector_count; i++) {
        buf_append_string(out, i == 0 ? " " : " (");
        acl_selector_append_rules(&user->selectors[i], is_exact, out);
        buf_append_string(out, i == 0 ? "" : ")");
    }
}

/* Removes the next rule from *rest. A rule is a word, or a text in parentheses that may contain
 * spaces. */
static bool next_rule(struct bytes *rest, struct bytes *rule)
{
    if (!next_word(rest, rule))
        return false;
    while (rule->data[0] == '(' && rule->data[rule->size - 1] != ')' && rest->size > 0) {
        struct bytes word;
        if (!next_word(rest, &word))
            break;
        rule->size = (size_t)(word.data + word.size - rule->data);
    }
    return true;
}

bool acl_user_apply_rules(struct acl_user *user, const struct acl_catalogue *catalogue,
                          struct bytes text, bool has_all_channels, struct bytes *error_rule,
                          enum acl_err *err)
{
    while (next_rule(&text, error_rule)) {
        *err = acl_user_apply_rule(user, catalogue, *error_rule, has_all_channels);
        if (*err != ACL_OK)
            return false;
    }
    return true;
}

/* ---- checking requests ---- */

bool acl_user_is_unrestricted(const struct acl_user *user)
{
    const struct acl_selector *own = &user->selectors[0];
    return own->has_all_commands && own->has_all_keys && own->has_all_channels;
}

static bool has_password_hash(const struct acl_user *user, const char *hash)
{
    for (size_t i = 0; i < user->password_count; i++) {
        if (memcmp(user->passwords[i], hash, ACL_HASH_SIZE) == 0)
            return true;
    }
    return false;
}

bool acl_user_accepts_logins_of(const struct acl_user *user, const struct acl_user *other)
{
    if (!other->is_on || (user->is_on && user->has_no_password))
        return true;
    bool accepts_all = user->is_on && !other->has_no_password;
    for (size_t i = 0; i < other->password_count && accepts_all; i++)
        accepts_all = has_password_hash(user, other->passwords[i]);
    return accepts_all;
}

bool acl_user_permits_key(const struct acl_user *user, const struct acl_catalogue *catalogue,
                          const struct command *command, struct bytes key, uint32_t key_flags)
{
    for (size_t i = 0; i < user->selector_count; i++) {
        if (acl_selector_permits_key(&user->selectors[i], catalogue, command, key, key_flags))
            return true;
    }
    return false;
}

bool acl_user_permits_reading(const struct acl_user *user, struct bytes key)
{
    for (size_t i = 0; i < user->selector_count; i++) {
        if (acl_selector_permits_reading(&user->selectors[i], key))
            return true;
    }
    return false;
}

bool acl_user_permits_channel(const struct acl_user *user, struct bytes name, bool is_pattern)
{
    for (size_t i = 0; i < user->selector_count; i++) {
        if (acl_selector_permits_channel(&user->selectors[i], name, is_pattern))
            return true;
    }
    return false;
}

/* SORT … BY and GET build names of keys from patterns, so the selector that permits the command
 * must also permit to read all keys. */
static enum acl_denial check_sort_patterns(const struct acl_selector *selector,
                                           const struct acl_request *request)
{
    if (!command_has_trait(request->command, TRAIT_KEY_PATTERNS) ||
        acl_selector_permits_all_keys(selector, ACL_PERMISSION_READ))
        return ACL_PERMITTED;
    for (int i = 2; i + 1 < request->argc; i++) {
        struct bytes value = request->argv[i + 1];
        bool is_pattern = value.size > 0 && memchr(value.data, '*', value.size) != NULL;
        if (bytes_is_word(request->argv[i], "by") && is_pattern)
            return ACL_DENIED_SORT_BY;
        if (bytes_is_word(request->argv[i], "get"))
            return ACL_DENIED_SORT_GET;
        if (bytes_is_word(request->argv[i], "by") || bytes_is_word(request->argv[i], "store"))
            i++; /* The value may be the word "get". */
    }
    return ACL_PERMITTED;
}

enum acl_denial acl_user_check_request(const struct acl_user *user,
                                       const struct acl_catalogue *catalogue,
                                       const struct acl_request *request, int *position)
{
    enum acl_denial relevant = ACL_DENIED_COMMAND;
    *position = 0;
    for (size_t i = 0; i < user->selector_count; i++) {
        int at;
        enum acl_denial denial =
            acl_selector_check_request(&user->selectors[i], catalogue, request, &at);
        if (denial == ACL_PERMITTED)
            denial = check_sort_patterns(&user->selectors[i], request);
        if (denial == ACL_PERMITTED)
            return ACL_PERMITTED;
        if (denial > relevant || (denial == relevant && at > *position)) {
            relevant = denial;
            *position = at;
        }
    }
    return relevant;
}
