/* The pages of a long string. See chunks.h.
 *
 * A read may complete long after its fault. Meanwhile another read may have loaded a chunk, which
 * was then changed and dropped again. A missing chunk has no descriptor that could hold a ticket.
 * So dropping a changed chunk records the newest ticket, and older reads cannot install the chunk.
 * Chunks share these records; a read that is refused needlessly is only repeated. */
#include "data/paged/chunks.h"

#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "base/util/endian.h"
#include "base/util/hash_index.h"
#include "base/util/mem.h"
#include "data/paged/chunk_pages.h"

enum {
    CHUNK_ORDER = PAGED_ORDERS_MAX + 1, /* in a page_read; no tree has this order */
    CHUNK_KEY_SIZE = 13,                /* 'E' object:be64 chunk:be32 */
    DROP_RECORDS = 1024,                /* far more than the drops during one read */
};

struct chunk {
    struct page page; /* must be the first field */
    struct hash_node by_number;
    struct list unwritten; /* in chunks.unwritten, if paged_write_changes must write its row */
    uint32_t number;
    uint8_t *data; /* CHUNK_SIZE bytes, with zeros after the end of the string; NULL: only zeros */
};

struct chunks {
    uint32_t size; /* of the string */
    struct hash_index by_number;
    struct list unwritten;
    uint64_t created_after;  /* pager.last_ticket; reads up to this ticket belong to other values */
    uint64_t *dropped_after; /* the same for a chunk, by number modulo DROP_RECORDS; may be NULL */
};

static const uint8_t ZEROS[CHUNK_SIZE] = {0};

struct paged *chunks_new(struct pager *pager, uint64_t object_id, uint32_t size)
{
    struct paged *paged = mem_zero(sizeof(*paged));
    paged->pager = pager;
    paged->object_id = object_id;
    list_init(&paged->recency);
    paged->chunks = mem_zero(sizeof(*paged->chunks));
    paged->chunks->size = size;
    paged->chunks->created_after = pager->last_ticket;
    list_init(&paged->chunks->unwritten);
    paged->memory = mem_size(paged) + mem_size(paged->chunks);
    return paged;
}

/* ---- single chunks ---- */

static uint32_t number_at(size_t offset)
{
    return (uint32_t)(offset / CHUNK_SIZE);
}

static size_t offset_of(uint32_t number)
{
    return (size_t)number * CHUNK_SIZE;
}

/* Returns the size of the row of a chunk that begins inside the string. */
static size_t size_of_row(const struct chunks *chunks, uint32_t number)
{
    size_t rest = chunks->size - offset_of(number);
    return rest < CHUNK_SIZE ? rest : CHUNK_SIZE;
}

static struct bytes bytes_of_chunk(const struct chunks *chunks, const struct chunk *chunk)
{
    return bytes_of(chunk->data != NULL ? chunk->data : ZEROS, size_of_row(chunks, chunk->number));
}

static struct bytes encode_key(uint8_t key[CHUNK_KEY_SIZE], uint64_t object_id, uint32_t number)
{
    key[0] = ROW_KIND_ELEMENT;
    put_be64(key + 1, object_id);
    put_be32(key + 9, number);
    return bytes_of(key, CHUNK_KEY_SIZE);
}

static uint32_t number_of_key(struct bytes key)
{
    return get_be32(key.data + 9);
}

/* Multiplying by an odd number and folding is a bijection, so equal hashes mean equal numbers. */
static uint64_t hash_of(uint32_t number)
{
    uint64_t product = number * UINT64_C(0x9e3779b97f4a7c15);
    return product ^ product >> 32;
}

static struct chunk *find_chunk(const struct chunks *chunks, uint32_t number)
{
    struct hash_node *node = hash_index_find(&chunks->by_number, hash_of(number));
    return node == NULL ? NULL : CONTAINER_OF(node, struct chunk, by_number);
}

static size_t memory_of(const struct chunk *chunk)
{
    return mem_size(chunk) + mem_size(chunk->data) + 2 * sizeof(struct list); /* with its buckets */
}

/* Adds a chunk of zeros as the most recently used page. */
static struct chunk *add_chunk(struct paged *paged, uint32_t number)
{
    struct chunk *chunk = mem_zero(sizeof(*chunk));
    chunk->number = number;
    chunk->page.used_at = paged->pager->clock;
    list_init(&chunk->unwritten);
    list_push_back(&paged->recency, &chunk->page.recency);
    hash_index_add(&paged->chunks->by_number, &chunk->by_number, hash_of(number));
    paged->page_count++;
    paged->memory += memory_of(chunk);
    return chunk;
}

static void fill_chunk(struct paged *paged, struct chunk *chunk, size_t at, struct bytes bytes)
{
    ASSERT(at + bytes.size <= CHUNK_SIZE);
    if (chunk->data == NULL) {
        chunk->data = mem_zero(CHUNK_SIZE);
        paged->memory += mem_size(chunk->data);
    }
    memcpy(chunk->data + at, bytes.data, bytes.size);
}

