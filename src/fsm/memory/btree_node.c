#include "fsm/memory/btree_node.h"

#include <string.h>

#include "base/util/assert.h"
#include "base/util/endian.h"
#include "base/util/mem.h"

/* A node shrinks if more than this part is free. That is more than the step between two sizes of
 * the allocator, so an insert and a delete do not move it back and forth. */
enum { FREE_SHARE = 4 };

static size_t cells_size(const struct btree_node *node, size_t count)
{
    return count == 0 ? 0 : node->slots[count - 1].end;
}

static uint8_t *end_of(struct btree_node *node)
{
    return (uint8_t *)node + node->capacity;
}

static struct bytes prefix_of(const struct btree_node *node)
{
    return bytes_of(node->prefix, node->prefix_size);
}

static struct bytes skip(struct bytes bytes, size_t size)
{
    return size == 0 ? bytes : bytes_of(bytes.data + size, bytes.size - size);
}

/* Returns the part of `a` with which `b` begins, too, as far as it fits into a head. */
static struct bytes common_prefix(struct bytes a, struct bytes b)
{
    size_t size = 0;
    while (size < a.size && size < b.size && size < BTREE_PREFIX_MAX &&
           a.data[size] == b.data[size])
        size++;
    return bytes_of(a.data, size);
}

/* Returns eight bytes of the key as a big-endian number. Zeros follow the end of the key. */
static inline uint64_t word_at(struct bytes key, size_t at)
{
    if (__builtin_expect(at + sizeof(uint64_t) <= key.size, 1))
        return get_be64(key.data + at);
    uint64_t word = 0;
    for (size_t i = at; i < key.size; i++)
        word |= (uint64_t)key.data[i] << (56 - 8 * (i - at));
    return word;
}

/* Returns 0 if the key begins with the prefix of the node, and otherwise their order. */
static inline int compare_with_prefix(const struct btree_node *node, struct bytes key)
{
    for (size_t at = 0; at < node->prefix_size; at += sizeof(uint64_t)) {
        size_t left = node->prefix_size - at;
        uint64_t ignored = left < sizeof(uint64_t) ? UINT64_MAX >> 8 * left : 0;
        uint64_t word = word_at(key, at) & ~ignored, own = get_be64(node->prefix + at);
        if (word != own)
            return word < own ? -1 : 1;
    }
    return key.size < node->prefix_size ? -1 : 0;
}

/* ---- allocating ---- */

static struct btree_node *copy_with_room(const struct btree_node *node, size_t size)
{
    size_t capacity = mem_size_class(size), cells = cells_size(node, node->count);
    struct btree_node *copy = mem_alloc(capacity);
    memcpy(copy, node, btree_node_size(node) - cells);
    copy->capacity = (uint32_t)capacity;
    memcpy(end_of(copy) - cells, (const uint8_t *)node + node->capacity - cells, cells);
    return copy;
}

static struct btree_node *resize(struct btree_node *node, size_t size)
{
    struct btree_node *moved = copy_with_room(node, size);
    mem_free(node);
    return moved;
}

static struct btree_node *reserve(struct btree_node *node, size_t added)
{
    size_t size = btree_node_size(node) + added;
    return size <= node->capacity ? node : resize(node, size);
}

static struct btree_node *shrink(struct btree_node *node)
{
    size_t size = btree_node_size(node);
    return node->capacity - size <= node->capacity / FREE_SHARE ? node : resize(node, size);
}

struct btree_node *btree_node_new(uint8_t level, uint64_t birth)
{
    struct btree_node *node = mem_alloc(sizeof(*node));
    *node = (struct btree_node){.birth = birth, .capacity = sizeof(*node), .level = level};
    return node;
}

struct btree_node *btree_node_copy(const struct btree_node *node, uint64_t birth)
{
    struct btree_node *copy = copy_with_room(node, node->capacity);
    copy->birth = birth;
    return copy;
}

/* ---- reading ---- */

/* The loop has no branch that depends on the hints, because the processor could not predict it. */
static inline size_t count_lower_hints(const struct btree_node *node, uint64_t hint)
{
    if (node->count == 0)
        return 0;
    size_t low = 0;
    for (size_t count = node->count; count > 1; count -= count / 2) {
        size_t middle = low + count / 2;
        low = node->slots[middle].hint < hint ? middle : low;
    }
    return low + (node->slots[low].hint < hint);
}

