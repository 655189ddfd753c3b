/* TransactGetItems and TransactWriteItems. All items are locked when they are loaded. After a
 * conflict, the request starts again by itself, so no client gets TransactionConflict. */
#include "base/util/endian.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "commands/dynamo/access.h"
#include "commands/dynamo/actions.h"
#include "commands/dynamo/operations.h"
#include "commands/dynamo/response.h"
#include "commands/dynamo/route.h"

enum { TRANSACTION_SIZE_MAX = 4 << 20, CLIENT_TOKEN_TTL_MS = 10 * 60 * 1000 };

/* The JSON of an item can have 45 times its size. This holds 4 MB of all but very long numbers. */
enum { TRANSACTION_JSON_MAX = 32 << 20 };

/* This holds 4 MB of strings or binaries. It is lower, because a token may store the response. */
enum { REASONS_JSON_MAX = 8 << 20 };

struct transaction {
    struct access *accesses;
    size_t count;
    struct buf token_key; /* empty: the request has no ClientRequestToken */
    uint8_t digest[sizeof(uint64_t)];
};

static const struct {
    const char *name;
    enum access_kind kind;
} WRITES[] = {{"ConditionCheck", ACCESS_CHECK},
              {"Put", ACCESS_PUT},
              {"Update", ACCESS_UPDATE},
              {"Delete", ACCESS_DELETE}};

static struct transaction make_transaction(const struct dynamo_request *r)
{
    size_t count = count_elements(r, member(r, r->root, "TransactItems"));
    return (struct transaction){.accesses = mem_zero(count * sizeof(struct access)),
                                .count = count};
}

static void free_transaction(struct transaction *transaction)
{
    accesses_fini(transaction->accesses, transaction->count);
    mem_free(transaction->accesses);
    buf_free(&transaction->token_key);
}

/* ---- CancellationReasons ---- */

struct reasons {
    size_t begin; /* in the response */
    struct buf codes;
    bool is_cancelled;
};

static struct reasons begin_reasons(struct dynamo_request *r)
{
    struct reasons reasons = {.begin = r->out.size};
    response_open(&r->out, "CancellationReasons", '[');
    return reasons;
}

/* Unless the access has passed, r->failure is its reason. */
static void add_reason(struct dynamo_request *r, struct reasons *reasons,
                       const struct access *access, bool has_passed)
{
    bool is_condition = !has_passed && strcmp(r->failure.code, DYNAMO_CONDITION_FAILED) == 0;
    const char *code = has_passed     ? "None"
                       : is_condition ? "ConditionalCheckFailed"
                                      : "ValidationError";
    response_open(&r->out, NULL, '{');
    response_string(&r->out, "Code", code);
    if (!has_passed)
        response_string(&r->out, "Message", r->failure.message);
    if (is_condition)
        access_report_failed_item(r, access);
    response_close(&r->out, '}');
    buf_printf(&reasons->codes, "%s%s", reasons->codes.size == 0 ? "" : ", ", code);
    reasons->is_cancelled |= !has_passed;
}

/* Fails if an access has failed. Otherwise removes the reasons from the response. */
static bool end_reasons(struct dynamo_request *r, struct reasons *reasons)
{
    response_close(&r->out, ']');
    r->has_details = reasons->is_cancelled;
    if (reasons->is_cancelled)
        (void)dynamo_fail(&r->failure, "TransactionCanceledException",
                          "Transaction cancelled, please refer cancellation reasons for specific "
                          "reasons [%.*s]",
                          (int)reasons->codes.size, (const char *)reasons->codes.data);
    else
        r->out.size = reasons->begin;
    buf_free(&reasons->codes);
    return !reasons->is_cancelled;
}

/* ---- both actions ---- */

/* A key that does not fit its schema is a reason. Other failures are those of the request. */
static bool resolve(struct dynamo_request *r, struct transaction *transaction)
{
    struct reasons reasons = begin_reasons(r);
    for (size_t i = 0; i < transaction->count; i++) {
        struct access *access = &transaction->accesses[i];
        bool has_passed = access_resolve(r, access);
        if (!has_passed && !access->violates_schema) {
            buf_free(&reasons.codes);
            return false;
        }
        add_reason(r, &reasons, access, has_passed);
    }
    return end_reasons(r, &reasons);
}

