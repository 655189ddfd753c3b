#include "commands/dynamo/route.h"

#include "base/util/crc16.h"
#include "base/util/endian.h"
#include "commands/dynamo/shape.h"
#include "commands/expression/expressions.h"
#include "data/item/item_json.h"
#include "data/table/terms.h"

struct router {
    struct dynamo_request r; /* only its document and its failure */
    const struct definitions *definitions;
    struct dynamo_table table;
    struct bytes invocation; /* empty: the request has none, or only reads */
    struct buf *out;
};

void route_append_token(struct buf *out, struct bytes token)
{
    table_append_note(out, NOTE_TOKEN, crc16(token), token);
}

static bool find_table(struct router *router, struct bytes name)
{
    uint32_t id = definitions_find_table_id(router->definitions, shape_strip_table_arn(name));
    return id != 0 && table_decode(&router->table, definitions_find_by_id(router->definitions,
                                                                          DEFINITION_TABLE, id));
}

/* Converts only the keys, because the item may be large. */
static bool append_key_term(struct router *router, const struct json_value *item,
                            enum key_role role, struct buf *content)
{
    const struct table_index *index = router->table.indexes;
    struct attribute attribute = {0};
    const struct json_value *found = NULL;
    FOR_EACH_ELEMENT(at, &router->r, item)
        found = bytes_equal(at->name, index->keys[role].name) ? at : found;
    buf_clear(content);
    if (found == NULL || !attribute_from_json(router->r.document, found, &attribute.kind, content,
                                              &router->r.failure))
        return false;
    attribute.content = buf_bytes(content);
    if (index_check_key(index, role, attribute) != KEY_FITS)
        return false;
    if (role == PARTITION_KEY)
        term_append_partition(router->out, attribute);
    else
        attribute_append_term(router->out, attribute);
    return true;
}

static bool route_item(struct router *router, struct bytes table, const struct json_value *item)
{
    if (!find_table(router, table))
        return false;
    struct buf content = {0};
    bool is_valid = true;
    table_append_key(router->out, table_id(&router->table), (struct bytes){0});
    for (enum key_role role = 0; is_valid && role < index_key_count(router->table.indexes); role++)
        is_valid = append_key_term(router, item, role, &content);
    buf_free(&content);
    return is_valid;
}

static const struct json_value *find_item(const struct dynamo_request *r,
                                          const struct json_value *members)
{
    const struct json_value *key = member(r, members, "Key");
    return key != NULL ? key : member(r, members, "Item");
}

static bool route_members(struct router *router, const struct json_value *members)
{
    return route_item(router, member_text(&router->r, members, "TableName"),
                      find_item(&router->r, members));
}

/* No ClientRequestToken has this key, whose name is empty. */
static bool route_invocation(struct router *router)
{
    if (router->invocation.size > 0)
        table_append_note(router->out, NOTE_TOKEN, crc16(router->invocation), (struct bytes){0});
    return router->invocation.size > 0;
}

static bool route_batch(struct router *router)
{
    const struct dynamo_request *r = &router->r;
    const struct json_value *table = first_element(r, member(r, r->root, "RequestItems")),
                            *keys = member(r, table, "Keys");
    if (count_elements(r, member(r, r->root, "RequestItems")) > 1 && route_invocation(router))
        return true;
    return table != NULL &&
           route_item(router, table->name,
                      keys != NULL ? first_element(r, keys)
                                   : find_item(r, first_element(r, first_element(r, table))));
}

static bool route_transaction(struct router *router, bool writes)
{
    enum { TOKEN_SIZE_MAX = 4 * 36 };
    const struct dynamo_request *r = &router->r;
    struct bytes token = member_text(r, r->root, "ClientRequestToken");
    if (!writes || token.size == 0 || token.size > TOKEN_SIZE_MAX)
        return route_invocation(router) ||
               route_members(
                   router, first_element(r, first_element(r, member(r, r->root, "TransactItems"))));
    route_append_token(router->out, token);
    return true;
}

/* The query of a global index uses all shards. Its route only spreads the work of coordinating. */
static bool route_partition(struct router *router, const struct expressions *expressions)
{
    struct bytes name = member_text(&router->r, router->r.root, "IndexName");
    const struct table_index *index =
        name.size == 0 ? router->table.indexes : table_find_index(&router->table, name);
    const struct key_condition *conditions;
    if (index == NULL || !expressions_have(expressions, EXPRESSION_KEYS))
        return false;
    for (size_t i = expressions_key_conditions(expressions, &conditions); i-- > 0;) {
        if (!bytes_equal(conditions[i].name, index->keys[PARTITION_KEY].name) ||
            index_check_key(index, PARTITION_KEY, conditions[i].operands[0]) != KEY_FITS)
            continue;
        struct buf term = {0};
        term_append_partition(&term, conditions[i].operands[0]);
        table_append_note(router->out, NOTE_ROUTE, get_be16(term.data), (struct bytes){0});
        buf_free(&term);
        return true;
    }
    return false;
}

static bool route_query(struct router *router)
{
    struct dynamo_request *r = &router->r;
    if (!find_table(router, member_text(r, r->root, "TableName")))
        return false;
    struct expressions *expressions = expressions_parse(
        r->document, r->root, EXPRESSION_KEYS | EXPRESSION_QUERY_FILTER | EXPRESSION_PROJECTION,
        &r->failure);
    bool is_routed = expressions != NULL && route_partition(router, expressions);
    expressions_free(expressions);
    return is_routed;
}

static bool find_route(struct router *router, const struct dynamo_action *action)
{
    switch (action->route) {
    case ROUTE_ABSENT:
    case ROUTE_EMPTY:
        return true;
    case ROUTE_OF_ITEM:
        return route_members(router, router->r.root);
    case ROUTE_OF_QUERY:
        return route_query(router);
    case ROUTE_OF_BATCH:
        return route_batch(router);
    case ROUTE_OF_TRANSACTION:
        return route_transaction(router, action->writes);
    }
    UNREACHABLE();
}

void route_append(struct buf *out, const struct dynamo_action *action,
                  const struct json_document *document, const struct definitions *definitions,
                  struct bytes invocation)
{
    struct router router;
    size_t begin = out->size;
    request_init(&router.r, NULL);
    router.r.document = document;
    router.r.root = &document->values[0];
    router.definitions = definitions;
    router.invocation = action->writes ? invocation : (struct bytes){0};
    router.out = out;
    if (find_route(&router, action))
        return;
    out->size = begin;
    table_append_note(out, NOTE_SEARCH, 0, (struct bytes){0});
}

bool route_is_certain(struct bytes route, const struct definitions *definitions)
{
    struct dynamo_table table;
    uint32_t id = table_id_of_key(route);
    if (id == 0)
        return !table_key_is_note(route, NOTE_SEARCH);
    return table_decode(&table, definitions_find_by_id(definitions, DEFINITION_TABLE, id)) &&
           !table.has_predecessor;
}
