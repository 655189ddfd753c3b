#include "commands/dynamo/actions.h"

#include "base/json/json_parser.h"
#include "base/json/json_reader.h"
#include "commands/core/command_rows.h"
#include "commands/core/help.h"
#include "commands/core/service.h"
#include "commands/dynamo/response.h"
#include "commands/dynamo/shapes.h"

enum { BODY_VALUES_MAX = 1000 * 1000 }; /* An item of 400 KB has at most 820,000. */

/* clang-format off */
#define READS   CMD_READONLY, 0
#define ADDS    CMD_WRITE | CMD_DENYOOM, 0
#define CHANGES CMD_WRITE, 0
#define DELETES CMD_WRITE, RUN_MAKES_ROOM

/* ITEMS and TABLES: (name, subcommand, function, shape, [route,] flags and runs, cost, summary) */
#define ACTIONS(ITEMS, TABLES) \
    ITEMS("GetItem", "getitem", dynamo_get_item, shape_get_item, ROUTE_OF_ITEM, READS, \
          "O(1)", "Returns an item.") \
    ITEMS("PutItem", "putitem", dynamo_put_item, shape_put_item, ROUTE_OF_ITEM, ADDS, \
          "O(N) for N indexes", "Adds or replaces an item.") \
    ITEMS("UpdateItem", "updateitem", dynamo_update_item, shape_update_item, ROUTE_OF_ITEM, ADDS, \
          "O(N) for N indexes", "Changes attributes of an item.") \
    ITEMS("DeleteItem", "deleteitem", dynamo_delete_item, shape_delete_item, ROUTE_OF_ITEM, \
          DELETES, "O(N) for N indexes", "Deletes an item.") \
    ITEMS("Query", "query", dynamo_query, shape_query, ROUTE_OF_QUERY, READS, \
          "O(N) for N items", "Returns a page of the items with one partition key.") \
    ITEMS("Scan", "scan", dynamo_scan, shape_scan, ROUTE_EMPTY, READS, \
          "O(N) for N items", "Returns a page of all items.") \
    ITEMS("BatchGetItem", "batchgetitem", dynamo_batch_get_item, shape_batch_get_item, \
          ROUTE_OF_BATCH, READS, "O(N) for N items", "Returns up to 100 items.") \
    ITEMS("BatchWriteItem", "batchwriteitem", dynamo_batch_write_item, shape_batch_write_item, \
          ROUTE_OF_BATCH, ADDS, "O(N) for N items", "Puts or deletes up to 25 items.") \
    ITEMS("TransactGetItems", "transactgetitems", dynamo_transact_get_items, \
          shape_transact_get_items, ROUTE_OF_TRANSACTION, READS, \
          "O(N) for N items", "Returns up to 100 items as they are at one moment.") \
    ITEMS("TransactWriteItems", "transactwriteitems", dynamo_transact_write_items, \
          shape_transact_write_items, ROUTE_OF_TRANSACTION, ADDS, \
          "O(N) for N items", "Checks and changes up to 100 items atomically.") \
    TABLES("CreateTable", "createtable", dynamo_create_table, shape_create_table, ADDS, \
           "O(1)", "Creates a table.") \
    TABLES("UpdateTable", "updatetable", dynamo_update_table, shape_update_table, DELETES, \
           "O(1)", "Changes the settings or the global indexes of a table.") \
    TABLES("DeleteTable", "deletetable", dynamo_delete_table, shape_of_table_name, DELETES, \
           "O(1)", "Deletes a table; its items are deleted in the background.") \
    TABLES("DescribeTable", "describetable", dynamo_describe_table, shape_of_table_name, READS, \
           "O(1)", "Returns the keys, indexes and settings of a table.") \
    TABLES("ListTables", "listtables", dynamo_list_tables, shape_list_tables, READS, \
           "O(N log N) for N tables", "Returns a page of the names of the tables.") \
    TABLES("UpdateTimeToLive", "updatetimetolive", dynamo_update_time_to_live, \
           shape_update_time_to_live, CHANGES, \
           "O(1)", "Sets the attribute by which items expire.") \
    TABLES("DescribeTimeToLive", "describetimetolive", dynamo_describe_time_to_live, \
           shape_of_table_name, READS, "O(1)", "Returns the attribute by which items expire.") \
    TABLES("TagResource", "tagresource", dynamo_tag_resource, shape_tag_resource, ADDS, \
           "O(N) for N tags", "Adds tags to a table.") \
    TABLES("UntagResource", "untagresource", dynamo_untag_resource, shape_untag_resource, CHANGES, \
           "O(N) for N tags", "Removes tags from a table.") \
    TABLES("ListTagsOfResource", "listtagsofresource", dynamo_list_tags_of_resource, \
           shape_list_tags, READS, "O(N) for N tags", "Returns the tags of a table.") \
    TABLES("ListStreams", "liststreams", dynamo_list_streams, shape_list_streams, READS, \
           "O(N log N) for N streams", "Returns a page of the streams of the tables.") \
    TABLES("DescribeStream", "describestream", dynamo_describe_stream, shape_describe_stream, \
           READS, "O(N) for N streams", "Returns the state and the shard of a stream.") \
    TABLES("GetShardIterator", "getsharditerator", dynamo_get_shard_iterator, \
           shape_get_shard_iterator, READS, \
           "O(N) for N streams", "Returns a position in a stream.") \
    TABLES("GetRecords", "getrecords", dynamo_get_records, shape_get_records, READS, \
           "O(N) for N records", "Returns the next changes of a table from its stream.") \
    TABLES("DescribeContinuousBackups", "describecontinuousbackups", \
           dynamo_describe_continuous_backups, shape_of_table_name, READS, \
           "O(1)", "Reports that a table has no backups of its own.") \
    TABLES("UpdateContinuousBackups", "updatecontinuousbackups", \
           dynamo_update_continuous_backups, shape_update_continuous_backups, READS, \
           "O(1)", "Confirms that point-in-time recovery is disabled; refuses to enable it.") \
    TABLES("DescribeLimits", "describelimits", dynamo_describe_limits, shape_without_members, \
           READS, "O(1)", "Returns the default quotas of Amazon, which are not enforced.") \
    TABLES("DescribeEndpoints", "describeendpoints", dynamo_describe_endpoints, \
           shape_describe_endpoints, READS, "O(1)", "Returns the address that the client has used.")

