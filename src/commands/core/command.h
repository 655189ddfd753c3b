/* Each command is defined by a struct command, which declares the command's properties: its
 * arguments, its keys and how it runs. The functions that run, route, document and authorize
 * commands read these properties. The command function contains only the command's own logic.
 *
 * Each family of commands has a table in its *_table.c. The definitions are constant and exist as
 * long as the process. */
#pragma once

#include "base/util/assert.h"
#include "base/util/bytes.h"
#include "data/value/registry.h"

struct call;
struct service;

/* Executes the command: reads c->argv, changes keys and replies, with the functions of call.h. The
 * number of arguments and the subcommand were checked before. After an error reply, the function
 * must not change anything. */
typedef void command_fn(struct call *c);

/* The flags of a command in Redis. COMMAND INFO replies them, and ACL categories depend on them. */
enum command_flag {
    CMD_WRITE = 1 << 0,
    CMD_READONLY = 1 << 1,
    CMD_DENYOOM = 1 << 2,
    CMD_ADMIN = 1 << 3,
    CMD_PUBSUB = 1 << 4,
    CMD_NOSCRIPT = 1 << 5,
    CMD_BLOCKING = 1 << 6,
    CMD_LOADING = 1 << 7,
    CMD_STALE = 1 << 8,
    CMD_SKIP_MONITOR = 1 << 9,
    CMD_SKIP_SLOWLOG = 1 << 10,
    CMD_ASKING = 1 << 11,
    CMD_FAST = 1 << 12,
    CMD_NO_AUTH = 1 << 13,
    CMD_MAY_REPLICATE = 1 << 14,
    CMD_NO_ASYNC_LOADING = 1 << 15,
    CMD_NO_MULTI = 1 << 16,
    CMD_MOVABLEKEYS = 1 << 17, /* not set in the tables: COMMAND INFO computes it */
    CMD_ALLOW_BUSY = 1 << 18,
    CMD_TOUCHES_ARBITRARY_KEYS = 1 << 19,
    CMD_SENTINEL = 1 << 20,          /* for compatibility only: there is no sentinel mode */
    CMD_NO_MANDATORY_KEYS = 1 << 21, /* the number of keys is an argument and may be 0 */
    CMD_PROTECTED = 1 << 22, /* available only if the configuration enables it (DEBUG, MODULE) */
};

/* How the server runs a command. Clients do not see these flags. A command without any of them runs
 * to its end in one turn, on the shard of its keys, with the values of its keys in memory. */
enum command_run {
    RUN_LOCAL = 1 << 0,       /* executed by server/ without a shard, like CLIENT */
    RUN_QUEUE = 1 << 1,       /* runs the commands that the connection has queued (EXEC) */
    RUN_ALL_SHARDS = 1 << 2,  /* uses all shards of the database, like KEYS and FLUSHALL */
    RUN_SUSPENDS = 1 << 3,    /* runs on a fiber, because the task may be suspended */
    RUN_INTERLEAVED = 1 << 4, /* a suspended task does not block its shards, like SCAN */
    RUN_SCRIPT = 1 << 5,      /* runs other commands; may write unless it is CMD_READONLY */
    RUN_HEAD_ONLY = 1 << 6,   /* needs only type, expiry and size of its keys, not their values */
    RUN_PARTS = 1 << 7,       /* uses a long string in pages (string/string_parts.h) */
    RUN_NO_TOUCH = 1 << 8,    /* does not update the access time of its keys */
    /* Accepted on a full disk: it only deletes, calls call_check_disk_room, or cannot wait, like
     * the revocation of a password. */
    RUN_MAKES_ROOM = 1 << 9,
    RUN_UNQUEUED = 1 << 10,        /* executed immediately between MULTI and EXEC, not queued */
    RUN_IN_CLUSTER = 1 << 11,      /* refused if the directive cluster-enabled is no */
    RUN_CHANGES_CATALOG = 1 << 12, /* changes the catalog of the cluster, like ACL SETUSER */
    RUN_WRAPS = 1 << 13,           /* ONCE: another command begins after ONCE_ARGUMENTS arguments */
    RUN_FUNCTION = 1 << 14,        /* with RUN_SCRIPT: argv[1] is the name of a function (FCALL) */
    /* With RUN_LOCAL: affects only its own connection, and need not wait for its earlier writes. */
    RUN_UNORDERED = 1 << 20,
    RUN_EXTERNAL = 1 << 21, /* changes other servers, like MIGRATE */
    /* A request of a node, not of a client. It is not counted, paused or confirmed. */
    RUN_INTERNAL = 1 << 22,
    RUN_BULK = 1 << 25, /* The last argument is a piece of a long transfer (exec/state/bulk.h). */
};

