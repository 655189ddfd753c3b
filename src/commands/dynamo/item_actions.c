/* GetItem, PutItem, UpdateItem and DeleteItem. */
#include "commands/dynamo/access.h"
#include "commands/dynamo/actions.h"
#include "commands/dynamo/response.h"

bool dynamo_get_item(struct dynamo_request *r)
{
    struct access access = access_of_members(r, ACCESS_GET, r->root);
    bool is_read = accesses_prepare(r, &access, 1) && accesses_load(r, &access, 1);
    if (is_read && access.old_item.size > 0)
        access_report_item(r, &access, "Item");
    if (is_read && capacity_is_wanted(r)) {
        capacity_count_read(access.used, access.used->table.indexes,
                            item_size(buf_bytes(&access.old_item)),
                            capacity_rate_of_read(r, r->root));
        capacity_report(r, CAPACITY_OF_TABLE);
    }
    accesses_fini(&access, 1);
    return is_read;
}

static void report_values(struct dynamo_request *r, const struct access *access)
{
    struct bytes old = buf_bytes(&access->old_item), values = {0};
    struct buf updated = {0};
    bool is_new = member_is(r, r->root, "ReturnValues", "UPDATED_NEW");
    if (member_is(r, r->root, "ReturnValues", "ALL_OLD")) {
        values = old;
    } else if (member_is(r, r->root, "ReturnValues", "ALL_NEW")) {
        values = access->new_item;
    } else if (is_new || member_is(r, r->root, "ReturnValues", "UPDATED_OLD")) {
        expressions_select_updated(access->expressions, old, access->new_item, is_new, &updated);
        values = buf_bytes(&updated);
    }
    if (values.size > 0)
        response_item(&r->out, "Attributes", values);
    buf_free(&updated);
}

static bool evaluate(struct dynamo_request *r, struct access *access)
{
    if (access_evaluate(r, access))
        return true;
    response_begin_details(r);
    if (strcmp(r->failure.code, DYNAMO_CONDITION_FAILED) == 0)
        access_report_failed_item(r, access);
    return false;
}

/* A token stores the answer, so a deletion that returns a large item makes no room. */
static bool check_room_for_answer(struct dynamo_request *r)
{
    enum { FULL_DISK_ANSWER_MAX = 4096 };
    return call_check_disk_room(r->c, r->out.size <= FULL_DISK_ANSWER_MAX);
}

static bool write_item(struct dynamo_request *r, enum access_kind kind)
{
    struct access access = access_of_members(r, kind, r->root);
    bool has_passed = accesses_prepare(r, &access, 1) &&
                      request_check_route(r, buf_bytes(&access.key)) &&
                      accesses_load(r, &access, 1) && evaluate(r, &access);
    if (has_passed && member(r, r->root, "ReturnValues") != NULL)
        report_values(r, &access);
    bool is_written =
        check_room_for_answer(r) && has_passed && accesses_store(r, &access, 1, CAPACITY_OF_TABLE);
    accesses_fini(&access, 1);
    return is_written;
}

static bool returns_at_most_old_item(const struct dynamo_request *r)
{
    return member(r, r->root, "ReturnValues") == NULL ||
           member_is(r, r->root, "ReturnValues", "NONE") ||
           member_is(r, r->root, "ReturnValues", "ALL_OLD");
}

bool dynamo_put_item(struct dynamo_request *r)
{
    if (!returns_at_most_old_item(r))
        return dynamo_fail_validation(&r->failure, "ReturnValues can only be ALL_OLD or NONE");
    return write_item(r, ACCESS_PUT);
}

bool dynamo_update_item(struct dynamo_request *r)
{
    return write_item(r, ACCESS_UPDATE);
}

bool dynamo_delete_item(struct dynamo_request *r)
{
    if (!returns_at_most_old_item(r))
        return dynamo_fail_validation(&r->failure, "Return values set to invalid value");
    return write_item(r, ACCESS_DELETE);
}
