/* ACL users. They determine who may log in, and what each connection may do.
 *
 * A user is defined by the configuration (`user` lines, aclfile, requirepass) or by a catalog
 * entry (ACL SETUSER; data/keyspace/catalog.h). A catalog entry has precedence over the
 * configuration. All nodes apply the same catalog entries, so a change by ACL SETUSER is valid on
 * every node.
 *
 * ACL LOAD cannot name the users that other nodes have configured. So its entry CATALOG_ACL_LOAD
 * *supersedes* the `user` lines and the aclfile of each node: only users with catalog entries
 * exist. The exception is a later start of the node whose file was loaded, because this file is
 * then known to be at least as new as the ACL LOAD. Another node keeps its line for the default
 * user, or it would be open. Only the passwords of this line give way to requirepass. */
#pragma once

#include "base/config/config.h"
#include "base/util/hash_index.h"
#include "base/util/log.h"
#include "commands/acl/user.h"
#include "exec/state/request.h"

struct acl_event;
struct acl_log;
struct catalog_entry;
struct sessions;
struct session;
struct call;

/* How a user has changed since the last users_forget_changes. */
struct user_change {
    bool is_changed;
    bool is_deleted;        /* The user was deleted, but may have been created again. */
    bool has_lost_password; /* A login that was possible before is refused now. */
};

/* A user name and what is known about it. Clients keep a pointer to this struct, which stays the
 * same when the user is changed or deleted. */
struct user {
    struct hash_node by_name;
    struct buf name;
    struct acl_user permissions; /* valid only if the user exists */
    bool exists;
    bool is_unrestricted;    /* The user may do everything, so requests need no check. */
    uint64_t digest;         /* a hash of the permissions; 0: is_unrestricted is true */
    struct buf configured;   /* rules from the configuration, if is_configured is true */
    bool is_configured;      /* The configuration defines the user. */
    bool has_line;           /* Like is_configured, but false for the built-in default user. */
    bool is_override_logged; /* The log says that a catalog entry replaces the configured user. */
    bool is_overridden;      /* A catalog entry has other rules than the configuration. */
    /* At the start, the log had a change of this user that was not applied. Set only while the
     * users are stale (stale_users.h). */
    bool has_unapplied_entry;
    struct user_change change;
    size_t clients; /* number of clients that are logged in as this user */
};

/* The process that has executed ACL LOAD. */
struct acl_loader {
    uint64_t store_id, start_id;
};

struct users {
    const struct config *config;
    const struct command_table *table;
    struct exec *exec;
    struct log *server_log;
    struct acl_catalogue *catalogue;
    struct hash_index by_name;
    struct user **all; /* in the order of creation */
    size_t count;
    struct user *standard; /* the user "default", which new connections have */
    /* The user of all clients of sentinel-port. It is not in `all`, so no ACL command finds it. */
    struct user sentinel;
    struct acl_log *log;
    struct buf password; /* the value of requirepass that was applied last */
    uint64_t save_index; /* Changes up to this entry of shard 0 belong in the aclfile. */
    int save_error;      /* errno of the last write of the aclfile; 0: it has succeeded */
    struct acl_loader self;
    bool is_superseded; /* An applied ACL LOAD supersedes the configuration. */
    uint64_t denied_commands, denied_keys, denied_channels;
};

/* Creates the default user, and sets the handler for the catalog entries of users. A changed
 * catalog entry closes the connections that have lost a permission which they use (login.h). The
 * command table must already be complete. */
void users_init(struct users *users, const struct sessions *sessions);
void users_fini(struct users *users);

/* Creates the users that the configuration defines. On an invalid line returns false, and *error
 * has the line and the reason. Called by server_load_users. */
MUST_USE bool users_create_configured(struct users *users, struct buf *acl_text, struct buf *error);

/* Returns whether ACL SETUSER has stored the user "default" in a catalog entry, which replaces the
 * user of the configuration. */
bool users_is_standard_user_stored(const struct users *users);

/* Must be called after each change of the configuration. If requirepass has changed, it becomes the
 * only password of the default user on this node, until the next ACL SETUSER default. */
void users_apply_requirepass(struct users *users);

/* Returns the user with this name, or NULL if the user does not exist. */
struct user *users_find(const struct users *users, struct bytes name);

/* Returns whether new connections can send commands without a password. */
bool users_is_login_optional(const struct users *users);

/* Returns ACL_PERMITTED if the client's user may run the request, otherwise what is denied. For a
 * key or a channel, *position is then the position of the denied argument. */
enum acl_denial users_check_permission(const struct session *session,
                                       const struct acl_request *request, int *position);

/* Like users_check_permission, for a command of a transaction. If it is denied, *request describes
 * the command. */
enum acl_denial users_check_queued_command(const struct session *session,
                                           const struct queued *queued, struct acl_request *request,
                                           int *position);

/* Returns whether the client is logged in as a user that may read the key. O(patterns). */
bool users_may_read_key(const struct session *session, struct bytes key);
/* Returns whether the user may run the command with this use of the key (enum key_flag). */
bool users_may_use_key(const struct session *session, const struct command *command,
                       struct bytes key, uint32_t key_flags);

void users_append_denial_text(struct bytes user, const struct acl_request *request,
                              enum acl_denial denial, int position, bool is_verbose,
                              struct buf *out);

/* Appends the newest rules of the user, to which ACL SETUSER adds its own rules. They come from the
 * newest log entry about the user or, if there is none, from the configuration. Returns false if
 * the user does not exist. */
bool users_append_newest_rules(const struct users *users, struct bytes name, struct buf *out);

/* Returns whether the configuration defines the user. Then the user can only be deleted by a
 * catalog entry with the text users_deleted. */
bool users_is_configured(const struct users *users, struct bytes name);

/* The text of a catalog entry that deletes a user of the configuration. */
extern const char users_deleted[];

/* users_apply_entry applies a changed catalog entry of a user, and notes the change in its struct
 * until users_forget_changes. */
void users_apply_entry(struct users *users, const struct catalog_entry *entry);
void users_forget_changes(struct users *users);

/* users_append_load_entry appends the data of CATALOG_ACL_LOAD for an ACL LOAD on this node.
 * users_apply_load_entry is like users_apply_entry for this catalog entry. O(users). */
void users_append_load_entry(const struct users *users, struct buf *out);
void users_apply_load_entry(struct users *users, const struct catalog_entry *entry);

/* Appends the user in the format of an ACL file, without a line break: "user NAME RULE …". */
void users_append_line(struct bytes name, const struct acl_user *user, struct buf *out);

/* Writes the applied users to the aclfile. Returns false and sets errno if this fails. A change
 * that is not committed must not reach the file, so users_continue_saving writes it again for
 * these. That function is to be called by the handler, and sets save_error. */
MUST_USE bool users_save(struct users *users);
void users_continue_saving(struct users *users);

/* Set has_unapplied_entry of a user, if it exists, and reset it for all users. */
void users_doubt_user(struct users *users, struct bytes name);
void users_end_doubts(struct users *users);

/* Sets has_unapplied_entry of the users that `user` lines or the aclfile define. */
void users_doubt_configured(struct users *users);

/* Counts a denial, and adds it to ACL LOG. */
void users_log_event(struct users *users, const struct acl_event *event);