#define ACTION_ROW(name, function, shape, route, flags, runs) \
    {name, &(shape), function, route, ((flags) & CMD_WRITE) != 0},
#define ITEM_ACTION(name, subcommand, function, shape, route, effect, cost, summary) \
    ACTION_ROW(name, function, shape, route, effect)
#define TABLE_ACTION(name, subcommand, function, shape, effect, cost, summary) \
    ACTION_ROW(name, function, shape, ROUTE_ABSENT, effect)

#define COMMAND_ROW(name_, flags_, runs_, complexity_, summary_) \
    .name = (name_), .summary = (summary_), .complexity = (complexity_), .since = "7.2.0", \
    .group = GROUP_DYNAMO, .flags = (flags_), .runs = RUN_SUSPENDS | (runs_), \
    .traits = TRAIT_LISTS_PERMITTED, .service = &dynamo_service, .function = run_action
#define ROUTE_SPEC(flags, runs) \
    KEY_AT(2, KEY_NOT_KEY | (((flags) & CMD_WRITE) != 0 ? KEY_RW : KEY_RO))
#define ITEM_COMMAND(name, subcommand, function, shape, route, effect, cost, summary) \
    {COMMAND_ROW(subcommand, effect, cost, summary), .arity = 4, .syntax = "route json", \
     .key_specs = {ROUTE_SPEC(effect)}},
#define TABLE_COMMAND(name, subcommand, function, shape, effect, cost, summary) \
    {COMMAND_ROW(subcommand, effect, cost, summary), .arity = 3, .syntax = "json"},
/* clang-format on */

/* Has the order of dynamo_actions. */
static const struct dynamo_action ACTION_ROWS[] = {ACTIONS(ITEM_ACTION, TABLE_ACTION)};

const struct dynamo_action *dynamo_find_action(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(ACTION_ROWS); i++) {
        if (bytes_equal(name, bytes_of_string(ACTION_ROWS[i].name)))
            return &ACTION_ROWS[i];
    }
    return NULL;
}

bool dynamo_is_unsupported_action(struct bytes name)
{
    static const char NAMES[] =
        "BatchExecuteStatement ExecuteStatement ExecuteTransaction "
        "CreateBackup DeleteBackup DescribeBackup ListBackups "
        "RestoreTableFromBackup RestoreTableToPointInTime "
        "DescribeExport ExportTableToPointInTime ListExports DescribeImport ImportTable "
        "ListImports "
        "CreateGlobalTable DescribeGlobalTable DescribeGlobalTableSettings ListGlobalTables "
        "UpdateGlobalTable UpdateGlobalTableSettings "
        "DescribeTableReplicaAutoScaling UpdateTableReplicaAutoScaling "
        "DescribeContributorInsights ListContributorInsights UpdateContributorInsights "
        "DescribeKinesisStreamingDestination DisableKinesisStreamingDestination "
        "EnableKinesisStreamingDestination UpdateKinesisStreamingDestination "
        "DeleteResourcePolicy GetResourcePolicy PutResourcePolicy";
    for (struct bytes rest = BYTES_LITERAL(NAMES); rest.size > 0;) {
        if (bytes_equal(bytes_take_until(&rest, ' '), name))
            return true;
    }
    return false;
}

