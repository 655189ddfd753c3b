/* RESTORE. It reads all formats of Redis up to 8.4 and of Valkey 9.0. Payloads of later versions
 * can be read if their format has not changed. These are the formats of hashes with expiring
 * fields; times are in Unix ms:
 *
 *   RDB_HASH_DUE           earliest:le64 count (after:size field value)*
 *   RDB_HASH_LISTPACK_DUE  earliest:le64 listpack of (field value time)*
 *   RDB_HASH_VALKEY        count (field value time:le64)*
 *
 * `after` is the difference between the field's expiry and `earliest`, plus 1. For a field without
 * an expiry, `after` is 0, and `time` is 0, or -1 in the format of Valkey. */
#include "commands/generic/dump.h"

#include "base/endian.h"
#include "base/number.h"
#include "rdb/packed.h"
#include "rdb/rdb.h"
#include "commands/call.h"
#include "commands/generic/generic_commands.h"
#include "types/hash/hash.h"
#include "types/list/list.h"
#include "types/set/set.h"
#include "types/zset/zset.h"

/* ---- reading ---- */

/* A reader for the parts of a value, which are its elements, fields or scores. It reads them from
 * the payload itself, or from a packed string in the payload. */
struct source {
    struct bytes rest;
    struct buf part;    /* the part that was read last */
    uint64_t left;      /* number of parts that are left in the payload */
    uint64_t text_size; /* total size of all parts that were read */
    bool is_packed;
    struct packed packed; /* borrows from packed_text */
    struct buf packed_text;
};

static bool begin_plain_parts(struct source *source, uint64_t parts_per_item)
{
    uint64_t count;
    if (!rdb_read_size(&source->rest, &count) || count == 0 || count > source->rest.size)
        return false;
    source->left = count * parts_per_item;
    return true;
}

static bool begin_packed_parts(struct source *source, enum packed_form form)
{
    source->is_packed = true;
    return rdb_read_string(&source->rest, &source->packed_text) &&
           packed_open(&source->packed, form, buf_bytes(&source->packed_text));
}

static bool read_part_without_size_check(struct source *source)
{
    if (source->is_packed)
        return packed_next(&source->packed, &source->part);
    if (source->left == 0 || !rdb_read_string(&source->rest, &source->part))
        return false;
    source->left--;
    return true;
}

/* Reads the next part and adds its size to text_size. Returns false at the end, or if the value is
 * too large. */
static bool read_part(struct source *source)
{
    if (source->text_size > RESTORE_TEXT_MAX || !read_part_without_size_check(source))
        return false;
    source->text_size += source->part.size + RESTORE_PART_SIZE;
    return true;
}

/* Moves the part that was read last to `kept`, because reading the next part would overwrite it. */
static void save_part(struct source *source, struct buf *kept)
{
    struct buf old = *kept;
    *kept = source->part;
    source->part = old;
}

/* Returns true if all parts were read and no bytes are left. */
static bool is_at_end(const struct source *source)
{
    bool is_done = source->is_packed ? packed_is_at_end(&source->packed) : source->left == 0;
    return is_done && source->rest.size == 0;
}

static void source_free(struct source *source)
{
    buf_free(&source->part);
    buf_free(&source->packed_text);
}

static bool read_list(struct source *source, struct edit *edit)
{
    while (read_part(source))
        list_push(edit, buf_bytes(&source->part), false);
    return is_at_end(source);
}

static bool read_set(struct source *source, struct edit *edit)
{
    set_reserve(edit, source->left);
    while (read_part(source)) {
        if (!set_add(edit, buf_bytes(&source->part)))
            return false;
    }
    return is_at_end(source);
}

static bool read_hash(struct source *source, struct edit *edit)
{
    struct buf field = {0};
    bool is_valid = true;
    hash_reserve(edit, source->left / 2);
    while (is_valid && read_part(source)) {
        save_part(source, &field);
        is_valid =
            read_part(source) && hash_put(edit, buf_bytes(&field), buf_bytes(&source->part), 0);
    }
    buf_free(&field);
    return is_valid && is_at_end(source);
}

/* ---- hashes with expiring fields ---- */

struct expiring_field {
    struct buf field, value;
    int64_t expire_ms; /* 0 if the field has no expiry */
};

static bool read_relative_expiry(struct source *source, uint64_t earliest_ms, int64_t *expire_ms)
{
    uint64_t after;
    if (!rdb_read_size(&source->rest, &after))
        return false;
    *expire_ms = 0;
    return after == 0 ||
           (!__builtin_add_overflow(earliest_ms, after - 1, expire_ms) && *expire_ms > 0);
}

