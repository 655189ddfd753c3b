#include "exec/multikey/excerpt.h"

#include "base/codec/fields.h"
#include "base/resp/resp_reader.h"
#include "base/util/number.h"
#include "commands/core/collection.h"
#include "commands/generic/dump.h"
#include "commands/string/string_parts.h"
#include "data/list/list.h"
#include "data/registry/types.h"
#include "data/stream/stream.h"

enum {
    KIND_AT = 2,
    ARGUMENTS_AT = 3,
    TRAILER_SIZE = 14,
    SMALL_SIZE_MAX = 16 << 10, /* Copying so many bytes costs about as much as another round. */
    ELEMENT_SIZE = 16,         /* as for RESTORE */
    BYTES_PER_WORK = 256,      /* as for DUMP */
    COPIES = 4, /* of an excerpt: as pages or a value, a payload, a reply and a result */
};

static enum excerpt_kind kind_of(const struct bytes *argv)
{
    return argv[KIND_AT].size == 1 ? argv[KIND_AT].data[0] : EXCERPT_HEAD;
}

bool excerpt_needs_values(const struct bytes *argv, int argc)
{
    return argc > KIND_AT && kind_of(argv) != EXCERPT_HEAD && kind_of(argv) != EXCERPT_AT_HAND;
}

/* ---- cutting values; each function returns a new value, or NULL for an empty string ---- */

static bool may_grow(struct call *c, const struct edit *part)
{
    return call_check_memory(c, COPIES * value_memory(part->value));
}

static struct value *make_short_list(const struct call *c)
{
    struct edit list = edit_begin_detached(TYPE_LIST, c->types);
    list_push(&list, BYTES_LITERAL(""), false);
    return list.value;
}

static struct value *cut_list(struct call *c, const struct value *list, bool at_head)
{
    int64_t wanted;
    if (!call_parse_int_range(c, ARGUMENTS_AT, 1, INT64_MAX, &wanted, NULL))
        return NULL;
    uint64_t count = (uint64_t)wanted < list->count ? (uint64_t)wanted + 1 : list->count;
    if (!call_expect_work(c, count))
        return NULL;
    struct edit end = edit_begin_detached(TYPE_LIST, c->types);
    struct list_walk walk = list_walk_begin(list, at_head ? 0 : list->count - 1, !at_head);
    struct list_item item;
    /* The command only counts the last element, which may be large. */
    for (uint64_t i = 0; i < count && (i == (uint64_t)wanted || list_next(&walk, &item)); i++)
        list_push(&end, i == (uint64_t)wanted ? BYTES_LITERAL("") : item.element, !at_head);
    return end.value;
}

static struct value *cut_set(const struct call *c, const struct value *set)
{
    struct bytes member = c->argv[ARGUMENTS_AT];
    struct edit part = edit_begin_detached(TYPE_SET, c->types);
    if (set_has(set, member))
        (void)set_add(&part, member);
    if (set->count > part.value->count)
        (void)set_add(&part, member.size == 0 ? BYTES_LITERAL("other") : BYTES_LITERAL(""));
    return part.value;
}

static struct value *cut_stream(const struct call *c, const struct value *stream)
{
    struct edit part = edit_begin_detached(TYPE_STREAM, c->types);
    struct stream_id last_id = stream_last_id(stream);
    stream_set_ids(&part, last_id, 0, (struct stream_id){0});
    if (c->argc > ARGUMENTS_AT && stream_group_find(stream, c->argv[ARGUMENTS_AT]) != NULL)
        (void)stream_group_add(&part, c->argv[ARGUMENTS_AT], last_id, 0);
    return part.value;
}

