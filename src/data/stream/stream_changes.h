/* Describes the changes of a stream as commands that Redis 7.0 can execute. Only the files of the
 * stream type use this header. All functions require edit->changes.
 *
 * No such command can set the times of consumers or the message history, so these are not
 * described. A complete stream is described by RESTORE, because no command makes a deleted entry
 * pending. */
#pragma once

#include "data/stream/stream.h"

void stream_describe_entry(struct edit *edit, struct stream_id id, const struct bytes *pairs,
                           uint32_t pair_count);
void stream_describe_deletion(struct edit *edit, struct stream_id id);

/* These functions describe the state after stream_trim and after stream_set_ids. */
void stream_describe_trim(struct edit *edit, struct stream_id first_id);
void stream_describe_ids(struct edit *edit, struct stream_info info);

/* Describes the position of a group. subcommand: CREATE or SETID. */
void stream_describe_group(struct edit *edit, const char *subcommand,
                           const struct stream_group *group);

/* subcommand: CREATECONSUMER, DELCONSUMER, or DESTROY without a consumer. */
void stream_describe_membership(struct edit *edit, const char *subcommand,
                                const struct stream_group *group,
                                const struct stream_consumer *consumer);

/* consumer NULL: the entry is released. As in DUMP, the consumer with the empty name gets it. */
void stream_describe_pending(struct edit *edit, const struct stream_group *group,
                             const struct stream_consumer *consumer,
                             const struct stream_pending *pending);
void stream_describe_acknowledgement(struct edit *edit, const struct stream_group *group,
                                     struct stream_id id);