static bool read_absolute_expiry(struct source *source, int64_t *expire_ms)
{
    uint64_t time;
    if (!rdb_read_le64(&source->rest, &time))
        return false;
    *expire_ms = time == UINT64_MAX ? 0 : (int64_t)time;
    return time == UINT64_MAX || *expire_ms > 0;
}

static bool read_expiring_field(struct source *source, uint8_t type, uint64_t earliest_ms,
                                struct expiring_field *next)
{
    if (type == RDB_HASH_DUE && !read_relative_expiry(source, earliest_ms, &next->expire_ms))
        return false;
    if (!read_part(source))
        return false;
    save_part(source, &next->field);
    if (!read_part(source))
        return false;
    save_part(source, &next->value);
    if (type == RDB_HASH_VALKEY)
        return read_absolute_expiry(source, &next->expire_ms);
    return type == RDB_HASH_DUE ||
           (read_part(source) && number_parse_i64(buf_bytes(&source->part), &next->expire_ms) &&
            next->expire_ms >= 0);
}

static bool read_expiring_hash(struct source *source, uint8_t type, struct edit *edit)
{
    uint64_t earliest_ms = 0;
    struct expiring_field next = {0};
    if (type != RDB_HASH_VALKEY && !rdb_read_le64(&source->rest, &earliest_ms))
        return false;
    bool is_valid = type == RDB_HASH_LISTPACK_DUE ? begin_packed_parts(source, PACKED_LISTPACK)
                                                  : begin_plain_parts(source, 2);
    if (is_valid)
        hash_reserve(edit, source->left / 2);
    while (is_valid && !is_at_end(source))
        is_valid = read_expiring_field(source, type, earliest_ms, &next) &&
                   hash_put(edit, buf_bytes(&next.field), buf_bytes(&next.value), next.expire_ms);
    buf_free(&next.field);
    buf_free(&next.value);
    return is_valid;
}

/* ---- the other types ---- */

static bool read_score(struct source *source, uint8_t type, double *score)
{
    if (type == RDB_ZSET_2)
        return rdb_read_double(&source->rest, score);
    if (type == RDB_ZSET)
        return rdb_read_old_double(&source->rest, score);
    return read_part(source) && number_parse_double(buf_bytes(&source->part), score);
}

static bool read_zset(struct source *source, uint8_t type, struct edit *edit)
{
    struct buf member = {0};
    double score;
    bool is_valid = true;
    zset_reserve(edit, source->left);
    while (is_valid && read_part(source)) {
        save_part(source, &member);
        is_valid = read_score(source, type, &score) && zset_put(edit, buf_bytes(&member), score);
    }
    buf_free(&member);
    return is_valid && is_at_end(source);
}

/* Reads a set of integers: a string that contains encoding:le32 count:le32 and the integers. */
static bool read_intset(struct source *source, struct edit *edit)
{
    struct bytes set, head;
    if (!rdb_read_string(&source->rest, &source->part) || source->rest.size != 0)
        return false;
    set = buf_bytes(&source->part);
    if (!rdb_read_bytes(&set, 8, &head))
        return false;
    uint32_t width = get_le32(head.data), count = get_le32(head.data + 4);
    if ((width != 2 && width != 4 && width != 8) || count == 0 || set.size != (size_t)count * width)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *at = set.data + (size_t)i * width;
        int64_t value = width == 2   ? (int16_t)get_le16(at)
                        : width == 4 ? (int32_t)get_le32(at)
                                     : (int64_t)get_le64(at);
        char text[NUMBER_INTEGER_SIZE_MAX];
        if (!set_add(edit, bytes_of(text, number_format_i64(text, value))))
            return false;
    }
    return true;
}

/* Reads a node of a list: a packed string of elements, or one large element. */
static bool read_list_node(struct source *source, uint8_t type, struct edit *edit)
{
    enum { PLAIN = 1, PACKED = 2 };
    uint64_t kind = PACKED;
    if (type == RDB_LIST_QUICKLIST_2 && !rdb_read_size(&source->rest, &kind))
        return false;
    if (kind == PLAIN) {
        source->is_packed = false;
        source->left = 1;
        if (!read_part(source))
            return false;
        list_push(edit, buf_bytes(&source->part), false);
        return true;
    }
    if (kind != PACKED ||
        !begin_packed_parts(source,
                            type == RDB_LIST_QUICKLIST_2 ? PACKED_LISTPACK : PACKED_ZIPLIST))
        return false;
    while (read_part(source))
        list_push(edit, buf_bytes(&source->part), false);
    return packed_is_at_end(&source->packed);
}

