/* Lookups, cursors and scans. */
#include "base/util/hash.h"
#include "data/containers/elements.h"
#include "data/paged/descent.h"

static const struct descriptor *root_of(const struct paged *paged, int order)
{
    ASSERT(order >= 0 && order < paged->tree_count);
    return &paged->trees[order].root;
}

uint64_t paged_count(const struct paged *paged, int order)
{
    return is_failed(paged) ? 0 : root_of(paged, order)->count;
}

uint64_t paged_size(const struct paged *paged, int order)
{
    return root_of(paged, order)->size;
}

static bool find_key(struct paged *paged, int order, struct bytes key, struct descent *path)
{
    descent_init(path, order, DESCENT_LOAD);
    return paged_count(paged, order) > 0 && descent_to_key(paged, path, key);
}

bool paged_get(struct paged *paged, int order, struct bytes key, struct bytes *value)
{
    struct descent path;
    if (!find_key(paged, order, key, &path) || !path.is_found)
        return false;
    *value = leaf_row(descent_leaf(&path), path.at).value;
    return true;
}

void paged_release(struct paged *paged, int order, struct bytes key)
{
    struct descent path;
    descent_init(&path, order, DESCENT_PEEK);
    if (paged_count(paged, order) > 0 && descent_to_key(paged, &path, key))
        descent_unpin(paged, &path);
}

uint64_t paged_rank(struct paged *paged, int order, struct bytes key)
{
    struct descent path;
    return find_key(paged, order, key, &path) ? descent_rank(&path) : 0;
}

bool paged_at(struct paged *paged, int order, uint64_t rank, struct paged_row *row)
{
    struct descent path;
    descent_init(&path, order, DESCENT_LOAD);
    if (rank >= paged_count(paged, order) || !descent_to_rank(paged, &path, rank))
        return false;
    *row = leaf_row(descent_leaf(&path), path.at);
    return true;
}

/* ---- cursors ---- */

/* The rank is the position of a cursor. Its leaf is only a cache, which is valid while the value
 * has the same version. The cursor has one pin on each page of the path to its leaf. */

struct paged_cursor paged_seek_rank(struct paged *paged, int order, uint64_t rank)
{
    uint64_t count = paged_count(paged, order);
    return (struct paged_cursor){
        .paged = paged, .order = order, .rank = rank < count ? rank : count};
}

static void set_leaf(struct paged_cursor *cursor, const struct descent *path)
{
    cursor->page = path->steps[0]->page;
    cursor->at = path->at;
    cursor->version = cursor->paged->version;
}

struct paged_cursor paged_seek(struct paged *paged, int order, struct bytes key)
{
    struct paged_cursor cursor = {.paged = paged, .order = order};
    struct descent path;
    if (find_key(paged, order, key, &path)) {
        cursor.rank = descent_rank(&path);
        set_leaf(&cursor, &path);
    }
    return cursor;
}

static void unpin_leaf(const struct paged_cursor *cursor)
{
    struct descent path;
    uint64_t first_rank = cursor->rank - cursor->at;
    descent_init(&path, cursor->order, DESCENT_PEEK);
    if (first_rank < paged_count(cursor->paged, cursor->order) &&
        descent_to_rank(cursor->paged, &path, first_rank))
        descent_unpin(cursor->paged, &path);
}

/* Enters the leaf with the row after the position, or before it if `direction` is -1. */
static bool enter_leaf(struct paged_cursor *cursor, int direction)
{
    if (cursor->is_transient && cursor->page != NULL)
        unpin_leaf(cursor);
    cursor->page = NULL;
    struct descent path;
    descent_init(&path, cursor->order, DESCENT_LOAD);
    if (!descent_to_rank(cursor->paged, &path, cursor->rank - (direction < 0)))
        return false;
    path.at += direction < 0;
    set_leaf(cursor, &path);
    return true;
}