static bool prepare(struct dynamo_request *r, struct transaction *transaction)
{
    return accesses_parse(r, transaction->accesses, transaction->count) &&
           resolve(r, transaction) &&
           (!accesses_have_duplicates(transaction->accesses, transaction->count) ||
            dynamo_fail_validation(
                &r->failure, "Transaction request cannot include multiple operations on one item"));
}

static bool report_reads(struct dynamo_request *r, const struct transaction *transaction)
{
    for (size_t i = 0; i < transaction->count; i++) {
        const struct access *access = &transaction->accesses[i];
        if (!request_expect_item(r->c, access->old_item.size))
            return false;
        capacity_count_read(access->used, access->used->table.indexes,
                            item_size(buf_bytes(&access->old_item)), RATE_TRANSACTION);
    }
    capacity_report(r, CAPACITY_OF_READ_TRANSACTION);
    return true;
}

/* The size in the message is exact up to twice the limit. */
static bool check_size(struct dynamo_request *r, const struct transaction *transaction)
{
    size_t size = 0;
    for (size_t i = 0; i < transaction->count && size <= 2 * TRANSACTION_SIZE_MAX; i++) {
        const struct access *access = &transaction->accesses[i];
        struct bytes item =
            access->kind == ACCESS_GET ? buf_bytes(&access->old_item) : access->new_item;
        if (access->kind == ACCESS_CHECK)
            continue;
        if (!request_expect_item(r->c, item.size))
            return false;
        size += item_size(item);
    }
    return size <= TRANSACTION_SIZE_MAX ||
           dynamo_fail_validation(
               &r->failure, "Transaction payload size cannot exceed 4MB. Payload Size: %zu", size);
}

static bool check_json_size(struct dynamo_request *r, size_t size_max)
{
    return r->out.size <= size_max ||
           dynamo_fail_validation(&r->failure,
                                  "The items that the transaction returns cannot exceed %zu bytes "
                                  "of JSON",
                                  size_max);
}

/* ---- reading ---- */

static bool report_items(struct dynamo_request *r, const struct transaction *transaction)
{
    response_open(&r->out, "Responses", '[');
    for (size_t i = 0; i < transaction->count; i++) {
        if (!request_expect_item(r->c, transaction->accesses[i].old_item.size))
            return false;
        response_open(&r->out, NULL, '{');
        if (transaction->accesses[i].old_item.size > 0)
            access_report_item(r, &transaction->accesses[i], "Item");
        response_close(&r->out, '}');
        if (!check_json_size(r, TRANSACTION_JSON_MAX))
            return false;
    }
    response_close(&r->out, ']');
    return true;
}

bool dynamo_transact_get_items(struct dynamo_request *r)
{
    struct transaction transaction = make_transaction(r);
    struct access *next = transaction.accesses;
    FOR_EACH_ELEMENT(element, r, member(r, r->root, "TransactItems"))
        *next++ = access_of_members(r, ACCESS_GET, member(r, element, "Get"));
    bool is_read = prepare(r, &transaction) &&
                   accesses_load(r, transaction.accesses, transaction.count) &&
                   check_size(r, &transaction) && report_items(r, &transaction) &&
                   report_reads(r, &transaction);
    free_transaction(&transaction);
    return is_read;
}

/* ---- ClientRequestToken ---- */

/* The order of the members of an object does not count, because SDKs write maps in any order. The
 * depth of the document limits the recursion. */
static uint64_t hash_json(const struct dynamo_request *r, const struct json_value *value)
{
    bool is_scalar = value->kind != JSON_OBJECT && value->kind != JSON_ARRAY;
    uint64_t hash = value->kind;
    FOR_EACH_ELEMENT(child, r, value) {
        uint8_t own[sizeof(hash)];
        put_le64(own, hash_bytes(child->name, hash_json(r, child)));
        hash = value->kind == JSON_OBJECT ? hash + get_le64(own)
                                          : hash_bytes(bytes_of(own, sizeof(own)), hash);
    }
    return hash_bytes(is_scalar ? value->text : (struct bytes){0}, hash);
}

