/* Functions that the stream commands share: parsing ids, options and consumers, and replying
 * entries. */
#pragma once

#include "commands/core/call.h"
#include "data/stream/stream.h"

/* Parses an id: "ms-seq", or only "ms", which gets the sequence number seq_default. Unless
 * is_strict is true, "-" means the lowest id and "+" the highest one. Returns false if the id is
 * invalid, but replies no error. */
bool stream_id_parse(struct bytes text, uint64_t seq_default, bool is_strict, struct stream_id *id);

/* Like stream_id_parse for argument `at`, but replies an error if the id is invalid. */
bool stream_id_parse_argument(struct call *c, int at, uint64_t seq_default, bool is_strict,
                              struct stream_id *id);

/* Checks that `count` arguments from `first` on are ids. If one is invalid, replies an error and
 * returns false. */
bool stream_ids_are_valid(struct call *c, int first, int count);

/* If the stream is paged, these functions load the pages for the ids in `count` arguments from
 * `first` on, so that the edit does not hold the shard meanwhile. The first function loads those of
 * the pending entries of the group. The second one loads those of the entries, and also calls the
 * first one if group is not NULL. */
void stream_load_pending_in_advance(const struct call *c, const struct value *stream,
                                    const struct stream_group *group, int first, int count);
void stream_load_entries_in_advance(const struct call *c, const struct value *stream,
                                    const struct stream_group *group, int first, int count);

/* Returns the consumer with this name and sets its seen_ms to now. Adds the consumer if it does not
 * exist. */
struct stream_consumer *stream_consumer_find_or_add(struct call *c, struct bytes key,
                                                    struct edit *edit, struct stream_group *group,
                                                    struct bytes name);

/* The two printf arguments that "%.*s" needs to print a name in an error, limited to 256 bytes. */
#define NAME_TEXT(bytes) (int)((bytes).size < 256 ? (bytes).size : 256), (const char *)(bytes).data

/* Parses the two ends of a range of ids. An end that begins with "(" is excluded. If an end is
 * invalid, replies an error and returns false. */
bool stream_interval_parse(struct call *c, int from_at, int to_at, struct stream_id *from,
                           struct stream_id *to);

/* The options of XADD and XTRIM: MAXLEN, MINID, LIMIT, KEEPREF, DELREF, ACKED, and for XADD also
 * NOMKSTREAM, IDMP and IDMPAUTO. */
struct stream_options {
    struct stream_trim trim;
    bool has_trim, has_limit, has_references, no_create;
    struct bytes producer, message; /* empty if not given; IDMPAUTO gives only the producer */
};

/* Parses the options from argument *at on. *at stops at the id of XADD, or at the end of the
 * arguments of XTRIM. If an option is invalid, replies an error and returns false. */
bool stream_options_parse(struct call *c, bool is_xadd, int *at, struct stream_options *options);

/* Checks that the options are compatible. If they are not, replies an error and returns false.
 * Otherwise sets the default limit of an approximate trim. XADD calls this after it has parsed its
 * id, so that errors have the same priority as in Redis. */
bool stream_options_check(struct call *c, bool is_xadd, struct stream_options *options);

/* Parses one of the words KEEPREF, DELREF and ACKED. Returns false and leaves *references unchanged
 * if the argument is another word. */
bool stream_references_parse(const struct call *c, int at, enum stream_references *references);

void stream_reply_id(struct call *c, struct stream_id id);

/* Replies the name of the consumer of a pending entry; "" if the entry was released. */
void stream_reply_consumer_name(struct call *c, const struct stream_group *group,
                                const struct stream_pending *pending);
void stream_reply_entry(struct call *c, struct stream_entry *entry); /* as [id, [field, value …]] */

/* Replies an entry as XREADGROUP CLAIM does, with the time since its last delivery and the number
 * of its deliveries. */
void stream_reply_delivery(struct call *c, struct stream_entry *entry, int64_t idle_ms,
                           uint64_t times);

/* Replies an array of entries with ids from `from` to `to`, including both, and returns their
 * number. `count` is the maximum number; 0 means all. */
uint64_t stream_reply_range(struct call *c, const struct value *stream, struct stream_id from,
                            struct stream_id to, bool is_reverse, uint64_t count);
