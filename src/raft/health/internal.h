/* Declarations that only the files of raft/health/ share. */
#pragma once

#include "raft/health/health.h"

/* The file that reserves disk space; see ballast.c. */
struct ballast {
    struct job job;
    char *path;
    uint64_t size;      /* bytes; 0: there is no file */
    uint64_t wanted;    /* size that the current job reserves */
    uint64_t reached;   /* the result of this job */
    uint64_t needed_us; /* when the file was last no larger than its target */
    int failures;       /* consecutive attempts that failed */
    bool is_busy;       /* a job is in progress */
};

struct voter_space {
    struct space_report {
        uint64_t node, size_max;
        uint64_t valid_us;       /* The report is valid until this time. */
        uint64_t written;        /* wal_written_bytes of this node when it was received */
        uint64_t unapplied;      /* space_unapplied_size at this time */
    } reports[RAFT_MEMBERS_MAX]; /* in the order of the members */
    uint64_t valid_us;           /* of the newest report */
    uint64_t sent_us;
};

enum { HEALTH_TEXT_SIZE = 384 };

/* Records whether a disk responds; see stall.c. */
struct stall {
    uint64_t progress_us; /* when the last job completed, or there was nothing to write */
    bool is_stalled;
};

/* The health level of one shard; see level.c. */
struct shard_level {
    enum health_level cause;    /* the worst problem that exists now */
    enum health_level reported; /* `cause`, or an earlier cause that may return soon */
    uint64_t began_us;          /* when `cause` last changed */
    uint64_t users_fit_us;      /* when the users were last not old, or the shard had no leader */
    uint64_t retry_us;          /* no transfer of leadership begins before this time */
    uint64_t wait_end_us;       /* of the wait for a successor */
    bool awaits_successor;
};

/* The progress of the commit index of one shard; see commits.c. */
struct commit_watch {
    uint64_t term;     /* the newest term in which this node has led the shard */
    uint64_t commit;   /* the commit index at the last check */
    uint64_t since_us; /* since when entries wait for the commit index to rise; 0: none waits */
    uint64_t size;     /* bytes of the largest entry that any shard had to commit next */
    uint64_t unsent;   /* so many more bytes on the links count as progress */
    uint64_t round;    /* the newest heartbeat round that a majority has answered */
    uint64_t round_us; /* when this round was seen first, or the leadership began */
    bool is_overdue;
    bool is_cut_off; /* implies is_overdue */
    char reason[HEALTH_TEXT_SIZE];
};

struct shard_health {
    struct shard_level level;
    struct commit_watch commits;
    bool is_damage_logged;
    bool is_closure_logged; /* that LevelDB does not open */
    uint64_t failing_us;    /* since when LevelDB is closed or its flushes fail; 0: it works */
};

/* The connections to the other members; see contact.c. */
struct contact {
    uint64_t checked_us;
    enum health_level level;
    uint64_t dead_node; /* one of the nodes with a dead channel, and this channel */
    enum peers_channel dead_channel;
    uint64_t majority_us; /* when this node last had contact to a majority */
    bool has_lost_majority;
    /* The same for the other shards, while shard 0 has its majority. */
    uint64_t other_majorities_us;
    bool has_lost_other_majority;
};

/* A voter that is silent here, but not for another node; see broken_link.c. */
struct broken_link {
    uint64_t node;                   /* 0: none */
    uint64_t since_us, witnessed_us; /* the first and the last such answer */
    uint64_t queried_us;
    bool is_logged;
};

struct health {
    struct health_options options;
    struct health_limits limits;
    struct health_subjects subjects;
    struct ballast ballast;
    struct stall log_stall, store_stall;
    struct contact contact;
    struct broken_link broken_link;
    struct voter_space voter_space;
    struct shard_health *shards; /* one for each shard */

    uint64_t boot_us; /* time of the last step */
    /* The clock of all fields above. It advances only while the loop runs, because a process that
     * was frozen or busy has not seen the progress of its disk and of the other nodes yet. */
    uint64_t now_us;
    bool is_step_due;                    /* the next turn must take a step */
    bool are_users_old;                  /* see health_set_users_old */
    enum health_level level;             /* the worst that is reported for a shard */
    uint64_t delivered;                  /* the last result of peers_count_delivered_entry_bytes */
    char flush_error[HEALTH_TEXT_SIZE];  /* health_stall.reason if this node does not flush */
    bool lacks_quorum_space;             /* the voters that have disk space are no majority */
    char quorum_error[HEALTH_TEXT_SIZE]; /* the error for writes in this case */

