/* The configuration: typed fields that are read from files with the syntax of redis.conf, from the
 * command line and from CONFIG SET.
 *
 * One table lists all directives with their defaults, limits and help (base/config/table.c).
 * conf/quoin.conf explains them to operators. Redis directives that have no effect in Quoin are
 * accepted, and a note for the log names them. Directives that would be dangerous to ignore are
 * refused (base/config/unsupported.c).
 *
 * This module only parses and prints. The other modules read the fields and act on them. They may
 * borrow strings and lists until the next config_set of the same directive. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum config_appendfsync { CONFIG_FSYNC_ALWAYS = 0, CONFIG_FSYNC_EVERYSEC, CONFIG_FSYNC_NO };
enum config_replica_read {
    CONFIG_REPLICA_READ_STALE,        /* A follower replies from its own rows. */
    CONFIG_REPLICA_READ_LINEARIZABLE, /* It first gets the commit index from the leader. */
};

enum config_rdb_format { CONFIG_RDB_REDIS, CONFIG_RDB_VALKEY };

enum config_pipeline_order { CONFIG_PIPELINE_ORDER_ALL, CONFIG_PIPELINE_ORDER_SHARD };

enum config_debug_command { CONFIG_DEBUG_NO = 0, CONFIG_DEBUG_YES, CONFIG_DEBUG_LOCAL };
/* A set of enum service_manager (base/os/service.h). */
enum config_supervised {
    CONFIG_SUPERVISED_NO = 0,
    CONFIG_SUPERVISED_SYSTEMD = 1,
    CONFIG_SUPERVISED_UPSTART = 2,
    CONFIG_SUPERVISED_AUTO = 3,
};
enum config_maxmemory_policy {
    CONFIG_POLICY_NOEVICTION = 0,
    CONFIG_POLICY_ALLKEYS_LRU,
    CONFIG_POLICY_ALLKEYS_LFU,
    CONFIG_POLICY_ALLKEYS_LHD,
    CONFIG_POLICY_ALLKEYS_RANDOM,
    CONFIG_POLICY_VOLATILE_LRU,
    CONFIG_POLICY_VOLATILE_LFU,
    CONFIG_POLICY_VOLATILE_RANDOM,
    CONFIG_POLICY_VOLATILE_TTL,
    CONFIG_POLICY_ALLKEYS_LRM,
    CONFIG_POLICY_VOLATILE_LRM,
};

enum config_client_class {
    CONFIG_CLIENT_NORMAL = 0,
    CONFIG_CLIENT_REPLICA,
    CONFIG_CLIENT_PUBSUB,
    CONFIG_CLIENT_CLASSES,
};

/* A client is disconnected if its unsent output exceeds `hard` bytes, or `soft` bytes for
 * soft_seconds. 0 means no limit. */
struct config_output_limit {
    uint64_t hard;
    uint64_t soft;
    uint64_t soft_seconds;
};

enum config_channels { CONFIG_CHANNELS_ALL = 0, CONFIG_CHANNELS_NONE };

/* Whether a client with TLS has to present a certificate. */
enum config_auth_clients {
    CONFIG_AUTH_CLIENTS_NO = 0,
    CONFIG_AUTH_CLIENTS_YES,
    CONFIG_AUTH_CLIENTS_OPTIONAL,
};

struct config_list {
    char **items; /* strings that end with a NUL byte */
    size_t count;
};

/* A `rename-command` line. The node applies it to the command table. */
struct config_rename {
    char *name;
    char *new_name; /* "": the command is removed */
    char *place;    /* the file and line for error texts, such as "quoin.conf:12" */
};

/* A size in bytes, a percentage of a total, or "auto", which means that the program chooses the
 * size. */
struct config_amount {
    enum config_unit { CONFIG_AUTO = 0, CONFIG_BYTES, CONFIG_PERCENT } unit;
    uint64_t value;
};

enum { CONFIG_IGNORED_MAX = 160 };