static void free_chunk(struct paged *paged, struct chunk *chunk)
{
    paged->memory -= memory_of(chunk);
    paged->page_count--;
    hash_index_remove(&paged->chunks->by_number, &chunk->by_number);
    list_remove(&chunk->page.recency);
    list_remove(&chunk->unwritten);
    mem_free(chunk->data);
    mem_free(chunk);
}

void chunks_free(struct paged *paged)
{
    struct chunks *chunks = paged->chunks;
    while (!list_is_empty(&paged->recency))
        free_chunk(paged, (struct chunk *)paged->recency.next);
    hash_index_fini(&chunks->by_number);
    paged->memory -= mem_size(chunks->dropped_after) + mem_size(chunks);
    mem_free(chunks->dropped_after);
    mem_free(chunks);
}

/* ---- reading ---- */

/* Describes one read for the chunk `first`, and the missing chunks after it up to `last`. */
static struct page_read *new_read(struct paged *paged, uint32_t first, uint32_t last)
{
    uint32_t count = 1;
    while (count < PAGE_ROWS_MAX && first + count <= last &&
           find_chunk(paged->chunks, first + count) == NULL)
        count++;
    struct page_read *read = mem_alloc(sizeof(*read) + 2 * CHUNK_KEY_SIZE);
    uint8_t *keys = (uint8_t *)(read + 1);
    *read =
        (struct page_read){.from = encode_key(keys, paged->object_id, first),
                           .to = encode_key(keys + CHUNK_KEY_SIZE, paged->object_id, first + count),
                           .row_count = count,
                           .ticket = ++paged->pager->last_ticket,
                           .order = CHUNK_ORDER};
    return read;
}

/* Returns NULL if the command has failed. */
static struct chunk *load_chunk(struct paged *paged, uint32_t number, uint32_t last)
{
    struct pager *pager = paged->pager;
    while (!pager->has_failed) {
        struct chunk *chunk = find_chunk(paged->chunks, number);
        if (chunk != NULL)
            return chunk;
        struct page_read *read = new_read(paged, number, last);
        pager->fault(pager, paged, &read, 1);
    }
    return NULL;
}

struct bytes chunks_read(struct paged *paged, size_t from, size_t to, bool is_transient)
{
    ASSERT(from < to && to <= paged->chunks->size);
    struct chunk *chunk = load_chunk(paged, number_at(from), number_at(to - 1));
    if (chunk == NULL)
        return bytes_of(NULL, 0);
    /* A chunk of zeros counts fully, because the command copies it into its reply. */
    if (!is_transient)
        page_pin(paged, &chunk->page, CHUNK_SIZE);
    else if (chunk->page.command == 0)
        page_make_oldest(paged, &chunk->page); /* Only such reads have used it. */
    struct bytes bytes = bytes_of_chunk(paged->chunks, chunk);
    size_t at = from % CHUNK_SIZE, rest = bytes.size - at;
    return bytes_of(bytes.data + at, rest < to - from ? rest : to - from);
}

/* ---- writing ---- */

/* Pins the chunk, unless it begins after the string or the write replaces all its old bytes. */
static bool keep_old_bytes(struct paged *paged, uint32_t number, size_t offset, size_t end)
{
    size_t begin = offset_of(number);
    if (begin >= paged->chunks->size ||
        (offset <= begin && end >= begin + size_of_row(paged->chunks, number)))
        return true;
    return chunks_read(paged, begin, begin + 1, false).size > 0;
}

/* If the string grows, the row of its old last chunk must get the new length. */
static bool extends_last_chunk(const struct chunks *chunks, size_t end)
{
    return end > chunks->size && chunks->size % CHUNK_SIZE != 0;
}

bool chunks_prepare_write(struct paged *paged, size_t offset, size_t size)
{
    size_t end = offset + size;
    if (extends_last_chunk(paged->chunks, end) &&
        !keep_old_bytes(paged, number_at(paged->chunks->size), offset, end))
        return false;
    if (size > 0 && (!keep_old_bytes(paged, number_at(offset), offset, end) ||
                     !keep_old_bytes(paged, number_at(end - 1), offset, end)))
        return false;
    return !paged->pager->has_failed;
}

/* A missing chunk has no old bytes that the write keeps, so it is added without a read. */
static struct chunk *change_chunk(struct paged *paged, uint32_t number)
{
    struct chunk *chunk = find_chunk(paged->chunks, number);
    if (chunk == NULL)
        chunk = add_chunk(paged, number);
    if (list_is_empty(&chunk->unwritten))
        list_push_back(&paged->chunks->unwritten, &chunk->unwritten);
    page_pin(paged, &chunk->page, CHUNK_SIZE);
    return chunk;
}

