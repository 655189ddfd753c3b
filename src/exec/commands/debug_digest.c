/* The digest of a list or stream is a chain: each element is hashed together with the digest of all
 * earlier elements. The digest of a set, hash or sorted set is the sum of the digests of its
 * elements, because their order does not matter. */
#include "exec/commands/debug_digest.h"

#include <stdio.h>

#include "base/buf.h"
#include "base/hash.h"
#include "types/hash/hash.h"
#include "types/list/list.h"
#include "types/set/set.h"
#include "types/stream/stream.h"
#include "types/string/string.h"
#include "types/zset/zset.h"

static struct digest digest_of_bytes(struct bytes bytes, uint64_t seed)
{
    struct digest digest;
    for (size_t i = 0; i < COUNT_OF(digest.lanes); i++)
        digest.lanes[i] = hash_bytes(bytes, seed + i);
    return digest;
}

static void add_digest(struct digest *sum, struct digest more)
{
    for (size_t i = 0; i < COUNT_OF(sum->lanes); i++)
        sum->lanes[i] += more.lanes[i];
}

/* Appends a text with its size, so that "ab","c" and "a","bc" differ. */
static void append_text(struct buf *out, struct bytes text)
{
    buf_append(out, bytes_of(&text.size, sizeof(text.size)));
    buf_append(out, text);
}

/* Replaces the digest by the hash of the old digest and the bytes. */
static void extend_digest(struct digest *digest, struct buf *bytes)
{
    ASSERT(bytes->size > 0);
    buf_append(bytes, bytes_of(digest, sizeof(*digest)));
    *digest = digest_of_bytes(buf_bytes(bytes), 0);
    buf_clear(bytes);
}

static void add_list_to_digest(struct digest *digest, const struct value *list, struct buf *scratch)
{
    struct list_walk walk = list_walk_begin(list, 0, false);
    struct list_item item;
    while (list_next(&walk, &item)) {
        append_text(scratch, item.element);
        extend_digest(digest, scratch);
    }
}

static void add_set_to_digest(struct digest *digest, const struct value *set)
{
    struct set_item item;
    for (uint64_t cursor = 0; set_next(set, &cursor, &item);)
        add_digest(digest, digest_of_bytes(item.member, 0));
}

static void add_hash_to_digest(struct digest *digest, const struct value *hash, struct buf *scratch)
{
    ASSERT(scratch->size == 0);
    struct hash_item item;
    for (uint64_t cursor = 0; hash_next(hash, &cursor, &item); buf_clear(scratch)) {
        append_text(scratch, item.field);
        append_text(scratch, item.value);
        buf_append_u8(scratch, item.expire_ms != 0);
        add_digest(digest, digest_of_bytes(buf_bytes(scratch), 0));
    }
}

static void add_zset_to_digest(struct digest *digest, const struct value *zset, struct buf *scratch)
{
    ASSERT(scratch->size == 0);
    struct zset_walk walk = zset_walk_begin(zset, 0, zset->count, false);
    struct zset_item item;
    for (; zset_next(&walk, &item); buf_clear(scratch)) {
        append_text(scratch, item.member);
        buf_append(scratch, bytes_of(&item.score, sizeof(item.score)));
        add_digest(digest, digest_of_bytes(buf_bytes(scratch), 0));
    }
}

static void add_stream_to_digest(struct digest *digest, const struct value *stream,
                                 struct buf *scratch)
{
    struct stream_id last = {UINT64_MAX, UINT64_MAX};
    struct stream_walk walk = stream_walk_begin(stream, (struct stream_id){0}, last, false);
    struct stream_entry entry;
    while (stream_next(&walk, &entry)) {
        buf_append(scratch, bytes_of(&entry.id, sizeof(entry.id)));
        for (uint32_t i = 0; i < entry.pair_count; i++) {
            struct stream_text field, value;
            stream_entry_next_pair(&entry, &field, &value);
            append_text(scratch, field.bytes);
            append_text(scratch, value.bytes);
        }
        extend_digest(digest, scratch);
    }
}

struct digest digest_of_value(const struct object *object)
{
    ASSERT(object_is_present(object));
    char text[STRING_INT_TEXT_MAX];
    struct buf scratch = {0};
    struct digest digest = {0};
    switch ((enum object_type)object->type) {
    case TYPE_STRING:
        digest = digest_of_bytes(string_value(object, text), 0);
        break;
    case TYPE_LIST:
        add_list_to_digest(&digest, object_tail_pointer(object), &scratch);
        break;
    case TYPE_SET:
        add_set_to_digest(&digest, object_tail_pointer(object));
        break;
    case TYPE_ZSET:
        add_zset_to_digest(&digest, object_tail_pointer(object), &scratch);
        break;
    case TYPE_HASH:
        add_hash_to_digest(&digest, object_tail_pointer(object), &scratch);
        break;
    case TYPE_STREAM:
        add_stream_to_digest(&digest, object_tail_pointer(object), &scratch);
        break;
    case TYPE_NONE:
    case TYPE_COUNT:
        UNREACHABLE();
    }
    ASSERT(scratch.size == 0); /* Bytes of an element would make the digest depend on the order. */
    buf_append_u8(&scratch, object->type);
    buf_append_u8(&scratch, object->has_expire);
    extend_digest(&digest, &scratch);
    buf_free(&scratch);
    return digest;
}

void digest_add_key(struct digest *sum, int database, struct bytes key, const struct object *object)
{
    ASSERT(database >= 0 && database <= UINT8_MAX);
    struct digest digest = digest_of_value(object);
    struct buf scratch = {0};
    append_text(&scratch, key);
    buf_append_u8(&scratch, (uint8_t)database);
    extend_digest(&digest, &scratch);
    add_digest(sum, digest);
    buf_free(&scratch);
}

void digest_format(const struct digest *digest, char text[static DIGEST_TEXT_SIZE])
{
    (void)snprintf(text, DIGEST_TEXT_SIZE, "%016llx%016llx%08llx",
                   (unsigned long long)digest->lanes[0], (unsigned long long)digest->lanes[1],
                   (unsigned long long)(digest->lanes[2] & UINT32_MAX));
}