static bool check_token(struct dynamo_request *r, struct transaction *transaction, bool *is_repeat)
{
    struct bytes token = member_text(r, r->root, "ClientRequestToken");
    if (token.size == 0)
        return request_check_route(r, buf_bytes(&transaction->accesses[0].key));
    struct buf stored = {0};
    route_append_token(&transaction->token_key, token);
    put_le64(transaction->digest, hash_json(r, member(r, r->root, "TransactItems")));
    bool is_known = dynamo_get(r, buf_bytes(&transaction->token_key), &stored);
    *is_repeat = stored.size > 0;
    if (is_known && *is_repeat &&
        !bytes_equal(buf_bytes(&stored),
                     bytes_of(transaction->digest, sizeof(transaction->digest))))
        is_known = dynamo_fail(&r->failure, "IdempotentParameterMismatchException",
                               "Request parameters do not match those of an earlier request with "
                               "the same ClientRequestToken");
    buf_free(&stored);
    return is_known;
}

/* ---- writing ---- */

static bool list_writes(struct dynamo_request *r, struct access *next)
{
    FOR_EACH_ELEMENT(element, r, member(r, r->root, "TransactItems")) {
        size_t found = 0;
        for (size_t i = 0; i < COUNT_OF(WRITES); i++) {
            const struct json_value *members = member(r, element, WRITES[i].name);
            found += members != NULL;
            if (members != NULL)
                *next = access_of_members(r, WRITES[i].kind, members);
        }
        if (found != 1)
            return dynamo_fail_validation(
                &r->failure, "TransactItems can only contain one of Check, Put, Update or Delete");
        next++;
    }
    return true;
}

static bool evaluate(struct dynamo_request *r, struct transaction *transaction)
{
    struct reasons reasons = begin_reasons(r);
    for (size_t i = 0; i < transaction->count; i++) {
        struct access *access = &transaction->accesses[i];
        add_reason(r, &reasons, access, access_evaluate(r, access));
        if (!work_check(r->work, &r->failure) || !check_json_size(r, REASONS_JSON_MAX) ||
            !request_expect_item(r->c, access->old_item.size)) {
            buf_free(&reasons.codes);
            return false;
        }
    }
    return end_reasons(r, &reasons);
}

/* The retry of a transaction succeeds also if it no longer fits its tables or their indexes. */
static bool is_outdated_repeat(struct dynamo_request *r, struct transaction *transaction)
{
    bool is_repeat = false;
    if (r->failure.code == NULL || strcmp(r->failure.code, "AccessDenied") == 0 ||
        member_text(r, r->root, "ClientRequestToken").size == 0)
        return false;
    const struct dynamo_failure failure = r->failure;
    if (!check_token(r, transaction, &is_repeat) || !is_repeat) {
        r->failure = failure;
        return false;
    }
    response_begin_details(r); /* without the reasons */
    return true;
}

static bool write_items(struct dynamo_request *r, struct transaction *transaction)
{
    bool is_repeat = false;
    if (!list_writes(r, transaction->accesses) || !prepare(r, transaction))
        return is_outdated_repeat(r, transaction);
    if (!check_size(r, transaction))
        return false;
    /* The token and the items are queried in the same round. */
    bool is_known = check_token(r, transaction, &is_repeat);
    if (r->failure.code != NULL || !accesses_load(r, transaction->accesses, transaction->count) ||
        !is_known)
        return false;
    if (is_repeat)
        return report_reads(r, transaction);
    if (!evaluate(r, transaction) || !check_size(r, transaction) ||
        !accesses_store(r, transaction->accesses, transaction->count,
                        CAPACITY_OF_WRITE_TRANSACTION))
        return false;
    if (transaction->token_key.size > 0)
        dynamo_store_note(r, buf_bytes(&transaction->token_key),
                          bytes_of(transaction->digest, sizeof(transaction->digest)),
                          r->c->now_ms + CLIENT_TOKEN_TTL_MS);
    return true;
}

bool dynamo_transact_write_items(struct dynamo_request *r)
{
    struct transaction transaction = make_transaction(r);
    bool is_written = write_items(r, &transaction);
    free_transaction(&transaction);
    return is_written;
}
