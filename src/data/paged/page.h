/* The structs of a paged value, and the functions for single pages. Private to this folder.
 *
 * A page has no pointer to its parent. What is known about a page while it is not in memory is in
 * its *descriptor*, which is part of the parent page, or of struct page_tree for a root. */
#pragma once

#include "base/util/list.h"
#include "data/paged/pager.h"

enum {
    PAGE_LEVELS_MAX = 32,
    PAGE_WIDTH_MAX = PAGE_ROWS_MAX + 1, /* between an insertion and the split that follows */
    FIRST_KEY_IN_PLACE_MAX = 24,
    SLOT_NONE = UINT8_MAX,
    LEAF_RECORD_HEADER_SIZE = 6,
};

struct descriptor {
    struct page *page; /* NULL if the page is not in memory */
    uint64_t count;    /* rows in the leaves below; 0 only in the root of an empty tree */
    /* The lowest key below the page, exactly, so that a read of a leaf never begins in tombstones.
     * Unknown in a root that is an inner page and has not been loaded yet. */
    union {
        uint8_t in_place[FIRST_KEY_IN_PLACE_MAX];
        uint8_t *allocated;
    } first_key;
    uint16_t first_key_size;
    uint8_t width; /* rows of a leaf, or children of an inner page */
    uint8_t slot;  /* last byte of the key of its row; SLOT_NONE if it has no row in this parent */
    bool is_changed; /* the page, or one below it, has changed since paged_write_changes */
    bool needs_row;  /* the descriptor differs from its row */
    uint64_t size;   /* bytes of the keys and values in the leaves below */
    uint64_t id;     /* never used twice in one index */
    uint64_t ticket; /* of the reads of the missing page; 0 if there are none */
};

struct page {
    struct list recency; /* must be the first field */
    uint64_t used_at;    /* pager.clock */
    uint64_t log_index;  /* of the last written change */
    uint64_t command;    /* the command that `pins` belongs to */
    /* The entry in which paged_save_changes has written the row that describes the page, or 0, and
     * the offset of this row. */
    uint64_t saved_in;
    size_t saved_at;
    uint32_t pins;
    uint32_t pinned_size; /* what the page has added to pager.pinned_size */
    uint8_t order, level; /* leaves have level 0 */
    uint8_t width;
    bool is_reused; /* more than one command has pinned the page */
};

/* A slotted page. New records are appended to `data`, and deleted records stay there until it is
 * full. A record is key_size:u16 value_size:u32 key value. */
struct leaf {
    struct page page;
    uint8_t *data;
    uint32_t capacity, used;
    uint32_t size;                    /* bytes of the keys and values of the rows */
    uint8_t next_in_run;              /* the position after the last inserted row; 0 if unknown */
    uint32_t offsets[PAGE_WIDTH_MAX]; /* in key order */
};

struct inner {
    struct page page;
    uint64_t stored_slots; /* a bit for each slot that has a row */
    /* Since paged_write_changes: a bit for the position of each changed child. All bits are set if
     * children were added or removed. */
    uint64_t changed_children;
    uint32_t last_position; /* of the child that the last search by key has chosen; only a hint */
    struct descriptor children[PAGE_WIDTH_MAX];
};

#define CHILDREN_REARRANGED UINT64_MAX

/* Detects faults on consecutive leaves, also across commands (descent.c). The ids are those of
 * leaves, plus 1. */
struct read_ahead {
    uint64_t last_id;             /* of the last fault */
    uint64_t before_id, after_id; /* the nearest leaves that this fault has left missing */
    int count;                    /* leaves that it has read ahead; negative: backwards */
};

struct page_tree {
    struct descriptor root;
    int height; /* the level of the root */
    struct read_ahead read_ahead;
};

/* A deleted inner page whose rows must still be deleted. */
struct retired_page {
    uint64_t id, stored_slots;
};

struct paged {
    const struct paged_type *type;
    struct pager *pager; /* NULL until paged_attach */
    uint64_t object_id, index_id;
    uint64_t next_page_id;
    uint64_t version;    /* changes when a pointer to a page, or a position, may become invalid */
    struct list recency; /* all pages in memory, the least recently used first */
    size_t page_count, memory;
    uint64_t kept_until; /* see paged_keep_written_pages */
    struct buf retired;  /* struct retired_page */
    struct buf expected; /* expect.c */
    uint64_t expected_in_command;
    struct chunks *chunks; /* NULL, except in a long string (chunks.h), which has no trees */
    bool has_failed_alone; /* damage was reported while there was no pager */
    /* The orders of the type, and then the *directory* if the type is scanned. The directory maps
     * the id of each leaf of the element rows to its first key. */
    int tree_count;
    struct page_tree trees[];
};

