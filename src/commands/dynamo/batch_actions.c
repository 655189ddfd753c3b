/* BatchGetItem and BatchWriteItem. A batch is one request, and so it is atomic, although Amazon
 * does not promise this. One token then covers all its writes, and UnprocessedItems stays empty. */
#include "base/json/json_writer.h"
#include "base/util/mem.h"
#include "commands/dynamo/access.h"
#include "commands/dynamo/actions.h"
#include "commands/dynamo/response.h"

enum { BATCH_READS_MAX = 100, BATCH_WRITES_MAX = 25 };

/* These megabytes are decimal: in Amazon's example, 52 items of 300 KB fit. */
enum { BATCH_READ_SIZE_MAX = 16 * 1000 * 1000 };

/* A response also ends with the item that reaches this size of JSON, which can have 45 times the
 * size of the items. BATCH_READ_SIZE_MAX of binaries fits. */
enum { BATCH_JSON_MAX = 22 * 1000 * 1000 };

enum { FIRST_ROUND_READS = 25 };

static bool prepare(struct dynamo_request *r, struct access *accesses, size_t count)
{
    return accesses_prepare(r, accesses, count) &&
           (!accesses_have_duplicates(accesses, count) ||
            dynamo_fail_validation(&r->failure, "Provided list of item keys contains duplicates"));
}

static bool fail_count(struct dynamo_request *r, const char *action)
{
    return dynamo_fail_validation(&r->failure, "Too many items requested for the %s call", action);
}

/* ---- reading ---- */

static bool list_reads(struct dynamo_request *r, struct access *accesses, size_t *count)
{
    FOR_EACH_ELEMENT(table, r, member(r, r->root, "RequestItems")) {
        FOR_EACH_ELEMENT(key, r, member(r, table, "Keys")) {
            if (*count == BATCH_READS_MAX)
                return fail_count(r, "BatchGetItem");
            accesses[(*count)++] = (struct access){
                .kind = ACCESS_GET, .table_name = table->name, .given_json = key, .members = table};
        }
    }
    return true;
}

/* The first accesses of a batch, as far as their items fit into the response. */
struct fitting {
    size_t count, size;
    size_t sizes[BATCH_READS_MAX];
    bool is_full;
};

static void report_item(struct dynamo_request *r, const struct access *access,
                        struct fitting *fitting)
{
    size_t size = item_size(buf_bytes(&access->old_item));
    fitting->is_full = fitting->size + size > BATCH_READ_SIZE_MAX;
    if (fitting->is_full)
        return;
    fitting->sizes[fitting->count++] = size;
    fitting->size += size;
    if (size > 0)
        access_report_item(r, access, NULL);
    fitting->is_full = r->out.size >= BATCH_JSON_MAX;
}

static void report_items(struct dynamo_request *r, const struct access *accesses, size_t count,
                         size_t loaded, struct fitting *fitting)
{
    response_open(&r->out, "Responses", '{');
    for (size_t i = 0; i < count; i++) {
        if (accesses[i].owns_expressions) {
            response_begin_named(&r->out, accesses[i].table_name);
            response_open(&r->out, NULL, '[');
        }
        if (i < loaded && !fitting->is_full && request_expect_item(r->c, accesses[i].old_item.size))
            report_item(r, &accesses[i], fitting);
        if (i + 1 == count || accesses[i + 1].owns_expressions)
            response_close(&r->out, ']');
    }
    response_close(&r->out, '}');
}

/* The items of the first round show how many will fit. Each round loads the earlier items again,
 * because other requests may run between two rounds. It at least doubles their number. */
static bool read_items(struct dynamo_request *r, struct access *accesses, size_t count,
                       struct fitting *fitting)
{
    size_t begin = r->out.size;
    for (size_t wanted = FIRST_ROUND_READS;;) {
        size_t loaded = wanted < count ? wanted : count;
        if (!accesses_load(r, accesses, loaded))
            return false;
        *fitting = (struct fitting){0};
        report_items(r, accesses, count, loaded, fitting);
        if (r->c->is_aborted || fitting->is_full || loaded == count)
            return !r->c->is_aborted;
        size_t used = fitting->size > r->out.size ? fitting->size : r->out.size;
        wanted = loaded * (1 + (used < BATCH_READ_SIZE_MAX ? BATCH_READ_SIZE_MAX / used : 1));
        r->out.size = begin;
    }
}

static void report_unprocessed(struct dynamo_request *r, const struct access *accesses,
                               size_t count)
{
    response_open(&r->out, "UnprocessedKeys", '{');
    for (size_t i = 0; i < count;) {
        const struct json_value *members = accesses[i].members;
        response_begin_named(&r->out, members->name);
        response_open(&r->out, NULL, '{');
        FOR_EACH_ELEMENT(option, r, members) {
            if (bytes_equal(option->name, BYTES_LITERAL("Keys")))
                continue;
            response_begin_member(&r->out, NULL);
            json_append_member(&r->out, r->document, option);
        }
        response_open(&r->out, "Keys", '[');
        for (; i < count && accesses[i].members == members; i++)
            response_item(&r->out, NULL, buf_bytes(&accesses[i].given));
        response_close(&r->out, ']');
        response_close(&r->out, '}');
    }
    response_close(&r->out, '}');
}

bool dynamo_batch_get_item(struct dynamo_request *r)
{
    struct access *accesses = mem_alloc(BATCH_READS_MAX * sizeof(*accesses));
    size_t count = 0;
    struct fitting fitting;
    bool is_read = list_reads(r, accesses, &count) && prepare(r, accesses, count) &&
                   read_items(r, accesses, count, &fitting);
    if (is_read) {
        for (size_t i = 0; i < fitting.count; i++)
            capacity_count_read(accesses[i].used, accesses[i].used->table.indexes, fitting.sizes[i],
                                capacity_rate_of_read(r, accesses[i].members));
        report_unprocessed(r, accesses + fitting.count, count - fitting.count);
        capacity_report(r, CAPACITY_OF_BATCH);
    }
    accesses_fini(accesses, count);
    mem_free(accesses);
    return is_read;
}

/* ---- writing ---- */

static bool list_writes(struct dynamo_request *r, struct access *accesses, size_t *count)
{
    FOR_EACH_ELEMENT(table, r, member(r, r->root, "RequestItems")) {
        FOR_EACH_ELEMENT(write, r, table) {
            const struct json_value *item = member(r, member(r, write, "PutRequest"), "Item"),
                                    *key = member(r, member(r, write, "DeleteRequest"), "Key");
            if ((item == NULL) == (key == NULL))
                return dynamo_fail_validation(
                    &r->failure, "Supplied AttributeValue has more than one datatypes set, must "
                                 "contain exactly one of the supported datatypes");
            if (*count == BATCH_WRITES_MAX)
                return fail_count(r, "BatchWriteItem");
            accesses[(*count)++] =
                (struct access){.kind = item != NULL ? ACCESS_PUT : ACCESS_DELETE,
                                .table_name = table->name,
                                .given_json = item != NULL ? item : key};
        }
    }
    return true;
}

bool dynamo_batch_write_item(struct dynamo_request *r)
{
    struct access accesses[BATCH_WRITES_MAX];
    size_t count = 0;
    buf_append_string(&r->out, "\"UnprocessedItems\":{}");
    bool is_written = list_writes(r, accesses, &count) && prepare(r, accesses, count) &&
                      request_check_route(r, buf_bytes(&accesses[0].key)) &&
                      accesses_load(r, accesses, count) &&
                      accesses_store(r, accesses, count, CAPACITY_OF_BATCH);
    accesses_fini(accesses, count);
    return is_written;
}