void chunks_write(struct paged *paged, size_t offset, struct bytes bytes)
{
    struct chunks *chunks = paged->chunks;
    size_t end = offset + bytes.size;
    ASSERT(end <= UINT32_MAX && !paged->pager->has_failed);
    if (chunks->dropped_after == NULL) {
        chunks->dropped_after = mem_zero(DROP_RECORDS * sizeof(*chunks->dropped_after));
        paged->memory += mem_size(chunks->dropped_after);
    }
    if (extends_last_chunk(chunks, end))
        (void)change_chunk(paged, number_at(chunks->size));
    if (end > chunks->size)
        chunks->size = (uint32_t)end;
    for (size_t at = offset; at < end;) {
        size_t room = CHUNK_SIZE - at % CHUNK_SIZE, size = room < end - at ? room : end - at;
        fill_chunk(paged, change_chunk(paged, number_at(at)), at % CHUNK_SIZE,
                   bytes_of(bytes.data + (at - offset), size));
        at += size;
    }
}

bool chunks_is_unwritten(const struct paged *paged, uint32_t number)
{
    const struct chunk *chunk = find_chunk(paged->chunks, number);
    return chunk != NULL && !list_is_empty(&chunk->unwritten);
}

void chunks_write_changes(struct paged *paged, const struct page_log *log)
{
    ASSERT(log->index > 0);
    struct chunks *chunks = paged->chunks;
    while (!list_is_empty(&chunks->unwritten)) {
        struct chunk *chunk = CONTAINER_OF(chunks->unwritten.next, struct chunk, unwritten);
        uint8_t buffer[CHUNK_KEY_SIZE];
        struct bytes key = encode_key(buffer, paged->object_id, chunk->number);
        struct bytes bytes = bytes_of_chunk(chunks, chunk);
        if (memcmp(bytes.data, ZEROS, bytes.size) != 0) {
            memcpy(page_log_row(log, &chunk->page, key, bytes.size), bytes.data, bytes.size);
        } else {
            rows_append(log->rows, ROW_DELETE, key, bytes_of(NULL, 0));
            chunk->page.saved_in = 0;
        }
        chunk->page.log_index = log->index;
        list_remove(&chunk->unwritten);
    }
}

void chunks_visit_changed(const struct paged *paged,
                          void (*visit)(void *context, size_t offset, struct bytes bytes,
                                        bool is_unwritten),
                          void *context)
{
    for (const struct list *at = paged->recency.next; at != &paged->recency; at = at->next) {
        const struct chunk *chunk = (const struct chunk *)at;
        bool is_unwritten = !list_is_empty(&chunk->unwritten);
        if (is_unwritten || chunk->page.log_index != 0)
            visit(context, offset_of(chunk->number), bytes_of_chunk(paged->chunks, chunk),
                  is_unwritten);
    }
}

/* ---- installing and dropping ---- */

static bool needs_chunk(const struct chunks *chunks, const struct page_read *read, uint32_t number)
{
    return find_chunk(chunks, number) == NULL &&
           (chunks->dropped_after == NULL ||
            read->ticket > chunks->dropped_after[number % DROP_RECORDS]);
}

/* Sorts the rows of a read into `values`, by chunk. The row of a chunk that is not needed may have
 * an old length. Returns false if a row is damaged. */
static bool decode_rows(const struct chunks *chunks, const struct page_read *read,
                        struct bytes rows, struct bytes values[PAGE_ROWS_MAX])
{
    for (struct row row; rows.size > 0;) {
        if (rows_next(&rows, &row) != ROWS_OK || row.op == ROW_DELETE ||
            row.key.size != CHUNK_KEY_SIZE || bytes_compare(row.key, read->from) < 0 ||
            bytes_compare(row.key, read->to) >= 0)
            return false;
        uint32_t number = number_of_key(row.key);
        if (needs_chunk(chunks, read, number) && row.value.size != size_of_row(chunks, number))
            return false;
        values[number - number_of_key(read->from)] = row.value;
    }
    return true;
}

enum page_install chunks_install(struct paged *paged, const struct page_read *read,
                                 struct bytes rows)
{
    if (read->order != CHUNK_ORDER || get_be64(read->from.data + 1) != paged->object_id ||
        read->ticket <= paged->chunks->created_after)
        return PAGE_NOT_NEEDED;
    struct bytes values[PAGE_ROWS_MAX] = {0};
    if (!decode_rows(paged->chunks, read, rows, values))
        return PAGE_DAMAGED;
    enum page_install result = PAGE_NOT_NEEDED;
    /* The first chunk is added last, so that the others are dropped before it. */
    for (uint32_t i = read->row_count; i-- > 0;) {
        uint32_t number = number_of_key(read->from) + i;
        if (!needs_chunk(paged->chunks, read, number))
            continue;
        struct chunk *chunk = add_chunk(paged, number);
        if (values[i].size > 0)
            fill_chunk(paged, chunk, 0, values[i]);
        result = PAGE_INSTALLED;
    }
    return result;
}

bool chunks_try_to_drop(struct paged *paged, struct page *page)
{
    struct chunk *chunk = (struct chunk *)page;
    if (!list_is_empty(&chunk->unwritten))
        return false;
    if (page->log_index != 0)
        paged->chunks->dropped_after[chunk->number % DROP_RECORDS] = paged->pager->last_ticket;
    free_chunk(paged, chunk);
    return true;
}