/* The value of a Redis directive that has no effect in Quoin. The value is kept because tools
 * compare the reply of CONFIG GET with what they have set. */
union config_ignored {
    bool flag;
    int choice;
    int64_t number;
    uint64_t size;
    char *text;
    struct config_list list;
};

struct config {
    char *path; /* absolute path of the main file; NULL if there is none */

    /* network */
    struct config_list bind; /* if an address begins with '-', this machine need not have it */
    int64_t port;            /* 0: no TCP */
    int64_t tcp_backlog;
    int64_t io_threads;      /* 1: the event loop reads and writes the connections of clients */
    char *unixsocket;        /* "": none */
    int64_t unixsocketperm;  /* 0: the umask decides */
    int64_t timeout;         /* seconds until an idle client is disconnected; 0: never */
    int64_t login_timeout_s; /* until a client without a login is disconnected; 0: never */
    int64_t tcp_keepalive;   /* seconds between keepalive probes; 0: off */
    bool protected_mode;
    char *requirepass;        /* "": none */
    char *aclfile;            /* "": none */
    struct config_list users; /* the `user` lines of the file, each as "name rule …" */
    int acl_pubsub_default;   /* enum config_channels */
    int64_t acllog_max_len;
    struct config_rename *renames; /* in the order of the lines */
    size_t rename_count;
    int64_t maxclients;
    /* Not a directive: the largest maxclients that the limit of open files allows; 0: unknown. */
    int64_t maxclients_max;

    /* HTTP */
    int64_t http_port; /* 0: none */
    bool http_tls;
    struct config_list http_hosts, s3_domains;

    /* the APIs of AWS */
    int64_t aws_port; /* 0: none */
    bool aws_tls;

    /* Sentinel */
    int64_t sentinel_port; /* 0: none */
    bool sentinel_tls;
    char *sentinel_master_name;
    char *sentinel_password;             /* "": none */
    char *sentinel_announce_ip;          /* "": the host of this node in the cluster */
    int64_t sentinel_announce_port;      /* 0: sentinel_port */
    int64_t sentinel_announce_data_port; /* 0: the port of this node in the cluster */

    /* TLS, for clients and for links between nodes */
    int64_t tls_port;    /* 0: none */
    char *tls_cert_file; /* "": none, as for all strings of this group */
    char *tls_key_file;
    char *tls_key_file_pass;
    char *tls_ca_cert_file;
    char *tls_ca_cert_dir;
    int tls_auth_clients; /* enum config_auth_clients */
    char *tls_protocols;
    char *tls_ciphers;
    char *tls_ciphersuites;
    bool tls_prefer_server_ciphers;
    char *tls_dh_params_file;
    bool tls_session_caching;
    int64_t tls_session_cache_size;    /* 0: no limit */
    int64_t tls_session_cache_timeout; /* seconds */

    /* cluster */
    int64_t node;              /* number of this node; 0: the number in the data directory, or 1 */
    char *cluster;             /* initial members, "1=host:port,..."; "": a single node */
    bool cluster_enabled;      /* serve the Redis Cluster protocol to clients */
    char *cluster_announce_ip; /* host name of this node for others; "": derived from bind */
    int64_t cluster_announce_port;
    int64_t cluster_announce_tls_port;
    /* Time until CLUSTER NODES marks an unreachable node as failed. */
    int64_t cluster_node_timeout_ms;
    bool read_lease;
    int replica_read; /* enum config_replica_read */
    int64_t replica_staleness_max_ms;
    int64_t repl_timeout_s;
    int64_t repl_ping_period_s;
    int64_t min_replicas_to_write;
    int64_t min_replicas_max_lag_s;
    uint64_t log_tail;
    uint64_t install_log_max;
    int64_t cluster_port; /* 0: port + 10000 */
    char *cluster_secret; /* "": the port for other nodes is not opened */
    char *cluster_secret_other;
    char *join, *node_max_file;
    int cluster_version_max; /* base/util/version.h; 0: no limit */
    int64_t election_timeout_ms;
    bool balance_leaders;
    char *zone;
    bool holds_shards;
    int64_t node_dead_after_s;
    uint64_t shard_size_max;
    /* The longest time for which keepalives report a busy event loop as alive. */
    int64_t busy_max_ms;
    /* The longest time for which a forwarded request waits for a leader. */
    int64_t forward_timeout_ms;
    int pipeline_order;   /* enum config_pipeline_order */
    bool tls_cluster;     /* encrypt links between nodes */
    bool tls_replication; /* like tls_cluster, because the nodes replicate over the same links */