/* No pattern of SORT finds a value in a list. So a list stands for all keys without such values. */
static struct value *cut_fields(const struct call *c, const struct value *value)
{
    struct edit part = edit_begin_detached(TYPE_HASH, c->types);
    struct hash_item item;
    for (int at = ARGUMENTS_AT; at < c->argc && value->type == TYPE_HASH; at++) {
        if (hash_get(value, c->argv[at], &item))
            (void)hash_put(&part, c->argv[at], item.value, 0);
    }
    if (part.value->count > 0)
        return part.value;
    value_free(part.value);
    return make_short_list(c);
}

static bool is_set_or_zset(const struct value *value)
{
    return value->type == TYPE_SET || value->type == TYPE_ZSET;
}

static bool find_member(const struct value *value, struct bytes member, double *score)
{
    bool exists =
        value->type == TYPE_SET ? set_has(value, member) : zset_score(value, member, score);
    collection_release_name(value, member);
    return exists;
}

static void add_member(struct edit *part, struct bytes member, double score)
{
    if (part->value->type == TYPE_SET)
        (void)set_add(part, member);
    else
        (void)zset_put(part, member, score);
}

static void add_if_member(struct edit *part, const struct value *value, struct bytes member)
{
    double score = 0;
    if (find_member(value, member, &score))
        add_member(part, member, score);
}

static void add_common_members(struct edit *part, const struct value *value,
                               const struct value *wanted)
{
    collection_load_members(value, wanted);
    if (wanted->type == TYPE_SET) {
        struct set_item item;
        for (struct set_walk walk = set_walk_begin(wanted); set_next(&walk, &item);)
            add_if_member(part, value, item.member);
        return;
    }
    struct zset_walk walk = zset_walk_begin(wanted, 0, wanted->count, false);
    for (struct zset_item item; zset_next(&walk, &item);)
        add_if_member(part, value, item.member);
}

/* `wanted` may be NULL. */
static void fill_up(struct edit *part, const struct value *wanted, int64_t count)
{
    char text[NUMBER_INTEGER_SIZE_MAX];
    double score;
    for (int64_t number = 0; part->value->count < count; number++) {
        struct bytes filler = bytes_of(text, number_format_i64(text, number));
        if (wanted == NULL || !find_member(wanted, filler, &score))
            add_member(part, filler, 0);
    }
}

static struct value *cut_common(struct call *c, const struct value *value)
{
    struct bytes payload = c->argv[ARGUMENTS_AT];
    struct rdb_result wanted = {0};
    struct type_env types = *c->types;
    int64_t count;
    types.zset_max_listpack_entries = 0; /* A packed score cannot be -0. */
    if (!call_parse_int_range(c, ARGUMENTS_AT + 1, 1, value->count, &count, NULL) ||
        !call_expect_work(c, (uint64_t)count + payload.size / ELEMENT_SIZE))
        return NULL;
    if (payload.size > 0 && (rdb_read_payload(payload, &types, &wanted) != RDB_OK ||
                             wanted.value == NULL || !is_set_or_zset(wanted.value))) {
        call_error(c, "ERR Bad data format");
        rdb_result_free(&wanted);
        return NULL;
    }
    struct edit part = edit_begin_detached(value->type, &types);
    if (wanted.value != NULL)
        add_common_members(&part, value, wanted.value);
    fill_up(&part, wanted.value, count);
    rdb_result_free(&wanted);
    return part.value;
}

static struct value *cut_members(struct call *c, const struct value *value, bool at_head)
{
    int64_t wanted;
    if (!call_parse_int_range(c, ARGUMENTS_AT, 1, INT64_MAX, &wanted, NULL))
        return NULL;
    uint64_t count = (uint64_t)wanted < value->count ? (uint64_t)wanted : value->count;
    if (!call_expect_work(c, count))
        return NULL;
    struct edit part = edit_begin_detached(value->type, c->types);
    if (value->type == TYPE_SET) {
        struct set_walk walk = set_walk_begin(value);
        for (struct set_item item;
             part.value->count < count && may_grow(c, &part) && set_next(&walk, &item);)
            add_member(&part, item.member, 0);
        return part.value;
    }
    struct zset_walk walk = zset_walk_begin(value, 0, count, !at_head);
    for (struct zset_item item; may_grow(c, &part) && zset_next(&walk, &item);)
        add_member(&part, item.member, item.score);
    return part.value;
}

