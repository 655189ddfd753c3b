/* Glob patterns with the rules of Redis, for KEYS, SCAN, PSUBSCRIBE, CONFIG GET and ACL rules.
 *
 *   *      any number of bytes, also none     ?      any one byte
 *   [abc]  one of these, [a-z] ranges (either order), [^a] none of these; \ escapes inside
 *   \x     the byte x                         other  itself
 *
 * A '[' without ']' extends to the end of the pattern; a single '\' at the end matches itself. */
#pragma once

#include "base/util/bytes.h"

enum {
    GLOB_PATTERN_MAX = 65536, /* Longer patterns match nothing. */
    /* After a '*', a part of the pattern with '?', '[' or '\' (with ignore_case: any part) is
     * tried at each position of the text. The match fails when these attempts have read GLOB_WORK
     * bytes of the pattern, and GLOB_WORK_PER_BYTE more for each byte of the text. Otherwise one
     * PUBLISH could occupy every node that has a subscriber for hours. */
    GLOB_WORK = 1 << 24,
    GLOB_WORK_PER_BYTE = 32,
};

/* Returns whether the pattern matches the whole text. An empty text matches only the empty pattern,
 * not "*", as in Redis. With ignore_case, upper-case and lower-case ASCII letters are equal. The
 * time never grows exponentially, because only the match of the last '*' is extended. */
bool glob_match(struct bytes pattern, struct bytes text, bool ignore_case);

/* Returns whether the last element is a '*'. Then each continuation of a match is a match. */
bool glob_ends_with_star(struct bytes pattern);

/* Returns whether the pattern is "*". KEYS, SCAN and similar commands then return all names, also
 * the empty one. */
static inline bool glob_is_star(struct bytes pattern)
{
    return pattern.size == 1 && pattern.data[0] == '*';
}
