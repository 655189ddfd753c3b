#include "commands/dynamo/tags.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "commands/dynamo/actions.h"
#include "commands/dynamo/operations.h"
#include "commands/dynamo/response.h"
#include "commands/dynamo/shape.h"
#include "commands/service/definition_changes.h"
#include "commands/service/indexes.h"

enum { TAGS_MAX = 50, TAGS_SIZE_MAX = 10 * 1024 };

static bool fail_count(struct dynamo_request *r)
{
    return dynamo_fail_validation(&r->failure,
                                  DYNAMO_INVALID_VALUES
                                  "Number of Tags exceed the current limit of %d for the "
                                  "provided ResourceArn",
                                  TAGS_MAX);
}

/* Amazon permits the letters and digits of all scripts. */
static bool check_characters(struct dynamo_request *r, struct bytes text)
{
    static const char OTHERS[] = "[^\\p{L}\\p{N}\\p{Z}\\s+\\-=._:/@]";
    int error;
    PCRE2_SIZE offset;
    if (text.size == 0)
        return true;
    pcre2_code *others =
        pcre2_compile((PCRE2_SPTR)OTHERS, sizeof(OTHERS) - 1, PCRE2_UTF, &error, &offset, NULL);
    pcre2_match_data *match = pcre2_match_data_create(1, NULL);
    ASSERT(others != NULL && match != NULL);
    int result = pcre2_match(others, text.data, text.size, 0, 0, match, NULL);
    pcre2_match_data_free(match);
    pcre2_code_free(others);
    return result == PCRE2_ERROR_NOMATCH ||
           dynamo_fail_validation(&r->failure,
                                  DYNAMO_INVALID_VALUES "A tag may only have letters, white space, "
                                                        "numbers and +-=._:/@: %.*s",
                                  DYNAMO_SHOW(text));
}

bool tags_add(struct dynamo_request *r, struct buf *tags)
{
    if (count_elements(r, member(r, r->root, "Tags")) > TAGS_MAX)
        return fail_count(r);
    FOR_EACH_ELEMENT(at, r, member(r, r->root, "Tags")) {
        struct buf tag = {0}, merged = {0};
        if (bytes_start_with(member_text(r, at, "Key"), BYTES_LITERAL("aws:")))
            return dynamo_fail_validation(&r->failure, DYNAMO_INVALID_VALUES
                                          "Tag Key cannot be prefixed with aws:");
        if (!check_characters(r, member_text(r, at, "Key")) ||
            !check_characters(r, member_text(r, at, "Value")))
            return false;
        item_append(&tag, member_text(r, at, "Key"),
                    (struct attribute){ATTRIBUTE_S, member_text(r, at, "Value")});
        item_merge(&merged, buf_bytes(&tag), buf_bytes(tags));
        buf_free(&tag);
        buf_free(tags);
        *tags = merged;
    }
    struct bytes rest = buf_bytes(tags), key;
    struct attribute value;
    size_t count = 0, size = 0;
    for (; item_next(&rest, &key, &value); count++)
        size += key.size + value.content.size;
    if (count > TAGS_MAX)
        return fail_count(r);
    return size <= TAGS_SIZE_MAX ||
           dynamo_fail_validation(&r->failure,
                                  DYNAMO_INVALID_VALUES "The tags have %zu bytes; the limit is %d",
                                  size, TAGS_SIZE_MAX);
}

/* Returns the id of the table, or 0 after a failure. */
static uint32_t find_tags(struct dynamo_request *r, uint32_t flags, struct buf *tags)
{
    struct bytes arn = member_text(r, r->root, "ResourceArn"), name = shape_strip_table_arn(arn);
    struct bytes part = name;
    bool is_arn = name.size < arn.size;
    if (!shape_check_account(arn, &r->failure))
        return 0;
    (void)bytes_take_until(&part, '/');
    if (is_arn && bytes_start_with(part, BYTES_LITERAL("stream/")))
        return dynamo_fail_validation(&r->failure, "This server does not support tags of streams");
    if (!is_arn || part.size > 0 || name.size == 0 || name.size > TABLE_NAME_MAX)
        return dynamo_fail_validation(
            &r->failure, "Invalid TableArn: Invalid ResourceArn provided as input %.*s",
            DYNAMO_SHOW(arn));
    if (!request_check_permission(r, name, flags))
        return 0;
    const struct definitions definitions = service_definitions(r->c);
    uint32_t id = definitions_find_table_id(&definitions, name);
    if (id == 0)
        return dynamo_fail(&r->failure, DYNAMO_NOT_FOUND,
                           "Requested resource not found: ResourceArn: %.*s not found",
                           DYNAMO_SHOW(arn));
    buf_append(tags, definitions_find_by_id(&definitions, DEFINITION_TAGS, id));
    return item_is_valid(buf_bytes(tags)) ? id : request_fail_damaged(r, "The list of tags");
}

static void store_tags(struct dynamo_request *r, uint32_t id, struct bytes tags)
{
    struct buf changes = {0};
    changes_put(&changes, definition_of_id(DEFINITION_TAGS, id), tags);
    service_define(r->c, &changes);
}

bool dynamo_tag_resource(struct dynamo_request *r)
{
    struct buf tags = {0};
    uint32_t id = find_tags(r, KEY_UPDATE, &tags);
    bool is_valid = id != 0 && tags_add(r, &tags);
    if (is_valid)
        store_tags(r, id, buf_bytes(&tags));
    buf_free(&tags);
    return is_valid;
}

static bool is_removed(const struct dynamo_request *r, struct bytes key)
{
    FOR_EACH_ELEMENT(at, r, member(r, r->root, "TagKeys")) {
        if (bytes_equal(at->text, key))
            return true;
    }
    return false;
}

bool dynamo_untag_resource(struct dynamo_request *r)
{
    struct buf tags = {0}, kept = {0};
    uint32_t id = find_tags(r, KEY_UPDATE, &tags);
    struct bytes rest = buf_bytes(&tags), key;
    struct attribute value;
    while (id != 0 && item_next(&rest, &key, &value)) {
        if (!is_removed(r, key))
            item_append(&kept, key, value);
    }
    if (id != 0)
        store_tags(r, id, buf_bytes(&kept));
    buf_free(&tags);
    buf_free(&kept);
    return id != 0;
}

bool dynamo_list_tags_of_resource(struct dynamo_request *r)
{
    struct buf tags = {0};
    uint32_t id = find_tags(r, 0, &tags);
    struct bytes rest = buf_bytes(&tags), key;
    struct attribute value;
    response_open(&r->out, "Tags", '[');
    while (id != 0 && item_next(&rest, &key, &value)) {
        response_open(&r->out, NULL, '{');
        response_text(&r->out, "Key", key);
        response_text(&r->out, "Value", value.content);
        response_close(&r->out, '}');
    }
    response_close(&r->out, ']');
    buf_free(&tags);
    return id != 0;
}
