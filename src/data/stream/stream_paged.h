/* The paged form of a stream (data/paged/paged.h). Only the files of the stream type use this
 * header.
 *
 * Entries and pending entries are read from the pages. The entries are the first rows, so the rank
 * of a row is the position of its entry. Groups and consumers are loaded completely when a command
 * first needs one of them, and so is the message history. They then stay in memory with the value,
 * and each change is made both there and in the pages.
 *
 * A pending entry has a row in two derived orders (fsm/store/FORMAT.md):
 *     by consumer:  group:be32 consumer:be32 id  -> the value of the element row
 *     by time:      group:be32 delivered:be64 id -> empty       with the sign bit inverted
 * So the pending entries of a group or of a consumer are neighbours, and two ranks count them. */
#pragma once

#include "data/stream/stream_internal.h"

enum { STREAM_BY_CONSUMER = 1, STREAM_BY_TIME = 2, STREAM_ORDERS = 3 };

/* A paged stream has no nodes. Where their size matters and no directive sets it, it counts as if
 * each had this many entries. */
enum { STREAM_NODE_ENTRIES = 100 };

struct stream_paging {
    struct paged *paged;
    struct type_env env; /* for loading rows */
    bool has_groups, has_history;
};

extern const struct paged_type stream_paged_type;

static inline struct paged *stream_paged_of(const struct value *value)
{
    return as_stream(value)->paging->paged;
}

/* Returns the position before the first row of this kind. */
static inline struct paged_cursor stream_seek_kind(const struct stream_paging *paging, uint8_t kind)
{
    return paged_seek(paging->paged, PAGED_ELEMENTS, bytes_of(&kind, 1));
}

/* Ends the loading of rows. Returns false if the value has failed, or fails it now as damaged. */
static inline bool stream_check_loaded(const struct stream_paging *paging, bool is_valid)
{
    if (!is_valid)
        paged_report_damage(paging->paged);
    return !paged_has_failed(paging->paged);
}

/* These functions work on a stream in any form. They return false if the value has failed before
 * the groups or the history were loaded; the stream then has none. */
bool stream_load_groups(const struct value *value);
bool stream_load_history(const struct value *value);

size_t stream_paged_memory(const struct stream *stream);

/* ---- stream_paged_entries.c ---- */

void stream_paged_begin_walk(struct stream_walk *walk);
bool stream_paged_step(struct stream_walk *walk, struct stream_entry *entry);
bool stream_paged_find(const struct value *value, struct stream_id id, struct stream_entry *entry);
uint64_t stream_paged_count_before(const struct value *value, struct stream_id id); /* entries */

/* Deletes an entry, but neither describes this nor changes max_deleted_id. */
bool stream_paged_remove(struct edit *edit, struct stream_id id);

/* ---- stream_paged_pending.c: the counterparts of the functions in stream.h ---- */

void stream_paged_derive_pending(struct paged_row element, struct paged_derived *derived);
bool stream_paged_is_valid_derived(int order, struct paged_row row);

bool stream_paged_find_pending(const struct stream_group *group, struct stream_id id,
                               struct stream_pending *pending);
uint64_t stream_paged_count_of_group(const struct stream_group *group);
uint64_t stream_paged_count_of_consumer(const struct stream_group *group, uint32_t consumer);
bool stream_paged_pending_bounds(const struct stream_group *group, struct stream_id *first,
                                 struct stream_id *last);
void stream_paged_seek_pending(struct stream_pending_walk *walk, struct stream_id from);
bool stream_paged_next_pending(struct stream_pending_walk *walk, struct stream_pending *pending);
bool stream_paged_find_longest_idle(const struct value *value, struct stream_group *group,
                                    struct stream_pending *pending);
void stream_paged_skip_idle(struct stream_group *group, const struct stream_pending *pending);

/* stream_paged_put_pending returns true if the entry was not pending before, and
 * stream_paged_remove_pending if it was. They describe nothing. */
bool stream_paged_put_pending(struct edit *edit, struct stream_group *group,
                              const struct stream_pending *pending);
bool stream_paged_remove_pending(struct edit *edit, const struct stream_group *group,
                                 struct stream_id id);
