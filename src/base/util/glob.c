#include "base/util/glob.h"

#include <string.h>

static uint8_t lower_if(uint8_t c, bool ignore_case)
{
    return ignore_case && c >= 'A' && c <= 'Z' ? (uint8_t)(c + ('a' - 'A')) : c;
}

/* Returns whether c matches the character class that begins with the '[' at pattern.data[*at], and
 * moves *at to the end of the class. As in Redis, a '-' forms a range of the characters on both
 * sides, even if one of them is ']'. */
static bool match_class(struct bytes pattern, size_t *at, uint8_t c, bool ignore_case)
{
    const uint8_t *p = pattern.data;
    size_t i = *at + 1;
    bool is_negated = i < pattern.size && p[i] == '^';
    bool is_in = false;
    if (is_negated)
        i++;
    while (i < pattern.size && p[i] != ']') {
        uint8_t low = lower_if(p[i], ignore_case);
        uint8_t high = low;
        if (p[i] == '\\' && i + 1 < pattern.size) {
            low = high = lower_if(p[i + 1], ignore_case);
            i += 2;
        } else if (i + 2 < pattern.size && p[i + 1] == '-') {
            high = lower_if(p[i + 2], ignore_case);
            i += 3;
        } else {
            i++;
        }
        if (low <= high ? low <= c && c <= high : high <= c && c <= low)
            is_in = true;
    }
    *at = i < pattern.size ? i + 1 : i;
    return is_in != is_negated;
}

/* Returns whether the byte c matches the pattern element at *at, and moves *at to the next element.
 * REQUIRES: the element exists and is not '*'. */
static bool match_element(struct bytes pattern, size_t *at, uint8_t c, bool ignore_case)
{
    const uint8_t *p = pattern.data + *at;
    c = lower_if(c, ignore_case);
    if (p[0] == '?') {
        *at += 1;
        return true;
    }
    if (p[0] == '[')
        return match_class(pattern, at, c, ignore_case);
    if (p[0] == '\\' && *at + 1 < pattern.size) {
        *at += 2;
        return lower_if(p[1], ignore_case) == c;
    }
    *at += 1;
    return lower_if(p[0], ignore_case) == c;
}

/* Returns the part of the pattern from `at` to the next '*' or to the end, if this part has only
 * ordinary bytes. Otherwise returns an empty text. */
static struct bytes find_plain_part(struct bytes pattern, size_t at)
{
    size_t end = at;
    for (; end < pattern.size && pattern.data[end] != '*'; end++) {
        if (pattern.data[end] == '?' || pattern.data[end] == '[' || pattern.data[end] == '\\')
            return bytes_of(NULL, 0);
    }
    return bytes_of(pattern.data + at, end - at);
}

/* Matches a plain part of the pattern that begins at *at, after a '*', in linear time. Advances in
 * the pattern and in the text. Returns false if the whole pattern cannot match. */
static bool skip_plain_part(struct bytes pattern, size_t *at, struct bytes text, size_t *pos)
{
    struct bytes part = find_plain_part(pattern, *at);
    if (part.size == 0)
        return true;
    if (part.size > text.size - *pos)
        return false;
    *at += part.size;
    size_t from = *at == pattern.size ? text.size - part.size : *pos;
    const uint8_t *found = memmem(text.data + from, text.size - from, part.data, part.size);
    if (found != NULL)
        *pos = (size_t)(found - text.data) + part.size;
    return found != NULL;
}

/* Returns whether the pattern matches the whole text. Every pattern element except '*' matches
 * exactly one byte. After a mismatch it is enough to let the last '*' match one byte more.
 * Extending an earlier '*' could not find a match that the last one misses. */
bool glob_match(struct bytes pattern, struct bytes text, bool ignore_case)
{
    if (pattern.size > GLOB_PATTERN_MAX)
        return false;
    if (text.size == 0)
        return pattern.size == 0;
    size_t at = 0;
    size_t pos = 0;
    size_t after_star = SIZE_MAX; /* pattern position after the last star; SIZE_MAX: no star yet */
    size_t star_end = 0;          /* end of the text that the last star matches */
    size_t work = 0;              /* bytes of the pattern that were read in failed attempts */
    while (pos < text.size) {
        if (at < pattern.size && pattern.data[at] == '*') {
            after_star = ++at;
            star_end = pos;
            if (!ignore_case && !skip_plain_part(pattern, &at, text, &pos))
                return false;
        } else if (at < pattern.size && match_element(pattern, &at, text.data[pos], ignore_case)) {
            pos++;
        } else if (after_star != SIZE_MAX && work <= GLOB_WORK + GLOB_WORK_PER_BYTE * text.size) {
            work += at - after_star;
            at = after_star;
            pos = ++star_end;
        } else {
            return false;
        }
        if (after_star == pattern.size)
            return true;
    }
    while (at < pattern.size && pattern.data[at] == '*')
        at++;
    return at == pattern.size;
}

bool glob_ends_with_star(struct bytes pattern)
{
    bool is_star = false;
    for (size_t at = 0; at < pattern.size;) {
        is_star = pattern.data[at] == '*';
        if (is_star)
            at++;
        else
            (void)match_element(pattern, &at, 0, false);
    }
    return is_star;
}