static bool read_quicklist(struct source *source, uint8_t type, struct edit *edit)
{
    uint64_t nodes;
    bool is_valid = rdb_read_size(&source->rest, &nodes);
    for (; is_valid && nodes > 0; nodes--)
        is_valid = read_list_node(source, type, edit);
    return is_valid && source->rest.size == 0;
}

static enum object_type object_type_of(uint8_t type)
{
    switch (type) {
    case RDB_LIST:
    case RDB_LIST_ZIPLIST:
    case RDB_LIST_QUICKLIST:
    case RDB_LIST_QUICKLIST_2:
        return TYPE_LIST;
    case RDB_SET:
    case RDB_SET_INTSET:
    case RDB_SET_LISTPACK:
        return TYPE_SET;
    case RDB_ZSET:
    case RDB_ZSET_2:
    case RDB_ZSET_ZIPLIST:
    case RDB_ZSET_LISTPACK:
        return TYPE_ZSET;
    case RDB_HASH:
    case RDB_HASH_ZIPMAP:
    case RDB_HASH_ZIPLIST:
    case RDB_HASH_LISTPACK:
    case RDB_HASH_VALKEY:
    case RDB_HASH_DUE:
    case RDB_HASH_LISTPACK_DUE:
        return TYPE_HASH;
    default:
        return TYPE_NONE;
    }
}

static bool read_value(struct source *source, uint8_t type, struct edit *edit)
{
    switch (type) {
    case RDB_LIST:
        return begin_plain_parts(source, 1) && read_list(source, edit);
    case RDB_LIST_ZIPLIST:
        return begin_packed_parts(source, PACKED_ZIPLIST) && read_list(source, edit);
    case RDB_LIST_QUICKLIST:
    case RDB_LIST_QUICKLIST_2:
        return read_quicklist(source, type, edit);
    case RDB_SET:
        return begin_plain_parts(source, 1) && read_set(source, edit);
    case RDB_SET_LISTPACK:
        return begin_packed_parts(source, PACKED_LISTPACK) && read_set(source, edit);
    case RDB_SET_INTSET:
        return read_intset(source, edit);
    case RDB_HASH:
        return begin_plain_parts(source, 2) && read_hash(source, edit);
    case RDB_HASH_ZIPMAP:
        return begin_packed_parts(source, PACKED_ZIPMAP) && read_hash(source, edit);
    case RDB_HASH_ZIPLIST:
        return begin_packed_parts(source, PACKED_ZIPLIST) && read_hash(source, edit);
    case RDB_HASH_LISTPACK:
        return begin_packed_parts(source, PACKED_LISTPACK) && read_hash(source, edit);
    case RDB_HASH_VALKEY:
    case RDB_HASH_DUE:
    case RDB_HASH_LISTPACK_DUE:
        return read_expiring_hash(source, type, edit);
    case RDB_ZSET:
    case RDB_ZSET_2:
        return begin_plain_parts(source, 1) && read_zset(source, type, edit);
    case RDB_ZSET_ZIPLIST:
        return begin_packed_parts(source, PACKED_ZIPLIST) && read_zset(source, type, edit);
    case RDB_ZSET_LISTPACK:
        return begin_packed_parts(source, PACKED_LISTPACK) && read_zset(source, type, edit);
    default:
        return false;
    }
}

struct value *restore_value(uint8_t type, struct bytes rest, const struct type_env *env)
{
    enum object_type object_type = object_type_of(type);
    if (object_type == TYPE_NONE)
        return restore_stream(type, rest, env);
    struct source source = {.rest = rest};
    struct edit edit = edit_begin_detached(object_type, env);
    bool is_valid = read_value(&source, type, &edit) && edit.value->count > 0;
    source_free(&source);
    if (is_valid)
        return edit.value;
    value_free(edit.value);
    return NULL;
}

/* ---- RESTORE ---- */

struct restore {
    bool replaces, is_absolute;
    int64_t ttl_ms;
    int64_t idle_seconds;
    int64_t use_counter; /* the option FREQ; -1: not given */
};

