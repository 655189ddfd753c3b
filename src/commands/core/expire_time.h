/* Functions that parse the expiry arguments of commands. An expiry is in seconds or milliseconds,
 * and relative or a Unix time. Times that overflow are refused in exactly the same cases as in
 * Redis. */
#pragma once

#include "commands/core/call.h"

enum expire_unit { EXPIRE_SECONDS, EXPIRE_MILLISECONDS };
enum expire_base { EXPIRE_FROM_NOW, EXPIRE_FROM_EPOCH };

/* Parses argv[position] and converts it to Unix time in ms. Negative and past times are valid. If
 * the argument is invalid, returns false after one of the replies "value is not an integer …" and
 * "invalid expire time in '<command>' command". */
MUST_USE bool expire_parse_time(struct call *c, int position, enum expire_unit unit,
                                enum expire_base base, int64_t *expire_ms);

/* Like expire_parse_time, but also refuses zero and negative arguments. For commands that set a
 * value with an expiry, such as SET and SETEX. */
MUST_USE bool expire_parse_positive_time(struct call *c, int position, enum expire_unit unit,
                                         enum expire_base base, int64_t *expire_ms);
