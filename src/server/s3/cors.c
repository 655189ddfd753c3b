#include "server/s3/cors.h"

#include "base/http/parser.h"
#include "base/util/number.h"
#include "server/aws/errors.h"
#include "server/s3/attributes.h"

#define RULE     BYTES_LITERAL("CORSRule")
#define ELEMENTS "ID AllowedHeader AllowedMethod AllowedOrigin ExposeHeader MaxAgeSeconds"

enum { RULES_MAX = 100, RULES_SIZE_MAX = 64 << 10 };

static size_t count_stars(struct bytes text)
{
    size_t count = 0;
    for (size_t i = 0; i < text.size; i++)
        count += text.data[i] == '*';
    return count;
}

static bool check_element(const struct xml_node *element, struct buf *error)
{
    struct bytes name = xml_name(element), text = xml_text(element);
    uint64_t seconds;
    if (xml_is(element, "AllowedMethod") && !aws_is_in_list(text, "GET PUT POST DELETE HEAD"))
        return aws_refuse(
            error, "InvalidRequest",
            "Found unsupported HTTP method in CORS config. Unsupported method is %.*s",
            AWS_SHOW(text));
    if (xml_is(element, "MaxAgeSeconds") && !number_parse_u64(text, &seconds))
        return aws_refuse(error, "MalformedXML", "%s", "");
    size_t stars_max = xml_is(element, "ExposeHeader") ? 0 : xml_is(element, "ID") ? SIZE_MAX : 1;
    return count_stars(text) <= stars_max ||
           aws_refuse(error, "InvalidRequest", "%.*s \"%.*s\" has too many wildcards.",
                      AWS_SHOW(name), AWS_SHOW(text));
}

bool cors_read_rules(const struct xml_node *root, struct buf *rules, struct buf *error)
{
    size_t count = 0;
    XML_FOR_EACH(rule, root) {
        if (!xml_is(rule, "CORSRule") || !xml_has_only(rule, ELEMENTS) ||
            xml_child(rule, "AllowedMethod") == NULL || xml_child(rule, "AllowedOrigin") == NULL)
            return aws_refuse(error, "MalformedXML", "%s", "");
        pair_append(rules, RULE, (struct bytes){0});
        XML_FOR_EACH(element, rule) {
            if (!check_element(element, error))
                return false;
            pair_append(rules, xml_name(element), xml_text(element));
        }
        if (++count > RULES_MAX || rules->size > RULES_SIZE_MAX)
            return aws_refuse(error, "InvalidRequest",
                              "A bucket may have 100 rules of CORS, with 64 KB.");
    }
    return count > 0 || aws_refuse(error, "MalformedXML", "%s", "");
}

/* Removes the first rule, and returns the pairs of its elements. */
static struct bytes take_rule(struct bytes *rules)
{
    struct bytes name, value;
    if (!pair_next(rules, &name, &value))
        *rules = (struct bytes){0};
    struct bytes rule = *rules;
    for (struct bytes rest = *rules; pair_next(&rest, &name, &value) && !bytes_equal(name, RULE);)
        *rules = rest;
    rule.size -= rules->size;
    return rule;
}

void cors_put_rules(struct buf *xml, struct bytes rules)
{
    xml_begin_document(xml, "CORSConfiguration");
    while (rules.size > 0) {
        xml_open(xml, "CORSRule");
        for (struct bytes rule = take_rule(&rules), name, value; pair_next(&rule, &name, &value);) {
            if (!aws_is_in_list(name, ELEMENTS))
                continue;
            buf_printf(xml, "<%.*s>", AWS_SHOW(name));
            aws_append_xml_text(xml, value);
            buf_printf(xml, "</%.*s>", AWS_SHOW(name));
        }
        xml_close(xml, "CORSRule");
    }
    xml_close(xml, "CORSConfiguration");
}

/* ---- matching ---- */

static bool matches(struct bytes pattern, struct bytes text)
{
    struct bytes end = pattern, beginning = bytes_take_until(&end, '*');
    if (beginning.size == pattern.size)
        return bytes_equal_nocase(pattern, text);
    return text.size >= beginning.size + end.size &&
           bytes_equal_nocase(beginning, bytes_of(text.data, beginning.size)) &&
           bytes_equal_nocase(end, bytes_skip(text, text.size - end.size));
}

/* Returns the first pattern of this kind that matches; `data` is NULL if there is none. */
static struct bytes find_pattern(struct bytes rule, const char *kind, struct bytes text)
{
    for (struct bytes name, pattern; pair_next(&rule, &name, &pattern);) {
        if (bytes_equal(name, bytes_of_string(kind)) && matches(pattern, text))
            return pattern;
    }
    return (struct bytes){0};
}

/* A request of HTTP has at most HTTP_HEADERS_MAX headers, so a longer list needs no search. */
static bool permits_headers(struct bytes rule, struct bytes list)
{
    for (size_t count = 0; list.size > 0; count++) {
        struct bytes header = http_trim_spaces(bytes_take_until(&list, ','));
        if (count == HTTP_HEADERS_MAX ||
            (header.size > 0 && find_pattern(rule, "AllowedHeader", header).data == NULL))
            return false;
    }
    return true;
}

static void append_list(struct buf *lines, const char *header, struct bytes rule, const char *kind)
{
    struct buf list = {0};
    for (struct bytes name, value; pair_next(&rule, &name, &value);) {
        if (!bytes_equal(name, bytes_of_string(kind)))
            continue;
        buf_append_string(&list, list.size > 0 ? ", " : "");
        buf_append(&list, value);
    }
    if (list.size > 0)
        header_append(lines, bytes_of_string(header), buf_bytes(&list));
    buf_free(&list);
}

bool cors_append_headers(struct buf *lines, struct bytes rules, const struct http_request *request)
{
    struct bytes origin = http_request_header(request, "origin");
    struct bytes method = http_request_header(request, "access-control-request-method");
    struct bytes headers = http_request_header(request, "access-control-request-headers");
    if (strcmp(request->method, "OPTIONS") != 0) {
        method = bytes_of_string(request->method);
        headers = (struct bytes){0};
    }
    while (origin.size > 0 && method.size > 0 && rules.size > 0) {
        struct bytes rule = take_rule(&rules),
                     pattern = find_pattern(rule, "AllowedOrigin", origin);
        if (pattern.data == NULL || find_pattern(rule, "AllowedMethod", method).data == NULL ||
            !permits_headers(rule, headers))
            continue;
        bool is_any = bytes_equal(pattern, BYTES_LITERAL("*"));
        header_append(lines, BYTES_LITERAL("Access-Control-Allow-Origin"),
                      is_any ? pattern : origin);
        if (!is_any)
            header_append_string(lines, "Access-Control-Allow-Credentials", "true");
        append_list(lines, "Access-Control-Allow-Methods", rule, "AllowedMethod");
        if (headers.size > 0)
            header_append(lines, BYTES_LITERAL("Access-Control-Allow-Headers"), headers);
        append_list(lines, "Access-Control-Expose-Headers", rule, "ExposeHeader");
        append_list(lines, "Access-Control-Max-Age", rule, "MaxAgeSeconds");
        return true;
    }
    return false;
}
