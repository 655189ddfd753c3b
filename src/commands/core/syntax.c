/* A recursive descent parser for this grammar:
 *
 *   choice   = sequence { "|" sequence }
 *   sequence = ( "[" choice "]" | phrase ) { "[" choice "]" | phrase }
 *   phrase   = ( keyword | operand ) { operand | "[" { word } "...]" }
 *   operand  = value | "<" choice ">"
 *
 * A line is a sequence. Each rule pushes its arguments on a stack at the start of `storage`. When
 * arguments become the parts of a group, they move to the end of `storage`. Each function that
 * returns false has recorded an error. */
#include "commands/core/syntax.h"

static const struct {
    const char *name;
    enum argument_type type;
} USUAL_TYPES[] = {
    {"key", ARG_KEY},
    {"source", ARG_KEY},
    {"destination", ARG_KEY},
    {"pattern", ARG_PATTERN},
    {"count", ARG_INTEGER},
    {"limit", ARG_INTEGER},
    {"offset", ARG_INTEGER},
    {"numkeys", ARG_INTEGER},
    {"numfields", ARG_INTEGER},
    {"seconds", ARG_INTEGER},
    {"milliseconds", ARG_INTEGER},
    {"unix-time-seconds", ARG_UNIX_TIME},
    {"unix-time-milliseconds", ARG_UNIX_TIME},
    {"longitude", ARG_DOUBLE},
    {"latitude", ARG_DOUBLE},
    {"radius", ARG_DOUBLE},
};

struct parser {
    struct syntax *syntax;
    const char *line, *at;
    size_t height;   /* the stack is storage[0] to storage[height - 1] */
    size_t parts_at; /* the parts of groups begin at storage[parts_at] */
    int key_count;
};

const char *syntax_type_name(enum argument_type type)
{
    static const char *const names[] = {
        [ARG_STRING] = "string",         [ARG_INTEGER] = "integer",
        [ARG_DOUBLE] = "double",         [ARG_KEY] = "key",
        [ARG_PATTERN] = "pattern",       [ARG_UNIX_TIME] = "unix-time",
        [ARG_PURE_TOKEN] = "pure-token", [ARG_ONEOF] = "oneof",
        [ARG_BLOCK] = "block",
    };
    ASSERT((size_t)type < COUNT_OF(names));
    return names[type];
}

/* ---- characters and words ---- */

static bool fail(struct parser *p, const char *at, const char *error)
{
    p->syntax->error = error;
    p->syntax->error_column = (size_t)(at - p->line) + 1;
    return false;
}

/* Skips spaces, and returns the next character. */
static char peek(struct parser *p)
{
    p->at += strspn(p->at, " ");
    return *p->at;
}

/* Skips the next character if it is this one. */
static bool skip(struct parser *p, char character)
{
    bool is_next = *p->at == character;
    p->at += is_next;
    return is_next;
}

static struct bytes take_word(struct parser *p)
{
    struct bytes word = bytes_of(p->at, strcspn(p->at, " []<>|.:#@"));
    p->at += word.size;
    return word;
}

static bool is_before_operand(struct parser *p)
{
    char next = peek(p);
    return next == '<' || (next >= 'a' && next <= 'z');
}

static bool is_before_repetition(struct parser *p)
{
    return peek(p) == '[' && strncmp(p->at + 1 + strcspn(p->at + 1, "[]."), "...]", 4) == 0;
}

/* ---- the stack ---- */

static struct argument *top(struct parser *p)
{
    ASSERT(p->height > 0);
    return &p->syntax->storage[p->height - 1];
}

static bool push(struct parser *p, struct argument argument)
{
    if (p->height == p->parts_at)
        return fail(p, p->at, "more than SYNTAX_ARGUMENTS_MAX arguments");
    p->syntax->storage[p->height++] = argument;
    return true;
}

/* Replaces the arguments from position `from` on with a group of them. */
static bool wrap(struct parser *p, size_t from, enum argument_type type)
{
    size_t count = p->height - from;
    p->parts_at -= count;
    p->height = from;
    struct argument *parts = &p->syntax->storage[p->parts_at];
    memmove(parts, &p->syntax->storage[from], count * sizeof(*parts));
    struct bytes name = parts->token.size > 0 ? parts->token : parts->name;
    return push(p,
                (struct argument){.name = name, .type = type, .parts = parts, .part_count = count});
}

/* Like wrap, but a single argument needs no group. */
static bool combine(struct parser *p, size_t from, enum argument_type type)
{
    return p->height - from == 1 || wrap(p, from, type);
}

/* Replaces the keyword at position `at` and the operands above it with one argument. */
static bool bind_keyword(struct parser *p, size_t at)
{
    if (p->height == at + 1)
        return true;
    const struct argument *first = &p->syntax->storage[at + 1];
    bool takes_keyword = first->token.data == NULL && (first->flags & ARG_OPTIONAL) == 0;
    if (!(takes_keyword ? combine(p, at + 1, ARG_BLOCK) : wrap(p, at + 1, ARG_BLOCK)))
        return false;
    struct argument keyword = p->syntax->storage[at], bound = *top(p);
    bound.token = keyword.token;
    bound.name = bound.parts != NULL ? keyword.name : bound.name;
    bound.since = keyword.since.data != NULL ? keyword.since : bound.since;
    p->height = at;
    return push(p, bound);
}