/* Properties for which other components treat a few commands specially. No component compares the
 * name of a command. Clients do not see these flags. */
enum command_trait {
    TRAIT_SELECTS = 1 << 0,  /* changes the database of the commands after it (SELECT) */
    TRAIT_WATCHES = 1 << 1,  /* its keys are watched at their leader (WATCH) */
    TRAIT_CURSOR = 1 << 2,   /* uses only the shard of the cursor in argument 1 (SCAN) */
    TRAIT_ANY_NODE = 1 << 3, /* RUN_LOCAL, but has the same effect on every node (ECHO) */
    TRAIT_PROBES = 1 << 4,   /* a health check, which gets BUSY during a long script (PING) */

    TRAIT_WAITS_FOR_REPLICAS = 1 << 5, /* may wait long without CMD_BLOCKING (WAIT) */
    TRAIT_WOKEN_BY_DELETION = 1 << 6,  /* stops blocking when its key is deleted (XREADGROUP) */

    TRAIT_LOGS_IN = 1 << 7,        /* checks a password (AUTH) */
    TRAIT_OPTIONS_LOG_IN = 1 << 8, /* may check a password if it has options (HELLO) */
    TRAIT_QUITS = 1 << 9,          /* closes the connection (QUIT) */
    /* Shows users, or what other clients do with keys (MONITOR). Includes all subcommands. */
    TRAIT_REVEALS = 1 << 10,
    TRAIT_KEY_PATTERNS = 1 << 11, /* the options BY and GET may name any key (SORT) */

    TRAIT_WHILE_SUBSCRIBED = 1 << 12, /* permitted on a RESP2 connection with subscriptions */
    TRAIT_UNSUBSCRIBES = 1 << 13,     /* only ends subscriptions */
    TRAIT_CHANNEL = 1 << 14,          /* ACL checks argument 1 as a channel (PUBLISH) */
    TRAIT_CHANNELS = 1 << 15,         /* ACL checks all arguments as channels (SUBSCRIBE) */
    TRAIT_CHANNEL_PATTERNS = 1 << 16, /* ACL checks all arguments as patterns (PSUBSCRIBE) */
    TRAIT_SETS_CACHING = 1 << 17,     /* applies to the next request (CLIENT CACHING) */

    TRAIT_USES_APPLIED = 1 << 18, /* RUN_LOCAL, and uses what this node has applied (INFO, SAVE) */
    /* RUN_LOCAL, only shows the state of this node, and never waits. OBSERVE NODE may run it. */
    TRAIT_REPORTS = 1 << 19,
    TRAIT_LISTS_PERMITTED = 1 << 20, /* its reply depends on call_permits_key */
    TRAIT_RUNS_REPORT = 1 << 21,     /* runs the command that begins at COMMAND_REPORT_AT */
    /* RUN_LOCAL, and only shows catalog entries. In a transaction, it keeps its place among the
     * commands that change them (ACL LIST). */
    TRAIT_SHOWS_CATALOG = 1 << 22,
    TRAIT_SECTIONS = 1 << 23, /* RUN_LOCAL; its arguments name sections of the metrics (INFO) */
    /* Its reply is short unless an option asks for data, and it adds little more than its arguments
       (SET, but not SETRANGE). */
    TRAIT_SMALL_WRITE = 1 << 24,
};

enum { COMMAND_REPORT_AT = 3 }; /* the argument after OBSERVE NODE id */

/* Which arguments may be passwords or user names. SLOWLOG, MONITOR and the log hide them. */
enum command_secrets {
    SECRETS_NONE,
    SECRETS_ARGUMENTS,     /* all arguments from secrets_at on */
    SECRETS_USER_OPTION,   /* two arguments after the option AUTH (HELLO) */
    SECRETS_SERVER_OPTION, /* one argument after the option AUTH, two after AUTH2 (MIGRATE) */
    SECRETS_DIRECTIVES,    /* the values of secret directives (CONFIG SET) */
};