/* REQUIRES: the cell has the hint of the suffix. So a short suffix is a prefix of the other one. */
static int compare_with_same_hint(const struct btree_node *node, size_t at, struct bytes suffix)
{
    size_t size = btree_node_suffix_size(node, at);
    if (size <= BTREE_HINT_SIZE || suffix.size <= BTREE_HINT_SIZE)
        return (size > suffix.size) - (size < suffix.size);
    return bytes_compare(btree_node_cell(node, at).key, skip(suffix, BTREE_HINT_SIZE));
}

/* Continues a search at the first cell with the hint of the suffix, which is usually the last. */
static __attribute__((noinline)) size_t search_same_hints(const struct btree_node *node, size_t low,
                                                          struct bytes suffix, bool *is_equal)
{
    uint64_t hint = node->slots[low].hint;
    for (size_t high = node->count, at = low; low < high; at = low + (high - low) / 2) {
        int order = node->slots[at].hint > hint ? 1 : compare_with_same_hint(node, at, suffix);
        *is_equal = order == 0;
        if (order == 0)
            return at;
        if (order < 0)
            low = at + 1;
        else
            high = at;
    }
    return low;
}

size_t btree_node_search(const struct btree_node *node, struct bytes key, bool *is_equal)
{
    *is_equal = false;
    int order = compare_with_prefix(node, key);
    if (order != 0)
        return order < 0 ? 0 : node->count;
    uint64_t hint = word_at(key, node->prefix_size);
    size_t at = count_lower_hints(node, hint);
    if (at == node->count || node->slots[at].hint != hint)
        return at;
    return search_same_hints(node, at, skip(key, node->prefix_size), is_equal);
}

void btree_node_prefetch_cell(const struct btree_node *node, struct bytes key)
{
    size_t at = count_lower_hints(node, word_at(key, node->prefix_size));
    if (at == node->count)
        return;
    const uint8_t *end = btree_node_cell_end(node, at);
    for (const uint8_t *cell = (const uint8_t *)node + node->capacity - node->slots[at].end;
         cell < end; cell += BTREE_CACHE_LINE_SIZE)
        __builtin_prefetch(cell);
    __builtin_prefetch(end - 1);
}

void btree_node_append_key(const struct btree_node *node, size_t at, struct buf *out)
{
    size_t size = node->prefix_size + btree_node_suffix_size(node, at);
    uint8_t *key = buf_reserve(out, size + BTREE_PREFIX_MAX + BTREE_HINT_SIZE);
    struct bytes rest = btree_node_cell(node, at).key;
    memcpy(key, node->prefix, BTREE_PREFIX_MAX);
    put_be64(key + node->prefix_size, node->slots[at].hint);
    memcpy(key + node->prefix_size + BTREE_HINT_SIZE, rest.data, rest.size);
    out->size += size;
}

/* ---- changing cells ---- */

static size_t size_in_node(const struct btree_node *node, struct btree_cell cell)
{
    return BTREE_CELL_HEAD_SIZE + btree_rest_size(cell.key.size - node->prefix_size) +
           cell.value.size;
}

/* Moves the later cells. REQUIRES: the node has the room. */
static void set_cell_size(struct btree_node *node, size_t at, size_t size)
{
    size_t old_end = node->slots[at].end, end = cells_size(node, at) + size;
    if (end == old_end)
        return;
    size_t later = cells_size(node, node->count) - old_end;
    memmove(end_of(node) - end - later, end_of(node) - old_end - later, later);
    for (size_t i = at; i < node->count; i++)
        node->slots[i].end = (uint32_t)(node->slots[i].end - old_end + end);
}

static void write_value(struct btree_node *node, size_t at, struct bytes value)
{
    if (value.size > 0)
        memcpy(end_of(node) - cells_size(node, at) - value.size, value.data, value.size);
}

static void write_cell(struct btree_node *node, size_t at, struct btree_cell cell)
{
    size_t suffix_size = cell.key.size - node->prefix_size;
    size_t head = suffix_size << 1 | cell.is_external, rest_size = btree_rest_size(suffix_size);
    ASSERT(head >> 8 * BTREE_CELL_HEAD_SIZE == 0);
    set_cell_size(node, at, size_in_node(node, cell));
    node->slots[at].hint = word_at(cell.key, node->prefix_size);
    uint8_t *out = end_of(node) - node->slots[at].end;
    for (int i = 0; i < BTREE_CELL_HEAD_SIZE; i++)
        *out++ = (uint8_t)(head >> 8 * i);
    if (rest_size > 0)
        memcpy(out, cell.key.data + cell.key.size - rest_size, rest_size);
    write_value(node, at, cell.value);
}

