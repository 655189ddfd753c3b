/* Parsing of expiry arguments, and the checks for overflow. See expire_time.h. */
#include "commands/core/expire_time.h"

static bool reply_invalid_time(struct call *c)
{
    call_error(c, "ERR invalid expire time in '%s' command", c->command->name);
    return false;
}

/* Converts an argument to Unix time in ms. If the result overflows, replies an error and returns
 * false. */
static bool to_unix_ms(struct call *c, int64_t value, enum expire_unit unit, enum expire_base base,
                       int64_t *expire_ms)
{
    if (unit == EXPIRE_SECONDS && __builtin_mul_overflow(value, INT64_C(1000), &value))
        return reply_invalid_time(c);
    if (base == EXPIRE_FROM_NOW && __builtin_add_overflow(value, c->now_ms, &value))
        return reply_invalid_time(c);
    *expire_ms = value;
    return true;
}

bool expire_parse_time(struct call *c, int position, enum expire_unit unit, enum expire_base base,
                       int64_t *expire_ms)
{
    ASSERT(position < c->argc);
    int64_t value;
    return call_parse_int(c, position, &value) && to_unix_ms(c, value, unit, base, expire_ms);
}

bool expire_parse_positive_time(struct call *c, int position, enum expire_unit unit,
                                enum expire_base base, int64_t *expire_ms)
{
    int64_t value;
    if (!call_parse_int(c, position, &value))
        return false;
    if (value <= 0)
        return reply_invalid_time(c);
    return to_unix_ms(c, value, unit, base, expire_ms);
}