static bool parse_options(struct call *c, struct restore *restore)
{
    int idle_at = 0, freq_at = 0; /* IDLETIME and FREQ exclude each other */
    *restore = (struct restore){.use_counter = -1};
    for (int at = 4; at < c->argc; at++) {
        bool has_more = at + 1 < c->argc;
        if (call_is_word(c, at, "replace")) {
            restore->replaces = true;
        } else if (call_is_word(c, at, "absttl")) {
            restore->is_absolute = true;
        } else if (call_is_word(c, at, "idletime") && has_more && freq_at == 0) {
            idle_at = at;
            if (!call_parse_int(c, ++at, &restore->idle_seconds))
                return false;
            if (restore->idle_seconds < 0) {
                call_error(c, "ERR Invalid IDLETIME value, must be >= 0");
                return false;
            }
        } else if (call_is_word(c, at, "freq") && has_more && idle_at == 0) {
            freq_at = at;
            if (!call_parse_int(c, ++at, &restore->use_counter))
                return false;
            if (restore->use_counter < 0 || restore->use_counter > UINT8_MAX) {
                call_error(c, "ERR Invalid FREQ value, must be >= 0 and <= 255");
                return false;
            }
        } else {
            call_error_syntax(c);
            return false;
        }
    }
    return true;
}

static bool parse_restore(struct call *c, struct restore *restore)
{
    if (!parse_options(c, restore))
        return false;
    if (!restore->replaces && call_find_head(c, c->argv[1]) != NULL) {
        call_error(c, "BUSYKEY Target key name already exists.");
        return false;
    }
    if (!call_parse_int(c, 2, &restore->ttl_ms))
        return false;
    if (restore->ttl_ms >= 0)
        return true;
    call_error(c, "ERR Invalid TTL value, must be >= 0");
    return false;
}

/* The decoded value of a payload. */
struct restored {
    const char *error; /* NULL if the payload was decoded to `text` or `value` */
    bool is_string;
    struct buf text;
    struct value *value;
};

static void decode_payload(struct restored *restored, struct bytes rest, const struct type_env *env)
{
    uint16_t version;
    uint8_t type;
    if (!rdb_read_footer(&rest, &version)) {
        restored->error = "ERR DUMP payload version or checksum are wrong";
        return;
    }
    restored->error = "ERR Bad data format";
    /* Preview versions of Redis 7.4 used this type for another format. */
    if (!rdb_read_u8(&rest, &type) || (type == RDB_HASH_VALKEY && version != RDB_VERSION_VALKEY))
        return;
    restored->is_string = type == RDB_STRING;
    bool is_valid = restored->is_string
                        ? rdb_read_string(&rest, &restored->text) && rest.size == 0
                        : (restored->value = restore_value(type, rest, env)) != NULL;
    if (is_valid)
        restored->error = NULL;
}

static void store_restored(struct call *c, struct restored *restored, int64_t expire_ms)
{
    struct bytes key = c->argv[1], text = buf_bytes(&restored->text);
    if (restored->error != NULL) {
        call_error(c, "%s", restored->error);
    } else if (restored->is_string) {
        if (call_check_entry_size(c, key.size + text.size))
            call_set_string(c, key, text, expire_ms);
    } else if (call_check_value_size(c, restored->value)) {
        call_set_value(c, key, restored->value, expire_ms);
        restored->value = NULL;
    }
}

void generic_restore(struct call *c)
{
    struct restore restore;
    enum { ELEMENT_SIZE = 16 }; /* approximate size of a small element */
    if (!parse_restore(c, &restore) || !call_expect_work(c, c->argv[3].size / ELEMENT_SIZE))
        return;
    struct restored restored = {0};
    decode_payload(&restored, c->argv[3], c->types);
    int64_t expire_ms = restore.ttl_ms;
    if (expire_ms != 0 && !restore.is_absolute &&
        __builtin_add_overflow(expire_ms, c->now_ms, &expire_ms))
        expire_ms = INT64_MAX;
    bool is_replaced = call_find_head(c, c->argv[1]) != NULL;
    store_restored(c, &restored, expire_ms);
    value_free(restored.value);
    buf_free(&restored.text);
    if (c->has_failed)
        return;
    /* The key does not exist if its expiry has passed already. */
    struct object *object = call_find_head(c, c->argv[1]);
    if (object != NULL) {
        call_set_use_counter(c, object, (int)restore.use_counter);
        call_set_idle_seconds(c, object, restore.idle_seconds);
    }
    if (object != NULL && is_replaced)
        call_notify(c, 'n', "new", c->argv[1]);
    call_notify(c, 'g', "restore", c->argv[1]);
    reply_ok(&c->reply);
}
