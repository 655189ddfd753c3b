#include "exec/multikey/excerpt.h"

#include "base/codec/fields.h"
#include "base/resp/resp_reader.h"
#include "commands/core/collection.h"
#include "commands/generic/dump.h"
#include "data/list/list.h"
#include "data/registry/types.h"
#include "data/stream/stream.h"

enum {
    KIND_AT = 2,
    ARGUMENTS_AT = 3,
    TRAILER_SIZE = 9,
    BYTES_PER_WORK = 256, /* as for DUMP */
};

static enum excerpt_kind kind_of(const struct bytes *argv)
{
    return argv[KIND_AT].size == 1 ? argv[KIND_AT].data[0] : EXCERPT_HEAD;
}

bool excerpt_needs_values(const struct bytes *argv, int argc)
{
    return argc > KIND_AT && kind_of(argv) != EXCERPT_HEAD;
}

/* ---- cutting values; each function returns a new value, or NULL for an empty string ---- */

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
    if (object->type == TYPE_SET && kind == EXCERPT_MEMBER && has_argument)
        return cut_set(c, value);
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

static void reply_source(struct call *c, const struct object *object, struct rdb_source source)
{
    struct buf excerpt = {0};
    source.is_lossless = true;
    rdb_write_payload(&source, &excerpt);
    put_u64(&excerpt, (uint64_t)call_expire_ms(c, object));
    put_u8(&excerpt, object->type);
    if (check_size(c, excerpt.size))
        reply_bulk(&c->reply, buf_bytes(&excerpt));
    buf_free(&excerpt);
}

static void reply_whole_value(struct call *c, const struct object *object)
{
    char scratch[STRING_INT_TEXT_MAX];
    if (object->type == TYPE_STRING && !check_size(c, string_size(object)))
        return;
    object = call_find_again(c, c->argv[1]); /* A long string may have been only a head. */
    if (object == NULL)
        return;
    struct rdb_source source = dump_source_of(object, scratch);
    size_t size = dump_source_size(&source);
    /* The size of a paged value is about that of its payload. Other values are in memory anyway. */
    if (source.value != NULL && value_is_paged(source.value) && !check_size(c, size))
        return;
    if (call_expect_work(c, size / BYTES_PER_WORK))
        reply_source(c, object, source);
}

/* The lookup is not counted, because the command repeats it in scratch memory. */
void excerpt_reply(struct call *c)
{
    enum excerpt_kind kind = kind_of(c->argv);
    const struct object *object =
        kind == EXCERPT_HEAD ? call_find_head(c, c->argv[1]) : call_peek(c, c->argv[1]);
    if (object == NULL) {
        reply_null(&c->reply);
    } else if (kind == EXCERPT_WHOLE || (kind == EXCERPT_FIELDS && object->type == TYPE_STRING)) {
        reply_whole_value(c, object);
    } else {
        struct value *value = cut_value(c, object, kind);
        if (!c->has_failed && !c->needs_fiber && !c->is_aborted)
            reply_source(c, object, (struct rdb_source){.value = value, .text = BYTES_LITERAL("")});
        value_free(value);
    }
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
    excerpt->expire_ms = (int64_t)read_u64(&fields);
    excerpt->type = read_u8(&fields);
    return excerpt->expire_ms >= 0 && excerpt->type != TYPE_NONE;
}
