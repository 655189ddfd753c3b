/* Functions that commands on lists, sets, sorted sets and hashes share. See collection.h. */
#include "commands/core/collection.h"

#include <math.h>

#include "base/util/glob.h"
#include "base/util/number.h"
#include "base/util/permutation.h"
#include "data/containers/elements.h"
#include "data/rdb/value.h"
#include "data/registry/types.h"

enum { SCAN_COUNT = 10 };

bool collection_parse_cursor(struct bytes text, uint64_t *cursor)
{
    const uint8_t *end = text.size == 0 ? NULL : memchr(text.data, 0, text.size);
    if (end != NULL)
        text.size = (size_t)(end - text.data);
    bool is_negative = text.size > 0 && text.data[0] == '-';
    size_t first = is_negative || (text.size > 0 && text.data[0] == '+') ? 1 : 0;
    uint64_t sum = 0;
    for (size_t i = first; i < text.size; i++) {
        uint8_t digit = (uint8_t)(text.data[i] - '0');
        if (digit > 9 || __builtin_mul_overflow(sum, (uint64_t)10, &sum) ||
            __builtin_add_overflow(sum, (uint64_t)digit, &sum))
            return false;
    }
    *cursor = is_negative ? 0 - sum : sum;
    return text.size == 0 || text.size > first;
}

static bool parse_scan_option(struct call *c, int at, struct collection_scan *scan)
{
    if (call_is_word(c, at, "match")) {
        scan->pattern = c->argv[at + 1];
        scan->has_pattern = !glob_is_star(scan->pattern);
        return true;
    }
    if (!call_is_word(c, at, "count")) {
        call_error_syntax(c);
        return false;
    }
    if (!call_parse_int(c, at + 1, &scan->count))
        return false;
    if (scan->count < 1)
        call_error_syntax(c);
    return scan->count >= 1;
}

/* Parses MATCH, COUNT, the NOVALUES of a hash and the NOSCORES of a sorted set. If an option is
 * invalid, replies an error and returns false. */
static bool parse_scan_options(struct call *c, struct collection_scan *scan, enum object_type type)
{
    for (int i = 3; i < c->argc; i += 2) {
        if ((type == TYPE_HASH && call_is_word(c, i, "novalues")) ||
            (type == TYPE_ZSET && call_is_word(c, i, "noscores"))) {
            scan->no_values = true;
            i--;
        } else if (i + 1 == c->argc) {
            call_error_syntax(c);
            return false;
        } else if (!parse_scan_option(c, i, scan)) {
            return false;
        }
    }
    return true;
}

bool collection_scan_matches(const struct collection_scan *scan, struct bytes name)
{
    return !scan->has_pattern || glob_match(scan->pattern, name, false);
}

static void reply_scan(struct call *c, uint64_t next, size_t count, struct bytes elements)
{
    char text[NUMBER_INTEGER_SIZE_MAX];
    reply_array(&c->reply, 2);
    reply_bulk(&c->reply, bytes_of(text, number_format_u64(text, next)));
    reply_array(&c->reply, count);
    reply_append(&c->reply, elements);
}

/* Performs one step of the scan, and returns the next cursor. A cursor of the paged form means
 * nothing in the other forms, and the reverse. So the scan begins again if the form has changed. No
 * scan returns any other cursor with more than ELEMENTS_CURSOR_BITS, so such a cursor ends the
 * scan. */
static uint64_t run_step(const struct value *value, struct collection_scan *scan,
                         uint64_t (*step)(const struct value *value, struct collection_scan *scan))
{
    bool is_paged_cursor = paged_is_scan_cursor(scan->cursor);
    if (!is_paged_cursor && scan->cursor >> ELEMENTS_CURSOR_BITS != 0)
        return 0;
    if (is_paged_cursor != value_is_paged(value))
        scan->cursor = 0;
    if (value_is_paged(value))
        return step(value, scan);
    uint64_t seed = scan->c->types->hash_seed;
    scan->cursor = permutation_invert(seed, ELEMENTS_CURSOR_BITS, scan->cursor);
    return permutation_apply(seed, ELEMENTS_CURSOR_BITS, step(value, scan));
}

/* Runs HSCAN, SSCAN or ZSCAN. As in Redis, the cursor is checked before the key is looked up, and
 * the options are checked after that. The elements are first written to a buffer of their own,
 * because the next cursor and the number of elements precede them in the reply. */
void collection_scan(struct call *c, enum object_type type,
                     uint64_t (*step)(const struct value *value, struct collection_scan *scan))
{
    struct collection_scan scan = {.c = c, .count = SCAN_COUNT};
    const struct value *value;
    if (!collection_parse_cursor(c->argv[2], &scan.cursor)) {
        call_error(c, "ERR invalid cursor");
        return;
    }
    if (!call_find_value(c, c->argv[1], type, &value))
        return;
    if (value == NULL) {
        reply_scan(c, 0, 0, bytes_of(NULL, 0));
        return;
    }
    if (!parse_scan_options(c, &scan, type))
        return;
    if (!call_expect_reads(c, scan.count < value->count ? (uint64_t)scan.count : value->count))
        return;
    struct buf elements = {0};
    struct reply inner = c->reply;
    inner.out = &elements;
    struct reply outer = call_swap_reply(c, inner);
    uint64_t next = run_step(value, &scan, step);
    (void)call_swap_reply(c, outer);
    reply_scan(c, next, scan.reply_count, buf_bytes(&elements));
    buf_free(&elements);
}