    /* following Redis */
    struct config_list replicaof; /* empty, "no one", or a host and a port */
    char *masterauth, *masteruser;

    /* process */
    char *dir;
    bool daemonize;
    char *pidfile;
    char *audit_log;          /* "": none */
    char *logfile;            /* "": standard error */
    int loglevel;             /* enum log_level */
    int log_format;           /* enum log_format */
    int log_timestamp_format; /* enum log_timestamp */
    bool hide_user_data_from_log;
    bool syslog_enabled;
    char *syslog_ident;
    int syslog_facility;      /* LOG_USER, LOG_LOCAL0 … of <syslog.h> */
    int supervised;           /* enum config_supervised */
    int enable_debug_command; /* enum config_debug_command */
    int64_t hz;

    /* importing from Redis */
    char *appenddirname;
    char *appendfilename;
    bool import_skip_unsupported;

    /* durability */
    bool memory_only; /* The log and the rows are in memory (raft/EPOCHS.md). */
    int64_t memory_loss_timeout_s;
    int appendfsync; /* enum config_appendfsync */
    int64_t shards;
    struct config_list key_groups; /* "none", or (prefix words)*; empty: the default */
    struct config_list save;       /* (seconds changes)* */
    char *encryption_key_file, *encryption_key_command; /* "": none */
    bool encryption_allow_plain_copies;
    char *dbfilename;
    bool rdbcompression, rdbchecksum;
    int rdb_format; /* enum config_rdb_format */
    uint64_t wal_segment_size;
    uint64_t flush_bytes;
    int64_t flush_rows;
    int64_t flush_age_ms;
    int64_t archive_keep_s;
    int64_t backup_age_max_s; /* 0: no backups are expected */
    uint64_t archive_max_size;
    uint64_t entry_max;
    struct config_amount disk_reserve; /* see config_disk_reserve */
    int64_t clock_skew_max_ms, clock_jump_max_s;
    bool accept_partial_transactions;
    int64_t reader_threads;
    uint64_t block_cache_size;

    /* memory and limits */
    /* Memory for objects; 0: 60 % of the memory of the machine or control group. */
    uint64_t maxmemory;
    int maxmemory_policy;
    int64_t maxmemory_samples;
    /* Limit of all keys and values, in memory or not; 0: see maxmemory_policy. */
    uint64_t maxdata;
    bool warm_keys;
    uint64_t paged_value_min; /* 0: the size depends on maxmemory and on the data */
    int64_t page_max_elements;
    uint64_t proto_max_bulk_len;
    struct config_amount maxmemory_clients; /* A percentage is one of maxmemory. */
    uint64_t client_query_buffer_limit;
    struct config_output_limit client_output_buffer_limit[CONFIG_CLIENT_CLASSES];

    /* data */
    int64_t databases; /* number of databases that clients can select */
    int64_t hash_max_listpack_entries;
    int64_t hash_max_listpack_value;
    int64_t list_max_listpack_size;
    int64_t list_compress_depth;
    int64_t set_max_intset_entries;
    int64_t set_max_listpack_entries;
    int64_t set_max_listpack_value;
    int64_t zset_max_listpack_entries;
    int64_t zset_max_listpack_value;
    uint64_t hll_sparse_max_bytes;
    double bf_error_rate;
    int64_t bf_initial_size;
    int64_t bf_expansion_factor;
    uint64_t stream_node_max_bytes;
    int64_t stream_node_max_entries;
    int64_t lfu_log_factor;
    int64_t lfu_decay_time;

