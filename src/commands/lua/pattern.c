/* The matcher walks through the pattern item by item. An item with a quantifier pushes a choice. If
 * a later item fails, the matcher returns to the newest choice and tries its next alternative. As
 * in Lua, a fault in the pattern is an error only when the matcher reaches it. */
#include "commands/lua/pattern.h"

#include <ctype.h>
#include <lauxlib.h>

#include "base/util/assert.h"
#include "commands/lua/ticks.h"

enum {
    STEPS_COUNTED_TOGETHER = 1024,
    STEP_WORK = 16,
};

static bool is_quantifier(char sign)
{
    return sign == '*' || sign == '+' || sign == '-' || sign == '?';
}

void pattern_init(struct pattern *pattern, lua_State *lua, struct bytes text, struct bytes source)
{
    pattern->lua = lua;
    pattern->begin = (const char *)text.data;
    pattern->end = pattern->begin + text.size;
    pattern->steps = 0;
    pattern->choices = pattern->inline_choices;
    pattern->choice_count_max = PATTERN_INLINE_CHOICES;
    if (source.size <= 2 * PATTERN_INLINE_CHOICES) /* An item with a quantifier has two bytes. */
        return;
    size_t count = 0;
    for (size_t i = 0; i < source.size; i++)
        count += is_quantifier((char)source.data[i]);
    if (count > PATTERN_QUANTIFIERS_MAX)
        luaL_error(lua, "pattern too complex");
    if (count > PATTERN_INLINE_CHOICES) {
        pattern->choices = lua_newuserdata(lua, count * sizeof(*pattern->choices));
        pattern->choice_count_max = count;
    }
}

static inline void count_steps(struct pattern *pattern, ptrdiff_t count)
{
    pattern->steps += (size_t)count;
    if (pattern->steps < STEPS_COUNTED_TOGETHER)
        return;
    script_count_work(pattern->lua, pattern->steps * STEP_WORK);
    pattern->steps = 0;
}

/* ---- items that match one character ---- */

/* Matches a character with an escape such as %a. A capital letter means the complement. */
static inline bool is_in_class(uint8_t character, uint8_t letter)
{
    bool is_member;
    switch (letter | 0x20) {
    case 'a':
        is_member = isalpha(character);
        break;
    case 'c':
        is_member = iscntrl(character);
        break;
    case 'd':
        is_member = isdigit(character);
        break;
    case 'l':
        is_member = islower(character);
        break;
    case 'p':
        is_member = ispunct(character);
        break;
    case 's':
        is_member = isspace(character);
        break;
    case 'u':
        is_member = isupper(character);
        break;
    case 'w':
        is_member = isalnum(character);
        break;
    case 'x':
        is_member = isxdigit(character);
        break;
    case 'z':
        is_member = character == 0;
        break;
    default:
        return character == letter;
    }
    return is_member == (letter >= 'a');
}

/* Matches a character with the set from `set`, which is its '[', to `end`, after its ']'. */
static bool is_in_set(uint8_t character, const char *set, const char *end)
{
    bool is_complement = set[1] == '^';
    const uint8_t *at = (const uint8_t *)set + 1 + is_complement, *last = (const uint8_t *)end - 1;
    bool is_member = false;
    while (at < last && !is_member) {
        if (at[0] == '%') {
            is_member = is_in_class(character, at[1]);
            at += 2;
        } else if (at[1] == '-' && at + 2 < last) {
            is_member = character >= at[0] && character <= at[2];
            at += 3;
        } else {
            is_member = character == *at++;
        }
    }
    return is_member != is_complement;
}

/* The first character of a set is a member even if it is ']'. */
static const char *find_end_of_set(const struct pattern *pattern, const char *set)
{
    const char *first = set + 1 + (set[1] == '^');
    for (const char *at = first; *at != 0; at += at[0] == '%' && at[1] != 0 ? 2 : 1) {
        if (*at == ']' && at != first)
            return at + 1;
    }
    luaL_error(pattern->lua, "malformed pattern (missing ']')");
    UNREACHABLE();
}

