/* The digest of a data set is the sum of the digests of its keys, because their order does not
 * matter. Each type computes the digest of its values (struct type). */
#include "exec/commands/debug_digest.h"

#include <stdio.h>

#include "base/codec/fields.h"
#include "base/util/buf.h"
#include "base/util/hash.h"
#include "data/registry/types.h"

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

struct digest digest_of_value(const struct object *object)
{
    ASSERT(object_is_present(object));
    char text[STRING_INT_TEXT_MAX];
    struct buf scratch = {0};
    struct digest digest;
    if (object->type == TYPE_STRING) {
        digest = digest_of_bytes(string_value(object, text), 0);
    } else {
        uint64_t hash = type_of(object->type)->digest(object_tail_pointer(object), DIGEST_ELEMENTS);
        digest = digest_of_bytes(bytes_of(&hash, sizeof(hash)), 0);
    }
    buf_append_u8(&scratch, object->type);
    buf_append_u8(&scratch, object->has_expire);
    extend_digest(&digest, &scratch);
    buf_free(&scratch);
    return digest;
}

void digest_add_key(struct digest *sum, int database, struct bytes key, const struct object *object)
{
    ASSERT(database >= 0 && database <= UINT16_MAX);
    struct digest digest = digest_of_value(object);
    struct buf scratch = {0};
    append_text(&scratch, key);
    put_u16(&scratch, (uint16_t)database);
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
