/* HINCRBY and HINCRBYFLOAT: fields that contain a number. */
#include <math.h>

#include "base/util/number.h"
#include "commands/core/collection.h"
#include "commands/hash/hash_commands.h"
#include "data/hash/hash.h"

void hash_hincrby(struct call *c)
{
    int64_t delta, value = 0;
    struct edit edit;
    struct hash_item item;
    if (!call_parse_int(c, 3, &delta))
        return;
    collection_load_names(c, c->argv[1], TYPE_HASH, 2, 2, COLLECTION_CHANGE);
    if (!call_edit_begin(c, c->argv[1], TYPE_HASH, &edit))
        return;
    bool exists = hash_get(edit.value, c->argv[2], &item);
    bool is_valid = !exists || number_parse_i64(item.value, &value);
    int64_t sum = 0;
    if (!is_valid)
        call_error(c, "ERR hash value is not an integer");
    else if (__builtin_add_overflow(value, delta, &sum))
        call_error(c, "ERR increment or decrement would overflow");
    if (c->has_failed) {
        call_edit_end(c, c->argv[1], &edit, false);
        return;
    }
    char text[NUMBER_INTEGER_SIZE_MAX];
    (void)hash_put(&edit, c->argv[2], bytes_of(text, number_format_i64(text, sum)),
                   HASH_KEEP_EXPIRE);
    call_edit_end(c, c->argv[1], &edit, true);
    call_notify(c, 'h', "hincrby", c->argv[1]);
    reply_int(&c->reply, sum);
}

void hash_hincrbyfloat(struct call *c)
{
    long double delta, value = 0;
    struct edit edit;
    struct hash_item item;
    if (!call_parse_float(c, 3, &delta))
        return;
    if (isnan(delta) || isinf(delta)) {
        call_error(c, "ERR value is NaN or Infinity");
        return;
    }
    collection_load_names(c, c->argv[1], TYPE_HASH, 2, 2, COLLECTION_CHANGE);
    if (!call_edit_begin(c, c->argv[1], TYPE_HASH, &edit))
        return;
    if (hash_get(edit.value, c->argv[2], &item) && !number_parse_long_double(item.value, &value))
        call_error(c, "ERR hash value is not a float");
    value += delta;
    if (!c->has_failed && (isnan(value) || isinf(value)))
        call_error(c, "ERR increment would produce NaN or Infinity");
    if (c->has_failed) {
        call_edit_end(c, c->argv[1], &edit, false);
        return;
    }
    char text[NUMBER_LONG_DOUBLE_SIZE_MAX];
    struct bytes result = bytes_of(text, number_format_long_double(text, value));
    (void)hash_put(&edit, c->argv[2], result, HASH_KEEP_EXPIRE);
    call_edit_end(c, c->argv[1], &edit, true);
    call_notify(c, 'h', "hincrbyfloat", c->argv[1]);
    reply_bulk(&c->reply, result);
}
