/* The open entry of shard 0, as far as a catalog write (writer.h) uses it. */
#pragma once

#include "data/keyspace/catalog.h"

/* Each changed catalog entry counts for this size in addition, because it and its row need
 * memory. */
enum { CATALOG_OVERHEAD = 512 };

struct catalog_edit {
    struct catalog *catalog;
    uint64_t index, now_us;    /* log index and time of the entry */
    size_t size_max;           /* the directive entry-max */
    const char *write_refusal; /* the error for writes on a full disk; NULL: there is room */
    size_t size;               /* bytes that were added; 0: no catalog entry has changed */
};

static inline void catalog_edit_put(struct catalog_edit *edit, enum catalog_kind kind,
                                    struct bytes name, struct bytes data)
{
    catalog_put(edit->catalog, edit->index, kind, name, data);
    edit->size += name.size + data.size + CATALOG_OVERHEAD;
}

static inline void catalog_edit_delete(struct catalog_edit *edit, enum catalog_kind kind,
                                       struct bytes name)
{
    catalog_delete(edit->catalog, edit->index, kind, name);
    edit->size += CATALOG_OVERHEAD;
}