/* How a command runs if its keys are in several shards (exec/multikey/README.md). */
enum command_multikey {
    MULTIKEY_NONE, /* The command has at most one key, or is a script. */
    /* The command runs with copies of its keys. This is right for each command that does not block,
     * if the keys whose values it reads have KEY_ACCESS, and if it reports an event for each key
     * that it changes. The other rules are faster, or may block. */
    MULTIKEY_COPY_SOURCES,
    MULTIKEY_SUM,          /* Each shard runs it with its keys, and the numbers are added (DEL). */
    MULTIKEY_POP,          /* Only the first key that exists is changed (BLPOP). */
    MULTIKEY_STORE_RESULT, /* The shard of the source makes a result, which is stored elsewhere. */
    MULTIKEY_MGET, /* It replies one element for each key. Other arguments may follow the keys. */
    MULTIKEY_MSET, /* Each key has its own arguments. The reply is OK, or the first other one. */
    /* The same, but a key or its arguments may cause an error; see call.only_checks. */
    MULTIKEY_FALLIBLE_MSET,
    /* Each of these rules knows the arguments of its commands. */
    MULTIKEY_STREAMS,
    MULTIKEY_MOVE_ELEMENTS,
    MULTIKEY_MOVE_MEMBER,
    MULTIKEY_INTERSECTION,
    MULTIKEY_DIFFERENCE,
    MULTIKEY_COUNT_UNION,
    MULTIKEY_RENAME,
    MULTIKEY_COPY,
    MULTIKEY_SORT,
    MULTIKEY_MIGRATE,
};

enum { ONCE_ARGUMENTS = 2 }; /* ONCE and its token */

#define GROUP_CONSTANT(group, name, category, category_name) group,

enum command_group {
    GROUP_GENERIC,
    GROUP_PUBSUB,
    GROUP_TRANSACTIONS,
    GROUP_CONNECTION,
    GROUP_SERVER,
    GROUP_SCRIPTING,
    GROUP_CLUSTER,
    GROUP_SENTINEL,
    DATA_TYPES(DATA_SKIP, GROUP_CONSTANT, DATA_SKIP) /* GROUP_LIST and so on */
};

/* The flags of key arguments in Redis. COMMAND INFO and COMMAND GETKEYSANDFLAGS reply them. */
enum key_flag {
    KEY_RO = 1 << 0,     /* the value is only read */
    KEY_RW = 1 << 1,     /* the value is read and changed */
    KEY_OW = 1 << 2,     /* the value is overwritten */
    KEY_RM = 1 << 3,     /* the key is removed */
    KEY_ACCESS = 1 << 4, /* data of the value is replied or copied; needs the ACL right to read */
    KEY_UPDATE = 1 << 5, /* data is replaced; this and the next two need the ACL right to write */
    KEY_INSERT = 1 << 6, /* data is only added */
    KEY_DELETE = 1 << 7, /* data is deleted */
    KEY_NOT_KEY = 1 << 8,
    KEY_INCOMPLETE = 1 << 9,
    KEY_VARIABLE_FLAGS = 1 << 10,
    KEY_PREFIX = 1 << 11, /* for call_permits_key: one pattern must cover all names that begin so */
};

enum key_begin { KEY_BEGIN_NONE = 0, KEY_BEGIN_INDEX, KEY_BEGIN_KEYWORD, KEY_BEGIN_UNKNOWN };
enum key_find { KEY_FIND_RANGE = 0, KEY_FIND_KEYNUM, KEY_FIND_UNKNOWN };

/* Describes which arguments are keys, like the "key specs" of Redis 7. */
struct key_spec {
    enum key_begin begin;
    int begin_index; /* argument of the first key, or where the search for the keyword begins */
    const char *begin_keyword; /* for KEY_BEGIN_KEYWORD */
    enum key_find find;
    /* For KEY_FIND_RANGE. `last` is relative to the first key; -1 means the last argument. */
    int last, step, limit;
    int keynum_index, first_key, keynum_step; /* for KEY_FIND_KEYNUM */
    uint32_t flags;                           /* enum key_flag */
    const char *notes;                        /* NULL if there is none */
    bool skips_empty; /* an empty first argument is not a key; the keys are in other arguments */
};

enum { COMMAND_KEY_SPECS_MAX = 4 };

/* An option that may have keys as values, at any position among the arguments. If a command has
 * such an option, all its options with values must be declared. Otherwise a value could be mistaken
 * for a keyword, as in SORT a BY store STORE b. */
enum option_keys {
    OPTION_NO_KEYS,
    OPTION_KEY,          /* the value is a key */
    OPTION_KEYS,         /* all following arguments are keys */
    OPTION_KEYS_AND_IDS, /* the first half of the following arguments are keys */
};