/* ---- running an action ---- */

bool dynamo_read_body(struct json_document *document, struct bytes body, struct buf *unescaped,
                      struct dynamo_failure *failure)
{
    const struct json_limits limits = {BODY_VALUES_MAX, JSON_DEPTH_MAX};
    size_t end = 0;
    if (body.size > DYNAMO_BODY_MAX)
        return dynamo_fail_validation(failure, "The request is larger than %d bytes",
                                      DYNAMO_BODY_MAX);
    switch (json_read(document, body, limits, unescaped, &end)) {
    case JSON_OK:
        return document->values[0].kind == JSON_OBJECT ||
               dynamo_fail_serialization(failure, "The body is not a JSON object");
    case JSON_INVALID:
        return dynamo_fail_serialization(failure, "The body is not valid JSON at byte %zu", end);
    case JSON_TOO_DEEP:
        return dynamo_fail_validation(failure, "Nesting Levels have exceeded supported limits");
    case JSON_TOO_MANY_VALUES:
        return dynamo_fail_validation(failure, "The request has more than %d values of JSON",
                                      BODY_VALUES_MAX);
    }
    UNREACHABLE();
}

static void reply_failure(struct dynamo_request *r)
{
    if (!r->has_details && !r->has_read_items) {
        call_error(r->c, "DYNAMO %s %s", r->failure.code, r->failure.message);
        return;
    }
    if (!r->has_details)
        response_begin_details(r);
    /* The model of the service spells the member of this one error with a capital. */
    bool is_cancelled = strcmp(r->failure.code, "TransactionCanceledException") == 0;
    response_string(&r->out, is_cancelled ? "Message" : "message", r->failure.message);
    response_close(&r->out, '}');
    reply_array(&r->c->reply, 2);
    reply_bulk_string(&r->c->reply, r->failure.code);
    reply_bulk(&r->c->reply, buf_bytes(&r->out));
}

static void run_action(struct call *c)
{
    const struct dynamo_action *action = &ACTION_ROWS[c->command - dynamo_actions];
    struct json_document document = {0};
    struct buf unescaped = {0};
    struct dynamo_request r;
    request_init(&r, c);
    r.route = action->route == ROUTE_ABSENT ? (struct bytes){0} : c->argv[2];
    r.document = &document;
    bool is_complete = dynamo_read_body(&document, c->argv[c->argc - 1], &unescaped, &r.failure) &&
                       shape_check(action->shape, &document, &r.failure);
    if (is_complete) {
        r.root = &document.values[0];
        response_open(&r.out, NULL, '{');
        is_complete = action->function(&r);
    }
    if (!is_complete && action->writes && !c->is_aborted)
        (void)request_check_search(&r);
    if (!c->has_failed && is_complete) {
        response_close(&r.out, '}');
        reply_bulk(&c->reply, buf_bytes(&r.out));
    } else if (!c->has_failed && r.failure.code != NULL) {
        reply_failure(&r);
    }
    request_fini(&r);
    json_document_free(&document);
    buf_free(&unescaped);
}

/* ---- the rows ---- */

static void reply_help(struct call *c)
{
    static const char *const lines[] = {
        "<action> [<route>] <json>",
        "    Execute an action of Amazon DynamoDB, such as CREATETABLE or PUTITEM. The actions on",
        "    items take a route, which may be empty. COMMAND DOCS DYNAMO lists the actions.",
        NULL,
    };
    help_reply(c, "DYNAMO", lines);
}

/* clang-format off */
const struct command dynamo_actions[] = {
    ACTIONS(ITEM_COMMAND, TABLE_COMMAND)
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "7.2.0",
        .group = GROUP_DYNAMO,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .function = reply_help,
    },
    {.name = NULL},
};
/* clang-format on */

const struct command dynamo_commands[] = {
    {
        .name = "dynamo",
        .summary = "A container for the actions on tables.",
        .complexity = "Depends on subcommand.",
        .since = "7.2.0",
        .group = GROUP_DYNAMO,
        .arity = -2,
        .service = &dynamo_service,
        .subcommands = dynamo_actions,
    },
    {.name = NULL},
};