/* REQUIRES: the key begins with the prefix of the node. */
static struct btree_node *add_cell(struct btree_node *node, size_t at, struct btree_cell cell)
{
    ASSERT(node->count < UINT16_MAX);
    node = reserve(node, sizeof(struct btree_slot) + size_in_node(node, cell));
    memmove(&node->slots[at + 1], &node->slots[at], (node->count - at) * sizeof(node->slots[0]));
    node->slots[at].end = (uint32_t)cells_size(node, at);
    node->count++;
    write_cell(node, at, cell);
    return node;
}

static struct btree_node *append_cells(struct btree_node *node, const struct btree_node *source,
                                       size_t from, size_t to)
{
    struct buf key = {0};
    node = reserve(node, cells_size(source, to) - cells_size(source, from) +
                             (to - from) * sizeof(struct btree_slot));
    for (size_t at = from; at < to; at++) {
        struct btree_cell cell = btree_node_cell(source, at);
        buf_clear(&key);
        btree_node_append_key(source, at, &key);
        cell.key = buf_bytes(&key);
        node = add_cell(node, node->count, cell);
    }
    buf_free(&key);
    return node;
}

static struct btree_node *copy_cells(const struct btree_node *source, size_t from, size_t to,
                                     struct bytes prefix)
{
    struct btree_node *node = btree_node_new(source->level, source->birth);
    node->prefix_size = (uint8_t)prefix.size;
    if (prefix.size > 0)
        memcpy(node->prefix, prefix.data, prefix.size);
    return append_cells(node, source, from, to);
}

/* Shortens the prefix of the node until `key` begins with it. */
static struct btree_node *admit_key(struct btree_node *node, struct bytes key)
{
    if (compare_with_prefix(node, key) == 0)
        return node;
    struct btree_node *wider =
        copy_cells(node, 0, node->count, common_prefix(prefix_of(node), key));
    mem_free(node);
    return wider;
}

struct btree_node *btree_node_insert(struct btree_node *node, size_t at, struct btree_cell cell)
{
    return add_cell(admit_key(node, cell.key), at, cell);
}

struct btree_node *btree_node_replace(struct btree_node *node, size_t at, struct btree_cell cell)
{
    struct btree_cell old = btree_node_cell(node, at);
    if (cell.value.size == old.value.size && cell.is_external == old.is_external) {
        write_value(node, at, cell.value);
        return node;
    }
    if (cell.value.size > old.value.size)
        node = reserve(node, cell.value.size - old.value.size);
    write_cell(node, at, cell);
    return shrink(node);
}

struct btree_node *btree_node_remove(struct btree_node *node, size_t at)
{
    set_cell_size(node, at, 0);
    node->count--;
    memmove(&node->slots[at], &node->slots[at + 1], (node->count - at) * sizeof(node->slots[0]));
    return shrink(node);
}

/* ---- splitting and joining ---- */

static struct btree_node *copy_with_longest_prefix(const struct btree_node *node, size_t from,
                                                   size_t to)
{
    struct buf first = {0}, last = {0};
    btree_node_append_key(node, from, &first);
    btree_node_append_key(node, to - 1, &last);
    struct btree_node *copy =
        copy_cells(node, from, to, common_prefix(buf_bytes(&first), buf_bytes(&last)));
    buf_free(&first);
    buf_free(&last);
    return copy;
}

struct btree_node *btree_node_split(struct btree_node *node, struct btree_node **right)
{
    ASSERT(node->count >= 4);
    size_t middle = 2;
    while (middle + 2 < node->count && cells_size(node, middle) < cells_size(node, node->count) / 2)
        middle++;
    struct btree_node *left = copy_with_longest_prefix(node, 0, middle);
    *right = copy_with_longest_prefix(node, middle, node->count);
    mem_free(node);
    return left;
}

struct btree_node *btree_node_join(struct btree_node *node, struct btree_node *right)
{
    if (node->count == 0) {
        mem_free(node);
        return right;
    }
    if (right->count > 0)
        node = append_cells(admit_key(node, prefix_of(right)), right, 0, right->count);
    mem_free(right);
    return node;
}
