/* The command DYNAMO, which has a subcommand for each action of DynamoDB (README.md):
 *
 *   DYNAMO action route json       the actions on items
 *   DYNAMO action json             the others
 *
 * `json` is the body of the HTTP request. The reply is the body of the response as a bulk string,
 * or the error "-DYNAMO name message". A failure that depends on items, or has further members, is
 * the array of its name and a JSON object instead. ONCE stores it, so a first attempt that arrives
 * late cannot succeed after its retry was refused. */
#pragma once

#include "commands/dynamo/request.h"
#include "commands/dynamo/shape.h"

/* The error of request_check_route. Its message is the right slot, or DYNAMO_SEARCH. */
#define DYNAMO_WRONG_ROUTE "WrongRouteException"
#define DYNAMO_SEARCH      "search"

enum { DYNAMO_BODY_MAX = 16 << 20 };

/* Where the route of a request comes from (route.h). */
enum route_source {
    ROUTE_ABSENT, /* The action has no such argument. */
    ROUTE_EMPTY,
    ROUTE_OF_ITEM,
    ROUTE_OF_QUERY,
    ROUTE_OF_BATCH,
    ROUTE_OF_TRANSACTION,
};

/* Appends the members of the response to r->out. */
typedef bool dynamo_action_fn(struct dynamo_request *r);

struct dynamo_action {
    const char *name; /* as Amazon spells it */
    const struct shape *shape;
    dynamo_action_fn *function;
    enum route_source route;
    bool writes;
};

/* Returns NULL for an unknown name. The case counts. */
const struct dynamo_action *dynamo_find_action(struct bytes name);

/* Returns whether Amazon has this action, but this server does not. */
bool dynamo_is_unsupported_action(struct bytes name);

/* Reads the body of a request. The document borrows from it and from `unescaped`. */
MUST_USE bool dynamo_read_body(struct json_document *document, struct bytes body,
                               struct buf *unescaped, struct dynamo_failure *failure);

extern const struct command dynamo_actions[];

dynamo_action_fn dynamo_get_item, dynamo_put_item, dynamo_update_item, dynamo_delete_item,
    dynamo_query, dynamo_scan, dynamo_batch_get_item, dynamo_batch_write_item,
    dynamo_transact_get_items, dynamo_transact_write_items;

dynamo_action_fn dynamo_create_table, dynamo_update_table, dynamo_delete_table,
    dynamo_update_time_to_live;

dynamo_action_fn dynamo_describe_table, dynamo_list_tables, dynamo_describe_time_to_live,
    dynamo_describe_continuous_backups, dynamo_update_continuous_backups, dynamo_describe_limits,
    dynamo_describe_endpoints;

dynamo_action_fn dynamo_tag_resource, dynamo_untag_resource, dynamo_list_tags_of_resource;

dynamo_action_fn dynamo_list_streams, dynamo_describe_stream, dynamo_get_shard_iterator,
    dynamo_get_records;
