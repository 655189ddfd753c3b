/* LCS: the longest common subsequence of two strings, computed with the textbook table of lengths
 * for all pairs of prefixes. The result is found by going backwards through the table. If there are
 * several longest subsequences, the result is the same as in Redis: a byte of the first string is
 * skipped only if this leaves a longer subsequence than skipping a byte of the second string.
 * The way back needs only this decision, so the table has a bit for each cell instead of its
 * length. */
#include <limits.h>

#include "base/util/mem.h"
#include "commands/core/call.h"
#include "commands/string/string_commands.h"

/* Maximum size of the table, which then has 16 MiB. The event loop waits while the table is
 * computed, so this also limits the delay to about a third of a second. Redis has the same limit,
 * because it needs four bytes for each cell, and they must not exceed proto-max-bulk-len. */
enum { LCS_CELLS_MAX = STRING_SIZE_MAX / 4 };

struct lcs_options {
    bool wants_length;
    bool wants_ranges;
    bool wants_match_length;
    int64_t match_min;
};

struct lcs {
    struct bytes a, b;
    uint8_t *skips_first; /* the table: one bit for each pair of prefixes that are not empty */
    uint32_t length;      /* of the result */
};

/* A match: `size` bytes from offset `a` of the first string equal those from offset `b` of the
 * second string. */
struct match {
    size_t a, b, size;
};

static bool parse_options(struct call *c, struct lcs_options *options)
{
    *options = (struct lcs_options){.match_min = 0};
    for (int i = 3; i < c->argc; i++) {
        if (call_is_word(c, i, "LEN")) {
            options->wants_length = true;
        } else if (call_is_word(c, i, "IDX")) {
            options->wants_ranges = true;
        } else if (call_is_word(c, i, "WITHMATCHLEN")) {
            options->wants_match_length = true;
        } else if (call_is_word(c, i, "MINMATCHLEN") && i + 1 < c->argc) {
            if (!call_parse_int(c, ++i, &options->match_min))
                return false;
        } else {
            call_error_syntax(c);
            return false;
        }
    }
    if (options->wants_length && options->wants_ranges) {
        call_error(c, "ERR If you want both the length and indexes, please just use IDX.");
        return false;
    }
    return true;
}

/* The rows of the table belong to the longer string, so that one row of lengths is short. */
static bool is_first_outer(const struct lcs *lcs)
{
    return lcs->a.size >= lcs->b.size;
}

/* The cell of the first i bytes of the first string and the first j bytes of the second one. */
static size_t cell_of(const struct lcs *lcs, size_t i, size_t j)
{
    return is_first_outer(lcs) ? (i - 1) * lcs->b.size + (j - 1) : (j - 1) * lcs->a.size + (i - 1);
}

/* Replaces the lengths for the first `row` bytes of the longer string by those for one more. */
static void compute_row(struct lcs *lcs, size_t row, uint32_t *lengths)
{
    bool is_first = is_first_outer(lcs);
    struct bytes inner = is_first ? lcs->b : lcs->a;
    uint8_t byte = (is_first ? lcs->a : lcs->b).data[row];
    uint32_t diagonal = 0, left = 0;
    for (size_t at = 0, cell = row * inner.size; at < inner.size; at++, cell++) {
        uint32_t above = lengths[at];
        bool skips_first = is_first ? above > left : left > above;
        lcs->skips_first[cell / CHAR_BIT] |= (uint8_t)(skips_first << cell % CHAR_BIT);
        left = inner.data[at] == byte ? diagonal + 1 : above > left ? above : left;
        diagonal = above;
        lengths[at] = left;
    }
    lcs->length = left;
}

static bool compute_table(struct call *c, struct lcs *lcs)
{
    if ((uint64_t)(lcs->a.size + 1) * (lcs->b.size + 1) > LCS_CELLS_MAX) {
        call_error(c, "ERR Insufficient memory, transient memory for LCS exceeds "
                      "proto-max-bulk-len");
        return false;
    }
    size_t shorter = is_first_outer(lcs) ? lcs->b.size : lcs->a.size;
    size_t longer = is_first_outer(lcs) ? lcs->a.size : lcs->b.size;
    uint32_t *lengths = mem_zero((shorter + 1) * sizeof(uint32_t));
    lcs->skips_first = mem_zero(shorter * longer / CHAR_BIT + 1);
    lcs->length = 0;
    for (size_t row = 0; row < longer && shorter > 0; row++)
        compute_row(lcs, row, lengths);
    mem_free(lengths);
    return true;
}

