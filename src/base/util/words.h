/* Splits a line into words by the quoting rules that Redis uses for inline requests and for its
 * configuration file:
 *
 *   words separated by white space
 *   "..."  with \n \r \t \b \a \xHH, and \ before any other byte meaning that byte
 *   '...'  with \' only
 *
 * Quotes may begin inside a word (a"b c" is one word: ab c), but a closing quote ends the word:
 * white space or the end of the line must follow. A 0 byte has no special meaning. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum words_err {
    WORDS_OK = 0,
    WORDS_END,        /* no more words */
    WORDS_UNBALANCED, /* a quote is not closed, or is closed in the middle of a word */
};

/* Removes the next word from *rest and appends its bytes without the quotes to out. After
 * WORDS_UNBALANCED the contents of rest and out are undefined. */
MUST_USE enum words_err words_next(struct bytes *rest, struct buf *out);

/* Appends word in a form that words_next reads back: unchanged if it needs no quotes, else in
 * "...". */
void words_append_quoted(struct buf *out, struct bytes word);

/* Appends word in "...", with only printable ASCII characters. */
void words_append_ascii(struct buf *out, struct bytes word);
