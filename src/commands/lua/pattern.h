/* Matches the patterns of Lua 5.1 (reference manual, section 5.4.1), with the same results and
 * errors as Lua's own matcher. Matching can take a time that grows with a power of the text's size.
 * Unlike the original, this matcher counts its work (ticks.h), and it is not recursive. */
#pragma once

#include <lua.h>

#include "base/util/bytes.h"

enum {
    PATTERN_CAPTURES_MAX = 32,
    PATTERN_QUANTIFIERS_MAX = 16384,
    PATTERN_INLINE_CHOICES = 32,
};

struct pattern_capture {
    const char *begin, *end; /* end is NULL for the capture of a position, "()" */
};

/* An item with a quantifier that can match in another way, if the rest of the pattern fails. */
struct pattern_choice {
    const char *item, *quantifier;
    const char *at;    /* where the repetitions end now */
    const char *least; /* where the fewest repetitions end */
    uint32_t open_captures;
    int capture_count;
};

/* All fields are private. */
struct pattern {
    lua_State *lua;
    const char *begin, *end; /* of the text */
    const char *at, *item;   /* the current places in the text and in the pattern */
    size_t steps;            /* not yet counted as work */
    int capture_count;
    uint32_t open_captures; /* a bit for each capture whose ')' has not been reached */
    struct pattern_capture captures[PATTERN_CAPTURES_MAX];
    /* A stack with at most one choice for each quantifier. */
    struct pattern_choice *choices, inline_choices[PATTERN_INLINE_CHOICES];
    size_t choice_count, choice_count_max;
};

/* All functions may throw Lua errors. */

/* Prepares the matching of the pattern `source` in a text. Both are Lua strings, and are borrowed.
 * May push a value, which must stay on the Lua stack while the struct is used. */
void pattern_init(struct pattern *pattern, lua_State *lua, struct bytes text, struct bytes source);

/* Matches at the place `at` of the text. `items` points to the source, after its anchor '^' if it
 * has one. The pattern ends at the first zero byte. Returns the end of the match, or NULL. */
const char *pattern_match(struct pattern *pattern, const char *items, const char *at);

/* Pushes a capture of the last match, which reaches from `begin` to `end`. In a pattern without
 * captures, the capture 0 is the whole match. */
void pattern_push_capture(const struct pattern *pattern, int index, const char *begin,
                          const char *end);

static inline int pattern_capture_count(const struct pattern *pattern)
{
    return pattern->capture_count;
}