/* Finds the last match before offset *i of the first string and offset *j of the second, and moves
 * both offsets to the beginning of the match. Returns false if there is none. */
static bool previous_match(const struct lcs *lcs, size_t *i, size_t *j, struct match *match)
{
    size_t size = 0;
    while (*i > 0 && *j > 0) {
        if (lcs->a.data[*i - 1] == lcs->b.data[*j - 1]) {
            (*i)--, (*j)--, size++;
            continue;
        }
        if (size > 0)
            break;
        size_t cell = cell_of(lcs, *i, *j);
        if ((lcs->skips_first[cell / CHAR_BIT] >> cell % CHAR_BIT & 1) != 0)
            (*i)--;
        else
            (*j)--;
    }
    *match = (struct match){*i, *j, size};
    return size > 0;
}

static void reply_subsequence(struct call *c, const struct lcs *lcs)
{
    size_t left = lcs->length, i = lcs->a.size, j = lcs->b.size;
    uint8_t *out = reply_reserve_bulk(&c->reply, left);
    struct match match;
    while (previous_match(lcs, &i, &j, &match)) {
        ASSERT(match.size <= left);
        left -= match.size;
        memcpy(out + left, lcs->a.data + match.a, match.size);
    }
    ASSERT(left == 0);
}

static void reply_range(struct call *c, size_t first, size_t size)
{
    reply_array(&c->reply, 2);
    reply_int(&c->reply, (int64_t)first);
    reply_int(&c->reply, (int64_t)(first + size - 1));
}

static void reply_ranges(struct call *c, const struct lcs *lcs, const struct lcs_options *options)
{
    size_t i = lcs->a.size, j = lcs->b.size, count = 0;
    struct match match;
    reply_map(&c->reply, 2);
    reply_bulk_string(&c->reply, "matches");
    size_t mark = reply_defer(&c->reply);
    while (previous_match(lcs, &i, &j, &match)) {
        if ((int64_t)match.size < options->match_min)
            continue;
        count++;
        reply_array(&c->reply, options->wants_match_length ? 3 : 2);
        reply_range(c, match.a, match.size);
        reply_range(c, match.b, match.size);
        if (options->wants_match_length)
            reply_int(&c->reply, (int64_t)match.size);
    }
    reply_defer_array(&c->reply, mark, count);
    reply_bulk_string(&c->reply, "len");
    reply_int(&c->reply, lcs->length);
}

/* Returns the text of a key that may be missing. If it has another type, replies the error that
 * Redis has for LCS. */
static bool read_input(struct call *c, const struct object *object, char *scratch,
                       struct bytes *text)
{
    *text = bytes_of(NULL, 0);
    if (object == NULL)
        return true;
    if (object->type != TYPE_STRING) {
        call_error(c, "ERR The specified keys must contain string values");
        return false;
    }
    *text = string_value(object, scratch);
    return true;
}

void string_lcs(struct call *c)
{
    char scratch_a[STRING_INT_TEXT_MAX], scratch_b[STRING_INT_TEXT_MAX];
    struct lcs lcs;
    struct lcs_options options;
    /* As in Redis, the second key counts as a hit or a miss even if the first is no string. */
    const struct object *a = call_find(c, c->argv[1]);
    const struct object *b = call_find(c, c->argv[2]);
    if (!read_input(c, a, scratch_a, &lcs.a) || !read_input(c, b, scratch_b, &lcs.b))
        return;
    if (!parse_options(c, &options) || !compute_table(c, &lcs))
        return;
    if (options.wants_length)
        reply_int(&c->reply, lcs.length);
    else if (options.wants_ranges)
        reply_ranges(c, &lcs, &options);
    else
        reply_subsequence(c, &lcs);
    mem_free(lcs.skips_first);
}
