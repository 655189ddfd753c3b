/* The directives of the cluster (config_directive.is_of_cluster). They change replies, events or
 * evictions, so they must be the same on each node that may execute a request. CONFIG SET stores
 * such a directive as a record, which replaces the value of the configuration on all nodes, also
 * after a restart.
 *
 * A single node behaves like Redis: it writes no record, so a restart restores the configuration.
 * When a second member is added, it writes the records for the values that CONFIG SET has changed.
 *
 * In all functions, names and values alternate in `pairs`, as in CONFIG SET. */
#pragma once

#include "base/config/config.h"
#include "base/util/log.h"
#include "exec/catalog/owner.h"

struct record_author;
struct settings;

struct settings_options {
    struct config *config;
    struct log *log;
    struct record_owner *owner;
    const struct records *records;
    void (*changed)(void *context); /* called after records have changed the configuration */
    void *context;
};

/* Borrows the pointers of the options, and sets the handler for RECORD_SETTING. */
struct settings *settings_new(const struct settings_options *options);
void settings_free(struct settings *settings);

/* Returns whether CONFIG SET must write records for these directives. On a single node it must do
 * so only if one of them has a record from the time when there were other members. */
bool settings_need_records(const struct settings *settings, const struct bytes *pairs,
                           size_t pair_count, bool is_single_node);

/* Submits one write for the directives of the cluster among the pairs. The result is that of
 * record_writer_submit. REQUIRES: config_check has accepted the pairs. */
MUST_USE struct record_write *settings_submit(struct settings *settings, const struct bytes *pairs,
                                              size_t pair_count,
                                              const struct record_author *author);

/* To be called after CONFIG SET has changed these directives without records. */
void settings_note_local_change(struct settings *settings, const struct bytes *pairs,
                                size_t pair_count);

/* settings_are_local returns whether such changes have no records yet. If so, and the node has
 * other members, settings_share must be called in each turn: it writes the records, and repeats a
 * write that has failed. now_us is in microseconds since boot. */
bool settings_are_local(const struct settings *settings);
void settings_share(struct settings *settings, uint64_t now_us);
