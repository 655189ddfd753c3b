/* Makes a document from the parameters of the query protocol. They are sorted first, so that each
 * part of a name is compared only with the last child of its parent. */
#include <stdlib.h>

#include "commands/sqs/request.h"
#include "server/sqs/document.h"
#include "server/sqs/errors.h"
#include "server/sqs/text.h"

struct numbered {
    struct sqs_parameter parameter;
    size_t position;
};

/* Compares part by part. A shorter part comes first, so 9 is before 10. */
static int compare_parameters(const void *left, const void *right)
{
    const struct numbered *a = left, *b = right;
    struct bytes rest_a = a->parameter.name, rest_b = b->parameter.name;
    for (int depth = 0; depth < SQS_DEPTH_MAX && (rest_a.size > 0 || rest_b.size > 0); depth++) {
        struct bytes part_a = sqs_take_until(&rest_a, '.'), part_b = sqs_take_until(&rest_b, '.');
        if (part_a.size != part_b.size)
            return part_a.size < part_b.size ? -1 : 1;
        int order = bytes_compare(part_a, part_b);
        if (order != 0)
            return order;
    }
    return (a->position > b->position) - (a->position < b->position);
}

static bool split_form(struct buf *all, struct bytes form, struct buf *text, struct buf *error)
{
    enum { NAME_MAX_SIZE = 256 }; /* limits the cost of a comparison */
    while (form.size > 0) {
        struct numbered one = {.position = all->size / sizeof(one)};
        if (!sqs_take_parameter(&form, text, &one.parameter))
            return sqs_refuse(error, "MalformedQueryString",
                              "The parameter %.*s has an invalid escape.",
                              SQS_SHOW(one.parameter.name));
        if (one.position == SQS_VALUES_MAX || one.parameter.name.size > NAME_MAX_SIZE)
            return sqs_refuse(
                error, "InvalidParameterValue",
                "The request has more than %d values, or a name of more than %d bytes.",
                SQS_VALUES_MAX, NAME_MAX_SIZE);
        buf_append(all, bytes_of(&one, sizeof(one)));
    }
    return true;
}

static bool add_parameter(struct sqs_document *document, struct sqs_parameter parameter,
                          struct buf *error)
{
    uint32_t at = 0;
    while (parameter.name.size > 0) {
        struct bytes part = sqs_take_until(&parameter.name, '.');
        uint32_t last = document->values[at].last;
        bool exists = last != 0 && bytes_equal(document->values[last].name, part);
        at = exists ? last : sqs_document_add(document, at, part, error);
        if (at == 0)
            return false;
    }
    if (at != 0 && document->values[at].kind != SQS_KIND_STRING) {
        document->values[at].kind = SQS_KIND_STRING;
        document->values[at].text = parameter.value;
    }
    return true;
}

bool sqs_read_forms(struct sqs_document *document, struct bytes query, struct bytes body,
                    struct buf *text, struct buf *error)
{
    struct buf *all = &document->parameters;
    sqs_document_reset(document);
    buf_clear(all);
    if (!split_form(all, query, text, error) || !split_form(all, body, text, error))
        return false;
    struct numbered *parameters = (struct numbered *)(void *)all->data;
    size_t count = all->size / sizeof(*parameters);
    if (count > 0)
        qsort(parameters, count, sizeof(*parameters), compare_parameters);
    for (size_t i = 0; i < count; i++) {
        if (!add_parameter(document, parameters[i].parameter, error))
            return false;
    }
    return true;
}