static struct value *cut_value(struct call *c, const struct object *object, enum excerpt_kind kind)
{
    if (object->type == TYPE_STRING)
        return NULL;
    const struct value *value = object_tail_pointer(object);
    bool has_argument = c->argc > ARGUMENTS_AT;
    if (kind == EXCERPT_FIELDS)
        return cut_fields(c, value);
    if (object->type == TYPE_LIST && (kind == EXCERPT_LEFT || kind == EXCERPT_RIGHT) &&
        has_argument)
        return cut_list(c, value, kind == EXCERPT_LEFT);
    bool is_end = (kind == EXCERPT_FIRST || kind == EXCERPT_LAST) && has_argument;
    if (is_end && object->type == TYPE_LIST)
        return cut_list(c, value, kind == EXCERPT_FIRST);
    if (is_end && is_set_or_zset(value))
        return cut_members(c, value, kind == EXCERPT_FIRST);
    if (object->type == TYPE_SET && kind == EXCERPT_MEMBER && has_argument)
        return cut_set(c, value);
    if (kind == EXCERPT_COMMON && c->argc > ARGUMENTS_AT + 1 && is_set_or_zset(value))
        return cut_common(c, value);
    if (object->type == TYPE_STREAM && kind == EXCERPT_STREAM)
        return cut_stream(c, value);
    return object->type == TYPE_LIST ? make_short_list(c) : NULL;
}

/* ---- the command ---- */

static bool check_size(struct call *c, uint64_t size)
{
    if (size > EXCERPTS_SIZE_MAX)
        call_error_and_fail_task(c, EXCERPTS_TOO_LARGE);
    return size <= EXCERPTS_SIZE_MAX;
}

/* Before an excerpt of this size is made. */
static bool check_copies(struct call *c, uint64_t size)
{
    if (!check_size(c, size))
        return false;
    bool fits = COPIES * size <= call_memory_left(c);
    if (!fits)
        call_error_and_fail_task(c, CALL_VALUE_TOO_LARGE);
    return fits;
}

/* Only the head of the object may be in memory. */
static uint32_t count_elements(const struct object *object)
{
    return object->type == TYPE_STRING || object->state != OBJECT_LOADED
               ? 0
               : ((const struct value *)object_tail_pointer(object))->count;
}

static void reply_source(struct call *c, const struct object *object, struct rdb_source source,
                         bool is_whole)
{
    struct buf excerpt = {0};
    source.is_lossless = true;
    rdb_write_payload(&source, &excerpt);
    put_u32(&excerpt, count_elements(object));
    put_u8(&excerpt, is_whole);
    put_u64(&excerpt, (uint64_t)object_expire_ms(object));
    put_u8(&excerpt, object->type);
    if (check_size(c, excerpt.size))
        reply_bulk(&c->reply, buf_bytes(&excerpt));
    buf_free(&excerpt);
}

static size_t measure_value(const struct object *object)
{
    return object->type == TYPE_STRING
               ? string_size(object)
               : dump_source_size(&(struct rdb_source){.value = object_tail_pointer(object)});
}

/* The size of a paged value is about that of its payload. Other values are in memory anyway. */
static bool has_exact_size(const struct object *object)
{
    return object->type == TYPE_STRING || value_is_paged(object_tail_pointer(object));
}

static bool may_copy(struct call *c, const struct object *object)
{
    uint64_t size = measure_value(object);
    return (has_exact_size(object) ? check_copies(c, size) : call_check_memory(c, size)) &&
           call_expect_work(c, size / BYTES_PER_WORK);
}

