/* Parses any line as the syntax of a command. The result is an error at a column of the line, or a
 * tree that has the words of the line in their order.
 *
 * Random text is seldom valid, so the input is also used to choose fragments of the notation. */
#include "base/util/buf.h"
#include "commands/core/syntax.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const FRAGMENTS[] = {
    "a ",  "a ", "b ",      "key ",      "key#1 ",    "a:double ", "A ",     "A ",      "B@1.0 ",
    "[",   "] ", "<",       "> ",        "| ",        "[a] ",      "[A b] ", "<a | B>", "]@2 ",
    "...", ":",  "[a ...]", "[A a ...]", "[a b ...]", "[...] ",    "\"\" ",  "<A a> ",
};

/* Checks that the word is in the rest of the line, and removes all up to its end. */
static void take_in_order(struct bytes *rest, struct bytes word)
{
    const uint8_t *end = rest->data + rest->size;
    ASSERT(word.data >= rest->data && word.data + word.size <= end);
    *rest = bytes_of(word.data + word.size, (size_t)(end - word.data) - word.size);
}

static void check_argument(const struct argument *argument, struct bytes *rest)
{
    bool is_group = argument->type == ARG_ONEOF || argument->type == ARG_BLOCK;
    bool has_token = argument->token.data != NULL;
    ASSERT(argument->name.size > 0);
    ASSERT(is_group == (argument->part_count > 0));
    ASSERT(argument->type != ARG_ONEOF || argument->part_count > 1);
    ASSERT(argument->type != ARG_PURE_TOKEN || has_token);
    ASSERT((argument->flags & ARG_MULTIPLE_TOKEN) == 0 ||
           (has_token && (argument->flags & ARG_MULTIPLE) != 0));
    if (has_token)
        take_in_order(rest, argument->token);
    if (!is_group && argument->type != ARG_PURE_TOKEN)
        take_in_order(rest, argument->name);
    for (size_t i = 0; i < argument->part_count; i++)
        check_argument(&argument->parts[i], rest);
}

static void check_line(struct bytes text)
{
    struct buf line = {0};
    struct syntax syntax;
    buf_append(&line, text);
    buf_append_u8(&line, 0);
    struct bytes rest = bytes_of_string((const char *)line.data);
    if (syntax_parse(&syntax, (const char *)line.data))
        check_argument(syntax.root, &rest);
    else
        ASSERT(syntax.error_column >= 1 && syntax.error_column <= rest.size + 1);
    buf_free(&line);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    enum { FRAGMENTS_MAX = 12 };
    struct buf line = {0};
    check_line(bytes_of(data, size));
    for (size_t i = 0; i < size && i < FRAGMENTS_MAX; i++) {
        buf_append_string(&line, FRAGMENTS[data[i] % COUNT_OF(FRAGMENTS)]);
        check_line(buf_bytes(&line));
    }
    buf_free(&line);
    return 0;
}
