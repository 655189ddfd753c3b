#include "server/sqs/document.h"

#include "base/util/mem.h"
#include "server/sqs/errors.h"

void sqs_document_free(struct sqs_document *document)
{
    mem_free(document->values);
    buf_free(&document->parameters);
    *document = (struct sqs_document){0};
}

static uint32_t add_value(struct sqs_document *document, struct bytes name)
{
    if (document->count == document->capacity) {
        document->capacity = 2 * document->capacity + 64;
        document->values =
            mem_realloc(document->values, document->capacity * sizeof(struct sqs_item));
    }
    document->values[document->count] = (struct sqs_item){.kind = SQS_KIND_OBJECT, .name = name};
    return document->count++;
}

void sqs_document_reset(struct sqs_document *document)
{
    document->count = 0;
    (void)add_value(document, (struct bytes){0});
}

uint32_t sqs_document_add(struct sqs_document *document, uint32_t parent, struct bytes name,
                          struct buf *error)
{
    if (document->count > SQS_VALUES_MAX) {
        (void)sqs_refuse(error, "InvalidParameterValue", "The request has more than %d values.",
                         SQS_VALUES_MAX);
        return 0;
    }
    uint32_t added = add_value(document, name);
    struct sqs_item *holder = &document->values[parent];
    if (holder->first == 0)
        holder->first = added;
    else
        document->values[holder->last].next = added;
    holder->last = added;
    return added;
}

const struct sqs_item *sqs_first_child(const struct sqs_document *document,
                                       const struct sqs_item *parent)
{
    return parent->first == 0 ? NULL : &document->values[parent->first];
}

const struct sqs_item *sqs_next_sibling(const struct sqs_document *document,
                                        const struct sqs_item *value)
{
    return value->next == 0 ? NULL : &document->values[value->next];
}

const struct sqs_item *sqs_find_child(const struct sqs_document *document,
                                      const struct sqs_item *parent, const char *name)
{
    struct bytes wanted = bytes_of_string(name);
    const struct sqs_item *child = sqs_first_child(document, parent);
    while (child != NULL && (child->kind == SQS_KIND_NULL || !bytes_equal(child->name, wanted)))
        child = sqs_next_sibling(document, child);
    return child;
}
