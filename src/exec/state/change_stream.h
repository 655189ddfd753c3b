/* The switch of the change stream. While the stream is on, the leaders add a C row to each entry
 * (base/codec/changes.h), also to an empty one.
 *
 * The stream is on until a time of the log. The leader of each shard stores this time as a catalog
 * entry of its own shard (CATALOG_CHANGE_STREAM). So a new leader continues the stream without a
 * gap, even if it has just started and has not yet applied the entries of the first shard. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct exec;
struct exec_shard;

struct change_stream_setting {
    /* A setting replaces only settings with a lower version, such as the time of the log at which
     * it was made. 0: there is no setting. */
    uint64_t version;
    uint64_t until_us; /* entries that are opened before this time of the log get a C row */
};

/* A copy of the catalog entry of a shard, which is valid while this node leads the shard in
 * `term`. */
struct shard_change_stream {
    uint64_t term;
    struct change_stream_setting setting;
};

/* To be called on every node with the same setting. Each shard that this node leads, now or later,
 * proposes one entry that stores the setting. If the setting turns the stream on, that entry is the
 * first with a C row. */
void change_stream_set(struct exec *exec, struct change_stream_setting setting);

/* change_stream_must_be_stored returns whether the shard has an older setting than this node.
 * change_stream_store puts the catalog entry into the next entry, which the caller must open and
 * propose at once. Both require leader_may_change_shard. */
bool change_stream_must_be_stored(struct exec_shard *es);
void change_stream_store(struct exec_shard *es);

/* Decides whether the next entry gets a C row. REQUIRES: this node leads the shard, and no entry is
 * open. */
void change_stream_update(struct exec_shard *es);
