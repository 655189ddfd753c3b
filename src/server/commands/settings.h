/* The directives of the cluster (config_directive.is_of_cluster). They change replies, events or
 * evictions, so they must be the same on each node that may execute a request. CONFIG SET stores
 * such a directive as a catalog entry, which replaces the value of the configuration on all nodes,
 * also after a restart.
 *
 * A single node behaves like Redis: it writes no catalog entry, so a restart restores the
 * configuration. When a second member is added, it writes the catalog entries for the values that
 * CONFIG SET has changed.
 *
 * A directive that deletes data (retention.h) is also common to the cluster if it only comes from
 * the configuration files. Each member stores the values of its file as a catalog entry, and uses
 * the combination of its own values and those of all voters. So an edited file has its effect
 * when the last voter has been restarted with it.
 *
 * In all functions, names and values alternate in `pairs`, as in CONFIG SET. */
#pragma once

#include "base/config/config.h"
#include "base/util/log.h"
#include "exec/catalog/owner.h"

struct catalog_author;
struct metrics;
struct settings;
struct shard;

struct settings_options {
    struct config *config;
    struct log *log;
    struct catalog_owner *owner;
    const struct catalog *catalog;
    const struct shard *first_shard; /* has the members; NULL: there are never other members */
    uint64_t node_id;
    /* Called after catalog entries have changed the configuration. */
    void (*changed)(void *context);
    void *context;
};

/* Borrows the pointers of the options, and sets the handler for CATALOG_SETTING. */
struct settings *settings_new(const struct settings_options *options);
void settings_free(struct settings *settings);

/* Returns whether CONFIG SET must write catalog entries for these directives. On a single node it
 * must do so only if one of them has a catalog entry from the time when there were other
 * members. */
bool settings_need_catalog(const struct settings *settings, const struct bytes *pairs,
                           size_t pair_count, bool is_single_node);

/* Submits one write for the directives of the cluster among the pairs. The result is that of
 * catalog_writer_submit. REQUIRES: config_check has accepted the pairs. */
MUST_USE struct catalog_write *settings_submit(struct settings *settings, const struct bytes *pairs,
                                               size_t pair_count,
                                               const struct catalog_author *author);

/* To be called after CONFIG SET has changed these directives without catalog entries. */
void settings_note_local_change(struct settings *settings, const struct bytes *pairs,
                                size_t pair_count);

/* To be called in each turn, after the catalog entries were applied. Follows changes of the
 * members. If there are other members, writes the catalog entries for local changes and for the
 * file of this node, and repeats a write that has failed. now_us is in microseconds since boot. */
void settings_update(struct settings *settings, uint64_t now_us);

void settings_add_metrics(struct settings *settings, struct metrics *metrics);
