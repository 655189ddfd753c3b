/* A selector is a set of commands, and of the keys and channels that these commands may use. Each
 * user has one selector or more. A request is permitted if one of them permits the whole
 * request. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "commands/acl/catalogue.h"

/* Why a rule was refused. */
enum acl_err {
    ACL_OK = 0,
    ACL_BAD_SYNTAX,
    ACL_NO_SUCH_COMMAND, /* also for an unknown category */
    ACL_KEYS_ARE_ALL,    /* The pattern has no effect, because an earlier rule permits all keys. */
    /* The pattern has no effect, because an earlier rule permits all channels. */
    ACL_CHANNELS_ARE_ALL,
    ACL_NO_SUCH_PASSWORD, /* The password that should be removed does not exist. */
    ACL_BAD_HASH,         /* A hash must have 64 lower-case hexadecimal digits. */
    ACL_ARGUMENT_OF_SUBCOMMAND,
    ACL_DATABASE_RULE,
};

const char *acl_err_text(enum acl_err err); /* returns the error text of Redis */

/* The missing permission of a denied request. If several are missing, the first one in the order of
 * this enum is reported, as in Redis. */
enum acl_denial {
    ACL_PERMITTED = 0,
    ACL_DENIED_COMMAND,
    ACL_DENIED_KEY,
    ACL_DENIED_AUTH, /* a wrong password; used only in the ACL log */
    ACL_DENIED_CHANNEL,
    ACL_DENIED_SORT_BY, /* SORT … BY and GET read keys that are not among the arguments. */
    ACL_DENIED_SORT_GET,
};

enum acl_permission { ACL_PERMISSION_READ = 1, ACL_PERMISSION_WRITE = 2 };

struct acl_pattern {
    struct buf text;
    /* Of a key pattern: the permitted kinds of access, a combination of enum acl_permission. */
    uint8_t permissions;
};

/* Patterns with different texts, in the order of their rules. A zeroed struct is empty. */
struct acl_patterns {
    struct acl_pattern *at;
    size_t count, capacity; /* The capacity is 0 or a power of two. */
    /* Finds a repeated text in O(1): a table with linear probing and 2 * capacity places. Each has
     * a position in `at` plus 1, or 0. */
    size_t *places;
};

/* The rule "+select|0" permits a command with this first argument. */
struct acl_first_argument {
    uint32_t command;
    struct buf text;
};

struct acl_selector {
    bool has_all_commands, has_all_keys, has_all_channels;
    uint64_t *commands; /* A bit set of command numbers. Not used while has_all_commands is true. */
    struct acl_first_argument *first_arguments;
    size_t first_argument_count;
    struct acl_patterns keys, channels;
    /* The first command rule in the description: "+@all" (true) or "-@all" (false). */
    bool begins_with_all;
    struct buf rules; /* the other command rules in the description, such as " +get -@write" */
};

/* Creates a selector that permits nothing. */
void acl_selector_init(struct acl_selector *selector, const struct acl_catalogue *catalogue);
void acl_selector_fini(struct acl_selector *selector);

/* Applies a rule for commands, keys or channels ("+get", "~k*", "resetchannels"). If an error is
 * returned, the selector has not changed. */
MUST_USE enum acl_err acl_selector_apply_rule(struct acl_selector *selector,
                                              const struct acl_catalogue *catalogue,
                                              struct bytes rule);

/* Each of these functions appends one part of the description that ACL GETUSER shows. */
void acl_selector_append_commands(const struct acl_selector *selector, struct buf *out);
void acl_selector_append_keys(const struct acl_selector *selector, struct buf *out);
void acl_selector_append_channels(const struct acl_selector *selector, struct buf *out);

/* Appends all rules. If they are applied to a new selector, it equals this one.
 *
 * In the format of Redis, a pattern "*" that was added to other patterns looks like the rule for
 * all keys. With is_exact, the two are written differently. */
void acl_selector_append_rules(const struct acl_selector *selector, bool is_exact, struct buf *out);

/* The caller describes the request to check. */
struct acl_request {
    const struct command *command;
    const struct command *container; /* the container command, or NULL */
    const struct bytes *argv;
    int argc;
};

/* Checks a request. If it is denied, sets *position to the position of the denied argument. O(keys
 * × patterns). */
enum acl_denial acl_selector_check_request(const struct acl_selector *selector,
                                           const struct acl_catalogue *catalogue,
                                           const struct acl_request *request, int *position);

/* Returns whether the selector permits this access (enum acl_permission) to all keys. */
bool acl_selector_permits_all_keys(const struct acl_selector *selector, uint8_t permissions);

bool acl_selector_permits_reading(const struct acl_selector *selector, struct bytes key);

/* Returns whether the selector permits the command, and this use of the key (enum key_flag). */
bool acl_selector_permits_key(const struct acl_selector *selector,
                              const struct acl_catalogue *catalogue, const struct command *command,
                              struct bytes key, uint32_t key_flags);

/* Returns whether the selector permits a subscription to this channel or pattern. */
bool acl_selector_permits_channel(const struct acl_selector *selector, struct bytes name,
                                  bool is_pattern);