struct key_option {
    const char *word;
    int value_count; /* number of values; 0 for OPTION_KEYS and OPTION_KEYS_AND_IDS */
    enum option_keys keys;
    uint32_t flags; /* enum key_flag: the flags of the keys that follow the word */
};

/* A change of a command, and the version of Redis that introduced it. Arrays end with an entry
 * whose `since` is NULL. */
struct command_history {
    const char *since;
    const char *change;
};

struct command {
    const char *name; /* in lower case; a subcommand has its own name: "get" for CONFIG GET */
    const char *summary;
    const char *complexity;
    const char *since;
    enum command_group group;
    /* The number of arguments, including the command name and the subcommand. A negative number -n
     * means at least n arguments. */
    int arity;
    uint32_t flags;       /* enum command_flag */
    uint32_t runs;        /* enum command_run */
    uint32_t traits;      /* enum command_trait */
    command_fn *function; /* NULL for a command that only has subcommands */
    /* The service whose keyspace the command uses instead of a database (service.h), or NULL. The
     * key specs then have KEY_NOT_KEY, because clients must not route by them. */
    const struct service *service;
    struct key_spec key_specs[COMMAND_KEY_SPECS_MAX];

    /* Options with keys as values, from argument options_at on. Ends with an entry whose word is
     * NULL. The server finds such keys with this array. For these commands, key specs that begin at
     * a keyword or at an unknown position are only information for clients. */
    const struct key_option *key_options;
    int options_at;

    enum command_multikey multikey;
    enum command_secrets secrets;
    int secrets_at; /* the first argument that is searched for secrets */

    const char *syntax;                    /* see syntax.h; NULL if there are no arguments */
    const struct command *subcommands;     /* NULL if there are none; ends with name NULL */
    const struct command_history *history; /* NULL if there is none */
    const char *const *tips;               /* NULL if there are none; ends with NULL */
    const char *deprecated_since;          /* NULL if not deprecated */
    const char *replaced_by;               /* NULL if there is none */
    bool is_internal;                      /* COMMAND DOCS replies the flag "syscmd" */

    /* ACL categories that the command has in addition to those of its flags and group, or does not
     * have, separated by spaces. Examples: "@dangerous", "-@keyspace @connection". NULL if there
     * are none. See commands/core/acl_category.h. */
    const char *acl_extra;

    /* Returns true if a run with these arguments needs the complete values of its keys, not only
     * their heads. If NULL, RUN_HEAD_ONLY decides. */
    bool (*needs_values)(const struct bytes *argv, int argc);

    /* Returns the flags of the keys for these arguments, for key specs with KEY_VARIABLE_FLAGS. If
     * NULL, the flags of the key spec are used. */
    uint32_t (*key_flags)(const struct bytes *argv, int argc);
};

/* Returns whether the command has any of these traits (enum command_trait). */
static inline bool command_has_trait(const struct command *command, uint32_t traits)
{
    return (command->traits & traits) != 0;
}

/* Why a node without files refuses the commands of services. */
#define COMMAND_NEEDS_DURABILITY "this command promises durability, and memory-only is yes"

static inline bool command_is_service(const struct command *command)
{
    return command->service != NULL;
}

static inline bool command_is_service_write(const struct command *command)
{
    return command_is_service(command) && (command->flags & CMD_WRITE) != 0;
}

/* Returns whether this is PUBLISH or SPUBLISH. */
static inline bool command_publishes(const struct command *command)
{
    const uint32_t both = CMD_PUBSUB | CMD_MAY_REPLICATE;
    return (command->flags & both) == both;
}

/* Returns whether this is FLUSHALL or FLUSHDB. */
static inline bool command_flushes(const struct command *command)
{
    const uint32_t both = RUN_ALL_SHARDS | RUN_MAKES_ROOM;
    return (command->runs & both) == both;
}

/* Returns whether the command is executed if an upstream sends it (base/codec/upstream.h). */
static inline bool command_is_importable(const struct command *command)
{
    if (command->function == NULL || (command->runs & (RUN_LOCAL | RUN_EXTERNAL)) != 0 ||
        command_is_service(command))
        return command_publishes(command);
    return (command->flags & CMD_WRITE) != 0 || (command->runs & RUN_SCRIPT) != 0 ||
           ((command->flags & CMD_READONLY) != 0 && (command->runs & RUN_ALL_SHARDS) == 0);
}