bool collection_parse_timeout(struct call *c, int position, int64_t *timeout_ms)
{
    long double seconds;
    if (!number_parse_long_double(c->argv[position], &seconds)) {
        call_error(c, "ERR timeout is not a float or out of range");
        return false;
    }
    long double wait_ms = ceill(seconds * 1000);
    if (wait_ms < 0)
        *timeout_ms = -1;
    else if (wait_ms >= 0x1p63L)
        *timeout_ms = INT64_MAX;
    else
        *timeout_ms = (int64_t)wait_ms;
    return call_check_timeout(c, *timeout_ms);
}

bool collection_parse_mpop(struct call *c, int numkeys_at, const char *const ends[2], int *which,
                           struct collection_mpop *mpop)
{
    ASSERT(numkeys_at < c->argc);
    int64_t count;
    bool has_count = false;
    mpop->elements = 1;
    if (!call_parse_int_range(c, numkeys_at, 1, INT64_MAX, &count,
                              "ERR numkeys should be greater than 0"))
        return false;
    count = count < c->argc ? count : c->argc;
    int end_at = numkeys_at + (int)count + 1;
    *which = call_is_word(c, end_at, ends[0]) ? 0 : call_is_word(c, end_at, ends[1]) ? 1 : -1;
    mpop->first = numkeys_at + 1;
    mpop->count = (int)count;
    bool is_valid = *which >= 0;
    for (int at = end_at + 1; is_valid && at < c->argc; at += 2) {
        is_valid = !has_count && at + 1 < c->argc && call_is_word(c, at, "count");
        has_count = true;
        if (is_valid && !call_parse_int_range(c, at + 1, 1, INT64_MAX, &mpop->elements,
                                              "ERR count should be greater than 0"))
            return false;
    }
    if (!is_valid)
        call_error_syntax(c);
    return is_valid;
}

bool collection_delete_if_emptied(struct call *c, struct bytes key, struct edit *edit,
                                  uint64_t count)
{
    ASSERT(count <= edit->value->count);
    enum { SWEPT_MIN = 64 }; /* for fewer elements, deleting row by row is faster than a sweep */
    if (edit->object == NULL || count != edit->value->count || count < SWEPT_MIN)
        return false;
    call_edit_end(c, key, edit, false);
    if (call_delete(c, key))
        call_notify(c, 'g', "del", key);
    return true;
}

uint64_t collection_resolve_range(uint64_t size, int64_t start, int64_t stop, uint64_t *from)
{
    int64_t count = (int64_t)size;
    start += start < 0 ? count : 0;
    stop += stop < 0 ? count : 0;
    start = start < 0 ? 0 : start;
    stop = stop >= count ? count - 1 : stop;
    *from = 0;
    if (start > stop || start >= count)
        return 0;
    *from = (uint64_t)start;
    return (uint64_t)(stop - start + 1);
}

bool collection_find_first_existing_key(struct call *c, int first, int count, enum object_type type,
                                        int *at)
{
    const struct value *value;
    *at = 0;
    if (!call_should_examine_keys(c, first, count, type))
        return true;
    for (int i = first; i < first + count && *at == 0; i++) {
        if (!call_find_value(c, c->argv[i], type, &value))
            return false;
        if (value != NULL)
            *at = i;
    }
    return true;
}

static void reply_payload(struct call *c, struct value *value)
{
    enum { COPIES = 4 }; /* as a value, a payload, a reply and the result of a step */
    struct buf payload = {0};
    if (value->count > 0 && call_check_memory(c, COPIES * value_memory(value)))
        rdb_write_payload(&(struct rdb_source){.value = value}, &payload);
    reply_bulk(&c->reply, buf_bytes(&payload));
    buf_free(&payload);
    value_free(value);
}

void collection_store_result(struct call *c, struct bytes key, struct value *value,
                             char event_class, const char *event)
{
    ASSERT(value->object_id == 0);
    if ((c->command->runs & RUN_INTERNAL) != 0) {
        reply_payload(c, value);
        return;
    }
    int64_t count = value->count;
    if (count > 0 && !call_check_value_size(c, value)) {
        value_free(value);
        return;
    }
    if (count > 0) {
        call_set_value(c, key, value, CALL_NO_EXPIRE);
        call_notify_overwrite(c, key);
        call_notify(c, event_class, event, key);
    } else {
        value_free(value);
        if (call_delete(c, key))
            call_notify(c, 'g', "del", key);
    }
    reply_int(&c->reply, count);
}
