/* Functions that commands on lists, sets, sorted sets and hashes share: the options of HSCAN, SSCAN
 * and ZSCAN, random members, the arguments of commands that pop elements, and the pages of paged
 * values. */
#pragma once

#include "base/util/prng.h"
#include "commands/core/call.h"
#include "data/hash/hash.h"
#include "data/set/set.h"
#include "data/zset/zset.h"

/* Parses the cursor of a *SCAN command like Redis: decimal digits up to a zero byte. A sign is
 * allowed, because some clients store cursors in signed integers. "" means 0. Returns false if the
 * cursor is invalid or exceeds 64 bits. */
MUST_USE bool collection_parse_cursor(struct bytes text, uint64_t *cursor);

/* The arguments of HSCAN, SSCAN or ZSCAN: cursor [MATCH pattern] [COUNT count] [NOVALUES|NOSCORES].
 * collection_scan fills it in, and the step of the type returns reply_count. */
struct collection_scan {
    struct call *c;
    uint64_t cursor;
    int64_t count;
    struct bytes pattern;
    bool has_pattern;
    bool no_values;     /* HSCAN NOVALUES, ZSCAN NOSCORES */
    size_t reply_count; /* number of elements written to the reply */
};

bool collection_scan_matches(const struct collection_scan *scan, struct bytes name);

/* Runs HSCAN, SSCAN or ZSCAN: parses the arguments, finds the value, and replies [cursor,
 * [elements]]. The function `step` must scan from scan->cursor on, write the matching elements to
 * the reply, count them in scan->reply_count, and return the next cursor. */
void collection_scan(struct call *c, enum object_type type,
                     uint64_t (*step)(const struct value *value, struct collection_scan *scan));

/* Parses a timeout in seconds and rounds it up to milliseconds; 0 means no timeout. If the timeout
 * is invalid, replies an error and returns false. */
bool collection_parse_timeout(struct call *c, int position, int64_t *timeout_ms);

/* The arguments of LMPOP and ZMPOP. */
struct collection_mpop {
    int first, count; /* first key argument and number of keys */
    int64_t elements;
};

/* Parses "numkeys key [key …] END [COUNT count]", the arguments of LMPOP and ZMPOP. END is one of
 * the two words in `ends`, and *which becomes its index. If an argument is invalid, replies an
 * error and returns false. */
bool collection_parse_mpop(struct call *c, int numkeys_at, const char *const ends[2], int *which,
                           struct collection_mpop *mpop);

/* Call this before removing `count` elements, as the first change of an edit. If the value is large
 * and these are all its elements, deletes the whole key in O(1), ends the edit and returns true.
 * Otherwise returns false, and the caller removes the elements. */
MUST_USE bool collection_delete_if_emptied(struct call *c, struct bytes key, struct edit *edit,
                                           uint64_t count);

/* Converts the indexes of a range, as in LRANGE, to the first element *from and the number of
 * elements, which is returned. `size` is the number of elements of the value. The range includes
 * both start and stop, and negative indexes count from the end. */
uint64_t collection_resolve_range(uint64_t size, int64_t start, int64_t stop, uint64_t *from);

/* Finds the first key that exists among `count` arguments from `first` on. *at becomes the position
 * of its argument, or 0 if none of the keys exists. If a key has the wrong type, replies WRONGTYPE
 * and returns false. */
bool collection_find_first_existing_key(struct call *c, int first, int count, enum object_type type,
                                        int *at);

/* Stores the result of a command such as SUNIONSTORE: sets the key to the value, or deletes the key
 * if the value is empty, and replies the number of elements. Takes ownership of the value.
 *
 * If the command is RUN_INTERNAL, the key is in another shard. The reply is then the value as DUMP
 * writes it, or an empty string. */
void collection_store_result(struct call *c, struct bytes key, struct value *value,
                             char event_class, const char *event);

/* ---- loading pages in advance ---- */

/* These functions load pages of a paged value (data/paged/paged.h), and do nothing for any other
 * value. A command is correct without them. If it calls them before its first edit, the pages are
 * loaded in parallel, and other requests may use the shard meanwhile. If the command must start
 * again, the call is aborted, so its call_edit_begin returns false. */

enum { COLLECTION_LOAD_MAX = 256 }; /* pages of further elements are loaded when they are needed */
enum collection_use { COLLECTION_READ, COLLECTION_CHANGE };

/* For the fields or members that are the arguments first, first + step, … up to the last one. */
void collection_load_names(struct call *c, struct bytes key, enum object_type type, int first,
                           int step, enum collection_use use);

/* For `count` elements of a list, from an index on or at one end. They need not exist, and `list`
 * may be NULL. */
void collection_load_indexes(const struct value *list, uint64_t from, uint64_t count);
void collection_load_end(struct call *c, struct bytes key, bool at_head, uint64_t count);

/* For `count` samples with the next numbers of `prng`. With COLLECTION_CHANGE, each sample will be
 * removed, and `count` must not exceed the number of members. */
void collection_load_samples(const struct value *value, struct prng prng, uint64_t count,
                             enum collection_use use);

/* For a search of each member of a small set or sorted set in `value`. Both may be NULL. */
void collection_load_members(const struct value *value, const struct value *members);

/* Call this after one lookup of a field or member whose bytes are no longer needed. A command can
 * then look up more pages than fit into memory. Pages that were loaded in advance stay. `value` may
 * be NULL. */
void collection_release_name(const struct value *value, struct bytes name);

/* collection_find_paged returns the value of the key if it has this type and is paged, and
 * otherwise NULL. The lookup is not counted. collection_await_pages loads the pages that functions
 * such as zset_expect_put have noted. */
const struct value *collection_find_paged(struct call *c, struct bytes key, enum object_type type);
void collection_await_pages(const struct value *value);

/* ---- random members: HRANDFIELD, SRANDMEMBER, ZRANDMEMBER ---- */

/* A member of a set, a hash or a sorted set. The struct must not be copied, because `name` may
 * point into its own field `item`. The functions of struct collection_type fill it
 * in. */
struct collection_member {
    struct bytes name;
    union {
        struct hash_item hash;
        struct set_item set;
        struct zset_item zset;
    } item;
};

/* An iterator over all members. */
union collection_walk {
    struct hash_walk hash;
    struct set_walk set;
    struct zset_walk zset;
};

struct collection_type {
    enum object_type type;
    const char *option; /* WITHVALUES or WITHSCORES; NULL if there is no option */

    bool (*is_packed)(const struct value *value); /* `sample` may then be O(n) */
    /* Returns false if the value is paged and has failed. */
    bool (*sample)(const struct value *value, uint64_t random, struct collection_member *member);
    union collection_walk (*begin)(const struct value *value);
    bool (*next)(union collection_walk *walk, struct collection_member *member);
    void (*reply_option)(struct call *c, const struct collection_member *member);
};

/* Runs HRANDFIELD, SRANDMEMBER or ZRANDMEMBER: parses the arguments and replies random members. */
void collection_reply_random_members(struct call *c, const struct collection_type *type);