    uint64_t checked_us;        /* when disk space was last checked; 0: the next turn checks it */
    uint64_t checked_log_bytes; /* wal_written_bytes at that time */
    uint64_t free_bytes;
    bool has_measured_space; /* free_bytes is known */
    bool started_full;
    bool took_deletes; /* a client has deleted data while writes were refused */
    /* The stores have received or found deletes while writes were refused; and the sum of their
     * store_counters.deletions at the last check. */
    bool found_deletes;
    uint64_t deletions;
    uint64_t deleted_us;  /* when this sum has last changed; 0: never */
    uint64_t accepted_us; /* when writes were last accepted */
    /* How often the last part of the ballast was restored since the data last changed; and the sum
     * of store_counters.changes at the last check. */
    uint32_t last_part_rounds;
    uint64_t changes;
    uint64_t sufficed_us;  /* when deletes last did not need the ballast */
    uint64_t needed_bytes; /* for the next flush */
    bool had_full_store;   /* at the last check */
    bool lacks_room;
    enum health_level space_level;
    char refusal[256]; /* "": writes are accepted */
};

static inline unsigned long long health_node_id(const struct health *health)
{
    return shard_own_node_id(replicas_get(health->subjects.replicas, 0));
}

/* ---- level.c ---- */

/* Finds the health level of each shard, and transfers the leaderships that this node should not
 * have. */
void level_step(struct health *health);

/* ---- space.c ---- */

/* The input of the decision whether writes are accepted. */
struct space_state {
    uint64_t free_bytes;
    uint64_t pending_size; /* bytes that the accepted writes may still need */
    struct health_limits limits;
    bool log_is_full;     /* the log cannot create its next segment */
    bool stores_are_full; /* LevelDB failed on a full disk, or the next flush would fail */
    bool is_refusing;     /* writes are refused at the moment */
};

/* Returns why writes must be refused, or NULL. Depends only on its argument. */
const char *space_find_problem(const struct space_state *state);

/* Another program needs seconds to fill this much free space, so the node has time to react. */
#define SPACE_AMPLE_SIZE (UINT64_C(4) << 30)

uint64_t space_unapplied_size(const struct health *health); /* payload bytes, of all shards */
/* Returns how many payload bytes this node can still log and flush; UINT64_MAX: space is ample. */
uint64_t space_change_size_max(const struct health *health);

/* ---- voter_space.c ---- */

void voter_space_register(struct health *health);
void voter_space_step(struct health *health);

/* ---- ballast.c ---- */

/* Returns the size of the ballast without its merge part. Depends only on its arguments. */
uint64_t ballast_target_size(uint64_t disk_size, uint64_t disk_reserve);

/* Finds the ballast file of an earlier start, and deletes it if the disk is full. Blocks. */
void ballast_find_file(struct health *health);
/* Reserves the ballast file with its full size, or with a smaller size if the disk has less space.
 * Blocks. */
void ballast_reserve(struct health *health);

/* These functions release the disk space of the ballast file, or half of it. `why` is the purpose,
 * which is written at the end of the log line. */
void ballast_release(struct health *health, const char *why);
void ballast_release_half(struct health *health);

/* Returns whether the ballast is larger than the part that is kept for opening LevelDB. */
bool ballast_exceeds_last_part(const struct health *health);
/* Reserves this part again if it is missing, and `spare_bytes` are enough for it. */
void ballast_restore_last_part(struct health *health, uint64_t spare_bytes);

/* Lets the file grow to its target as soon as the disk has enough space for it and for writes, or
 * shrink to it. `merge_size` is the space that the next flushes and the largest compaction need,
 * and `pending_size` is that of space_state. */
void ballast_follow_target(struct health *health, uint64_t merge_size, uint64_t pending_size);

/* The same at the end of a refusal, on the event loop. The program that has filled the disk may do
 * so again at once. */
void ballast_restore(struct health *health, uint64_t merge_size, uint64_t pending_size);
uint64_t ballast_size_without_merge_part(const struct health *health);

/* ---- stall.c ---- */

/* Updates stall->is_stalled. Returns true if it has changed. log_is_busy: a write or sync of the
 * log is in progress. It may take a second, or election_timeout_us if that is longer. */
bool stall_update(struct stall *stall, uint64_t now_us, bool log_is_busy,
                  uint64_t election_timeout_us);

void stall_step(struct health *health);
/* True if the flushes of the shard have failed for some time, or do not end. */
bool stall_blocks_flushes(const struct health *health, uint32_t shard);

/* ---- damage.c, contact.c, commits.c ---- */

void damage_step(struct health *health);
void contact_step(struct health *health);
void commits_step(struct health *health);

/* ---- broken_link.c ---- */

void broken_link_register(struct health *health);
/* Sends the queries that are due. Returns whether a broken link makes this node sick. */
bool broken_link_check(struct health *health);
