/* Options of SET and DELEX that compare the present value of the key: IFEQ value, IFNE value, IFDEQ
 * digest and IFDNE digest. They exist since Redis 8.4; Valkey has IFEQ since 8.1. A digest has 16
 * hexadecimal digits in upper or lower case (github.com/redis/redis/pull/14502). Sources:
 * redis.io/docs/latest/commands/set, .../delex and .../digest. */
#pragma once

#include "base/util/assert.h"
#include "commands/core/call.h"

struct string_condition {
    enum string_condition_kind {
        CONDITION_NONE = 0,
        CONDITION_EQUAL,
        CONDITION_UNEQUAL,
        CONDITION_DIGEST_EQUAL,
        CONDITION_DIGEST_UNEQUAL,
    } kind;
    struct bytes operand; /* borrows from the argument */
};

bool string_condition_exists(struct bytes word);

/* Parses a condition and its operand at argument `at`. Returns false if there is no condition at
 * this argument. */
MUST_USE bool string_condition_parse(const struct call *c, int at,
                                     struct string_condition *condition);

/* Checks the operand of the condition. If it is invalid, replies an error and returns false. */
MUST_USE bool string_condition_check(struct call *c, const struct string_condition *condition);

/* Returns true if the condition is met. `object` is a string whose value is in memory, or NULL if
 * there is no such key; NULL is unequal to every operand. The condition must not be CONDITION_NONE.
 * O(size of the value). */
bool string_condition_holds(const struct string_condition *condition, const struct object *object);