    /* service */
    int64_t busy_reply_threshold_ms;
    int64_t once_ttl_s, aws_once_ttl_s;
    int64_t sqs_in_flight_max;
    int64_t once_max;                   /* maximum number of tokens in a shard */
    int64_t slowlog_log_slower_than_us; /* -1: off */
    int64_t slowlog_max_len;
    int64_t large_request_bytes; /* -1: off */
    int64_t large_request_max_len;
    int64_t large_reply_bytes; /* -1: off */
    int64_t large_reply_max_len;
    int64_t latency_monitor_threshold_ms; /* 0: off */
    bool latency_tracking;
    struct config_list latency_percentiles; /* numbers from 0 to 100 */
    int64_t tracking_table_max_keys;        /* 0: no limit */
    uint32_t notify_keyspace_events;        /* a set of event classes; see config_has_event_class */

    union config_ignored ignored[CONFIG_IGNORED_MAX];
    /* A log line has reported that the directive has no effect. */
    bool is_noted[CONFIG_IGNORED_MAX];
};

enum config_err {
    CONFIG_OK = 0,
    CONFIG_BAD,     /* refused; the error text gives the place and the reason */
    CONFIG_HELP,    /* --help: the caller prints the usage and exits */
    CONFIG_VERSION, /* --version: the caller prints the version and exits */
};

/* Texts that loading a configuration produces.
 * error: with CONFIG_BAD, one line without '\n': "quoin.conf:12: maxmemory: 'abc' is not a size".
 * notes: one line, ended by '\n', for each accepted Redis directive that has no effect. The caller
 * logs them after it has opened the log file that the configuration names. */
struct config_messages {
    struct buf error;
    struct buf notes;
};

void config_messages_free(struct config_messages *messages);

void config_init(struct config *config); /* sets every field to its default */
void config_fini(struct config *config);

/* config_load_text, config_load_file and config_load_args change only the directives that their
 * input contains. After CONFIG_BAD, some of them may have been changed, so config can only be
 * passed to config_fini.
 *
 * `name` is the path or another name of the text. Error texts begin with it, and relative includes
 * start at its directory. Loading a file also sets config->path. `include` takes a path or a shell
 * pattern and may be nested CONFIG_INCLUDE_DEPTH_MAX deep. */
MUST_USE enum config_err config_load_text(struct config *config, const char *name,
                                          struct bytes text, struct config_messages *messages);
MUST_USE enum config_err config_load_file(struct config *config, const char *path,
                                          struct config_messages *messages);

/* Reads "program [FILE] [-] [--directive value ...]...": first the file, then standard input if "-"
 * is given, then the directives. The last value of a directive counts. The word after "--directive"
 * is always its value, even if it begins with "--". As in Redis, "--save" may have no value, and a
 * directive and its value may be one word: "--port 7000". */
MUST_USE enum config_err config_load_args(struct config *config, int argc, char *const argv[],
                                          struct config_messages *messages);

enum {
    CONFIG_INCLUDE_DEPTH_MAX = 16,
    CONFIG_WORDS_MAX = 1024, /* words in a line; a `user` line may name each command */
    CONFIG_LIST_MAX = 16,    /* words in a list, such as the addresses of bind */
};

/* Appends the usage text, with the help and default of every directive. */
void config_append_help(struct buf *out);

/* Whether the operator has given a master key, and whether RDB files and backups may be plain. */
bool config_encrypts(const struct config *config);
bool config_hides_user_data(const struct config *config); /* from the log of the server */
bool config_allows_plain_copies(const struct config *config);

bool config_is_directive(struct bytes name); /* one with an effect, or its alias */
bool config_is_secret(struct bytes name);    /* No log may have the value of this directive. */

/* Returns the name of a directive, which is never an alias; NULL after the last one. */
const char *config_name_at(size_t position);