/* Returns whether this is the request that applies a batch of an upstream. */
static inline bool command_is_upstream_batch(const struct command *command)
{
    return (command->runs & RUN_INTERNAL) != 0 && (command->flags & CMD_WRITE) != 0;
}

/* Declares the rows of the commands of all data types, such as list_commands. Each array ends with
 * an entry whose name is NULL. */
#define COMMANDS_DECLARATION(rows) extern const struct command rows[];
DATA_TYPES(DATA_SKIP, DATA_SKIP, COMMANDS_DECLARATION)

/* The rows of the commands in this folder that belong to no data type. */
extern const struct command generic_commands[], generic_value_commands[], introspection_commands[];

/* A hash table with the commands of all families. */
struct command_table;
struct command_table *command_table_new(void);
void command_table_free(struct command_table *table); /* NULL is legal */

/* Adds the commands of one family. The array `rows` must exist as long as the table. Asserts that
 * command names are unique. `context` is the component whose state the commands use, or NULL. It is
 * borrowed, and the command functions get it from call_context. */
void command_table_add(struct command_table *table, const struct command *rows, void *context);

/* Gives a command another name, under which only clients and scripts find it. An empty name removes
 * the command. ACL rules, statistics and the replies of COMMAND keep the names of the struct
 * command, as in Redis. On an error the table is unchanged. O(commands). */
enum command_rename_err {
    COMMAND_RENAME_OK = 0,
    COMMAND_RENAME_UNKNOWN, /* there is no such command */
    COMMAND_RENAME_TAKEN,   /* another command has the new name */
    COMMAND_RENAME_LONG,    /* the new name is longer than COMMAND_NEW_NAME_MAX */
};
enum { COMMAND_NEW_NAME_MAX = 255 };
MUST_USE enum command_rename_err command_table_rename(struct command_table *table,
                                                      struct bytes name, struct bytes new_name);

/* Returns the table with the original names of all commands, also of removed ones. ACL rules use
 * these names. Valid until the next renaming. */
const struct command_table *command_table_before_renames(const struct command_table *table);

/* Returns the name under which clients find the command that was declared with this name. The
 * result is empty if the command was removed. O(commands) if it was renamed, otherwise O(1). */
struct bytes command_table_present_name(const struct command_table *table, struct bytes declared);

/* Finds a command by its name, ignoring case. Returns NULL if there is no such command. O(1). */
const struct command *command_table_find(const struct command_table *table, struct bytes name);

/* Returns the context of command_table_add for the command with this name. O(1). */
void *command_table_find_context(const struct command_table *table, struct bytes name);

/* Finds the command or the subcommand that a request names in argv[0] and argv[1]. For a
 * subcommand, *container becomes the outer command, for example CONFIG for CONFIG GET; otherwise
 * NULL. If the result is NULL and *container is not, the subcommand is unknown. */
const struct command *command_table_resolve(const struct command_table *table,
                                            const struct bytes *argv, int argc,
                                            const struct command **container);

/* Returns the number of commands. command_table_at returns a command by its position. */
size_t command_table_count(const struct command_table *table);
const struct command *command_table_at(const struct command_table *table, size_t position);

/* Appends the name of a command, such as "get" or "config|get". `container` may be NULL. */
struct buf;
void command_append_name(const struct command *command, const struct command *container,
                         struct buf *out);

/* Returns true if the command accepts this number of arguments. */
bool command_arity_fits(const struct command *command, int argc);

/* A key among the arguments, with the flags of its key spec. */
struct command_key {
    int position;
    uint32_t flags;
};

/* Finds the keys among the arguments, in the order of the key specs. Returns the number of keys,
 * but writes at most keys_max of them. Returns -1 if the arguments are invalid, for example if
 * there are fewer keys than numkeys says. Channels are included (KEY_NOT_KEY). If an option is
 * repeated, only its last key is included. O(argc). */
int command_find_keys(const struct command *command, const struct bytes *argv, int argc,
                      struct command_key *keys, int keys_max);

/* The keys of a request. Up to COMMAND_KEYS_FEW keys need no allocation. count is -1 if the
 * arguments are invalid. */
enum { COMMAND_KEYS_FEW = 32 };

struct command_key_list {
    struct command_key *keys;
    int count;
    struct command_key few[COMMAND_KEYS_FEW];
};

void command_key_list_init(struct command_key_list *list, const struct command *command,
                           const struct bytes *argv, int argc);
void command_key_list_fini(struct command_key_list *list);
