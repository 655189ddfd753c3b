/* One run of an action or of a background operation: its members, its tables and its response.
 *
 * Each function that takes a request and returns false ends the run. It has then set `failure`,
 * unless a query has no answer yet or the call is aborted (commands/service/operation.h). */
#pragma once

#include "base/json/json_document.h"
#include "commands/core/call.h"
#include "commands/service/account.h"
#include "data/item/failure.h"
#include "data/table/table.h"

#define DYNAMO_ARN_PREFIX "arn:aws:dynamodb:" AWS_REGION ":" AWS_ACCOUNT ":table/"
#define DYNAMO_NOT_FOUND  "ResourceNotFoundException"

/* A table that the request uses. */
struct used_table {
    struct used_table *next;
    struct dynamo_table table;          /* borrows from `definition` */
    uint64_t halves[TABLE_INDEXES_MAX]; /* consumed halves of capacity units, for each index */
    uint8_t definition[];
};

struct dynamo_request {
    struct call *c;
    struct bytes route;
    const struct json_document *document;
    const struct json_value *root;
    struct used_table *tables; /* in the order of their first use */
    uint64_t work;             /* of its accesses, in the steps of commands/expression/work.h */
    /* The response in JSON, which begins with an open object. A failure may replace its members. */
    struct buf out;
    bool has_details;              /* It has done so. */
    bool has_read_items;           /* A failure depends on items, so a retry must get it again. */
    bool may_have_lost_table;      /* It may be a retry for a table that was deleted since. */
    bool is_large_read;            /* dynamo_get_items has begun one. */
    struct dynamo_failure failure; /* code NULL: none */
};

void request_init(struct dynamo_request *r, struct call *c);
void request_fini(struct dynamo_request *r);

/* To be called before each pass over an item, if a request may have many. A transaction may use
 * 20 million elements. Returns false if the call is aborted. */
MUST_USE bool request_expect_item(struct call *c, size_t size);

/* For bytes of the disk or of another node that are not valid. */
bool request_fail_damaged(struct dynamo_request *r, const char *what);

/* A request with a token must run in the same shard as its retries, because the token is stored
 * there. So this fails, and names the slot of `key`, if the route has another slot, and is
 * neither empty nor that of a token. REQUIRES: no item was read, or ONCE would store the failure.
 */
MUST_USE bool request_check_route(struct dynamo_request *r, struct bytes key);

/* With may_have_lost_table, the token of a write may be in any shard. So this fails with
 * DYNAMO_SEARCH, in place of an earlier failure, unless the route shows that there is no need. It
 * is a part of request_check_route. */
bool request_check_search(struct dynamo_request *r);

/* ---- tables ---- */

/* Checks the ACL pattern "table:NAME" for these enum key_flag. */
MUST_USE bool request_check_permission(struct dynamo_request *r, struct bytes name, uint32_t flags);
bool request_permits_table(struct dynamo_request *r, struct bytes name, uint32_t flags);

/* Returns NULL if there is no such table, and sets no failure. The request owns the result, and may
 * change it. */
struct used_table *request_look_up_id(struct dynamo_request *r, uint32_t id);

/* These functions take a name or an ARN, check the permission, and fail if there is no such table.
 * The errors of the actions on items do not name it. */
struct used_table *request_table_of_items(struct dynamo_request *r, struct bytes name,
                                          uint32_t flags);
struct used_table *request_table(struct dynamo_request *r, struct bytes name, uint32_t flags);

/* ---- members ----
 *
 * The request has passed shape_check. `parent` may be NULL. An absent member is NULL, empty, the
 * given default or false. */

const struct json_value *member(const struct dynamo_request *r, const struct json_value *parent,
                                const char *name);
struct bytes member_text(const struct dynamo_request *r, const struct json_value *parent,
                         const char *name);
bool member_is(const struct dynamo_request *r, const struct json_value *parent, const char *name,
               const char *text);
int64_t member_integer(const struct dynamo_request *r, const struct json_value *parent,
                       const char *name, int64_t absent);
const struct json_value *first_element(const struct dynamo_request *r,
                                       const struct json_value *parent);
size_t count_elements(const struct dynamo_request *r, const struct json_value *parent);

#define FOR_EACH_ELEMENT(at, r, parent)                                                            \
    for (const struct json_value *at = first_element(r, parent); (at) != NULL;                     \
         (at) = json_next_sibling((r)->document, at))
