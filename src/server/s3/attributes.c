#include "server/s3/attributes.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/codec/base64.h"
#include "base/util/number.h"
#include "base/util/utf8.h"
#include "server/aws/errors.h"

#define META_PREFIX "x-amz-meta-"
#define HTTP_TIME   "%a, %d %b %Y %H:%M:%S GMT"

enum { METADATA_SIZE_MAX = 2048, TAG_KEY_MAX = 128, TAG_VALUE_MAX = 256 };

static const struct {
    const char *stored, *shown, *parameter;
} STANDARD[] = {
    {"cache-control", "Cache-Control", "response-cache-control"},
    {"expires", "Expires", "response-expires"},
    {"content-disposition", "Content-Disposition", "response-content-disposition"},
    {"content-encoding", "Content-Encoding", "response-content-encoding"},
    {"content-language", "Content-Language", "response-content-language"},
    {"content-type", "Content-Type", "response-content-type"},
};

enum { CACHING_COUNT = 2 }; /* the first rows of STANDARD */

static bool is_token(struct bytes name)
{
    for (size_t i = 0; i < name.size; i++) {
        if (!isalnum(name.data[i]) &&
            (name.data[i] == 0 || strchr("!#$%&'*+-.^_`|~", name.data[i]) == NULL))
            return false;
    }
    return name.size > 0;
}

/* ---- reading headers ---- */

/* aws-chunked describes the request, and not the object. It may have a header of its own. */
static void join_encodings(const struct http_request *http, struct buf *out)
{
    for (size_t i = 0; i < http->header_count; i++) {
        if (!http_header_has_name(&http->headers[i], BYTES_LITERAL("content-encoding")))
            continue;
        for (struct bytes rest = http->headers[i].value; rest.size > 0;) {
            struct bytes one = bytes_take_until(&rest, ',');
            if (bytes_is_word(http_trim_spaces(one), "aws-chunked"))
                continue;
            if (out->size > 0)
                buf_append_u8(out, ',');
            buf_append(out, out->size > 0 ? one : http_trim_spaces(one));
        }
    }
}

static bool read_metadata(const struct s3_request *request, struct buf *headers, struct buf *error)
{
    struct buf all = {0}, name = {0}, value = {0};
    size_t count = s3_sort_amz_headers(request, &all), size = 0;
    bool is_valid = true;
    for (size_t at = 0; at < count;) {
        buf_clear(&name);
        buf_clear(&value);
        at += s3_join_headers((const struct http_header *)(const void *)all.data + at, count - at,
                              &name, &value);
        if (!s3_has_prefix(buf_bytes(&name), META_PREFIX))
            continue;
        is_valid &= is_token(buf_bytes(&name));
        size += name.size - strlen(META_PREFIX) + value.size;
        pair_append(headers, buf_bytes(&name), buf_bytes(&value));
    }
    buf_free(&all);
    buf_free(&name);
    buf_free(&value);
    if (!is_valid)
        return aws_refuse(error, "InvalidArgument", "The name of a metadata header is not valid.");
    return size <= METADATA_SIZE_MAX ||
           aws_refuse(error, "MetadataTooLarge",
                      "Your metadata headers exceed the maximum allowed metadata size");
}

bool attributes_read_headers(const struct s3_request *request, struct buf *headers,
                             struct buf *error)
{
    struct buf encodings = {0};
    join_encodings(request->http, &encodings);
    for (size_t i = 0; i < COUNT_OF(STANDARD); i++) {
        bool is_encoding = strcmp(STANDARD[i].stored, "content-encoding") == 0;
        struct bytes value =
            is_encoding ? buf_bytes(&encodings) : s3_header(request, STANDARD[i].stored);
        if (value.size > 0)
            pair_append(headers, bytes_of_string(STANDARD[i].stored), value);
    }
    buf_free(&encodings);
    return read_metadata(request, headers, error);
}

/* ---- reading tags ---- */

/* Amazon permits the letters, digits and spaces of Unicode. Without its tables, all characters
 * outside of ASCII pass. */
static bool is_tag_byte(uint8_t byte)
{
    return byte >= 0x80 || isalnum(byte) || (byte != 0 && strchr(" +-=._:/@", byte) != NULL);
}

static bool is_tag_text(struct bytes text, size_t characters_max)
{
    size_t count = 0;
    for (size_t i = 0; i < text.size; i++) {
        if (!is_tag_byte(text.data[i]))
            return false;
        count += (text.data[i] & 0xc0) != 0x80;
    }
    return count <= characters_max && utf8_is_valid(text);
}

static int compare_tags(const void *a, const void *b)
{
    return bytes_compare(((const struct aws_parameter *)a)->name,
                         ((const struct aws_parameter *)b)->name);
}