/* CONFIG GET: finds the next directive at or after *cursor (initially 0) that matches one of the
 * patterns, and appends its value. Each directive is found once, in the order of the table. Redis
 * directives without effect are found, too. *name is static. Returns false after the last one. */
MUST_USE bool config_get_next(const struct config *config, const struct bytes *patterns,
                              size_t pattern_count, size_t *cursor, const char **name,
                              struct buf *value);

/* CONFIG SET: sets pair_count directives; names and values alternate in pairs. On CONFIG_BAD no
 * directive has changed, and error has the reply, with the text of Redis ("ERR CONFIG SET failed
 * …"). */
MUST_USE enum config_err config_set(struct config *config, const struct bytes *pairs,
                                    size_t pair_count, struct buf *error);

/* Returns what config_set would return, but changes nothing. */
MUST_USE enum config_err config_check(const struct config *config, const struct bytes *pairs,
                                      size_t pair_count, struct buf *error);

/* Returns whether this is the name of a directive that CONFIG SET changes on all nodes. */
bool config_is_of_cluster(struct bytes name);

/* Copies the directives that the pairs name from another configuration; the values in the pairs are
 * not used. Other fields do not change, so strings that are borrowed from them remain valid. */
void config_copy_directives(struct config *config, const struct config *from,
                            const struct bytes *pairs, size_t pair_count);

/* Call this after config_set. Appends one line, ended by '\n', for each directive in the pairs that
 * has no effect in Quoin, if no earlier call has reported the directive. */
void config_append_ignored_notes(struct config *config, const struct bytes *pairs,
                                 size_t pair_count, struct buf *notes);

/* CONFIG REWRITE: writes the current values to the main file. Comments, the order of lines, unknown
 * lines, and lines that already give the current value are kept. Directives that the file does not
 * have are appended if they are not at their default. The file is replaced only if the new text
 * loads to exactly this configuration. On CONFIG_BAD the file is unchanged and error has the reply.
 * Blocks on file I/O. */
MUST_USE enum config_err config_rewrite(const struct config *config, struct buf *error);

/* Appends to new_text what config_rewrite would write to a file `name` that contains old_text.
 * Returns CONFIG_BAD if the new text does not load to this configuration. */
MUST_USE enum config_err config_rewrite_text(const struct config *config, const char *name,
                                             struct bytes old_text, struct buf *new_text,
                                             struct buf *error);

/* Returns how many bytes to keep free on a file system of disk_size bytes (0: unknown): the
 * configured size or percentage. "auto" is 5 %, at most 256 MiB, but at least what the log and
 * LevelDB may still write after the server has begun to refuse writes. With an unknown size, a
 * percentage and "auto" are 256 MiB. For memory_max see config_flush_bytes. */
uint64_t config_disk_reserve(const struct config *config, uint64_t disk_size, uint64_t memory_max);

/* Reduces maxclients to `limit` if it is higher. CONFIG SET cannot exceed the limit either. */
void config_limit_clients(struct config *config, int64_t limit);

/* These return the values of wal-segment-size and flush-bytes that the server uses on a file system
 * of disk_size bytes (0: unknown). On a small disk they are smaller than configured; otherwise the
 * disk reserve, which is a multiple of both, would take most of the disk. flush-bytes is also
 * limited to 1/64 of memory_max (1/32 up to 32 MiB), but not below 4 MiB. memory_max is the limit
 * for the memory of objects in bytes: maxmemory, or a part of the machine's memory. */
uint64_t config_segment_size(const struct config *config, uint64_t disk_size);
uint64_t config_flush_bytes(const struct config *config, uint64_t disk_size, uint64_t memory_max);

/* Returns the value of maxmemory-policy, such as "allkeys-lru". */
const char *config_maxmemory_policy_name(const struct config *config);

/* Returns whether notify-keyspace-events contains this letter: an event class of "g$lshzxetdmn", or
 * K or E for the two kinds of channels. Events are published only if K or E is set. */
bool config_has_event_class(const struct config *config, char event_class);
