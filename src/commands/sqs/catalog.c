/* A list is a sorted set in which all scores are 0, and a note is a string. So the catalog needs no
 * format of its own. A key with an unexpected type counts as missing (L11). */
#include "commands/sqs/catalog.h"

#include "types/string/string.h"

enum { KEY_PREFIX_MAX = 16 };

/* ---- names ---- */

struct sqs_name sqs_copy_name(struct bytes name)
{
    struct sqs_name copy = {0};
    if (name.size > 0 && name.size <= QUEUE_NAME_MAX) {
        copy.size = (uint8_t)name.size;
        memcpy(copy.data, name.data, name.size);
    }
    return copy;
}

bool sqs_is_fifo_name(struct bytes name)
{
    const struct bytes suffix = BYTES_LITERAL(".fifo");
    if (name.size < suffix.size || name.size > QUEUE_NAME_MAX)
        return false;
    size_t size = name.size - suffix.size;
    return sqs_is_identifier(bytes_of(name.data, size)) &&
           bytes_equal(bytes_of(name.data + size, suffix.size), suffix);
}

bool sqs_parse_arn(struct bytes arn, struct bytes *name)
{
    const struct bytes service = BYTES_LITERAL("arn:aws:sqs:");
    const struct bytes account = BYTES_LITERAL(":" SQS_ACCOUNT ":");
    if (!bytes_start_with(arn, service))
        return false;
    size_t at = service.size;
    while (at < arn.size && arn.data[at] != ':')
        at++;
    if (!bytes_start_with(bytes_of(arn.data + at, arn.size - at), account))
        return false;
    at += account.size;
    *name = bytes_of(arn.data + at, arn.size - at);
    return sqs_is_identifier(*name) || sqs_is_fifo_name(*name);
}

/* ---- keys ---- */

struct key {
    size_t size;
    uint8_t data[KEY_PREFIX_MAX + QUEUE_NAME_MAX];
};

static struct bytes make_key(struct key *key, struct bytes prefix, struct bytes name)
{
    ASSERT(prefix.size <= KEY_PREFIX_MAX && name.size <= QUEUE_NAME_MAX);
    memcpy(key->data, prefix.data, prefix.size);
    if (name.size > 0)
        memcpy(key->data + prefix.size, name.data, name.size);
    key->size = prefix.size + name.size;
    return bytes_of(key->data, key->size);
}

static struct bytes key_of_list(struct key *key, enum catalog_list list, struct bytes owner)
{
    switch (list) {
    case CATALOG_QUEUES:
        return BYTES_LITERAL(":queues");
    case CATALOG_SOURCES:
        return make_key(key, BYTES_LITERAL(":sources:"), owner);
    case CATALOG_MOVING:
        return CATALOG_MOVING_KEY;
    }
    UNREACHABLE();
}

static struct bytes key_of_note(struct key *key, enum catalog_note note, struct bytes name)
{
    return make_key(key, bytes_of_string(note == CATALOG_DELETED ? ":deleted:" : ":tasks:"), name);
}

static const struct object *find_key(struct call *c, struct bytes key, enum object_type type)
{
    const struct object *object = call_find_again(c, key);
    return object != NULL && object->type == type ? object : NULL;
}

/* ---- lists ---- */

void catalog_add(struct call *c, enum catalog_list list, struct bytes owner, struct bytes name)
{
    struct key memory;
    struct bytes key = key_of_list(&memory, list, owner);
    const struct object *names = find_key(c, key, TYPE_ZSET);
    struct edit edit;
    double score;
    if (names == NULL)
        (void)call_delete(c, key);
    else if (zset_score(object_tail_pointer(names), name, &score))
        return;
    if (c->has_failed || !call_edit_begin(c, key, TYPE_ZSET, &edit))
        return;
    (void)zset_put(&edit, name, 0);
    call_edit_end(c, key, &edit, true);
}

void catalog_remove(struct call *c, enum catalog_list list, struct bytes owner, struct bytes name)
{
    struct key memory;
    struct bytes key = key_of_list(&memory, list, owner);
    struct edit edit;
    if (!c->has_failed && find_key(c, key, TYPE_ZSET) != NULL &&
        call_edit_begin(c, key, TYPE_ZSET, &edit))
        call_edit_end(c, key, &edit, zset_remove(&edit, name));
}

struct catalog_walk catalog_begin_walk(struct call *c, enum catalog_list list, struct bytes owner,
                                       struct bytes prefix, struct bytes after)
{
    struct key memory;
    struct catalog_walk walk = {.prefix = sqs_copy_name(prefix)};
    const struct object *object = find_key(c, key_of_list(&memory, list, owner), TYPE_ZSET);
    if (object == NULL || prefix.size > QUEUE_NAME_MAX)
        return walk;
    const struct value *names = object_tail_pointer(object);
    bool is_after = bytes_compare(after, prefix) >= 0;
    const struct zset_bound bound = {
        .which = ZSET_AT_MEMBER, .member = is_after ? after : prefix, .is_after = is_after};
    uint64_t rank = zset_count_before(names, &bound);
    if (rank < names->count)
        walk.members = zset_walk_begin(names, rank, names->count - rank, false);
    return walk;
}

bool catalog_next_name(struct catalog_walk *walk, struct sqs_name *name)
{
    struct zset_item item;
    if (walk->members.value == NULL || !zset_next(&walk->members, &item))
        return false;
    *name = sqs_copy_name(item.member);
    return bytes_start_with(item.member, sqs_name_bytes(&walk->prefix));
}

/* ---- notes ---- */

bool catalog_read_note(struct call *c, enum catalog_note note, struct bytes name, struct buf *text)
{
    struct key memory;
    char scratch[STRING_INT_TEXT_MAX];
    const struct object *object = find_key(c, key_of_note(&memory, note, name), TYPE_STRING);
    if (object != NULL && text != NULL)
        buf_append(text, string_value(object, scratch));
    return object != NULL;
}

void catalog_write_note(struct call *c, enum catalog_note note, struct bytes name,
                        struct bytes text, int64_t expire_ms)
{
    struct key memory;
    if (!c->has_failed)
        call_set_string(c, key_of_note(&memory, note, name), text, expire_ms);
}

void catalog_delete_note(struct call *c, enum catalog_note note, struct bytes name)
{
    struct key memory;
    (void)call_delete(c, key_of_note(&memory, note, name));
}