/* Replaces the arguments from position `from` on with one argument that may be repeated. */
static bool repeat(struct parser *p, size_t from)
{
    if (!(top(p)->flags == 0 ? combine(p, from, ARG_BLOCK) : wrap(p, from, ARG_BLOCK)))
        return false;
    top(p)->flags = top(p)->token.data != NULL ? ARG_MULTIPLE | ARG_MULTIPLE_TOKEN : ARG_MULTIPLE;
    return true;
}

/* ---- the rules ---- */

static bool read_since(struct parser *p)
{
    if (!skip(p, '@'))
        return true;
    top(p)->since = bytes_of(p->at, strspn(p->at, "0123456789."));
    p->at += top(p)->since.size;
    return top(p)->since.size > 0 || fail(p, p->at, "expected a version");
}

static bool read_keyword(struct parser *p)
{
    struct bytes word = take_word(p);
    if (word.size == 0)
        return fail(p, p->at, "expected an argument");
    struct argument keyword = {.name = word, .token = word, .type = ARG_PURE_TOKEN};
    if (bytes_is_word(word, "\"\""))
        keyword.token.size = 0;
    return push(p, keyword) && read_since(p);
}

static bool read_type(struct parser *p, struct argument *value)
{
    for (size_t i = 0; i < COUNT_OF(USUAL_TYPES); i++) {
        if (bytes_is_word(value->name, USUAL_TYPES[i].name))
            value->type = USUAL_TYPES[i].type;
    }
    if (!skip(p, ':'))
        return true;
    struct bytes word = take_word(p);
    for (value->type = ARG_STRING; value->type < ARG_PURE_TOKEN; value->type++) {
        if (bytes_is_word(word, syntax_type_name(value->type)))
            return true;
    }
    return fail(p, p->at - word.size, "unknown type");
}

static bool read_value(struct parser *p)
{
    struct argument value = {.name = take_word(p), .type = ARG_STRING};
    if (!read_type(p, &value))
        return false;
    if (value.type == ARG_KEY)
        value.key_spec = p->key_count++;
    if (value.type == ARG_KEY && skip(p, '#')) {
        if (*p->at < '0' || *p->at > '9')
            return fail(p, p->at, "expected the index of a key spec");
        value.key_spec = *p->at++ - '0';
    }
    return push(p, value) && read_since(p);
}

static bool read_sequence(struct parser *p);

/* Reads a choice with its brackets, which are [] or <>. */
static bool read_brackets(struct parser *p)
{
    bool is_optional = *p->at++ == '[';
    size_t begin = p->height;
    do {
        size_t alternative = p->height;
        if (!read_sequence(p) || !combine(p, alternative, ARG_BLOCK))
            return false;
    } while (skip(p, '|'));
    if (!skip(p, is_optional ? ']' : '>'))
        return fail(p, p->at, is_optional ? "expected ]" : "expected >");
    if (!combine(p, begin, ARG_ONEOF))
        return false;
    top(p)->flags |= is_optional ? ARG_OPTIONAL : 0;
    return read_since(p);
}

/* Reads [a b ...] or [...] in the phrase that begins at position `begin` of the stack. *from
 * becomes the position of the first repeated argument. */
static bool read_repetition(struct parser *p, size_t begin, size_t *from)
{
    const char *bracket = p->at++;
    size_t count = 0;
    for (struct parser ahead = *p; peek(&ahead) != '.' && take_word(&ahead).size > 0;)
        count++;
    bool matches = count <= p->height - begin;
    for (size_t left = count; matches && left > 0; left--) {
        (void)peek(p);
        matches = bytes_equal(take_word(p), p->syntax->storage[p->height - left].name);
    }
    if (!matches || peek(p) != '.')
        return fail(p, bracket, "expected the preceding words again, without suffixes");
    p->at += strlen("...]");
    *from = p->height - (count == 0 ? 1 : count);
    return true;
}

static bool read_phrase(struct parser *p)
{
    size_t begin = p->height;
    bool has_keyword = !is_before_operand(p);
    if (has_keyword && !read_keyword(p))
        return false;
    while (is_before_operand(p) || is_before_repetition(p)) {
        if (peek(p) != '[') {
            if (!(peek(p) == '<' ? read_brackets(p) : read_value(p)))
                return false;
            continue;
        }
        size_t from;
        if (!read_repetition(p, begin, &from))
            return false;
        if (has_keyword && from == begin)
            return bind_keyword(p, begin) && repeat(p, begin);
        if (!repeat(p, from))
            return false;
    }
    return !has_keyword || bind_keyword(p, begin);
}

static bool read_sequence(struct parser *p)
{
    do {
        if (!(peek(p) == '[' ? read_brackets(p) : read_phrase(p)))
            return false;
    } while (peek(p) != '\0' && strchr("|]>", peek(p)) == NULL);
    return true;
}

bool syntax_parse(struct syntax *syntax, const char *line)
{
    struct parser p = {
        .syntax = syntax, .line = line, .at = line, .parts_at = SYNTAX_ARGUMENTS_MAX};
    if (!read_sequence(&p))
        return false;
    if (peek(&p) != '\0')
        return fail(&p, p.at, "expected an opening bracket before this character");
    syntax->root = &syntax->storage[0];
    return wrap(&p, 0, ARG_BLOCK);
}