static inline const char *find_end_of_item(const struct pattern *pattern, const char *item)
{
    if (item[0] == '[')
        return find_end_of_set(pattern, item);
    if (item[0] == '%' && item[1] == 0)
        luaL_error(pattern->lua, "malformed pattern (ends with '%%')");
    return item + (item[0] == '%' ? 2 : 1);
}

/* Returns whether the item from `item` to `end` matches the character at `at`. */
static inline bool matches_character(struct pattern *pattern, const char *item, const char *end,
                                     const char *at)
{
    count_steps(pattern, end - item);
    if (at == pattern->end)
        return false;
    if (item[0] == '%')
        return is_in_class((uint8_t)*at, (uint8_t)item[1]);
    if (item[0] == '[')
        return is_in_set((uint8_t)*at, item, end);
    return item[0] == '.' || item[0] == *at;
}

/* ---- quantifiers ---- */

static void push_choice(struct pattern *pattern, const char *item, const char *quantifier,
                        const char *least)
{
    ASSERT(pattern->choice_count < pattern->choice_count_max);
    pattern->choices[pattern->choice_count++] =
        (struct pattern_choice){.item = item,
                                .quantifier = quantifier,
                                .at = pattern->at,
                                .least = least,
                                .open_captures = pattern->open_captures,
                                .capture_count = pattern->capture_count};
}

/* Matches an item of one character, with its quantifier if it has one. The quantifier '-' begins
 * with no repetition, and the others with as many as possible. */
static inline bool match_repeated_item(struct pattern *pattern)
{
    const char *item = pattern->item, *end = find_end_of_item(pattern, item), *at = pattern->at;
    bool is_match = matches_character(pattern, item, end, at);
    if (!is_quantifier(*end)) {
        pattern->item = end;
        pattern->at += is_match;
        return is_match;
    }
    pattern->item = end + 1;
    if (!is_match)
        return *end != '+';
    const char *least = at + (*end == '+');
    at += *end != '-';
    while ((*end == '*' || *end == '+') && matches_character(pattern, item, end, at))
        at++;
    pattern->at = at;
    if (*end == '-' || at > least)
        push_choice(pattern, item, end, least);
    return true;
}

/* Continues with the next alternative of the newest choice. Returns false if there is no choice. */
static bool backtrack(struct pattern *pattern)
{
    if (pattern->choice_count == 0)
        return false;
    struct pattern_choice *choice = &pattern->choices[pattern->choice_count - 1];
    bool has_more;
    if (*choice->quantifier == '-')
        has_more = matches_character(pattern, choice->item, choice->quantifier, ++choice->at);
    else
        has_more = --choice->at > choice->least;
    pattern->choice_count -= !has_more;
    pattern->at = choice->at;
    pattern->item = choice->quantifier + 1;
    pattern->open_captures = choice->open_captures;
    pattern->capture_count = choice->capture_count;
    return true;
}

/* ---- other items ---- */

static bool is_open(const struct pattern *pattern, int capture)
{
    return (pattern->open_captures >> capture & 1) != 0;
}

static bool open_capture(struct pattern *pattern)
{
    bool is_position = pattern->item[1] == ')';
    if (pattern->capture_count == PATTERN_CAPTURES_MAX)
        luaL_error(pattern->lua, "too many captures");
    pattern->open_captures |= (uint32_t)!is_position << pattern->capture_count;
    pattern->captures[pattern->capture_count++] = (struct pattern_capture){.begin = pattern->at};
    pattern->item += 1 + is_position;
    return true;
}

static bool close_capture(struct pattern *pattern)
{
    if (pattern->open_captures == 0)
        luaL_error(pattern->lua, "invalid pattern capture");
    int newest = 31 - __builtin_clz(pattern->open_captures);
    pattern->open_captures ^= UINT32_C(1) << newest;
    pattern->captures[newest].end = pattern->at;
    pattern->item++;
    return true;
}

