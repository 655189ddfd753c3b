/* A key and its value in memory. One allocation contains a 32-byte head, an optional expiry, the
 * key, and a tail whose format depends on the encoding.
 *
 *   head | [expire_ms:8 if has_expire] | key | tail
 *   tail := the value's bytes      (ENCODING_EMBEDDED)
 *         | int64                  (ENCODING_INT)
 *         | pointer to the value   (ENCODING_RAW, ENCODING_VALUE)
 *
 * If the size of the tail changes, the object may move to another address. Only keyspace/ knows
 * which pointers refer to an object, so all functions that may move an object are in
 * keyspace/hot.h. The functions of types/ never move an object: they only change the value to which
 * the tail points. */
#pragma once

#include "base/number.h"
#include "types/registry.h"
#include "types/string/string.h"

enum {
    OBJECT_KEY_MAX = 64 * 1024, /* maximum size of a key */
    OBJECT_SIZE_UNIT = 16,      /* unit of object.value_size for ENCODING_VALUE */
};

/* The state of a key in memory.
 *
 *     (cold) --load--> LOADING --> LOADED | HEAD | ABSENT
 *     HEAD --load--> LOADING_BODY --> LOADED
 *
 * ABSENT: the key does not exist. Either its deletion is not applied yet (the object is a
 * tombstone), or a load found no row. HEAD: type, expiry, size and object id are in memory, but the
 * elements are not. Only the load itself may change an object in state LOADING or LOADING_BODY. An
 * object in state LOADING_BODY still has the content that its head describes, and may be in the
 * ahead ring. */
enum object_state {
    OBJECT_ABSENT,
    OBJECT_LOADING,
    OBJECT_LOADING_BODY, /* the elements of a HEAD are being loaded */
    OBJECT_HEAD,
    OBJECT_LOADED,
};

enum object_encoding {
    ENCODING_NONE = 0, /* no tail (ABSENT, LOADING) */
    ENCODING_EMBEDDED, /* a string: the tail is its bytes */
    ENCODING_INT,   /* a string that is the canonical decimal of an int64: the tail is the int64 */
    ENCODING_RAW,   /* a longer string: the tail is a pointer to struct string_raw */
    ENCODING_VALUE, /* another type: the tail is a pointer to struct value (types/value.h) */
};

struct object {
    uint64_t order;  /* cluster slot << 48 | hash of the key; K rows are sorted by this number */
    uint64_t ahead;  /* position of the last change in the ahead ring; see hot.h */
    uint32_t access; /* time of the last use, and how often it was used; see keyspace/use.h */
    uint32_t key_size;
    /* Size of the tail if it contains the value's bytes. With ENCODING_VALUE: size of the value as
     * its K row records it, in units of OBJECT_SIZE_UNIT. */
    uint32_t value_size;
    uint8_t state;    /* enum object_state */
    uint8_t type;     /* enum object_type; TYPE_NONE when ABSENT or LOADING */
    uint8_t encoding; /* enum object_encoding */
    /* Number of requests that have loaded this key and have not run yet. The object stays in memory
     * until this number is 0. */
    uint8_t pins : 4;
    uint8_t has_expire : 1;
    uint8_t is_logged : 1; /* the key has a K row as of the newest closed entry */
    uint8_t is_stale : 1;  /* a row was applied during the load, so the key must be loaded again */
    uint8_t is_pruned : 1; /* expired elements were removed in memory only; see
                              hot_hide_expired_elements */
    uint8_t data[];
};

_Static_assert(sizeof(struct object) == 32, "the head is 32 bytes; memory per key is measured");

static inline size_t object_key_offset(const struct object *object)
{
    return object->has_expire ? sizeof(int64_t) : 0;
}

static inline struct bytes object_key(const struct object *object)
{
    return bytes_of(object->data + object_key_offset(object), object->key_size);
}

static inline uint8_t *object_tail(struct object *object)
{
    return object->data + object_key_offset(object) + object->key_size;
}

static inline const uint8_t *object_tail_const(const struct object *object)
{
    return object->data + object_key_offset(object) + object->key_size;
}

/* Returns the Unix time in ms at which the key expires; 0 if it has no expiry. */
static inline int64_t object_expire_ms(const struct object *object)
{
    int64_t expire_ms = 0;
    if (object->has_expire)
        memcpy(&expire_ms, object->data, sizeof(expire_ms));
    return expire_ms;
}

static inline bool object_is_expired(const struct object *object, int64_t now_ms)
{
    return object->has_expire && object_expire_ms(object) <= now_ms;
}

static inline bool object_is_present(const struct object *object)
{
    return object->state == OBJECT_HEAD || object->state == OBJECT_LOADED ||
           object->state == OBJECT_LOADING_BODY;
}

/* Returns the pointer that the tail contains. Only for ENCODING_RAW and ENCODING_VALUE. */
static inline void *object_tail_pointer(const struct object *object)
{
    void *pointer;
    memcpy(&pointer, object_tail_const(object), sizeof(pointer));
    return pointer;
}

/* Returns the size of a value with ENCODING_VALUE as its K row records it, in bytes. */
static inline uint64_t object_value_size(const struct object *object)
{
    return (uint64_t)object->value_size * OBJECT_SIZE_UNIT;
}

/* Sets the result of a function of keyspace/use.h. */
static inline void object_set_access(struct object *object, uint32_t access)
{
    object->access = access;
}

/* ---- objects of TYPE_STRING ---- */

/* Returns the value as bytes. If the value is stored as an integer, writes it to `scratch`
 * (STRING_INT_TEXT_MAX bytes) as decimal text, and the result points to `scratch`. The object must
 * be in state OBJECT_LOADED. */
static inline struct bytes string_value(const struct object *object, char *scratch)
{
    ASSERT(object->type == TYPE_STRING && object->state == OBJECT_LOADED);
    if (object->encoding == ENCODING_EMBEDDED)
        return bytes_of(object_tail_const(object), object->value_size);
    if (object->encoding == ENCODING_INT) {
        int64_t value;
        memcpy(&value, object_tail_const(object), sizeof(value));
        return bytes_of(scratch, number_format_i64(scratch, value));
    }
    ASSERT(object->encoding == ENCODING_RAW);
    const struct string_raw *raw = object_tail_pointer(object);
    return bytes_of(raw->data, raw->size);
}

/* Reads the value as an integer. Returns false if the value is not the canonical decimal of an
 * int64. O(1), because a text that is too long for an int64 is not parsed. */
static inline bool string_to_int(const struct object *object, int64_t *value)
{
    if (object->encoding == ENCODING_INT) {
        memcpy(value, object_tail_const(object), sizeof(*value));
        return true;
    }
    char scratch[STRING_INT_TEXT_MAX];
    return number_parse_i64(string_value(object, scratch), value);
}

/* Returns the size of a string, or 0 if object is NULL. Only the head of the string must be in
 * memory. */
static inline size_t string_size(const struct object *object)
{
    char scratch[STRING_INT_TEXT_MAX];
    if (object == NULL)
        return 0;
    if (object->encoding != ENCODING_RAW)
        return string_value(object, scratch).size;
    /* The size is valid even if only the head is in memory. */
    const struct string_raw *raw = object_tail_pointer(object);
    return raw->size;
}
