#include "base/json/json_document.h"

#include "base/util/mem.h"

void json_document_free(struct json_document *document)
{
    mem_free(document->values);
    *document = (struct json_document){0};
}

static uint32_t add_value(struct json_document *document, struct bytes name)
{
    if (document->count == document->capacity) {
        document->capacity = 2 * document->capacity + 64;
        document->values =
            mem_realloc(document->values, document->capacity * sizeof(struct json_value));
    }
    document->values[document->count] = (struct json_value){.kind = JSON_OBJECT, .name = name};
    return document->count++;
}

void json_document_reset(struct json_document *document)
{
    document->count = 0;
    (void)add_value(document, (struct bytes){0});
}

uint32_t json_document_add(struct json_document *document, uint32_t parent, struct bytes name)
{
    uint32_t added = add_value(document, name);
    struct json_value *holder = &document->values[parent];
    if (holder->first == 0)
        holder->first = added;
    else
        document->values[holder->last].next = added;
    holder->last = added;
    return added;
}

const struct json_value *json_first_child(const struct json_document *document,
                                          const struct json_value *parent)
{
    return parent->first == 0 ? NULL : &document->values[parent->first];
}

const struct json_value *json_next_sibling(const struct json_document *document,
                                           const struct json_value *value)
{
    return value->next == 0 ? NULL : &document->values[value->next];
}

const struct json_value *json_find_child(const struct json_document *document,
                                         const struct json_value *parent, const char *name)
{
    struct bytes wanted = bytes_of_string(name);
    const struct json_value *child = json_first_child(document, parent);
    while (child != NULL && (child->kind == JSON_NULL || !bytes_equal(child->name, wanted)))
        child = json_next_sibling(document, child);
    return child;
}