static bool has_leaf(const struct paged_cursor *cursor)
{
    return cursor->page != NULL && cursor->version == cursor->paged->version;
}

bool paged_next(struct paged_cursor *cursor, struct paged_row *row)
{
    if (cursor->rank >= paged_count(cursor->paged, cursor->order))
        return false;
    if ((!has_leaf(cursor) || cursor->at == cursor->page->width) && !enter_leaf(cursor, 1))
        return false;
    *row = leaf_row(as_leaf(cursor->page), cursor->at++);
    cursor->rank++;
    return true;
}

bool paged_prev(struct paged_cursor *cursor, struct paged_row *row)
{
    if (cursor->rank == 0 || cursor->rank > paged_count(cursor->paged, cursor->order))
        return false;
    if ((!has_leaf(cursor) || cursor->at == 0) && !enter_leaf(cursor, -1))
        return false;
    *row = leaf_row(as_leaf(cursor->page), --cursor->at);
    cursor->rank--;
    return true;
}

/* ---- scans ---- */

/* A scan visits the leaves in the order of their ids. Rows only move to higher ids (page_tree.c),
 * so it misses none. FORMAT.md describes its cursor. */
enum { CURSOR_ID_BITS = 40, CURSOR_INDEX_BITS = 12 };
#define CURSOR_MIN (UINT64_C(1) << ELEMENTS_CURSOR_BITS)

static uint64_t id_of_cursor(uint64_t cursor)
{
    return (cursor - CURSOR_MIN) >> CURSOR_INDEX_BITS;
}

bool paged_is_scan_cursor(uint64_t cursor)
{
    return cursor >= CURSOR_MIN && id_of_cursor(cursor) >> CURSOR_ID_BITS == 0;
}

static uint64_t make_cursor(const struct paged *paged, uint64_t id)
{
    uint8_t index_id[sizeof(uint64_t)];
    put_le64(index_id, paged->index_id);
    uint64_t hash = hash_bytes(bytes_of(index_id, sizeof(index_id)), 0);
    return CURSOR_MIN + (id << CURSOR_INDEX_BITS | hash >> (64 - CURSOR_INDEX_BITS));
}

/* Returns the leaf that a row of the directory names, or NULL if the command has failed. */
static const struct leaf *find_listed_leaf(struct paged *paged, struct paged_row listed)
{
    struct descent path;
    if (find_key(paged, PAGED_ELEMENTS, listed.value, &path) &&
        path.steps[0]->id == get_be64(listed.key.data))
        return descent_leaf(&path);
    paged_report_damage(paged);
    return NULL;
}

uint64_t paged_scan(struct paged *paged, uint64_t cursor, uint64_t count,
                    void (*visit)(void *context, struct paged_row row), void *context)
{
    ASSERT(paged->type->is_scanned);
    bool is_own =
        paged_is_scan_cursor(cursor) && cursor == make_cursor(paged, id_of_cursor(cursor));
    uint8_t first_id[sizeof(uint64_t)];
    put_be64(first_id, is_own ? id_of_cursor(cursor) : 0);
    struct paged_cursor directory =
        paged_seek(paged, directory_order(paged), bytes_of(first_id, sizeof(first_id)));
    struct paged_row listed;
    for (uint64_t visited = 0; paged_next(&directory, &listed);) {
        const struct leaf *leaf = find_listed_leaf(paged, listed);
        if (leaf == NULL)
            return 0;
        for (uint32_t i = 0; i < leaf->page.width; i++)
            visit(context, leaf_row(leaf, i));
        visited += leaf->page.width;
        uint64_t next_id = get_be64(listed.key.data) + 1;
        /* If the ids have outgrown the cursor, this step visits all remaining leaves. */
        if (visited >= count && next_id >> CURSOR_ID_BITS == 0)
            return directory.rank < paged_count(paged, directory.order)
                       ? make_cursor(paged, next_id)
                       : 0;
    }
    return 0;
}
