#include "commands/dynamo/request.h"

#include "base/codec/slot.h"
#include "base/util/mem.h"
#include "commands/dynamo/actions.h"
#include "commands/dynamo/predecessors.h"
#include "commands/dynamo/shape.h"
#include "commands/service/indexes.h"
#include "commands/service/operation.h"
#include "data/table/terms.h"

void request_init(struct dynamo_request *r, struct call *c)
{
    /* The message of the failure is large, and need not be cleared. */
    memset(r, 0, offsetof(struct dynamo_request, failure));
    r->c = c;
    r->failure.code = NULL;
}

void request_fini(struct dynamo_request *r)
{
    for (struct used_table *at = r->tables, *next; at != NULL; at = next) {
        next = at->next;
        mem_free(at);
    }
    buf_free(&r->out);
}

bool request_expect_item(struct call *c, size_t size)
{
    enum { BYTES_PER_WORK = 256 }; /* An element of a list has at least two bytes. */
    return service_expect_work(c, size / BYTES_PER_WORK);
}

bool request_fail_damaged(struct dynamo_request *r, const char *what)
{
    return dynamo_fail(&r->failure, "InternalServerError", "%s is damaged", what);
}

bool request_check_search(struct dynamo_request *r)
{
    if (!r->may_have_lost_table || r->route.size == 0 || table_key_is_note(r->route, NOTE_TOKEN) ||
        table_key_is_note(r->route, NOTE_SEARCHED) ||
        (service_first_slot(r->c) == 0 && service_last_slot(r->c) == SLOT_COUNT - 1))
        return true;
    r->has_details = false;
    return dynamo_fail(&r->failure, DYNAMO_WRONG_ROUTE, DYNAMO_SEARCH);
}

bool request_check_route(struct dynamo_request *r, struct bytes key)
{
    ASSERT(!r->has_read_items);
    return request_check_search(r) &&
           (r->route.size == 0 || table_key_is_note(r->route, NOTE_TOKEN) ||
            table_slot_of_key(r->route) == table_slot_of_key(key) ||
            dynamo_fail(&r->failure, DYNAMO_WRONG_ROUTE, "%u", table_slot_of_key(key)));
}

/* ---- tables ---- */

bool request_permits_table(struct dynamo_request *r, struct bytes name, uint32_t flags)
{
    static const char PREFIX[] = "table:";
    uint8_t resource[sizeof(PREFIX) + TABLE_NAME_MAX];
    if (name.size == 0 || name.size > TABLE_NAME_MAX)
        return false;
    memcpy(resource, PREFIX, sizeof(PREFIX) - 1);
    memcpy(resource + sizeof(PREFIX) - 1, name.data, name.size);
    return service_permits_key(r->c, bytes_of(resource, sizeof(PREFIX) - 1 + name.size), flags);
}

bool request_check_permission(struct dynamo_request *r, struct bytes name, uint32_t flags)
{
    return request_permits_table(r, name, flags) ||
           dynamo_fail(&r->failure, "AccessDenied",
                       "The user has no permission for this use of the key 'table:%.*s'",
                       DYNAMO_SHOW(name));
}

/* The definition is copied, because its bytes may move while the call is suspended. */
struct used_table *request_look_up_id(struct dynamo_request *r, uint32_t id)
{
    struct used_table **place = &r->tables;
    while (*place != NULL && table_id(&(*place)->table) != id)
        place = &(*place)->next;
    if (*place != NULL)
        return *place;
    const struct definitions definitions = service_definitions(r->c);
    struct bytes definition = definitions_find_by_id(&definitions, DEFINITION_TABLE, id);
    if (definition.size == 0)
        return NULL;
    struct used_table *used = mem_alloc(sizeof(*used) + definition.size);
    used->next = NULL;
    memset(used->halves, 0, sizeof(used->halves));
    memcpy(used->definition, definition.data, definition.size);
    if (table_decode(&used->table, bytes_of(used->definition, definition.size)))
        *place = used;
    else
        mem_free(used);
    return *place;
}

static struct used_table *request_look_up_table(struct dynamo_request *r, struct bytes name)
{
    const struct definitions definitions = service_definitions(r->c);
    uint32_t id = definitions_find_table_id(&definitions, name);
    return id == 0 ? NULL : request_look_up_id(r, id);
}

struct used_table *request_table_of_items(struct dynamo_request *r, struct bytes name,
                                          uint32_t flags)
{
    name = shape_strip_table_arn(name);
    if (!request_check_permission(r, name, flags))
        return NULL;
    struct used_table *used = request_look_up_table(r, name);
    r->may_have_lost_table |= used == NULL || predecessor_may_have_tokens(r->c, &used->table);
    if (used == NULL)
        (void)dynamo_fail(&r->failure, DYNAMO_NOT_FOUND, "Requested resource not found");
    return used;
}

struct used_table *request_table(struct dynamo_request *r, struct bytes name, uint32_t flags)
{
    name = shape_strip_table_arn(name);
    if (!request_check_permission(r, name, flags))
        return NULL;
    struct used_table *used = request_look_up_table(r, name);
    if (used == NULL)
        (void)dynamo_fail(&r->failure, DYNAMO_NOT_FOUND,
                          "Requested resource not found: Table: %.*s not found", DYNAMO_SHOW(name));
    return used;
}

/* ---- members ---- */

const struct json_value *member(const struct dynamo_request *r, const struct json_value *parent,
                                const char *name)
{
    return parent == NULL ? NULL : json_find_child(r->document, parent, name);
}

struct bytes member_text(const struct dynamo_request *r, const struct json_value *parent,
                         const char *name)
{
    const struct json_value *value = member(r, parent, name);
    return value == NULL ? (struct bytes){0} : value->text;
}

bool member_is(const struct dynamo_request *r, const struct json_value *parent, const char *name,
               const char *text)
{
    return bytes_equal(member_text(r, parent, name), bytes_of_string(text));
}

int64_t member_integer(const struct dynamo_request *r, const struct json_value *parent,
                       const char *name, int64_t absent)
{
    const struct json_value *value = member(r, parent, name);
    return value == NULL ? absent : shape_integer(value);
}

const struct json_value *first_element(const struct dynamo_request *r,
                                       const struct json_value *parent)
{
    return parent == NULL ? NULL : json_first_child(r->document, parent);
}

size_t count_elements(const struct dynamo_request *r, const struct json_value *parent)
{
    size_t count = 0;
    FOR_EACH_ELEMENT(at, r, parent)
        count++;
    return count;
}
