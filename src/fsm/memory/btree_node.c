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

static uint32_t hint_of(struct bytes suffix)
{
    if (suffix.size >= sizeof(uint32_t))
        return get_be32(suffix.data);
    uint32_t hint = 0;
    for (size_t i = 0; i < suffix.size; i++)
        hint |= (uint32_t)suffix.data[i] << (24 - 8 * i);
    return hint;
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
static size_t count_lower_hints(const struct btree_node *node, uint32_t hint)
{
    size_t low = 0, count = node->count;
    for (; count > 1; count -= count / 2)
        low += (size_t)(node->slots[low + count / 2 - 1].hint < hint) * (count / 2);
    return low + (count == 1 && node->slots[low].hint < hint);
}

size_t btree_node_search(const struct btree_node *node, struct bytes key, bool *is_equal)
{
    *is_equal = false;
    for (size_t i = 0; i < node->prefix_size; i++) {
        if (i == key.size || key.data[i] != node->prefix[i])
            return i == key.size || key.data[i] < node->prefix[i] ? 0 : node->count;
    }
    struct bytes suffix = skip(key, node->prefix_size);
    uint32_t hint = hint_of(suffix);
    size_t low = count_lower_hints(node, hint), high = low;
    while (high < node->count && node->slots[high].hint == hint)
        high++;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        int order = bytes_compare(btree_node_cell(node, middle).key, suffix);
        *is_equal = order == 0;
        if (order == 0)
            return middle;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void btree_node_prefetch_cells(const struct btree_node *node, struct bytes key)
{
    if (key.size < node->prefix_size || node->count == 0)
        return;
    size_t at = count_lower_hints(node, hint_of(skip(key, node->prefix_size)));
    at -= at == node->count || (node->level > 0 && at > 0);
    const uint8_t *end = (const uint8_t *)node + node->capacity;
    for (size_t offset = cells_size(node, at) + 1; offset < node->slots[at].end;
         offset += BTREE_CACHE_LINE_SIZE)
        __builtin_prefetch(end - offset);
    __builtin_prefetch(end - node->slots[at].end);
}

void btree_node_append_key(const struct btree_node *node, size_t at, struct buf *out)
{
    buf_append(out, prefix_of(node));
    buf_append(out, btree_node_cell(node, at).key);
}

/* ---- changing cells ---- */

static size_t size_in_node(const struct btree_node *node, struct btree_cell cell)
{
    return BTREE_CELL_HEAD_SIZE + cell.key.size - node->prefix_size + cell.value.size;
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

static void write_cell(struct btree_node *node, size_t at, struct btree_cell cell)
{
    struct bytes suffix = skip(cell.key, node->prefix_size);
    size_t head = suffix.size << 1 | cell.is_external;
    ASSERT(head >> 8 * BTREE_CELL_HEAD_SIZE == 0);
    set_cell_size(node, at, size_in_node(node, cell));
    node->slots[at].hint = hint_of(suffix);
    uint8_t *out = end_of(node) - node->slots[at].end;
    for (int i = 0; i < BTREE_CELL_HEAD_SIZE; i++)
        *out++ = (uint8_t)(head >> 8 * i);
    if (suffix.size > 0)
        memcpy(out, suffix.data, suffix.size);
    if (cell.value.size > 0)
        memcpy(out + suffix.size, cell.value.data, cell.value.size);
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
    size_t size = cells_size(source, to) - cells_size(source, from) +
                  (to - from) * (sizeof(struct btree_slot) + source->prefix_size);
    node = reserve(node, size - (to - from) * node->prefix_size);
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
    struct bytes prefix = common_prefix(prefix_of(node), key);
    if (prefix.size == node->prefix_size)
        return node;
    struct btree_node *wider = copy_cells(node, 0, node->count, prefix);
    mem_free(node);
    return wider;
}

struct btree_node *btree_node_insert(struct btree_node *node, size_t at, struct btree_cell cell)
{
    return add_cell(admit_key(node, cell.key), at, cell);
}

struct btree_node *btree_node_replace(struct btree_node *node, size_t at, struct btree_cell cell)
{
    size_t size = size_in_node(node, cell), old_size = node->slots[at].end - cells_size(node, at);
    if (size > old_size)
        node = reserve(node, size - old_size);
    write_cell(node, at, cell);
    return size < old_size ? shrink(node) : node;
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