/* %1 to %9 match the text of an earlier capture. */
static bool match_captured_text(struct pattern *pattern)
{
    int index = pattern->item[1] - '1';
    if (index < 0 || index >= pattern->capture_count || is_open(pattern, index))
        luaL_error(pattern->lua, "invalid capture index");
    const struct pattern_capture *capture = &pattern->captures[index];
    if (capture->end == NULL || capture->end - capture->begin > pattern->end - pattern->at)
        return false;
    const char *at = pattern->at;
    pattern->at += capture->end - capture->begin;
    pattern->item += 2;
    count_steps(pattern, (pattern->at - at) / STEP_WORK);
    return memcmp(at, capture->begin, (size_t)(pattern->at - at)) == 0;
}

/* %bxy matches a text from x to the corresponding y. */
static bool match_balanced_text(struct pattern *pattern)
{
    if (pattern->item[2] == 0 || pattern->item[3] == 0)
        luaL_error(pattern->lua, "unbalanced pattern");
    char opening = pattern->item[2], closing = pattern->item[3];
    pattern->item += 4;
    if (pattern->at == pattern->end || *pattern->at++ != opening)
        return false;
    size_t depth = 1;
    for (; depth > 0 && pattern->at < pattern->end; pattern->at++) {
        count_steps(pattern, 1);
        if (*pattern->at == closing)
            depth--;
        else if (*pattern->at == opening)
            depth++;
    }
    return depth == 0;
}

/* %f[set] matches between a character that is not in the set and one that is. Zero bytes stand for
 * the characters before and after the text. */
static bool match_frontier(struct pattern *pattern)
{
    const char *set = pattern->item + 2, *at = pattern->at;
    if (*set != '[')
        luaL_error(pattern->lua, "missing '[' after '%%f' in pattern");
    pattern->item = find_end_of_set(pattern, set);
    count_steps(pattern, pattern->item - set);
    return !is_in_set(at == pattern->begin ? 0 : (uint8_t)at[-1], set, pattern->item) &&
           is_in_set(at == pattern->end ? 0 : (uint8_t)at[0], set, pattern->item);
}

/* Matches the next item, and advances in the text and in the pattern. */
static inline bool match_item(struct pattern *pattern)
{
    const char *item = pattern->item;
    if (item[0] == '(')
        return open_capture(pattern);
    if (item[0] == ')')
        return close_capture(pattern);
    if (item[0] == '$' && item[1] == 0) {
        pattern->item++;
        return pattern->at == pattern->end;
    }
    if (item[0] == '%' && item[1] == 'b')
        return match_balanced_text(pattern);
    if (item[0] == '%' && item[1] == 'f')
        return match_frontier(pattern);
    if (item[0] == '%' && item[1] >= '0' && item[1] <= '9')
        return match_captured_text(pattern);
    return match_repeated_item(pattern);
}

const char *pattern_match(struct pattern *pattern, const char *items, const char *at)
{
    ASSERT(at >= pattern->begin && at <= pattern->end);
    pattern->item = items;
    pattern->at = at;
    pattern->capture_count = 0;
    pattern->open_captures = 0;
    pattern->choice_count = 0;
    for (;;) {
        count_steps(pattern, 1);
        if (*pattern->item == 0)
            return pattern->at;
        if (!match_item(pattern) && !backtrack(pattern))
            return NULL;
    }
}

void pattern_push_capture(const struct pattern *pattern, int index, const char *begin,
                          const char *end)
{
    lua_State *lua = pattern->lua;
    struct pattern_capture capture = {begin, end};
    if (index < pattern->capture_count)
        capture = pattern->captures[index];
    else if (index > 0)
        luaL_error(lua, "invalid capture index");
    if (is_open(pattern, index))
        luaL_error(lua, "unfinished capture");
    if (capture.end == NULL)
        lua_pushinteger(lua, capture.begin - pattern->begin + 1);
    else
        lua_pushlstring(lua, capture.begin, (size_t)(capture.end - capture.begin));
}