static void reply_whole_value(struct call *c, const struct object *object, bool is_transient)
{
    char scratch[STRING_INT_TEXT_MAX];
    if (object->type == TYPE_STRING && !check_copies(c, string_size(object)))
        return;
    object = call_find_again(c, c->argv[1]); /* A long string may have been only a head. */
    if (object == NULL || !may_copy(c, object))
        return;
    struct rdb_source source = dump_source_of(object, scratch);
    source.is_transient = is_transient;
    reply_source(c, object, source, true);
}

static bool is_at_hand(const struct object *object)
{
    return object->type == TYPE_STRING ||
           (object->state == OBJECT_LOADED && !value_is_paged(object_tail_pointer(object)));
}

static bool needs_whole_value(enum excerpt_kind kind, const struct object *object)
{
    if (kind == EXCERPT_AT_HAND)
        return is_at_hand(object) && measure_value(object) <= SMALL_SIZE_MAX;
    return kind == EXCERPT_WHOLE || (kind == EXCERPT_FIELDS && object->type == TYPE_STRING) ||
           (kind == EXCERPT_SMALL && measure_value(object) <= SMALL_SIZE_MAX);
}

/* The lookup is not counted, because the command repeats it in scratch memory. */
void excerpt_reply(struct call *c)
{
    enum excerpt_kind kind = kind_of(c->argv);
    const struct object *object = excerpt_needs_values(c->argv, c->argc)
                                      ? call_peek(c, c->argv[1])
                                      : call_find_head(c, c->argv[1]);
    if (object == NULL) {
        reply_null(&c->reply);
    } else if (needs_whole_value(kind, object)) {
        reply_whole_value(c, object, false);
    } else {
        struct value *value = cut_value(c, object, kind);
        struct rdb_source source = {.value = value, .text = BYTES_LITERAL("")};
        if (!c->has_failed && !c->needs_fiber && !c->is_aborted)
            reply_source(c, object, source, false);
        value_free(value);
    }
}

static void reply_string_in_parts(struct call *c, const struct object *string)
{
    char scratch[STRING_INT_TEXT_MAX];
    struct buf text = {0};
    size_t size = string_size(string);
    (void)buf_reserve(&text, size);
    while (text.size < size && !c->is_aborted)
        buf_append(&text, string_scan_part(string, text.size, size, scratch));
    if (!c->is_aborted)
        reply_source(c, string, (struct rdb_source){.text = buf_bytes(&text)}, true);
    buf_free(&text);
}

/* The target would refuse such a value only when it has been copied several times. */
static bool fits_into_target(struct call *c, const struct object *object)
{
    return !has_exact_size(object) || (check_size(c, measure_value(object)) &&
                                       call_check_entry_size(c, measure_value(object)));
}

void excerpt_reply_to_copy(struct call *c)
{
    const struct object *object = call_find_again(c, c->argv[1]);
    if (object == NULL)
        reply_null(&c->reply);
    else if (!fits_into_target(c, object))
        return;
    else if (object->state == OBJECT_LOADED)
        reply_whole_value(c, object, true);
    else if (may_copy(c, object))
        reply_string_in_parts(c, object);
}

bool excerpt_decode(struct bytes reply, struct excerpt *excerpt)
{
    struct resp_item item;
    *excerpt = (struct excerpt){.type = TYPE_NONE};
    if (!resp_read(&reply, &item))
        return false;
    if (item.type != RESP_BULK || item.text.size < TRAILER_SIZE)
        return item.type == RESP_NULL;
    struct fields fields = fields_of(item.text);
    excerpt->payload = read_bytes(&fields, item.text.size - TRAILER_SIZE);
    excerpt->count = read_u32(&fields);
    excerpt->is_whole = read_u8(&fields) != 0;
    excerpt->expire_ms = (int64_t)read_u64(&fields);
    excerpt->type = read_u8(&fields);
    return excerpt->expire_ms >= 0 && excerpt->type != TYPE_NONE;
}
