/* Parses the syntax of a command (struct command) into the tree of arguments that COMMAND DOCS
 * replies. The syntax only documents a command: the command function checks the requests.
 *
 * The notation is that of the documentation of Redis, without the name of the command:
 *
 *   key value [NX | XX] [GET] [EX seconds | PX milliseconds | KEEPTTL]
 *
 *   value          A word that begins with a small letter is the name of a value.
 *   LIMIT a b      Any other word is a keyword; "" is the empty one. A keyword forms one argument
 *                  with the values and <groups> that follow it directly.
 *   [a]            is optional.
 *   <a | b c>      is a choice or a group. [a | b c] is an optional choice.
 *   a b [a b ...]  repeats these words. Only the first may be a keyword.
 *   <a | b> [...]  repeats a group.
 *
 * Suffixes add what users do not see, in this order:
 *
 *   start:integer  The type of a value. The default is string, or that of USUAL_TYPES in syntax.c.
 *   destination#2  The index of the key spec. By default, the nth key has the nth key spec.
 *   GET@6.2.0      The version of Redis that added the argument; also after a closing bracket. */
#pragma once

#include "base/util/assert.h"
#include "base/util/bytes.h"

enum argument_type {
    ARG_STRING,
    ARG_INTEGER,
    ARG_DOUBLE,
    ARG_KEY,
    ARG_PATTERN,
    ARG_UNIX_TIME,
    ARG_PURE_TOKEN, /* a keyword without a value */
    ARG_ONEOF,
    ARG_BLOCK,
};

enum argument_flag {
    ARG_OPTIONAL = 1 << 0,
    ARG_MULTIPLE = 1 << 1,
    ARG_MULTIPLE_TOKEN = 1 << 2, /* each repetition begins with the keyword */
};

struct argument {
    struct bytes name;  /* the name of the value; for other types, the first word */
    struct bytes token; /* the keyword; `data` is NULL if there is none */
    struct bytes since; /* `data` is NULL if the argument is as old as the command */
    enum argument_type type;
    uint32_t flags;               /* enum argument_flag */
    int key_spec;                 /* for ARG_KEY: index into key_specs */
    const struct argument *parts; /* for ARG_ONEOF and ARG_BLOCK */
    size_t part_count;
};

enum { SYNTAX_ARGUMENTS_MAX = 96 }; /* in one tree; about twice those of CLIENT KILL */

struct syntax {
    const struct argument *root; /* a block whose parts are the arguments of the command */
    const char *error;           /* what is wrong with the line */
    size_t error_column;         /* counted from 1 */
    struct argument storage[SYNTAX_ARGUMENTS_MAX];
};

/* Sets `root` and returns true, or sets `error` and `error_column` and returns false. The tree
 * points into *syntax and into `line`. Allocates no memory. */
MUST_USE bool syntax_parse(struct syntax *syntax, const char *line);

/* Returns the name of a type in COMMAND DOCS and in the notation, such as "unix-time". */
const char *syntax_type_name(enum argument_type type);