/* list: an array of struct aws_parameter */
static bool encode_tags(struct buf *list, size_t count_max, struct buf *tags, struct buf *error)
{
    const struct aws_parameter *all = (const void *)list->data;
    size_t count = list->size / sizeof(*all);
    if (count > count_max)
        return aws_refuse(error, "InvalidTag", "There cannot be more than %zu tags.", count_max);
    if (count > 0)
        qsort(list->data, count, sizeof(*all), compare_tags);
    for (size_t i = 0; i < count; i++) {
        if (all[i].name.size == 0 || !is_tag_text(all[i].name, TAG_KEY_MAX) ||
            s3_has_prefix(all[i].name, "aws:"))
            return aws_refuse(error, "InvalidTag", "The TagKey you have provided is invalid");
        if (!is_tag_text(all[i].value, TAG_VALUE_MAX))
            return aws_refuse(error, "InvalidTag", "The TagValue you have provided is invalid");
        if (i > 0 && bytes_equal(all[i].name, all[i - 1].name))
            return aws_refuse(error, "InvalidTag",
                              "Cannot provide multiple Tags with the same key");
        pair_append(tags, all[i].name, all[i].value);
    }
    return true;
}

bool attributes_read_tagging_header(const struct s3_request *request, struct buf *tags,
                                    struct buf *error)
{
    struct bytes form = s3_header(request, "x-amz-tagging");
    struct buf text = {0}, list = {0};
    struct aws_parameter one;
    bool is_valid = true;
    if (form.size > 0)
        (void)buf_reserve(&text, form.size + 1);
    while (form.size > 0 && (is_valid = aws_take_parameter(&form, &text, &one)))
        buf_append(&list, bytes_of(&one, sizeof(one)));
    is_valid = is_valid
                   ? encode_tags(&list, OBJECT_TAGS_MAX, tags, error)
                   : aws_refuse(error, "InvalidArgument", "x-amz-tagging has an invalid escape.");
    buf_free(&text);
    buf_free(&list);
    return is_valid;
}

bool attributes_read_tag_set(const struct xml_node *set, size_t count_max, struct buf *tags,
                             struct buf *error)
{
    struct buf list = {0};
    bool is_valid = set != NULL && xml_has_only(set, "Tag");
    XML_FOR_EACH(tag, set) {
        struct aws_parameter one = {xml_text(xml_child(tag, "Key")),
                                    xml_text(xml_child(tag, "Value"))};
        is_valid &=
            one.name.data != NULL && one.value.data != NULL && xml_has_only(tag, "Key Value");
        buf_append(&list, bytes_of(&one, sizeof(one)));
    }
    is_valid = is_valid ? encode_tags(&list, count_max, tags, error)
                        : aws_refuse(error, "MalformedXML", "%s", "");
    buf_free(&list);
    return is_valid;
}

/* ---- conditions ---- */

static bool parse_time(struct bytes text, int64_t *time_s)
{
    char copy[40] = "";
    struct tm parts = {0};
    if (text.size == 0 || text.size >= sizeof(copy))
        return false;
    memcpy(copy, text.data, text.size);
    if (strptime(copy, "%a, %d %b %Y %H:%M:%S", &parts) == NULL)
        return false;
    *time_s = timegm(&parts);
    return true;
}

static struct bytes find_condition(const struct s3_request *request, const char *prefix,
                                   const char *name)
{
    char whole[64];
    (void)snprintf(whole, sizeof(whole), "%s%s", prefix, name);
    return s3_header(request, whole);
}

/* If-None-Match compares weakly, and a proxy that compresses makes each ETag weak. */
static bool matches_weakly(const struct s3_record *record, struct bytes list)
{
    while (list.size > 0) {
        struct bytes one = http_trim_spaces(bytes_take_until(&list, ','));
        if (record_matches_etags(
                record, bytes_start_with(one, BYTES_LITERAL("W/")) ? bytes_skip(one, 2) : one))
            return true;
    }
    return false;
}

enum verdict attributes_judge_conditions(const struct s3_request *request, const char *prefix,
                                         const struct s3_record *record)
{
    int64_t modified_s = record->time_us / 1000000, time_s;
    struct bytes match = find_condition(request, prefix, "if-match");
    struct bytes none_match = find_condition(request, prefix, "if-none-match");
    if (match.data != NULL
            ? !record_matches_etags(record, match)
            : parse_time(find_condition(request, prefix, "if-unmodified-since"), &time_s) &&
                  modified_s > time_s)
        return CONDITIONS_FAIL;
    if (none_match.data != NULL
            ? matches_weakly(record, none_match)
            : parse_time(find_condition(request, prefix, "if-modified-since"), &time_s) &&
                  modified_s <= time_s)
        return NOT_MODIFIED;
    return CONDITIONS_HOLD;
}

const char *attributes_name_condition(const struct s3_request *request, const char *prefix,
                                      enum verdict verdict)
{
    if (verdict == CONDITIONS_FAIL)
        return find_condition(request, prefix, "if-match").data != NULL ? "If-Match"
                                                                        : "If-Unmodified-Since";
    return find_condition(request, prefix, "if-none-match").data != NULL ? "If-None-Match"
                                                                         : "If-Modified-Since";
}