static inline bool is_failed(const struct paged *paged)
{
    return paged->pager != NULL ? paged->pager->has_failed : paged->has_failed_alone;
}

static inline int directory_order(const struct paged *paged)
{
    return paged->type->order_count;
}

static inline struct page_limits limits_of(const struct paged *paged)
{
    return paged->pager != NULL ? paged->pager->limits : PAGE_LIMITS_DEFAULT;
}

/* ---- descriptors ---- */

static inline struct bytes descriptor_first_key(const struct descriptor *descriptor)
{
    size_t size = descriptor->first_key_size;
    return bytes_of(size <= FIRST_KEY_IN_PLACE_MAX ? descriptor->first_key.in_place
                                                   : descriptor->first_key.allocated,
                    size);
}

/* Copies the key, which must not point into the descriptor. An empty key frees the old key. */
void descriptor_set_first_key(struct paged *paged, struct descriptor *descriptor, struct bytes key);

/* Sets the counts and the first key from the page, which is not empty, and marks it as changed. */
void descriptor_refresh(struct paged *paged, struct descriptor *descriptor);

/* Returns the approximate memory that the page needs. */
static inline size_t descriptor_page_memory(const struct descriptor *descriptor, int level)
{
    if (level > 0)
        return sizeof(struct inner);
    return sizeof(struct leaf) + descriptor->size + descriptor->count * LEAF_RECORD_HEADER_SIZE;
}

/* ---- pages ---- */

/* Returns an empty leaf or inner page, as the most recently used page. */
struct page *page_new(struct paged *paged, int order, int level);
/* Frees the page and all pages below it. */
void page_free(struct paged *paged, struct page *page);
struct bytes page_first_key(const struct page *page);

/* Counts `size` bytes for the command, and marks the page as used. REQUIRES: it is not pinned. */
void page_add_first_pin(struct paged *paged, struct page *page, size_t size);
/* Makes the page the next one to be dropped. */
void page_make_oldest(struct paged *paged, struct page *page);

static inline bool page_is_pinned(const struct paged *paged, const struct page *page)
{
    return paged->pager != NULL && page->command == paged->pager->command && page->pins > 0;
}

/* Adds a pin of the command. Only the first one counts `size` bytes. */
static inline void page_pin(struct paged *paged, struct page *page, size_t size)
{
    if (page_is_pinned(paged, page))
        page->pins += page->pins < UINT32_MAX;
    else
        page_add_first_pin(paged, page, size);
}

/* Where the rows that describe changed pages are written. */
struct page_log {
    struct buf *rows;
    uint64_t index;
    bool is_rewritable; /* `rows` is the buffer of paged_save_changes */
};

/* Like rows_append_space, for the put that describes the page, which may be NULL. If possible, it
 * returns the value of the earlier row in the same entry instead. */
uint8_t *page_log_row(const struct page_log *log, struct page *page, struct bytes key,
                      size_t value_size);

static inline struct leaf *as_leaf(struct page *page)
{
    return (struct leaf *)page;
}

static inline struct inner *as_inner(struct page *page)
{
    return (struct inner *)page;
}

static inline struct paged_row leaf_row(const struct leaf *leaf, uint32_t at)
{
    const uint8_t *record = leaf->data + leaf->offsets[at];
    const uint8_t *key = record + LEAF_RECORD_HEADER_SIZE;
    size_t key_size = get_le16(record);
    return (struct paged_row){bytes_of(key, key_size),
                              bytes_of(key + key_size, get_le32(record + 2))};
}

static inline size_t paged_row_size(struct paged_row row)
{
    return row.key.size + row.value.size;
}

/* Reallocates the leaf with room for `count` more rows of together `size` bytes. */
void leaf_resize(struct paged *paged, struct leaf *leaf, size_t count, size_t size);

/* The row is copied, and may point into the leaf. leaf_replace requires the same key. */
void leaf_insert(struct paged *paged, struct leaf *leaf, uint32_t at, struct paged_row row);
void leaf_replace(struct paged *paged, struct leaf *leaf, uint32_t at, struct paged_row row);
void leaf_remove(struct paged *paged, struct leaf *leaf, uint32_t at);

/* Moves the rows or children of `from`, beginning with `at`, to the end of `to`. */
void page_move_tail(struct paged *paged, struct page *from, uint32_t at, struct page *to);
