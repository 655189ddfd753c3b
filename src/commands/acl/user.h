/* An ACL user has flags, passwords and selectors. The rules of ACL SETUSER create and change it. */
#pragma once

#include "commands/acl/selector.h"

enum { ACL_HASH_SIZE = 64 }; /* SHA-256 of a password, in lower-case hexadecimal digits */

struct acl_user {
    bool is_on;
    bool has_no_password; /* "nopass": any password is accepted */
    /* Only shown by ACL GETUSER. This server always checks the payload of RESTORE. */
    bool skips_sanitizing;
    char (*passwords)[ACL_HASH_SIZE];
    size_t password_count;
    /* The first selector contains the rules outside of parentheses. */
    struct acl_selector *selectors;
    size_t selector_count;
};

/* Creates a user without permissions. With has_all_channels (acl-pubsub-default), the user may use
 * all channels. */
void acl_user_init(struct acl_user *user, const struct acl_catalogue *catalogue,
                   bool has_all_channels);
void acl_user_fini(struct acl_user *user);

/* Applies one rule. The rule "reset" uses has_all_channels like acl_user_init. After an error, the
 * user has not changed. */
MUST_USE enum acl_err acl_user_apply_rule(struct acl_user *user,
                                          const struct acl_catalogue *catalogue, struct bytes rule,
                                          bool has_all_channels);

/* Appends all rules of the user, separated by spaces: "on #… ~k* &* +@all (…)". If they are applied
 * to a new user, it equals this one. is_exact has the same meaning as in
 * acl_selector_append_rules. */
void acl_user_append_rules(const struct acl_user *user, bool is_exact, struct buf *out);

/* Applies a text with several rules. If a rule is invalid, returns false and sets *error_rule to
 * this rule and *err to the reason. The rules before it remain applied, so the caller should use a
 * copy of the user. */
MUST_USE bool acl_user_apply_rules(struct acl_user *user, const struct acl_catalogue *catalogue,
                                   struct bytes text, bool has_all_channels,
                                   struct bytes *error_rule, enum acl_err *err);

/* Returns whether the user may do everything. Requests of such a user need no check. */
bool acl_user_is_unrestricted(const struct acl_user *user);

/* Returns whether the password is valid. The comparison always takes the same time, so that
 * attackers learn nothing from its duration. */
bool acl_user_has_password(const struct acl_user *user, struct bytes password);

/* Returns whether each login that `other` accepts is also accepted by `user`. */
bool acl_user_accepts_logins_of(const struct acl_user *user, const struct acl_user *other);

/* These functions return whether a selector of the user permits to read the key, or to subscribe to
 * the channel or pattern. */
bool acl_user_permits_reading(const struct acl_user *user, struct bytes key);
bool acl_user_permits_channel(const struct acl_user *user, struct bytes name, bool is_pattern);

/* Returns whether one selector permits both the command and this use of the key (enum key_flag). */
bool acl_user_permits_key(const struct acl_user *user, const struct acl_catalogue *catalogue,
                          const struct command *command, struct bytes key, uint32_t key_flags);

void acl_hash_password(struct bytes password, char out[static ACL_HASH_SIZE]);

/* Checks a request. If no selector permits the request, returns the denial that Redis reports. */
enum acl_denial acl_user_check_request(const struct acl_user *user,
                                       const struct acl_catalogue *catalogue,
                                       const struct acl_request *request, int *position);