bool attributes_permit_range(const struct s3_request *request, const struct s3_record *record)
{
    struct bytes version = s3_header(request, "if-range");
    int64_t time_s;
    return version.data == NULL ||
           (parse_time(version, &time_s) ? time_s == record->time_us / 1000000
                                         : record_matches_etags(record, version));
}

/* ---- writing ---- */

void header_append(struct buf *lines, struct bytes name, struct bytes value)
{
    if (!is_token(name))
        return;
    buf_append(lines, name);
    buf_append(lines, BYTES_LITERAL(": "));
    uint8_t *out = buf_extend(lines, value.size);
    for (size_t i = 0; i < value.size; i++)
        out[i] = iscntrl(value.data[i]) && value.data[i] != '\t' ? ' ' : value.data[i];
    buf_append(lines, BYTES_LITERAL("\r\n"));
}

void header_append_string(struct buf *lines, const char *name, const char *value)
{
    header_append(lines, bytes_of_string(name), bytes_of_string(value));
}

void header_append_number(struct buf *lines, const char *name, uint64_t number)
{
    char digits[NUMBER_INTEGER_SIZE_MAX];
    header_append(lines, bytes_of_string(name),
                  bytes_of(digits, number_format_u64(digits, number)));
}

void attributes_append_validators(struct buf *lines, const struct s3_record *record)
{
    char text[40];
    struct tm parts;
    buf_append_string(lines, "ETag: ");
    record_append_etag(lines, record);
    buf_append_string(lines, "\r\n");
    if (gmtime_r(&(time_t){record->time_us / 1000000}, &parts) != NULL &&
        strftime(text, sizeof(text), HTTP_TIME, &parts) > 0)
        header_append_string(lines, "Last-Modified", text);
}

void attributes_append_headers(struct buf *lines, const struct s3_request *request,
                               const struct s3_record *record, bool only_caching)
{
    struct bytes name, value;
    for (size_t i = 0; i < (only_caching ? CACHING_COUNT : COUNT_OF(STANDARD)); i++) {
        value = s3_parameter(request, STANDARD[i].parameter);
        if (value.data == NULL)
            value = pair_find(record->headers, bytes_of_string(STANDARD[i].stored));
        if (value.data == NULL && strcmp(STANDARD[i].stored, "content-type") == 0)
            value = BYTES_LITERAL("binary/octet-stream");
        if (value.data != NULL)
            header_append(lines, bytes_of_string(STANDARD[i].shown), value);
    }
    size_t tag_count = 0;
    for (struct bytes rest = record->tags; !only_caching && pair_next(&rest, &name, &value);)
        tag_count++;
    if (tag_count > 0)
        header_append_number(lines, "x-amz-tagging-count", tag_count);
    for (struct bytes rest = record->headers; !only_caching && pair_next(&rest, &name, &value);) {
        if (s3_has_prefix(name, META_PREFIX))
            header_append(lines, name, value);
    }
}

static void append_checksum_value(struct buf *out, const struct checksum *checksum,
                                  size_t part_count)
{
    base64_encode(checksum_bytes(checksum), out);
    if (checksum->is_composite && part_count > 0)
        buf_printf(out, "-%zu", part_count);
}

void attributes_append_checksum(struct buf *lines, const struct checksum *checksum,
                                size_t part_count)
{
    if (checksum->algorithm == CHECKSUM_NONE)
        return;
    buf_append_string(lines, "x-amz-checksum-");
    for (const char *at = checksum_name(checksum->algorithm); *at != 0; at++)
        buf_append_u8(lines, (uint8_t)tolower(*at));
    buf_append_string(lines, ": ");
    append_checksum_value(lines, checksum, part_count);
    buf_append_string(lines, "\r\n");
}

void attributes_put_checksum(struct buf *xml, const struct checksum *checksum, size_t part_count)
{
    if (checksum->algorithm == CHECKSUM_NONE)
        return;
    buf_printf(xml, "<Checksum%s>", checksum_name(checksum->algorithm));
    append_checksum_value(xml, checksum, part_count);
    buf_printf(xml, "</Checksum%s>", checksum_name(checksum->algorithm));
}

void attributes_put_tags(struct buf *xml, struct bytes tags)
{
    xml_begin_document(xml, "Tagging");
    xml_open(xml, "TagSet");
    for (struct bytes key, value; pair_next(&tags, &key, &value);) {
        xml_open(xml, "Tag");
        xml_put_text(xml, "Key", key);
        xml_put_text(xml, "Value", value);
        xml_close(xml, "Tag");
    }
    xml_close(xml, "TagSet");
    xml_close(xml, "Tagging");
}

void attributes_put_owner(struct buf *xml, const char *name)
{
    xml_open(xml, name);
    buf_append_string(xml, S3_OWNER);
    xml_close(xml, name);
}
